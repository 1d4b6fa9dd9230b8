//! Adopts the clusters that `tests/adoption/render.py` has drawn, and records what happens to each.
//!
//! `tests/adoption/judge.py` compares the records with the old nodes, because that needs kubeadm. This side
//! fails only if a case cannot be run to its end. See docs/internals/adoption-tests.md.

use std::{
    collections::BTreeSet,
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Output,
    sync::Mutex,
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use testkit::backend::{join_token, magnum::Machine};

use super::{controllers::Controllers, handover::Handover, list};
use crate::member::block_on;

const VARIABLE: &str = "JEROBOAM_TEST_CASES";
/// Stands for the address of a case's API.
const API_HOST: &str = "192.0.2.10";
/// A case mostly waits.
const CONCURRENT_CASES: usize = 6;
const PAUSE: Duration = Duration::from_millis(100);
const PAUSES_PER_WAIT: usize = 600;
/// The time for which a cluster is watched that must not be healed. Healing would begin after a third of it.
const PAUSES_WITHOUT_HEALING: usize = 60;
const POLLS: [(&str, &str); 2] = [("conductor.poll_min", "1s"), ("conductor.poll_max", "1s")];
/// The heartbeat with which a successor ends its rehearsal.
const REHEARSED: &str = "its predecessor to leave";
const DEPLOYMENTS: &str = "/apis/apps/v1/deployments";
const MASTERS: &str = "default-master";

/// A step that the product has refused or not finished, with its own words.
type Step<T = ()> = Result<T, String>;

struct Trial {
    site: Handover,
    case: Value,
    /// The path of the cluster in the members' API.
    path: String,
    booted: BTreeSet<String>,
    record: Value,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn pause() {
    block_on(async { tokio::time::sleep(PAUSE).await });
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

fn succeeded(output: &Output) -> Step<String> {
    if output.status.success() { Ok(printed(output)) } else { Err(printed(output)) }
}

/// Returns the name under which a boot script registers its node.
fn node_name(script: &str) -> Option<String> {
    let document = script.rsplit_once("\nhold join.yaml <<'END'\n---\n")?.1.lines().next()?;
    Some(serde_json::from_str::<Value>(document).ok()?["nodeRegistration"]["name"].as_str()?.to_owned())
}

impl Trial {
    fn new(file: &Path, host: Ipv4Addr) -> Self {
        let case = fs::read_to_string(file).unwrap().replace(API_HOST, &host.to_string());
        let case: Value = serde_json::from_str(&case).unwrap();
        let site = Handover::of(&POLLS, |backend| Controllers::of_case(backend, &case, host));
        site.set_api_open(case["is_reachable"] == true);
        let path = format!("/v1/clusters/{}", text(&case["magnum"]["cluster"]["uuid"]));
        let booted =
            list(&case["cloud"]["servers"]).iter().map(|server| text(&server["id"]).to_owned()).collect();
        Self { site, case, path, booted, record: json!({"host": host, "nodes": [], "changes": {}}) }
    }

    fn get(&self, suffix: &str) -> Value {
        self.site.send(&format!("GET {}{suffix}", self.path), &Value::Null).body
    }

    fn request(&self, method: &str, suffix: &str, body: &Value) -> Step {
        let answer = self.site.send(&format!("{method} {}{suffix}", self.path), body);
        if answer.status < 300 { Ok(()) } else { Err(format!("{method} {suffix} {body}: {}", answer.body)) }
    }

    fn resources(&self, kind: &str) -> Vec<Value> {
        self.site.state().old.backend.cloud(|cloud| cloud.resources.list(kind).to_vec())
    }

    fn groups(&self) -> Vec<Value> {
        let listed = list(&self.get("/nodegroups")["nodegroups"]);
        listed.iter().map(|group| self.get(&format!("/nodegroups/{}", text(&group["name"])))).collect()
    }

    /// Runs a step, and records its failure and the requests that have changed the cloud meanwhile.
    fn step(&mut self, name: &str, run: impl FnOnce(&mut Self) -> Step) -> Option<()> {
        let result = run(self);
        let requests = self.site.state().old.backend.cloud(|cloud| cloud.faults.take_requests());
        let changes = requests.into_iter().filter(|request| request.changes());
        self.record["changes"][name] = changes.map(|request| request.line).collect();
        result.map_err(|reason| self.record["failure"] = json!({"step": name, "reason": reason})).ok()
    }

    /// Boots each new server until the cluster is as `fits` wants it.
    fn wait(&mut self, group: &str, fits: impl Fn(&Self, &Value) -> bool) -> Step {
        let mut cluster = Value::Null;
        for _ in 0..PAUSES_PER_WAIT {
            self.boot_new_servers(group);
            cluster = self.get("");
            if fits(self, &cluster) {
                return Ok(());
            }
            if text(&cluster["status"]).ends_with("_FAILED") {
                break;
            }
            pause();
        }
        let fields = ["status", "status_reason", "health_status_reason"];
        Err(Value::from_iter(fields.map(|field| cluster[field].take())).to_string())
    }

    fn boot_new_servers(&mut self, group: &str) {
        for server in self.resources("servers") {
            if server["status"] == "ACTIVE" && !self.booted.contains(text(&server["id"])) {
                self.boot(group, &server);
            }
        }
    }

    /// Tries once to get a server's script. If it does, the node joins and is recorded.
    fn boot(&mut self, group: &str, server: &Value) {
        let id = text(&server["id"]).to_owned();
        let version = format!("v{}", text(&self.case["kubernetes"]));
        let claim = json!({"token": join_token(server), "claim": id});
        let mut request = claim.clone();
        request["kubeadm_version"] = version.into();
        let answer = self.site.send("POST /v1/join", &request);
        let Some(script) = answer.body.as_str().filter(|_| answer.status == 200) else { return };
        if script.ends_with("\nrehearse \"$@\"\n") {
            request["reason"] = REHEARSED.into();
            self.site.send("POST /v1/join", &request);
            return;
        }
        let mut ports = self.resources("ports");
        ports.retain(|port| port["device_id"] == id);
        let mut volumes = self.resources("volumes");
        volumes.retain(|volume| volume["attachments"][0]["server_id"] == id);
        let machine = Machine {
            name: node_name(script).unwrap(),
            server: id.clone(),
            port: text(&ports[0]["id"]).to_owned(),
            address: text(&ports[0]["fixed_ips"][0]["ip_address"]).to_owned(),
            is_master: script.contains("\nhold init.yaml "),
        };
        self.site.state().old.register(&machine);
        if machine.is_master {
            self.run_static_pods(&machine.name);
        }
        let mut report = claim;
        report["succeeded"] = true.into();
        self.site.until("POST /v1/join", &report, |answer| answer.status == 204);
        self.booted.insert(id);
        self.record["nodes"].as_array_mut().unwrap().push(json!({
            "group": group,
            "is_master": machine.is_master,
            "name": machine.name,
            "server": server,
            "ports": ports,
            "volumes": volumes,
            // The rest is the same for all nodes.
            "script": script.rsplit_once("\ntake <<'END'\n").unwrap().1,
        }));
    }

    fn run_static_pods(&self, master: &str) {
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        for (name, pod) in self.case["control_plane"]["pods"].as_object().unwrap() {
            let metadata = json!({"labels": pod["metadata"]["labels"]});
            let pod = json!({"metadata": metadata, "spec": {"nodeName": master}, "status": status});
            let path = format!("/api/v1/namespaces/kube-system/pods/{name}-{master}");
            self.site.state().old.workload.set(&path, pod);
        }
    }

    fn resize(&mut self, group: &str, mut request: Value) -> Step {
        request["nodegroup"] = group.into();
        self.request("POST", "/actions/resize", &request)?;
        self.wait(group, |_, cluster| cluster["status"] == "UPDATE_COMPLETE")
    }

    fn manage(&mut self) -> Step {
        self.record["manage"] = succeeded(&self.site.run("manage --all"))?.into();
        // The owner's upkeep ends with this binding, and then with the autoscaler.
        let binding = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/jeroboam:view";
        self.wait("", |trial, _| trial.site.state().old.workload.get(binding).is_object())?;
        if self.case["blueprints"].as_object().unwrap().values().any(|group| group["bounds"].is_array()) {
            self.wait("", |trial, _| !trial.site.state().old.workload.list(DEPLOYMENTS).is_empty())?;
        }
        self.record["managed"] = json!({"cluster": self.get(""), "groups": self.groups()});
        Ok(())
    }

    /// Adds a worker to each group that has none of ours. Only a committed cluster's bounds can be raised.
    fn add_workers(&mut self, is_committed: bool) -> Step {
        for group in self.groups() {
            let name = text(&group["name"]);
            let count = group["node_count"].as_u64().unwrap() + 1;
            let has_room = group["max_node_count"].as_u64().is_none_or(|most| count <= most);
            let is_done = list(&self.record["nodes"]).iter().any(|node| node["group"] == name);
            if name == MASTERS || is_done || !(has_room || is_committed) {
                continue;
            }
            if !has_room {
                let patch = json!([{"op": "replace", "path": "/max_node_count", "value": count}]);
                self.request("PATCH", &format!("/nodegroups/{name}"), &patch)?;
                self.wait(name, |_, cluster| text(&cluster["status"]).ends_with("_COMPLETE"))?;
            }
            self.resize(name, json!({"node_count": count}))?;
        }
        let deployments = self.site.state().old.workload.list(DEPLOYMENTS);
        self.record[if is_committed { "deployments" } else { "managed_deployments" }] = deployments.into();
        Ok(())
    }

    /// Replaces one of three masters, or adds two to an only one. That needs a load balancer.
    fn add_master(&mut self) -> Step {
        if self.resources("loadbalancers").is_empty() {
            return Ok(());
        }
        let machines = self.site.state().old.cluster.machines.clone();
        let masters = Vec::from_iter(machines.into_iter().filter(|machine| machine.is_master));
        match &masters[..] {
            [_, second, _] => {
                self.record["replaced"] = json!(second.server);
                self.resize(MASTERS, json!({"node_count": 3, "nodes_to_remove": [second.server]}))
            }
            _ => self.resize(MASTERS, json!({"node_count": 3})),
        }
    }

    fn record_cluster(&mut self) {
        for kind in ["loadbalancers", "server_groups", "floatingips", "servers"] {
            self.record["cloud"][kind] = self.resources(kind).into();
        }
        let nodes = self.site.state().old.workload.list("/api/v1/nodes");
        self.record["registered"] = nodes.into();
        self.record["cluster"] = self.get("");
    }

    /// No response tells whether a cluster is healed, so this shortens the delay and stops a worker.
    fn try_healing(&mut self) -> Step {
        let patch = json!([{"op": "add", "path": "/labels/auto_healing_after", "value": "1"}]);
        self.request("PATCH", "", &patch)?;
        self.wait("", |_, cluster| cluster["status"] == "UPDATE_COMPLETE")?;
        let worker = text(&self.record["nodes"][0]["name"]).to_owned();
        self.site.state().old.workload.set_ready(&worker, "False");
        let has_begun = |_| {
            pause();
            self.get("")["status"] != "UPDATE_COMPLETE"
        };
        let is_expected = self.case["blueprints"]["default-worker"]["is_healed"] == true;
        let pauses = if is_expected { PAUSES_PER_WAIT } else { PAUSES_WITHOUT_HEALING };
        self.record["is_healed"] = (0..pauses).any(has_begun).into();
        Ok(())
    }

    fn run(&mut self) -> Option<()> {
        self.step("inspect", |trial| {
            trial.record["import"] = printed(&trial.site.import_template()).into();
            let output = trial.site.inspect();
            let report = serde_json::from_slice::<Value>(&output.stdout).map_err(|_| printed(&output))?;
            trial.record["report"] = report["clusters"][0].clone();
            Ok(())
        })?;
        if self.record["report"]["verdict"] != "adoptable" {
            return None;
        }
        self.step("manage", Self::manage)?;
        self.step("workers", |trial| trial.add_workers(false))?;
        self.step("commit", |trial| succeeded(&trial.site.run("commit --all --yes --no-backup")).map(drop))?;
        self.step("further workers", |trial| trial.add_workers(true))?;
        let master = self.step("master", Self::add_master);
        self.record_cluster();
        master?;
        self.step("healing", Self::try_healing)
    }
}

/// Returns a loopback address that no other case has, also in another process.
fn address_of(number: usize) -> Ipv4Addr {
    let [.., high, low] = number.to_be_bytes();
    let [process, ..] = std::process::id().to_le_bytes();
    Ipv4Addr::new(127, 128 | process, high, low)
}

fn run_case(number: usize, file: &Path) {
    let mut trial = Trial::new(file, address_of(number));
    trial.run();
    fs::write(file.with_extension("record"), trial.record.to_string()).unwrap();
}

#[test]
fn each_drawn_cluster_is_refused_or_adopted() {
    let Some(directory) = std::env::var_os(VARIABLE) else {
        return println!("SKIPPED: {VARIABLE} is not set; `cargo xtask test-adoption` draws the clusters");
    };
    let mut files = Vec::from_iter(fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()));
    files.retain(|file| file.extension().is_some_and(|extension| extension == "json"));
    files.sort();
    assert!(!files.is_empty(), "{VARIABLE} has no case");
    let queue = Mutex::new(files.iter().zip(1..));
    let broken = Mutex::new(Vec::<&PathBuf>::new());
    let next = || queue.lock().unwrap().next();
    let work = || {
        while let Some((file, number)) = next() {
            fs::remove_file(file.with_extension("record")).ok();
            if std::panic::catch_unwind(|| run_case(number, file)).is_err() {
                broken.lock().unwrap().push(file);
            }
        }
    };
    thread::scope(|scope| (0..CONCURRENT_CASES).for_each(|_| drop(scope.spawn(work))));
    assert_eq!(broken.into_inner().unwrap(), [] as [&PathBuf; 0]);
}
