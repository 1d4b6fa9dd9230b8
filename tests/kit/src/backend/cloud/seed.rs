//! The initial state of the cloud.

use serde_json::json;

use super::{Cloud, Endpoint, Faults, Identity, Pace, Resources, Service};

/// The ID of the project `service`.
pub const PROJECT: &str = "5f6c0ffee0000000000000000000000a";
/// The password of all users.
pub const PASSWORD: &str = "geheim";
/// The secret of the application credential `conductor-credential`.
pub const SECRET: &str = "noch geheimer";

/// The cloud of the driver `heat`: Keystone, Heat, Cinder and Nova, and the user `conductor` of the project
/// `service`.
impl Default for Cloud {
    fn default() -> Self {
        // The first two catch clients that take any endpoint.
        let endpoints = |service| {
            let unreachable = Endpoint { reachable: false, ..Endpoint::public(service) };
            [
                Endpoint { interface: "admin", ..unreachable },
                Endpoint { region: "RegionTwo", ..unreachable },
                Endpoint::public(service),
            ]
        };
        let mut cloud = Self {
            identity: Identity::default(),
            catalog: [Service::Keystone, Service::Heat, Service::Cinder, Service::Nova]
                .into_iter()
                .flat_map(endpoints)
                .collect(),
            object_store: None,
            resources: Resources::default(),
            faults: Faults::default(),
            deleted_servers: [].into(),
            retired_flavors: [].into(),
            quotas: [].into(),
            hosts: 8,
            zones: [("nova", true)].into(),
            volume_zones: None,
            quirks: [].into(),
            next_floating_ip: [172, 24, 0, 2].into(),
            transitions: [].into(),
            stacks: [].into(),
            volume_actions: [].into(),
            last_servers: Default::default(),
            next: 0,
            pace: Pace::default(),
        };
        let resources = &mut cloud.resources;
        resources.all("domains").push(json!({"id": "default", "name": "Default"}));
        resources.all("projects").push(json!({"id": PROJECT, "name": "service", "domain_id": "default"}));
        let credential = json!({
            "id": "conductor-credential",
            "secret": SECRET,
            "user_id": "conductor",
            "unrestricted": true,
        });
        resources.all("application_credentials").push(credential);
        cloud.add_user("conductor", PROJECT, &["member"]);
        cloud
    }
}

impl Cloud {
    /// A cloud with all services in one region, which logs its requests. It has the accounts of the real test
    /// cloud (`scripts/openstack/seed.py`).
    pub fn with_all_services() -> Self {
        let mut cloud = Self::default();
        cloud.faults.log = Some(Vec::new());
        cloud.catalog.retain(|endpoint| endpoint.interface == "admin");
        cloud.catalog.extend(Service::ALL.map(Endpoint::public));
        for (name, role) in [("admin", "admin"), ("demo", "member"), ("other", "member")] {
            cloud.resources.all("projects").push(json!({"id": name, "name": name, "domain_id": "default"}));
            cloud.add_user(name, name, &[role, "reader"]);
        }
        cloud.resources.all("domains").push(json!({"id": "trustees", "name": "trustees"}));
        let trustee_admin = json!({
            "name": "trustee-admin",
            "domain_id": "trustees",
            "password": PASSWORD,
            "roles": ["admin"],
        });
        cloud.resources.add("users", trustee_admin);
        cloud
    }

    /// Adds the network, the images, the flavor and the key pair of the real test cloud.
    pub fn add_test_resources(&mut self) {
        self.resources.add("networks", json!({"name": "public", "router:external": true}));
        self.resources.add("images", json!({"name": "atomic", "os_distro": "fedora-atomic"}));
        self.resources.add("images", json!({"name": "no-distro"}));
        self.resources.add("flavors", json!({"name": "m1.small", "disk": 5}));
        self.resources.add(
            "keypairs",
            json!({"name": "testkey", "user_id": "demo", "public_key": "ssh-ed25519 AAAA test"}),
        );
    }

    /// Adds a user of the default domain, whose ID is its name.
    pub fn add_user(&mut self, name: &str, project: &str, roles: &[&str]) {
        let user = json!({
            "id": name,
            "name": name,
            "domain_id": "default",
            "password": PASSWORD,
            "project_id": project,
            "roles": roles,
        });
        self.resources.all("users").push(user);
    }
}
