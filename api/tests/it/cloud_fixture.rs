//! A member in front of a fake cloud that has images, flavors and networks, and requests that refer to them.

use std::{sync::Arc, time::Duration};

use api::{KeystoneSettings, LookupSettings, Lookups};
use openstack_client::Limits;
use serde_json::{Value, json};
use testkit::backend::{
    Backend, cloud as fake,
    cloud::{Cloud as FakeCloud, Fault, Service},
};

use crate::{
    admission::with_heat,
    cloud,
    server::{Answer, Server},
};

pub(crate) const SERVICES: [Service; 3] = [Service::Nova, Service::Glance, Service::Neutron];

pub(crate) struct Fixture {
    pub(crate) cloud: Backend,
    pub(crate) server: Server,
}

/// A member in front of a cloud.
pub(crate) async fn bed(settings: LookupSettings, takes: Duration) -> Fixture {
    bed_with(settings, takes, |_| {}).await
}

pub(crate) async fn bed_with(
    settings: LookupSettings,
    takes: Duration,
    change: impl FnOnce(&mut api::Settings),
) -> Fixture {
    let backend = cloud::start(&[]).await;
    backend.cloud(|cloud| {
        populate(cloud);
        SERVICES.into_iter().for_each(|service| cloud.faults.inject(service, Fault::Slow(takes)));
    });
    let lookups = Lookups::new(cloud::session(&backend, Limits::default()), settings);
    let server = Server::start_as(cloud::identity(&backend, KeystoneSettings::default()), |settings| {
        settings.lookups = Some(Arc::new(lookups));
        change(settings);
    })
    .await;
    Fixture { cloud: backend, server }
}

/// Adds the callers, and of each kind one resource, two with the same name, and one that is incomplete.
fn populate(cloud: &mut FakeCloud) {
    for user in ["alice", "bob", "member", "impersonated", "app-restricted", "app-unrestricted"] {
        let mut token = fake::describe_token(user, fake::Scope::Project(&format!("p-{user}")), cloud::MEMBER);
        token["application_credential"] = json!(
            user.strip_prefix("app-").map(|kind| json!({"id": "1", "restricted": kind == "restricted"}))
        );
        if user == "impersonated" {
            token["OS-TRUST:trust"] = json!({"id": "1"});
        }
        cloud.identity.add_token(user, token);
    }
    let atomic = ("11111111-2222-3333-4444-555555555555", "atomic", Some("fedora-atomic"));
    let images =
        [atomic, ("i2", "plain", None), ("i3", "twice", Some("ubuntu")), ("i4", "twice", Some("ubuntu"))];
    let flavors = [("1", "small", 20), ("2", "diskless", 0)];
    let networks =
        [("n1", "public", true), ("n2", "inner", false), ("n3", "private", false), ("n4", "private", true)];
    let resources = &mut cloud.resources;
    resources
        .all("images")
        .extend(images.map(|(id, name, distro)| json!({"id": id, "name": name, "os_distro": distro})));
    resources
        .all("flavors")
        .extend(flavors.map(|(id, name, disk)| json!({"id": id, "name": name, "disk": disk})));
    resources.all("networks").extend(
        networks.map(|(id, name, external)| json!({"id": id, "name": name, "router:external": external})),
    );
    resources.all("subnets").extend(
        [("s1", "range"), ("s2", "two"), ("s3", "two")].map(|(id, name)| json!({"id": id, "name": name})),
    );
    resources.add("keypairs", json!({"name": "ops", "user_id": "alice"}));
}

/// A member without a lookup cache.
pub(crate) async fn forgetful() -> Fixture {
    bed(LookupSettings { cache_ttl: Duration::ZERO, ..LookupSettings::default() }, Duration::ZERO).await
}

/// A template whose references all exist, with some fields overridden.
pub(crate) fn template(changes: Value) -> String {
    let mut template = json!({
        "name": "web",
        "coe": "swarm",
        "image_id": "atomic",
        "external_network_id": "public",
        "flavor_id": "small",
        "master_flavor_id": "1",
        "fixed_network": "inner",
        "fixed_subnet": "range",
        "keypair_id": "ops",
    });
    template.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    template.to_string()
}

pub(crate) fn cluster(changes: Value) -> String {
    let mut cluster = json!({ "name": "c", "cluster_template_id": "web" });
    cluster.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    cluster.to_string()
}

impl Fixture {
    pub(crate) fn resources<T>(&self, kind: &'static str, access: impl FnOnce(&mut Vec<Value>) -> T) -> T {
        self.cloud.cloud(|cloud| access(cloud.resources.all(kind)))
    }

    /// Returns the lookups since the last call.
    pub(crate) fn lookups(&self) -> Vec<fake::CloudRequest> {
        self.cloud
            .cloud(|cloud| cloud.faults.take_requests())
            .into_iter()
            .filter(|request| request.service != Service::Keystone)
            .collect()
    }

    pub(crate) fn asked(&self) -> Vec<String> {
        self.lookups().into_iter().map(|request| request.line).collect()
    }

    pub(crate) async fn post(&self, path: &str, body: &str) -> Answer {
        self.server.post(path, body).as_("alice").at("1.14").send().await
    }

    pub(crate) async fn patch(&self, path: &str, body: &Value) -> Answer {
        self.server.patch(path, &body.to_string()).as_("alice").send().await
    }
}

/// Asserts that the response has this status and mentions `word`.
#[track_caller]
pub(crate) fn refused(answer: Answer, status: u16, word: &str) {
    let answer = answer.is(status);
    let detail = answer.json()["errors"][0]["detail"].as_str().unwrap_or_default().to_owned();
    assert!(detail.contains(word), "{word}: {detail}");
}

/// Puts the template's subnet into its network.
pub(crate) fn place_subnet(bed: &Fixture) {
    bed.cloud.cloud(|cloud| {
        let network =
            cloud.resources.list("networks").iter().find(|network| network["name"] == "inner").unwrap()["id"]
                .clone();
        let subnet = &mut cloud.resources.all("subnets")[0];
        subnet["network_id"] = network;
        subnet["cidr"] = "192.0.2.0/24".into();
        subnet["gateway_ip"] = "192.0.2.1".into();
    });
}

/// A member with the driver `heat` in a cloud with the images `k30` to `k35`, and a template of each name.
pub(crate) async fn kubernetes() -> Fixture {
    let Fixture { cloud, server } = forgetful().await;
    let bed = Fixture { cloud, server: with_heat(server).await };
    for minor in 30..=35 {
        let name = format!("k{minor}");
        let image = json!({
            "id": name,
            "name": name,
            "os_distro": "ubuntu",
            "kube_version": format!("v1.{minor}.3"),
        });
        bed.resources("images", |images| images.push(image));
        let fields = json!({ "name": name, "coe": "kubernetes", "image_id": name, "docker_volume_size": 5 });
        bed.post("/v1/clustertemplates", &template(fields)).await.is(201);
    }
    bed
}

impl Fixture {
    /// Sends a change of the cluster `c`, and waits for its end if it is accepted.
    pub(crate) async fn change(&self, path: &str, body: &Value) -> Answer {
        let answer = self.post(path, &body.to_string()).await;
        for _ in 0..1000 {
            let cluster = self.server.get("/v1/clusters/c").as_("alice").send().await;
            if answer.status != 202 || cluster.json()["status"].as_str().unwrap().ends_with("_COMPLETE") {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the change did not end");
    }

    pub(crate) async fn upgrade(&self, template: &str, group: Option<&str>) -> Answer {
        self.change(
            "/v1/clusters/c/actions/upgrade",
            &json!({ "cluster_template": template, "nodegroup": group }),
        )
        .await
    }
}
