//! Inspects evidence that `tests/machines/magnum.py` has recorded from the real drivers, as it is and with
//! every kind of damage.
#![expect(clippy::unwrap_used, reason = "tests")]

mod inheritance;
mod observed;

use std::collections::BTreeSet;

use adoption::{Code, Driver, Evidence, Report, Verdict};
use serde_json::{Value, json};

const HEALTHY: [&str; 2] = ["chart", "topology"];

fn recorded(name: &str) -> Value {
    serde_json::from_slice(&std::fs::read(format!("tests/recorded/{name}.json")).unwrap()).unwrap()
}

/// Damage to the frame of the evidence, which our own code writes, gives `None`.
fn try_inspect(evidence: Value) -> Option<Report> {
    serde_json::from_value::<Evidence>(evidence).ok().map(|evidence| adoption::inspect(&evidence))
}

fn inspect(evidence: Value) -> Report {
    try_inspect(evidence).unwrap()
}

fn codes(report: &Report) -> Vec<Code> {
    Vec::from_iter(BTreeSet::from_iter(report.obstacles.iter().map(|obstacle| obstacle.code)))
}

/// Returns the JSON pointers of a value and of everything in it.
fn pointers(value: &Value, own: &str) -> Vec<String> {
    let children: Vec<_> = match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| (name.replace('~', "~0").replace('/', "~1"), field)).collect()
        }
        Value::Array(items) => {
            items.iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect()
        }
        _ => Vec::new(),
    };
    children
        .into_iter()
        .flat_map(|(name, child)| pointers(child, &format!("{own}/{name}")))
        .chain([own.to_owned()])
        .collect()
}

/// Returns the pointer of the first object of a kind.
fn first(evidence: &Value, kind: &str) -> String {
    format!(
        "/objects/{}",
        evidence["objects"].as_array().unwrap().iter().position(|object| object["kind"] == kind).unwrap()
    )
}

fn with(evidence: &Value, pointer: &str, value: Value) -> Value {
    let mut changed = evidence.clone();
    let (parent, name) = pointer.rsplit_once('/').unwrap();
    match changed.pointer_mut(parent).unwrap() {
        Value::Array(items) if name == "-" => items.push(value),
        Value::Array(items) => items[name.parse::<usize>().unwrap()] = value,
        parent => parent[name.replace("~1", "/")] = value,
    }
    changed
}

#[test]
fn the_recorded_clusters_get_their_verdicts() {
    for (name, driver, workers) in [
        ("chart", Driver::CapiHelm, 2),
        ("older-chart", Driver::CapiHelm, 1),
        ("topology", Driver::ClusterApi, 1),
        ("older-topology", Driver::ClusterApi, 1),
    ] {
        let report = inspect(recorded(name));
        assert_eq!((report.verdict, report.driver), (Verdict::Adoptable, Some(driver)), "{report:#?}");
        let groups = Vec::from_iter(report.groups.iter().map(|group| (group.name.as_str(), group.size)));
        assert_eq!(
            (groups, report.version.as_deref()),
            (vec![("default-master", 1), ("default-worker", workers)], Some("v1.33.4"))
        );
    }
    let chart = recorded("chart");
    let finalizers = first(&chart, "OpenStackCluster") + "/metadata/finalizers/-";
    let watched = inspect(with(&chart, &finalizers, json!("janitor.capi.stackhpc.com")));
    assert!(watched.verdict == Verdict::Adoptable && watched.notes.concat().contains("janitor"));
    assert_eq!(codes(&inspect(recorded("chart-resizing"))), [Code::Busy, Code::Machine]);
    assert!(codes(&inspect(recorded("chart-stopped"))).contains(&Code::Resource));
}

#[test]
fn no_missing_or_mistyped_field_makes_a_broken_cluster_adoptable() {
    // It has a single obstacle. kubeadm's settings can only add others, and are most of the fields.
    let mut evidence = recorded("chart-stopped");
    let objects = evidence["objects"].as_array_mut().unwrap().iter_mut();
    for object in objects.filter(|object| object["kind"].as_str().unwrap().starts_with("Kubeadm")) {
        object["spec"]
            .as_object_mut()
            .unwrap()
            .retain(|field, _| ["replicas", "version", "machineTemplate"].contains(&field.as_str()));
    }
    assert_eq!(inspect(evidence.clone()).obstacles.len(), 1);
    for pointer in
        pointers(&evidence, "").iter().filter(|pointer| (1..=4).contains(&pointer.matches('/').count()))
    {
        for value in [Value::Null, json!([7])] {
            let report = try_inspect(with(&evidence, pointer, value));
            assert!(report.is_none_or(|report| report.verdict == Verdict::Refused), "{pointer}");
        }
    }
}

#[test]
fn the_loss_of_any_object_that_the_cluster_needs_is_an_obstacle() {
    for name in HEALTHY {
        let evidence = recorded(name);
        let lists =
            evidence["resources"].as_object().unwrap().keys().map(|kind| format!("/resources/{kind}"));
        for list in lists.chain(["/groups", "/objects", "/nodes"].map(str::to_owned)) {
            for index in 0..evidence.pointer(&list).unwrap().as_array().unwrap().len() {
                let mut changed = evidence.clone();
                let lost = changed.pointer_mut(&list).unwrap().as_array_mut().unwrap().remove(index);
                // A cluster needs no particular add-on and no healing, and `keys` stands for the Secrets. The
                // rehearsal checks the listener and the server groups.
                let kinds = ["HelmRelease", "Manifests", "MachineHealthCheck", "Secret"];
                let is_optional = kinds.iter().any(|kind| lost["kind"] == *kind)
                    || ["/resources/listener", "/resources/server_group"].contains(&list.as_str());
                assert!(is_optional || inspect(changed).verdict == Verdict::Refused, "{name}: {lost}");
            }
        }
        for key in adoption::KEYS {
            let mut changed = evidence.clone();
            changed["keys"].as_object_mut().unwrap().remove(key);
            assert_eq!(codes(&inspect(changed)), [Code::Keys]);
        }
    }
}

#[test]
fn an_unknown_field_in_any_setting_of_a_node_is_an_obstacle_and_its_value_is_not_shown() {
    // Below these, the drivers pass on a user's choices.
    let open = [
        "Ref",
        "/diskSetup",
        "/extraVolumes/",
        "/contentFrom/secret",
        "/bootstrapToken",
        "/networking",
        "/deletion",
        "/rootVolume",
        "/additionalBlockDevices",
        "/schedulerHint",
        // A flag is its name and its value.
        "xtraArgs/",
    ];
    for name in HEALTHY {
        let evidence = recorded(name);
        let specs = [
            ("KubeadmControlPlane", "/spec/kubeadmConfigSpec"),
            ("KubeadmConfig", "/spec"),
            ("KubeadmConfigTemplate", "/spec/template/spec"),
            ("Machine", "/spec"),
            ("OpenStackMachine", "/spec"),
            ("OpenStackMachineTemplate", "/spec/template/spec"),
        ];
        for spec in specs.map(|(kind, spec)| first(&evidence, kind) + spec) {
            let mut all = pointers(evidence.pointer(&spec).unwrap(), &spec);
            all.retain(|pointer| {
                evidence.pointer(pointer).unwrap().is_object()
                    && !open.iter().any(|part| pointer.contains(part))
            });
            for pointer in all {
                let report = inspect(with(&evidence, &format!("{pointer}/novelty"), json!("hunter2")));
                let [obstacle] = &report.obstacles[..] else { panic!("{name}: {pointer}: {report:#?}") };
                assert!(
                    obstacle.reason.contains("novelty") && !obstacle.reason.contains("hunter2"),
                    "{obstacle:?}"
                );
            }
        }
    }
}

#[test]
fn each_obstacle_is_named() {
    let port = |evidence: &Value| evidence["resources"]["port"][0].clone();
    for name in HEALTHY {
        let evidence = recorded(name);
        let kubeadm = |pointer: &str| {
            format!("{}/spec/kubeadmConfigSpec{pointer}", first(&evidence, "KubeadmControlPlane"))
        };
        let of = |kind: &str, pointer: &str| first(&evidence, kind) + pointer;
        let own = |pointer: &str| pointer.to_owned();
        for (pointer, value, code, text) in [
            (own("/cluster/status"), json!("DELETE_COMPLETE"), Code::Busy, "DELETE_COMPLETE"),
            (own("/cluster/uuid"), json!("another"), Code::Driver, "this cluster's UUID"),
            (own("/cluster/api_address"), json!("https://192.0.2.1:6443"), Code::Mismatch, "192.0.2.1"),
            (own("/groups/1/status"), json!("UPDATE_FAILED"), Code::Busy, "default-worker"),
            (own("/keys/etcd"), json!({"Ok": 1}), Code::Keys, "has expired"),
            (own("/nodes/0/ready"), json!("Unknown"), Code::Machine, "not ready"),
            (own("/nodes/-"), json!({"name": "stranger"}), Code::Machine, "stranger has no Machine"),
            (own("/resources/port/-"), port(&evidence), Code::Setting, "extra networks"),
            (own("/resources/server/0/tenant_id"), json!("other"), Code::Mismatch, "in the project other"),
            (own("/resources/server/0/OS-EXT-STS:task_state"), json!("deleting"), Code::Resource, "deleting"),
            (own("/resources/balancer/0/provisioning_status"), json!("ERROR"), Code::Resource, "ERROR"),
            (
                own("/resources/floating_ip/0/port_id"),
                json!("other"),
                Code::Resource,
                "no floating IP that leads",
            ),
            (of("Cluster", "/spec/paused"), json!(true), Code::Busy, "paused"),
            (
                of("Cluster", "/spec/clusterNetwork/pods/cidrBlocks/-"),
                json!("fd00::/56"),
                Code::Setting,
                "2 address ranges",
            ),
            (
                of("Machine", "/metadata/deletionTimestamp"),
                json!("2027-01-01T00:00:00Z"),
                Code::Busy,
                "being deleted",
            ),
            (of("MachineDeployment", "/metadata/generation"), json!(99), Code::Busy, "not yet acted"),
            (of("MachineDeployment", "/status/upToDateReplicas"), json!(0), Code::Busy, "0 are up to date"),
            (
                of("OpenStackCluster", "/metadata/finalizers/-"),
                json!("example.org/cleanup"),
                Code::Controller,
                "example.org/cleanup",
            ),
            (
                of("OpenStackCluster", "/spec/bastion"),
                json!({"enabled": true}),
                Code::Setting,
                "bastion host",
            ),
            (of("KubeadmControlPlane", "/spec/version"), json!("v1.30.9"), Code::Version, "1.31 or later"),
            (kubeadm("/format"), json!("ignition"), Code::Setting, "Flatcar"),
            (
                kubeadm("/clusterConfiguration/apiServer/extraArgs/-"),
                json!({"name": "encryption-provider-config", "value": "f"}),
                Code::Setting,
                "encrypted",
            ),
            (
                kubeadm("/preKubeadmCommands/-"),
                json!("sha256:0123456789abcdef"),
                Code::Setting,
                "0123456789abcdef",
            ),
            (
                kubeadm("/files/0/path"),
                json!("/etc/containerd/certs.d/../../cron.d/hosts.toml"),
                Code::Setting,
                "cron.d",
            ),
        ] {
            let report = inspect(with(&evidence, &pointer, value));
            assert!(
                codes(&report) == [code] && report.obstacles[0].reason.contains(text),
                "{name}: {pointer}: {report:#?}"
            );
        }
    }
}

#[test]
fn the_machines_decide_the_size_of_a_group_that_the_autoscaler_has_changed() {
    let report = inspect(with(&recorded("chart"), "/groups/1/node_count", json!(1)));
    assert_eq!((report.verdict, report.groups[1].size), (Verdict::Adoptable, 2));
    assert!(
        report.notes.contains(&"the size of default-worker is 2, although Magnum shows 1".to_owned()),
        "{report:#?}"
    );
}

#[test]
fn an_object_that_cannot_be_parsed_is_named_with_its_field_but_not_its_value() {
    let evidence = recorded("chart");
    let of = |kind: &str, pointer: &str| first(&evidence, kind) + pointer;
    let secret = json!("hunter2");
    for (pointer, value, start, end) in [
        (
            of("Machine", "/spec/infrastructureRef"),
            &Value::Null,
            "the Machine chart-",
            "field spec.infrastructureRef",
        ),
        (
            of("MachineDeployment", "/spec/replicas"),
            &secret,
            "the MachineDeployment chart-",
            "field spec.replicas",
        ),
        (
            of("KubeadmControlPlane", "/spec/kubeadmConfigSpec/files/1"),
            &secret,
            "the KubeadmControlPlane chart-",
            "field spec.kubeadmConfigSpec.files[1]",
        ),
        ("/resources/server/0/status".to_owned(), &Value::Null, "the server ", "lacks the field status"),
        ("/groups/1/node_count".to_owned(), &secret, "the node group default-worker", "field node_count"),
        ("/cluster/status".to_owned(), &json!(["hunter2"]), "Magnum's record", "field status"),
    ] {
        let report = inspect(with(&evidence, &pointer, value.clone()));
        let [obstacle] = &report.obstacles[..] else { panic!("{pointer}: {report:#?}") };
        let reason = &obstacle.reason;
        assert!(
            reason.starts_with(start) && reason.ends_with(end) && !reason.contains("hunter2"),
            "{reason}"
        );
        assert_eq!(
            (obstacle.code, evidence["cluster"]["uuid"].as_str()),
            (Code::Unreadable, Some(&*report.uuid))
        );
    }
}

#[test]
fn the_second_version_of_the_openstack_provider_describes_the_same_cluster() {
    let earlier = recorded("chart");
    let mut later = earlier.clone();
    for object in later["objects"].as_array_mut().unwrap() {
        let server = match object["kind"].as_str().unwrap() {
            "OpenStackMachine" => "/spec",
            "OpenStackMachineTemplate" => "/spec/template/spec",
            "OpenStackCluster" => "",
            _ => continue,
        };
        object["apiVersion"] = json!("infrastructure.cluster.x-k8s.io/v1beta2");
        if !server.is_empty() {
            object.pointer_mut(server).unwrap()["flavor"] = json!({"filter": {"name": "node"}});
            continue;
        }
        let mut take = |part: &str, field| object[part].as_object_mut().unwrap().remove(field).unwrap();
        let api = json!({
            "port": take("spec", "apiServerPort"),
            "managedLoadBalancer": take("spec", "apiServerLoadBalancer"),
            "enableFloatingIP": take("spec", "disableAPIServerFloatingIP") == false,
        });
        let balancer = take("status", "apiServerLoadBalancer");
        let is_ready = take("status", "ready");
        object["spec"]["apiServer"] = api;
        object["status"]["apiServerManagedLoadBalancer"] = balancer;
        object["status"]["initialization"] = json!({"provisioned": is_ready});
        object["status"]["failureDomains"] = json!([{"name": "nova", "controlPlane": false}]);
    }
    assert_eq!(inspect(later.clone()).obstacles, []);
    let request = |evidence| inheritance::request(evidence, Value::Null, &["kube-apiserver"]);
    assert_eq!(request(later), request(earlier));
}

#[test]
fn a_pod_network_whose_controller_has_no_pause_is_an_obstacle() {
    let network = json!({"kind": "ClusterCNI", "metadata": {"name": "calico", "namespace": "magnum-system"}});
    let report = inspect(with(&recorded("topology"), "/objects/-", network));
    assert_eq!(codes(&report), [Code::Controller], "{report:#?}");
}
