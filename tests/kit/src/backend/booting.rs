//! A fake cloud for real members with the driver `openstack`, whose servers boot when the test says so. It
//! can be saved to a file, so that one release can finish the operations of another.
//!
//! A boot redeems the token in the user data, registers a Node and reports success. Clusters have one master
//! and no load balancer.

use std::{collections::BTreeMap, fmt::Display, fs, net::Ipv4Addr, path::Path, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Backend, Tls,
    cloud::PASSWORD,
    kubernetes::{FakeKubernetes, Node},
};
use crate::{Error, group::Settings};

const API_PORT: u16 = 16443;

/// What a server has learned from its boot script.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Booted {
    cluster: String,
    name: String,
    address: String,
    /// A master's floating IP, and the certificate and key of its CA.
    api: Option<(Ipv4Addr, String, String)>,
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
        let floating = self
            .list("floatingips")
            .into_iter()
            .find(|address| address["port_id"] == server["networks"][0]["port"])?;
        let floating = floating["floating_ip_address"].as_str()?.parse().ok()?;
        let certificate = file("ca.crt")?;
        let name = format!("{}-{:0>6}", setting("PREFIX")?, setting("NUMBER")?);
        let api = file("ca.key").map(|key| (floating, certificate, key));
        Some(Booted { cluster: setting("CLUSTER")?, name, address: setting("ADDRESS")?, api })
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
        let node = Node { address: Some(booted.address.clone()), ..Node::new(&booted.name) };
        Ok(self
            .apis
            .get(&booted.cluster)
            .map(|api| api.with(|kubernetes| kubernetes.add_node(&node)))
            .is_some())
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

/// Returns the token in the user data of a server of the driver `openstack`.
pub fn join_token(server: &Value) -> Option<String> {
    let user_data = STANDARD.decode(server["user_data"].as_str()?).ok()?;
    let document: Value = serde_json::from_slice(user_data.strip_prefix(b"#cloud-config")?).ok()?;
    let file =
        document["write_files"].as_array()?.iter().find(|file| file["path"] == "/etc/jeroboam/join.token")?;
    file["content"].as_str().map(str::to_owned)
}
