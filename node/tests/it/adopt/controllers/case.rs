//! The old side of a cluster that `tests/adoption/render.py` has drawn, and Magnum's API for it.

use std::net::Ipv4Addr;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use testkit::backend::{
    Backend,
    cloud::Cloud,
    kubernetes::{Kubernetes, path_of},
    magnum::{Authority, Machine, MagnumCluster},
};

use super::{Controllers, Etcd, MASTER, Rows, list, text};

fn fill_cloud(cloud: &mut Cloud, case: &Value) {
    // The cloud's keys are static, because other tests have only constants.
    let key = |name: &str| &*name.to_owned().leak();
    for (kind, resources) in case["cloud"].as_object().unwrap() {
        cloud.resources.all(key(kind)).extend(list(resources));
    }
    // The volumes of a large case exceed the default.
    cloud.quotas.insert("gigabytes", 10_000);
    let zones = |field: &str| list(&case["draw"][field]);
    cloud.zones = zones("compute_zones").iter().map(|zone| (key(text(zone)), true)).collect();
    cloud.volume_zones = Some(zones("volume_zones").iter().map(|zone| text(zone).to_owned()).collect());
}

/// Returns an API with these objects, in their versions.
fn serving(objects: &[Value]) -> Kubernetes {
    let mut api = Kubernetes::default();
    api.set_nodes(&[]);
    for object in objects {
        api.later_groups.extend(text(&object["apiVersion"]).strip_suffix("/v1beta2").map(str::to_owned));
        if let Some(namespace) = object["metadata"]["namespace"].as_str() {
            api.patch(&format!("/api/v1/namespaces/{namespace}"), &json!({}));
        }
        api.set(&path_of(object).unwrap_or_else(|| panic!("no type {}", object["kind"])), object.clone());
    }
    api
}

fn machine(node: &Value) -> Machine {
    Machine {
        name: text(&node["metadata"]["name"]).to_owned(),
        server: text(&node["spec"]["providerID"]).trim_start_matches("openstack:///").to_owned(),
        port: String::new(),
        address: text(&node["status"]["addresses"][0]["address"]).to_owned(),
        is_master: node["metadata"]["labels"][MASTER].is_string(),
    }
}

impl Controllers {
    /// Runs a case whose API has the address `host`.
    pub(in crate::adopt) fn of_case(backend: Backend, case: &Value, host: Ipv4Addr) -> Self {
        backend.cloud(|cloud| fill_cloud(cloud, case));
        let objects = list(&case["management"]);
        let find = |kind: &str, suffix: &str| {
            let fits = |object: &&Value| text(&object["metadata"]["name"]).ends_with(suffix);
            objects.iter().filter(|object| object["kind"] == kind).find(fits).unwrap()
        };
        let keys = ["-ca", "-etcd", "-proxy", "-sa"].map(|suffix| {
            let pem = |key: &str| STANDARD.decode(text(&find("Secret", suffix)["data"][key])).unwrap();
            let [certificate, key] = ["tls.crt", "tls.key"].map(|key| String::from_utf8(pem(key)).unwrap());
            Authority { name: String::new(), certificate, key }
        });
        let workload = serving(&list(&case["workload"]));
        let mut machines = Vec::from_iter(workload.list("/api/v1/nodes").iter().map(machine));
        machines.sort_by_key(|machine| !machine.is_master);
        let cluster = MagnumCluster::existing(keys, host.to_string(), machines);
        let identity = &find("OpenStackCluster", "")["spec"]["identityRef"]["name"];
        Self {
            backend,
            etcd: Some(Etcd::new(&cluster)),
            cluster,
            management: serving(&objects),
            workload,
            rows: Rows::Live,
            saved: case["magnum"].clone(),
            cluster_path: path_of(find("Cluster", "")).unwrap(),
            credentials: path_of(find("Secret", text(identity))).unwrap(),
            own: objects.iter().filter_map(path_of).collect(),
            foreign: Vec::new(),
        }
    }

    /// Responds to a `GET` of a path below Magnum's `/v1`.
    pub(in crate::adopt) fn show_in_magnum(&self, path: &str) -> Option<Value> {
        let [template, cluster, groups] = ["template", "cluster", "groups"].map(|part| &self.saved[part]);
        Some(match Vec::from_iter(path.split('/').skip(1))[..] {
            ["mservices"] => json!({}),
            ["quotas"] => json!({"quotas": []}),
            ["clustertemplates"] => json!({"clustertemplates": [template]}),
            ["clustertemplates", _] => template.clone(),
            ["clusters"] | ["clusters", "detail"] => json!({"clusters": [cluster]}),
            ["clusters", _] => cluster.clone(),
            ["clusters", _, "nodegroups"] => json!({"nodegroups": groups}),
            ["clusters", _, "nodegroups", uuid] => {
                list(groups).into_iter().find(|group| group["uuid"] == uuid)?
            }
            _ => return None,
        })
    }
}
