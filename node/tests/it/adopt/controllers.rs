//! The old side of an adoption: Magnum's rows, the recorded objects of a management cluster, and a model of
//! Cluster API's controllers.

mod case;
mod etcd;

use std::{net::Ipv4Addr, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::{Value, json};
use testkit::backend::{
    Backend,
    kubernetes::{Kubernetes, path_of},
    magnum::{Machine, MagnumCluster, OWNER_ANNOTATION},
};

use self::etcd::Etcd;
use super::{control_plane, list, read_recording, revive_spec};

pub(super) const NAME: &str = MagnumCluster::RELEASE;
/// The end of the name of a worker that got no server.
pub(super) const FAILED_MACHINE: &str = "-failed";
/// That of the recorded cluster.
pub(super) const VERSION: &str = "v1.33.4";
const NAMESPACE: &str = "magnum-demo";
const MASTER: &str = "node-role.kubernetes.io/control-plane";
const SYSTEM: &str = "/api/v1/namespaces/kube-system";
/// The kinds whose controllers have a pause.
const PAUSABLE: [&str; 4] = ["Cluster", "HelmRelease", "Manifests", "Deployment"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rows {
    Live,
    Withdrawn,
    Discarded,
}

pub(super) struct Controllers {
    pub backend: Backend,
    pub cluster: MagnumCluster,
    pub management: Kubernetes,
    /// The cluster's own API.
    pub workload: Kubernetes,
    /// Only a drawn cluster has one.
    pub etcd: Option<Etcd>,
    pub rows: Rows,
    /// The content of Magnum's rows.
    pub saved: Value,
    /// The path of the Secret with which the janitor and Cluster API delete a tenant's resources.
    pub credentials: String,
    cluster_path: String,
    /// The paths of the objects that belong to the cluster, and of those that belong to another.
    own: Vec<String>,
    foreign: Vec<String>,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn object(kind: &str, name: &str, mut fields: Value) -> Value {
    let cluster = name.get(..NAME.len()).unwrap();
    fields["metadata"] =
        json!({"name": name, "namespace": NAMESPACE, "labels": {"capi.stackhpc.com/cluster": cluster}});
    fields["kind"] = kind.into();
    fields
}

fn path(kind: &str, suffix: &str) -> String {
    path_of(&object(kind, &format!("{NAME}{suffix}"), json!({}))).unwrap()
}

/// Returns the recording with the names and IDs of this cluster.
fn recording(cluster: &MagnumCluster, image: &Value, port: u16) -> Value {
    let mut recorded = read_recording("chart");
    let old: Value = serde_json::from_str(&recorded).unwrap();
    let resources = &old["resources"];
    let mut replace = |old: &Value, new: &str| recorded = recorded.replace(text(old), new);
    for (server, machine) in list(&resources["server"]).iter().zip(&cluster.machines) {
        replace(&server["id"], &machine.server);
        replace(&server["name"], &machine.name);
    }
    ["network", "subnet", "router", "balancer"]
        .into_iter()
        .for_each(|kind| replace(&resources[kind][0]["id"], cluster.id(kind)));
    for (group, tier) in list(&resources["security_group"]).iter().zip(["controlplane", "worker"]) {
        replace(&group["id"], cluster.id(tier));
    }
    let template = list(&old["objects"])
        .into_iter()
        .find(|object| object["kind"] == "OpenStackMachineTemplate")
        .unwrap();
    replace(&template["spec"]["template"]["spec"]["image"]["id"], text(image));
    replace(&resources["floating_ip"][0]["floating_ip_address"], &cluster.host);
    for (field, new) in [("uuid", MagnumCluster::UUID), ("cluster_id", NAME), ("project_id", "demo")] {
        replace(&old["cluster"][field], new);
    }
    let recorded = recorded.replace(r#": "node""#, r#": "m1.small""#);
    // The tests of the autoscaler turn it on themselves.
    let recorded = recorded.replace("/cluster-api-autoscaler-node-group-", "/unused-");
    serde_json::from_str(
        &recorded.replace(":6443", &format!(":{port}")).replace(": 6443", &format!(": {port}")),
    )
    .unwrap()
}

impl Controllers {
    /// Runs a cluster with one master and two workers, whose API has this port of 127.0.0.1.
    pub(super) fn new(backend: Backend, port: u16) -> Self {
        let (cluster, image) = backend.cloud(|cloud| {
            cloud.add_test_resources();
            cloud.next_floating_ip = Ipv4Addr::LOCALHOST;
            let mut cluster = MagnumCluster::create(
                cloud,
                ["atomic", "m1.small"],
                Duration::from_millis(OsWallClock.now_ms()),
            )
            .unwrap();
            for is_master in [true, false, false] {
                cluster.add_machine(cloud, is_master);
            }
            let balancer = &mut cloud.resources.all("loadbalancers")[0];
            balancer["listeners"][0]["protocol_port"] = port.into();
            balancer["members"][0]["protocol_port"] = port.into();
            (cluster, cloud.resources.list("images")[0]["id"].clone())
        });
        let recorded = recording(&cluster, &image, port);
        let mut saved = json!({"cluster": recorded["cluster"], "groups": recorded["groups"]});
        saved["cluster"]["stack_id"] = NAME.into();
        saved["cluster"]["user_id"] = "demo".into();
        let management = Kubernetes::default();
        let workload = Kubernetes::default();
        let rows = Rows::Live;
        let mut new = Self {
            backend,
            cluster,
            management,
            workload,
            etcd: None,
            rows,
            saved,
            credentials: path("Secret", "-cloud-credentials"),
            cluster_path: path("Cluster", ""),
            own: Vec::new(),
            foreign: Vec::new(),
        };
        new.fill_management(list(&recorded["objects"]));
        new.fill_workload(&recorded);
        new.reconcile();
        new
    }

    fn add(&mut self, object: Value) {
        let path = path_of(&object).unwrap();
        let is_own = text(&object["metadata"]["name"]).starts_with(NAME);
        self.management.set(&path, object);
        if is_own { &mut self.own } else { &mut self.foreign }.push(path);
    }

    /// The recording lacks the Secrets' data, and the objects that an inspection does not read.
    fn fill_management(&mut self, recorded: Vec<Value>) {
        self.management.set(&format!("/api/v1/namespaces/{NAMESPACE}"), json!({}));
        let clouds = "clouds: {openstack: {auth: {application_credential_id: credential}}}";
        let secret = |name: &str, key: &str, content: &str| {
            object("Secret", name, json!({"data": {key: STANDARD.encode(content)}}))
        };
        for name in [NAME, "mall-bacxp6tp5vhu"] {
            self.add(secret(&format!("{name}-cloud-credentials"), "clouds.yaml", clouds));
            self.add(object("Deployment", &format!("{name}-autoscaler"), json!({"spec": {"replicas": 1}})));
        }
        self.add(secret(
            &format!("{NAME}-admission-configuration"),
            "admission-configuration.yaml",
            "plugins: []",
        ));
        for mut object in recorded {
            let later_group = text(&object["apiVersion"]).strip_suffix("/v1beta2");
            self.management.later_groups.extend(later_group.map(str::to_owned));
            revive_spec(&mut object);
            self.add(object);
        }
        let MagnumCluster { ca, etcd, front_proxy, accounts, .. } = &self.cluster;
        for (suffix, pair) in [("-ca", ca), ("-etcd", etcd), ("-proxy", front_proxy), ("-sa", accounts)] {
            let data =
                json!({"tls.crt": STANDARD.encode(&pair.certificate), "tls.key": STANDARD.encode(&pair.key)});
            self.management.patch(&path("Secret", suffix), &json!({"data": data}));
        }
        // The janitor adds it.
        self.management.patch(
            &path("Secret", "-cloud-credentials"),
            &json!({"metadata": {"finalizers": ["janitor.capi.stackhpc.com"]}}),
        );
    }

    fn fill_workload(&mut self, recorded: &Value) {
        self.workload.set_nodes(&[]);
        self.cluster.machines.clone().iter().for_each(|machine| self.register(machine));
        self.workload.set(&format!("{SYSTEM}/configmaps/kubelet-config"), json!({}));
        for (path, object) in control_plane(recorded) {
            self.workload.set(&path, object);
        }
    }

    /// Adds a ready Node with a pod of the tenant.
    pub(super) fn register(&mut self, Machine { name, server, address, is_master, .. }: &Machine) {
        if *is_master && let Some(etcd) = &self.etcd {
            etcd.join(address);
        }
        let status = json!({
            "addresses": [{"type": "InternalIP", "address": address}],
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": self.saved["cluster"]["coe_version"].as_str().unwrap_or(VERSION), "bootID": server},
        });
        let labels = if *is_master { json!({MASTER: ""}) } else { json!({}) };
        let spec = json!({"providerID": format!("openstack:///{server}")});
        self.workload.set(
            &format!("/api/v1/nodes/{name}"),
            json!({"metadata": {"labels": labels}, "spec": spec, "status": status}),
        );
        self.workload
            .set(&format!("/api/v1/namespaces/default/pods/{name}"), json!({"spec": {"nodeName": name}}));
    }

    /// Does what the kubelets and, unless it is paused, Cluster API would do after a change.
    pub(super) fn reconcile(&mut self) {
        let pods = self.workload.list("/api/v1/namespaces/default/pods");
        let evicted = pods.iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_string());
        evicted.for_each(|pod| self.workload.remove(&path_of(pod).unwrap()));
        let cluster = self.management.get(&self.cluster_path);
        if cluster.is_null() || cluster["spec"]["paused"] == true {
            return;
        }
        let master = format!("/api/v1/nodes/{}", self.cluster.machines[0].name);
        self.workload
            .patch(&master, &json!({"metadata": {"annotations": {OWNER_ANNOTATION: "KubeadmControlPlane"}}}));
        while Some(self.cluster.machines.len() as u64) <= self.replicas() {
            let mut object =
                self.management.get(&path("Machine", &self.cluster.machines[1].name[NAME.len()..]));
            let machine = self.backend.cloud(|cloud| self.cluster.add_machine(cloud, false));
            object["metadata"]["name"] = json!(machine.name);
            object["status"]["nodeRef"]["name"] = json!(machine.name);
            object["spec"]["providerID"] = format!("openstack:///{}", machine.server).into();
            self.add(object);
            self.register(&machine);
        }
    }

    /// Adds a Machine as the OpenStack provider leaves it after Nova has refused its server. Returns its
    /// path.
    pub(super) fn add_failed_machine(&mut self) -> String {
        let mut machine = self.management.get(&path("Machine", &self.cluster.machines[1].name[NAME.len()..]));
        let name = format!("{NAME}{FAILED_MACHINE}");
        machine["metadata"]["name"] = json!(name);
        machine["spec"]["infrastructureRef"]["name"] = json!(name);
        machine["metadata"]["finalizers"] = Value::Null;
        machine["spec"]["providerID"] = Value::Null;
        machine["status"] = json!({});
        self.add(machine);
        let status = json!({"instanceState": "ERROR", "conditions": [{"message": "Quota exceeded"}]});
        self.add(object("OpenStackServer", &name, json!({"status": status})));
        path("Machine", FAILED_MACHINE)
    }

    pub(super) fn replicas(&self) -> Option<u64> {
        self.management.get(&path("MachineDeployment", "-default-worker"))["spec"]["replicas"].as_u64()
    }

    /// Ends the Cluster's pause, as an operator might by mistake.
    pub(super) fn resume(&mut self) {
        self.management.patch(&self.cluster_path, &json!({"spec": {"paused": false}}));
        self.reconcile();
    }

    /// Returns the cluster's objects that exist.
    pub(super) fn objects(&self) -> Vec<Value> {
        self.own.iter().map(|path| self.management.get(path)).filter(Value::is_object).collect()
    }

    pub(super) fn foreign_objects(&self) -> Vec<Value> {
        self.foreign.iter().map(|path| self.management.get(path)).collect()
    }

    /// Returns the names of the objects whose controllers are paused, or else run.
    pub(super) fn with_pause(&self, is_paused: bool) -> Vec<String> {
        let fits = |object: &Value| {
            is_paused == (object["spec"]["paused"] == true || object["spec"]["replicas"] == 0)
        };
        let objects = self
            .objects()
            .into_iter()
            .filter(|object| PAUSABLE.contains(&text(&object["kind"])) && fits(object));
        objects.map(|object| text(&object["metadata"]["name"]).to_owned()).collect()
    }

    /// Responds as `magnum_host.py` does.
    pub(super) fn call_magnum(&mut self, request: &Value) -> Value {
        let exists = self.rows != Rows::Discarded;
        match (text(&request["action"]), self.rows) {
            ("list_clusters", _) => {
                return json!({"Ok": Vec::from_iter(exists.then_some(&self.saved["cluster"]))});
            }
            ("read", Rows::Live | Rows::Withdrawn) => {
                let cluster = &self.saved["cluster"];
                let groups = &self.saved["groups"];
                return json!({
                    "Ok": {
                        "cluster": cluster,
                        "groups": groups,
                        "is_withdrawn": self.rows == Rows::Withdrawn,
                    },
                });
            }
            ("withdraw", Rows::Discarded) => return json!({"Err": "Magnum no longer has the cluster"}),
            ("withdraw", _) => self.rows = Rows::Withdrawn,
            ("restore", Rows::Withdrawn) => {
                for group in self.saved["groups"].as_array_mut().unwrap() {
                    group["node_count"] = request["node_counts"]
                        .get(text(&group["name"]))
                        .unwrap_or(&group["node_count"])
                        .clone();
                }
                self.rows = Rows::Live;
            }
            ("discard", Rows::Withdrawn) => self.rows = Rows::Discarded,
            ("read" | "restore" | "discard", _) => {}
            (action, _) => return json!({"Err": format!("{action} is not simulated")}),
        }
        json!({"Ok": null})
    }
}
