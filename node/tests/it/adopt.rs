//! `jeroboam adopt inspect` against a server that replays the objects of a real Magnum, Cluster API and
//! cloud. `steps` has the commands that change something.

mod controllers;
mod drawn;
mod handover;
mod rehearsal;
mod restore;
mod staying;
mod steps;

use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    path::Path,
    process::Output,
    sync::{Arc, Mutex},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use certificates::CertificateAuthority;
use serde_json::{Value, json};
use testkit::backend::{
    Tls,
    kubernetes::FakeKubernetes,
    listener::{self, Listener},
    world::Answer,
};

use crate::{complaint, jeroboam, member::block_on};

/// It is valid Base64, as the content of some files must be.
const CANARY: &str = "canarysecret";
const STACK: &str = "49dc23f5-ffc9-40c3-9d34-7be7f9e34d63";

#[derive(Default)]
struct State {
    url: String,
    recorded: Value,
    /// Requests whose path has this text get 403.
    denied: Option<String>,
    /// All but those for tokens.
    requests: Vec<String>,
}

fn list(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_default()
}

impl State {
    /// Returns the version in which the recording has the objects of this path's API group.
    fn version(&self, path: &str) -> &str {
        let kind = if path.contains("/infrastructure.") { "OpenStackCluster" } else { "Cluster" };
        let object =
            self.recorded["objects"].as_array().unwrap().iter().find(|object| object["kind"] == kind);
        object.unwrap()["apiVersion"]
            .as_str()
            .map_or("v1beta1", |version| version.rsplit('/').next().unwrap())
    }

    fn respond(&self, path: &str, query: &str) -> Option<Value> {
        let Value::Object(recorded) = &self.recorded else { return None };
        let resources = |kind: &str| list(&recorded["resources"][kind]);
        let filtered = |kind: &str| {
            let filters = Vec::from_iter(query.split('&').filter_map(|filter| filter.split_once('=')));
            let fits = |resource: &Value| filters.iter().any(|(field, value)| resource[field] == *value);
            Vec::from_iter(resources(kind).into_iter().filter(fits))
        };
        let objects = |plural: &str| {
            let is_kind = |object: &Value| {
                object["kind"].as_str().unwrap().to_lowercase().trim_end_matches('s')
                    == plural.trim_end_matches('s')
            };
            Vec::from_iter(list(&recorded["objects"]).into_iter().filter(is_kind))
        };
        Some(match Vec::from_iter(path.split('/').skip(1))[..] {
            ["container-infra", .., "mservices"] => json!({}),
            ["container-infra", .., "clusters"] => json!({"clusters": [recorded["cluster"]]}),
            ["container-infra", .., "clusters", _] => recorded["cluster"].clone(),
            ["container-infra", .., "nodegroups"] => json!({"nodegroups": recorded["groups"]}),
            ["container-infra", .., "nodegroups", uuid] => {
                list(&recorded["groups"]).into_iter().find(|group| group["uuid"] == uuid)?
            }
            ["container-infra", .., "clustertemplates", _] => recorded["template"].clone(),
            ["container-infra", ..] => return None,
            ["apis", _, version, _] if version != self.version(path) => return None,
            ["apis", _, _, plural] | ["apis", _, _, "namespaces", _, plural] => {
                json!({"items": objects(plural)})
            }
            ["apis" | "api", .., plural, name] => {
                objects(plural).into_iter().find(|object| object["metadata"]["name"] == name)?
            }
            [.., "floatingips"] => json!({"floatingips": filtered("floating_ip")}),
            [.., "listeners"] => json!({"listeners": resources("listener")}),
            [.., "members"] => json!({"members": resources("member")}),
            [.., "servers", "detail"] => json!({"servers": []}),
            [.., "flavors", id] => {
                json!({"flavor": {"id": id, "name": id, "vcpus": 2, "ram": 4096, "disk": 20}})
            }
            ["image", .., "images", id] => {
                json!({"id": id, "status": recorded.get("image_status").unwrap_or(&json!("active"))})
            }
            [.., "os-availability-zone"] => {
                let zone = |name| json!({"zoneName": name, "zoneState": {"available": true}});
                json!({"availabilityZoneInfo": (["nova", "zone-b"].map(zone))})
            }
            [.., "types"] => json!({"volume_types": recorded["volume_types"]}),
            [.., "os-server-groups"] => json!({"server_groups": []}),
            [.., "loadbalancers"] => json!({"loadbalancers": []}),
            [.., plural @ ("stacks" | "ports" | "networks" | "subnets" | "routers" | "security-groups")] => {
                let plural = plural.replace('-', "_");
                json!({&plural: filtered(plural.trim_end_matches('s'))})
            }
            [.., plural, id] => {
                let key = plural.trim_start_matches("os-").trim_end_matches('s').replace('-', "_");
                json!({
                    &key: resources(key.trim_start_matches("load")).into_iter().find(|resource| resource["id"] == id)?,
                })
            }
            _ => return None,
        })
    }

    fn serve(&mut self, method: &str, uri: &http::Uri) -> Answer {
        if uri.path().ends_with("/auth/tokens") {
            let service = |kind| {
                json!({
                    "type": kind,
                    "endpoints": [{"interface": "public", "url": format!("{}/{kind}/v1", self.url)}],
                })
            };
            let mut kinds =
                vec!["container-infra", "compute", "network", "load-balancer", "orchestration", "image"];
            kinds.extend(self.recorded.get("volume_types").map(|_| "block-storage"));
            let catalog = Vec::from_iter(kinds.into_iter().map(service));
            let owner =
                json!({"id": "admin", "name": "admin", "domain": {"id": "default", "name": "Default"}});
            let times = ["2030", "2031"];
            let [issued_at, expires_at] = times.map(|year| format!("{year}-01-01T00:00:00Z"));
            let token = json!({
                "issued_at": issued_at,
                "expires_at": expires_at,
                "user": owner,
                "project": owner,
                "catalog": catalog,
            });
            return Answer { status: 201, body: json!({ "token": token }), token: Some("token".to_owned()) };
        }
        self.requests.push(format!("{method} {}", uri.path()));
        let (status, body) = match self.respond(uri.path(), uri.query().unwrap_or_default()) {
            _ if self.denied.as_ref().is_some_and(|denied| uri.path().ends_with(denied)) => {
                (403, json!({"message": "denied"}))
            }
            Some(body) => (200, body),
            None => (404, json!({"message": "not found"})),
        };
        Answer { status, body, token: None }
    }
}

struct Site {
    state: Arc<Mutex<State>>,
    cluster: FakeKubernetes,
    directory: tempfile::TempDir,
    _listener: Listener,
}

fn read_recording(name: &str) -> String {
    std::fs::read_to_string(testkit::checkout(&format!("lib/adoption/tests/recorded/{name}.json"))).unwrap()
}

/// Returns kubeadm's ConfigMap and the static pods of a recording, by their paths.
fn control_plane(recorded: &Value) -> Vec<(String, Value)> {
    const SYSTEM: &str = "/api/v1/namespaces/kube-system";
    let data = json!({"ClusterConfiguration": recorded["configuration"].to_string()});
    let mut objects = vec![(format!("{SYSTEM}/configmaps/kubeadm-config"), json!({"data": data}))];
    for pod in list(&recorded["static_pods"]) {
        let mounts = list(&pod["mounts"]);
        let volume = |mount: &Value| json!({"name": mount["name"], "hostPath": {"path": mount["host_path"]}});
        let mount = |mount: &Value| json!({"name": mount["name"], "mountPath": mount["path"]});
        let container =
            json!({"command": pod["command"], "volumeMounts": Vec::from_iter(mounts.iter().map(mount))});
        let spec = json!({"containers": [container], "volumes": Vec::from_iter(mounts.iter().map(volume))});
        let [component, node] = ["component", "node"].map(|field| pod[field].as_str().unwrap());
        objects.push((format!("{SYSTEM}/pods/{component}-{node}"), json!({"spec": spec})));
    }
    objects
}

/// Adds the parts that only the comparison with the cloud reads: the router's interface and the pool.
fn add_parts(recorded: &mut Value, api_port: u16) {
    let is_master =
        |server: &Value| list(&recorded["static_pods"]).iter().any(|pod| pod["node"] == server["name"]);
    let masters = Vec::from_iter(list(&recorded["resources"]["server"]).into_iter().filter(is_master));
    let resources = &mut recorded["resources"];
    let mut members = Vec::new();
    for port in list(&resources["port"]) {
        if masters.iter().any(|server| server["id"] == port["device_id"]) {
            members.push(json!({"address": port["fixed_ips"][0]["ip_address"], "protocol_port": api_port}));
        }
    }
    resources["member"] = members.into();
    let addresses = json!([{"subnet_id": resources["subnet"][0]["id"]}]);
    let interface =
        json!({"id": "interface", "device_id": resources["router"][0]["id"], "fixed_ips": addresses});
    resources["port"].as_array_mut().unwrap().push(interface);
    resources["listener"][0] = json!({
        "id": "listener",
        "allowed_cidrs": resources["listener"][0]["allowed_cidrs"],
        "default_pool_id": "pool",
        "provisioning_status": "ACTIVE",
        "protocol": "TCP",
        "protocol_port": api_port,
        "loadbalancers": [{"id": resources["balancer"][0]["id"]}],
    });
}

/// Gives a recorded spec the form that an API server has.
fn revive_spec(object: &mut Value) {
    if object["kind"] == "CustomResourceDefinition" {
        let schema = json!({"openAPIV3Schema": {"properties": {"spec": {"properties": {"paused": {}}}}}});
        object["spec"] = json!({"names": {"kind": object["spec"]["kind"]}, "versions": [{"schema": schema}]});
    }
    for spec in ["/spec", "/spec/kubeadmConfigSpec", "/spec/template/spec"] {
        // Only their digests were recorded.
        let spec = object.pointer_mut(spec).and_then(Value::as_object_mut);
        spec.into_iter().for_each(|spec| spec.retain(|key, _| !key.ends_with("Commands")));
    }
}

/// Adds the Secrets from which the masters' files come.
fn add_file_secrets(recorded: &mut Value) {
    let objects = recorded["objects"].as_array_mut().unwrap();
    let masters = objects.iter().find(|object| object["kind"] == "KubeadmControlPlane").unwrap();
    for file in list(&masters["spec"]["kubeadmConfigSpec"]["files"]) {
        let source = &file["contentFrom"]["secret"];
        if let Some(key) = source["key"].as_str() {
            let data = json!({key: STANDARD.encode(CANARY)});
            objects.push(json!({"kind": "Secret", "metadata": {"name": source["name"]}, "data": data}));
        }
    }
}

fn write_kubeconfig(directory: &Path, server: &str) {
    let clusters = json!([{"name": "k", "cluster": {"server": server}}]);
    let config = json!({
        "current-context": "c",
        "clusters": clusters,
        "contexts": [{"name": "c", "context": {"cluster": "k"}}],
    });
    std::fs::write(directory.join("kubeconfig"), config.to_string()).unwrap();
}

/// Moves the recorded cluster to `api`, and puts secrets in the places from which the recording has removed
/// them.
fn revive(recording: &str, api: &FakeKubernetes) -> Value {
    let text = read_recording(recording);
    let address = serde_json::from_str::<Value>(&text).unwrap()["cluster"]["api_address"]
        .as_str()
        .unwrap()
        .parse::<http::Uri>()
        .unwrap();
    let text = text.replace(address.host().unwrap(), "127.0.0.1").replace("(not recorded)", CANARY);
    let port = api.listener.address().port();
    let text = text.replace(":6443", &format!(":{port}")).replace(": 6443", &format!(": {port}"));
    let mut recorded: Value = serde_json::from_str(&text).unwrap();
    add_parts(&mut recorded, port);
    for (path, object) in control_plane(&recorded) {
        api.with(|api| api.set(&path, object));
    }
    let authority =
        CertificateAuthority::new("ca", jiff::Timestamp::now().as_millisecond().unsigned_abs()).unwrap();
    let certificate = authority.certificate_pem();
    let key = authority.key();
    api.listener.set_tls(&Tls::issue(certificate, key.pem(), Ipv4Addr::LOCALHOST.into()).unwrap()).unwrap();
    for object in recorded["objects"].as_array_mut().unwrap() {
        object["data"] =
            json!({"tls.crt": STANDARD.encode(certificate), "tls.key": STANDARD.encode(key.pem())});
        object["metadata"]["annotations"]["last-applied"] = json!(CANARY);
        revive_spec(object);
    }
    add_file_secrets(&mut recorded);
    recorded["resources"]["server"][0]["OS-EXT-SRV-ATTR:user_data"] = json!(CANARY);
    recorded["cluster"]["labels"]["grafana_admin_passwd"] = json!(CANARY);
    api.with(|api| {
        ["machine-1", "machine-2"].iter().for_each(|name| api.remove(&format!("/api/v1/nodes/{name}")))
    });
    for node in list(&recorded["nodes"]) {
        let status = json!({
            "nodeInfo": {"kubeletVersion": node["version"]},
            "conditions": [{"type": "Ready", "status": node["ready"]}],
        });
        let object = json!({"spec": {"providerID": node["provider_id"]}, "status": status});
        api.with(|api| api.set(&format!("/api/v1/nodes/{}", node["name"].as_str().unwrap()), object));
    }
    recorded
}

impl Site {
    fn new(recording: &str) -> Self {
        let cluster = block_on(async { FakeKubernetes::start() }).unwrap();
        let state = Arc::new(Mutex::new(State { recorded: revive(recording, &cluster), ..State::default() }));
        let served = Arc::clone(&state);
        let handler = move |head: http::request::Parts, _| {
            std::future::ready(Ok(listener::response(
                served.lock().unwrap().serve(head.method.as_str(), &head.uri),
            )))
        };
        let listener = block_on(async { Listener::start((Ipv4Addr::LOCALHOST, 0).into(), handler) }).unwrap();
        state.lock().unwrap().url = listener.url();
        let directory = tempfile::tempdir().unwrap();
        write_kubeconfig(directory.path(), &listener.url());
        Self { state, cluster, directory, _listener: listener }
    }

    fn inspect(&self, arguments: &str) -> Output {
        let mut command =
            jeroboam(&Vec::from_iter("adopt inspect".split(' ').chain(arguments.split_whitespace())));
        command.current_dir(self.directory.path()).env("OS_AUTH_URL", &self.state.lock().unwrap().url);
        command
            .envs(["OS_USER_ID", "OS_PASSWORD", "OS_PROJECT_ID"].map(|name| (name, "admin")))
            .output()
            .unwrap()
    }

    /// Returns the exit status and the only cluster's report.
    fn report(&self, arguments: &str) -> (Option<i32>, Value) {
        let output = self.inspect(&format!("--json {arguments}"));
        let report = serde_json::from_slice::<Value>(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        (output.status.code(), report["clusters"][0].clone())
    }
}

#[test]
fn clusters_of_both_drivers_are_adoptable_by_reads_alone_and_leave_no_secret_in_the_evidence() {
    for (recording, driver) in [
        ("chart", "magnum-capi-helm"),
        ("older-chart", "magnum-capi-helm"),
        ("topology", "magnum-cluster-api"),
        ("older-topology", "magnum-cluster-api"),
    ] {
        let site = Site::new(recording);
        let (status, report) = site.report("--kubeconfig kubeconfig --evidence evidence.json");
        assert_eq!(
            (status, &report["verdict"], &report["driver"]),
            (Some(0), &json!("adoptable"), &json!(driver)),
            "{report:#}"
        );
        assert!(site.state.lock().unwrap().requests.iter().all(|request| request.starts_with("GET ")));
        assert_eq!(
            BTreeSet::from_iter(site.cluster.received().iter().map(|request| request.verb)),
            ["api.list", "api.show"].into()
        );
        let evidence = std::fs::read_to_string(site.directory.path().join("evidence.json")).unwrap();
        assert!(
            evidence.contains("KubeadmConfig") && !evidence.contains(CANARY) && !evidence.contains("tls.key")
        );
        assert!(complaint(&site.inspect("--evidence evidence.json")).contains("exists already"));
    }
}

#[test]
fn no_failed_read_leaves_a_cluster_adoptable() {
    let site = Site::new("chart");
    assert_eq!(site.report("--kubeconfig kubeconfig").0, Some(0));
    let requests = BTreeSet::from_iter(std::mem::take(&mut site.state.lock().unwrap().requests));
    assert!(requests.len() > 20, "{requests:?}");
    // Magnum lacks that route anyway.
    for request in requests.iter().filter(|request| !request.ends_with("/jeroboam/status")) {
        site.state.lock().unwrap().denied = Some(request.trim_start_matches("GET ").to_owned());
        let output = site.inspect("--kubeconfig kubeconfig");
        let text = String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap();
        assert!(
            matches!(output.status.code(), Some(1 | 6))
                && text.contains("denied")
                && !text.contains("not exist"),
            "{request}: {text}"
        );
    }
    site.state.lock().unwrap().denied = Some("/v1/clusters".to_owned());
    let uuid = site.state.lock().unwrap().recorded["cluster"]["uuid"].as_str().unwrap().to_owned();
    assert_eq!(site.report(&format!("--kubeconfig kubeconfig {uuid}")).0, Some(0));
    site.state.lock().unwrap().denied = None;
    site.cluster.listener.set_open(false);
    let (status, report) = site.report("--kubeconfig kubeconfig");
    assert_eq!((status, &report["obstacles"][0]["code"]), (Some(6), &json!("api")), "{report:#}");
}

#[test]
fn a_heat_cluster_needs_no_management_cluster_and_any_other_does() {
    let site = Site::new("chart");
    let text = String::from_utf8(site.inspect("chart").stdout).unwrap();
    assert!(
        text.contains("give --kubeconfig")
            && text.ends_with("0 adoptable, 0 hold only, 1 refused. Nothing was changed.\n"),
        "{text}"
    );
    assert!(complaint(&site.inspect("chart chrat")).contains("no cluster with the UUID or name \"chrat\""));
    let set_stack = |stacks: Value| {
        let recorded = &mut site.state.lock().unwrap().recorded;
        recorded["cluster"]["cluster_id"] = json!(STACK);
        recorded["cluster"]["status"] =
            stacks[0]["stack_status"].as_str().unwrap_or("CREATE_COMPLETE").into();
        recorded["resources"]["stack"] = stacks;
    };
    for (stacks, verdict, code) in [
        (json!([{"id": STACK, "stack_status": "UPDATE_COMPLETE"}]), "hold_only", Value::Null),
        (json!([{"id": STACK, "stack_status": "UPDATE_FAILED"}]), "hold_only", Value::Null),
        (json!([{"id": STACK, "stack_status": "UPDATE_IN_PROGRESS"}]), "refused", json!("busy")),
        (json!([{"id": STACK, "stack_status": "DELETE_FAILED"}]), "refused", json!("busy")),
        (json!([]), "refused", json!("driver")),
    ] {
        set_stack(stacks);
        let (status, report) = site.report("");
        assert_eq!(
            (status == Some(0), &report["verdict"], &report["obstacles"][0]["code"]),
            (code.is_null(), &json!(verdict), &code)
        );
    }
}
