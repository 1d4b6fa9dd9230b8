//! A fake cloud for real members with the driver `openstack`, whose servers boot when the test says so. It
//! can be saved to a file, so that one release can finish the operations of another.
//!
//! A boot redeems the token in the user data, registers a Node and reports success. There is no etcd, so
//! masters can be created but not replaced.

use std::{
    collections::BTreeMap,
    fmt::Display,
    fs,
    net::Ipv4Addr,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Backend, Tls,
    cloud::PASSWORD,
    kubernetes::{FakeKubernetes, Node},
    magnum::{MagnumCluster, OWNER_ANNOTATION},
};
use crate::{Error, group::Settings};

const API_PORT: u16 = 16443;
const ZONES: [&str; 3] = ["az1", "az2", "az3"];

/// What a server has learned from its boot script.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Booted {
    cluster: String,
    name: String,
    address: String,
    /// For a master, the floating IP of the API, and the certificate and key of its CA.
    api: Option<(Ipv4Addr, String, String)>,
    /// The ID of its server, if Cluster API has booted it.
    #[serde(default)]
    inherited_server: Option<String>,
}

/// The cloud and its clusters' APIs. They end when it is dropped.
#[derive(Debug)]
pub struct BootingCloud {
    backend: Backend,
    /// By the ID of the server.
    booted: BTreeMap<String, Booted>,
    /// By the ID of the cluster.
    apis: BTreeMap<String, FakeKubernetes>,
    http: reqwest::Client,
}

fn failed(error: impl Display) -> Error {
    Error::Setup(format!("the fake cloud with booting servers has failed: {error}"))
}

impl BootingCloud {
    /// Starts a cloud whose floating IPs begin at a loopback address that no other test uses.
    pub async fn start(first_address: Ipv4Addr) -> Result<Self, Error> {
        let backend = Backend::start_cloud().await?;
        backend.cloud(|cloud| {
            cloud.add_test_resources();
            cloud.resources.add("flavors", json!({"name": "m1.large", "disk": 5}));
            cloud.next_floating_ip = first_address;
            cloud.zones.extend(ZONES.map(|zone| (zone, true)));
        });
        let http =
            reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(10)).build().map_err(failed)?;
        Ok(Self { backend, booted: BTreeMap::new(), apis: BTreeMap::new(), http })
    }

    /// Returns the members' settings for clusters of `project`, and writes the password into `directory`.
    pub fn member_settings(&self, project: &str, directory: &Path) -> Result<Settings, Error> {
        self.backend.cloud(|cloud| {
            cloud
                .resources
                .all("projects")
                .push(json!({"id": project, "name": project, "domain_id": "default"}));
            cloud.add_user("driver", project, &["member"]);
        });
        let password = directory.join("openstack-password");
        fs::create_dir_all(directory)
            .and_then(|()| fs::write(&password, PASSWORD))
            .map_err(Error::file("write", &password))?;
        let identity = self.backend.identity();
        let password = password.display().to_string();
        let login = [
            ("auth_url", identity.as_str()),
            ("user", "driver"),
            ("project", project),
            ("password_file", &password),
        ];
        // The servers ignore this URL.
        let settings = login.into_iter().chain([
            ("api_url", "https://127.0.0.1:1"),
            ("api_cidr", "127.0.0.0/8"),
            ("poll", "200ms"),
        ]);
        Ok(settings.map(|(key, value)| (format!("drivers.openstack.{key}"), value.to_owned())).collect())
    }

    /// Returns a cluster template named `openstack` that fits this cloud.
    pub fn template() -> Value {
        json!({
            "name": "openstack",
            "driver": "openstack",
            "coe": "kubernetes",
            "image_id": "atomic",
            "external_network_id": "public",
            "flavor_id": "m1.small",
            "master_flavor_id": "m1.small",
            "apiserver_port": API_PORT,
            "floating_ip_enabled": true,
            "labels": {"etcd_volume_size": "1", "kubelet_options": "--v=2"},
        })
    }

    /// Returns the request for a cluster of that template whose three masters and whose workers are spread
    /// over three zones.
    pub fn zoned_cluster(name: &str, workers: usize) -> Value {
        json!({
            "name": name,
            "cluster_template_id": "openstack",
            "master_count": 3,
            "node_count": workers,
            "master_lb_enabled": true,
            "merge_labels": true,
            "labels": {"availability_zones": ZONES.join(" ")},
        })
    }

    /// Fails unless the masters of such a cluster are spread evenly over its zones, and its workers too.
    pub fn check_spread(&self, cluster: &str) -> Result<(), Error> {
        let servers = self.list("servers");
        for group in ["master", "minion"] {
            let prefix = format!("jeroboam-{cluster}-{group}-");
            let zones: Vec<&str> = servers
                .iter()
                .filter(|server| server["name"].as_str().is_some_and(|name| name.starts_with(&prefix)))
                .map(|server| server["OS-EXT-AZ:availability_zone"].as_str().unwrap_or_default())
                .collect();
            let mut counts = ZONES.map(|zone| zones.iter().filter(|own| **own == zone).count());
            counts.sort_unstable();
            let [fewest, _, most] = counts;
            if most == 0 || most > fewest + 1 || zones.iter().any(|zone| !ZONES.contains(zone)) {
                return Err(Error::Setup(format!("the servers {prefix}* are in the zones {zones:?}")));
            }
        }
        Ok(())
    }

    /// Runs [`MagnumCluster`] in `project`, with one master, one worker, and Cluster API paused. Returns the
    /// body of the request that imports it with the template that has this UUID.
    pub fn run_magnum(&mut self, project: &str, template: &str) -> Result<Value, Error> {
        #[expect(clippy::disallowed_methods, reason = "real members check the CAs by the wall clock")]
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_err(failed)?;
        let cluster = self.backend.cloud(|cloud| {
            let mut cluster = MagnumCluster::create(cloud, ["atomic", "m1.small"], now)?;
            for is_master in [true, false] {
                let machine = cluster.add_machine(cloud, is_master);
                if let Some(server) = cloud.resources.find_mut("servers", &machine.server) {
                    server["tenant_id"] = project.into();
                }
            }
            if let Some(address) = cloud.resources.find_mut("floatingips", cluster.id("address")) {
                address["project_id"] = project.into();
            }
            if let Some(balancer) = cloud.resources.find_mut("loadbalancers", cluster.id("balancer")) {
                balancer["listeners"][0]["protocol_port"] = API_PORT.into();
                balancer["members"][0]["protocol_port"] = API_PORT.into();
            }
            Ok::<_, Error>(cluster)
        })?;
        let host = cluster.host.parse().map_err(failed)?;
        for machine in &cluster.machines {
            let booted = Booted {
                cluster: MagnumCluster::UUID.to_owned(),
                name: machine.name.clone(),
                address: machine.address.clone(),
                api: machine
                    .is_master
                    .then(|| (host, cluster.ca.certificate.clone(), cluster.ca.key.clone())),
                inherited_server: Some(machine.server.clone()),
            };
            self.register(&booted)?;
            self.booted.insert(machine.server.clone(), booted);
        }
        let mut description = cluster.description();
        description["servers"]["port"] = API_PORT.into();
        let mut request = cluster.import_request(template);
        request["description"] = description.to_string().into();
        request["project_id"] = project.into();
        Ok(request)
    }

    fn list(&self, kind: &str) -> Vec<Value> {
        self.backend.cloud(|cloud| cloud.resources.list(kind).to_vec())
    }

    /// Returns the names of the running servers by ID.
    pub fn servers(&self) -> BTreeMap<String, String> {
        let named =
            |server: &Value| Some((server["id"].as_str()?.to_owned(), server["name"].as_str()?.to_owned()));
        self.list("servers").iter().filter(|server| server["status"] == "ACTIVE").filter_map(named).collect()
    }

    /// Lets each server that has not booted try once, through the member at the URL `member`.
    pub async fn boot(&mut self, member: &str) -> Result<(), Error> {
        for server in self.list("servers") {
            let Some(id) = server["id"].as_str().filter(|id| !self.booted.contains_key(*id)) else {
                continue;
            };
            let token = join_token(&server).ok_or_else(|| failed("a server's user data has no token"))?;
            let Some((200, script)) =
                self.join(member, json!({"token": token, "claim": id, "kubeadm_version": "v1.34.3"})).await
            else {
                continue;
            };
            let booted = self.read(&server, &script).ok_or_else(|| failed("a boot script is incomplete"))?;
            let report = json!({"token": token, "claim": id, "succeeded": true});
            if self.register(&booted)? && matches!(self.join(member, report).await, Some((204, _))) {
                self.booted.insert(id.to_owned(), booted);
            }
        }
        Ok(())
    }

    async fn join(&self, member: &str, request: Value) -> Option<(u16, String)> {
        let response = self.http.post(format!("{member}/v1/join")).json(&request).send().await.ok()?;
        Some((response.status().as_u16(), response.text().await.ok()?))
    }

    fn read(&self, server: &Value, script: &str) -> Option<Booted> {
        let between = |start: String, end| Some(script.rsplit_once(&start)?.1.split_once(end)?.0.to_owned());
        let setting = |name| between(format!("\n{name}="), "\n");
        let file = |name| between(format!("\nhold {name} <<'END'\n"), "\nEND\n");
        let certificate = file("ca.crt")?;
        let name = format!("{}-{:0>6}", setting("PREFIX")?, setting("NUMBER")?);
        let api = match file("ca.key") {
            Some(key) => Some((self.api_address(server, &setting("BALANCER")?)?, certificate, key)),
            None => None,
        };
        Some(Booted {
            cluster: setting("CLUSTER")?,
            name,
            address: setting("ADDRESS")?,
            api,
            inherited_server: None,
        })
    }

    /// Returns the floating IP of the load balancer with the address `balancer`, or else that of the master.
    fn api_address(&self, master: &Value, balancer: &str) -> Option<Ipv4Addr> {
        let mut port =
            self.list("ports").into_iter().find(|port| port["id"] == master["networks"][0]["port"])?;
        // Clusters may have the same range, so the address alone does not name a load balancer.
        let is_own = |found: &Value| {
            found["vip_address"] == balancer && found["vip_subnet_id"] == port["fixed_ips"][0]["subnet_id"]
        };
        let port = match self.list("loadbalancers").into_iter().find(is_own) {
            Some(mut found) => found["vip_port_id"].take(),
            None => port["id"].take(),
        };
        let floating = self.list("floatingips").into_iter().find(|address| address["port_id"] == port)?;
        floating["floating_ip_address"].as_str()?.parse().ok()
    }

    /// Returns whether the node's cluster has an API.
    fn register(&mut self, booted: &Booted) -> Result<bool, Error> {
        if let Some((address, certificate, key)) =
            booted.api.as_ref().filter(|_| !self.apis.contains_key(&booted.cluster))
        {
            let api = FakeKubernetes::start_at((*address, API_PORT).into())?;
            api.listener.set_tls(&Tls::issue(certificate, key, (*address).into())?)?;
            api.with(|kubernetes| kubernetes.set_nodes(&[]));
            self.apis.insert(booted.cluster.clone(), api);
        }
        let Some(api) = self.apis.get(&booted.cluster) else { return Ok(false) };
        let node = Node { address: Some(booted.address.clone()), ..Node::new(&booted.name) };
        api.with(|kubernetes| {
            kubernetes.add_node(&node);
            if let Some(server) = &booted.inherited_server {
                let marks = inherited_node(server, booted.api.is_some());
                kubernetes.patch(&format!("/api/v1/nodes/{}", booted.name), &marks);
            }
        });
        Ok(true)
    }

    /// Writes the resources and the booted servers to a file.
    pub fn save(&self, path: &Path) -> Result<(), Error> {
        let saved = self
            .backend
            .cloud(|cloud| json!([cloud.resources.export(), cloud.next_floating_ip, self.booted]));
        fs::write(path, saved.to_string()).map_err(Error::file("write", path))
    }

    /// Continues from a saved state.
    pub fn load(&mut self, path: &Path) -> Result<(), Error> {
        let (resources, next_address, booted) =
            serde_json::from_slice(&fs::read(path).map_err(Error::file("read", path))?).map_err(failed)?;
        self.backend.cloud(|cloud| {
            cloud.resources.import(resources);
            cloud.next_floating_ip = next_address;
        });
        self.booted = booted;
        let (masters, workers): (Vec<_>, Vec<_>) =
            self.booted.values().cloned().partition(|booted| booted.api.is_some());
        masters.iter().chain(&workers).try_for_each(|booted| self.register(booted).map(drop))
    }
}

/// Returns the fields that the Node of a Machine has after `jeroboam adopt manage`.
fn inherited_node(server: &str, is_master: bool) -> Value {
    let mut node = json!({
        "spec": {"providerID": format!("openstack:///{server}")},
        "status": {"nodeInfo": {"kubeletVersion": "v1.34.3"}},
    });
    if is_master {
        node["metadata"] = json!({
            "labels": {"node-role.kubernetes.io/control-plane": ""},
            "annotations": {OWNER_ANNOTATION: "Jeroboam"},
        });
    }
    node
}

/// Returns the token in the user data of a server of the driver `openstack`.
pub fn join_token(server: &Value) -> Option<String> {
    let user_data = STANDARD.decode(server["user_data"].as_str()?).ok()?;
    let document: Value = serde_json::from_slice(user_data.strip_prefix(b"#cloud-config")?).ok()?;
    let file =
        document["write_files"].as_array()?.iter().find(|file| file["path"] == "/etc/jeroboam/join.token")?;
    file["content"].as_str().map(str::to_owned)
}
