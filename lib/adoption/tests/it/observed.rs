//! The settings that are read from the objects instead of Magnum's labels.

use serde_json::{Value, json};

use super::{first, inheritance::request, inspect, recorded, with};

const SIZE: &str = "cluster.x-k8s.io/cluster-api-autoscaler-node-group";

fn topology_with(kind: &str, pointer: &str, value: Value) -> Value {
    let evidence = recorded("topology");
    with(&evidence, &format!("{}{pointer}", first(&evidence, kind)), value)
}

fn observed(evidence: Value, label: &str) -> Value {
    request(evidence, Value::Null, &["kube-apiserver"])["observed_labels"][label].take()
}

/// Sets a field of the servers of all groups.
fn with_servers(mut evidence: Value, field: &str, value: &Value) -> Value {
    for object in evidence["objects"].as_array_mut().unwrap() {
        if object["kind"] == "OpenStackMachineTemplate" {
            object["spec"]["template"]["spec"][field] = value.clone();
        }
    }
    evidence
}

/// Returns a recording without the objects that fit.
fn without(name: &str, fits: impl Fn(&Value) -> bool) -> Value {
    let mut evidence = recorded(name);
    evidence["objects"].as_array_mut().unwrap().retain(|object| !fits(object));
    evidence
}

#[test]
fn healing_stays_on_only_if_a_health_check_covers_the_workers() {
    let label = "auto_healing_enabled";
    for name in ["chart", "topology"] {
        assert_eq!(observed(recorded(name), label), "true");
        for (selected, is_on) in [("", "false"), ("default-worker", "false"), ("control-plane", "true")] {
            let evidence = without(name, |object| {
                object["kind"] == "MachineHealthCheck" && object["spec"].to_string().contains(selected)
            });
            assert_eq!(inspect(evidence.clone()).obstacles, []);
            assert_eq!(observed(evidence, label), is_on, "{name} without the checks of {selected:?}");
        }
    }
}

#[test]
fn healing_that_the_tenant_has_blocked_stays_off() {
    let chart = recorded("chart");
    for (kind, pointer, value) in [
        ("MachineHealthCheck", "/spec/remediation/triggerIf/unhealthyLessThanOrEqualTo", json!(0)),
        ("MachineHealthCheck", "/spec/remediation/triggerIf/unhealthyLessThanOrEqualTo", json!("0%")),
        ("Machine", "/metadata/annotations", json!({"cluster.x-k8s.io/skip-remediation": ""})),
    ] {
        // The masters' objects come first.
        let workers = chart["objects"].as_array().unwrap().iter().rposition(|object| object["kind"] == kind);
        let evidence = with(&chart, &format!("/objects/{}{pointer}", workers.unwrap()), value);
        assert_eq!(observed(evidence, "auto_healing_enabled"), "false", "{pointer}");
    }
}

#[test]
fn autoscaling_and_its_bound_come_from_the_deployment() {
    let fixed = topology_with("MachineDeployment", "/metadata/annotations", json!({}));
    assert_eq!(observed(fixed.clone(), "auto_scaling_enabled"), Value::Null);
    let only_in_magnum = with(&fixed, "/groups/1/max_node_count", json!(4));
    assert_eq!(observed(only_in_magnum, "auto_scaling_enabled"), "false");
    let bounds = json!({format!("{SIZE}-min-size"): "1", format!("{SIZE}-max-size"): "7"});
    let evidence = topology_with("MachineDeployment", "/metadata/annotations", bounds);
    let request = request(evidence, Value::Null, &["kube-apiserver"]);
    assert_eq!(request["observed_labels"]["auto_scaling_enabled"], "true");
    let workers = request["nodegroups"].as_array().unwrap().iter().find(|group| group["role"] == "worker");
    assert_eq!([&workers.unwrap()["min_node_count"], &workers.unwrap()["max_node_count"]], [1, 7]);
}

#[test]
fn allowed_ranges_count_only_on_a_listener_that_filters() {
    let label = "api_master_lb_allowed_cidrs";
    assert_eq!(observed(recorded("topology"), label), "");
    let evidence = recorded("chart");
    assert!(inspect(evidence.clone()).notes.concat().contains("api_cidr"));
    assert_eq!(observed(evidence.clone(), label), "192.0.2.0/24,203.0.113.1/32");
    // An operator has edited the listener, whether or not the OpenStackCluster has ranges.
    for name in ["chart", "topology"] {
        for (ranges, expected) in [
            (json!(["10.0.0.0/24", "198.51.100.0/24"]), "198.51.100.0/24"),
            (json!(["10.0.0.0/24"]), "10.0.0.0/24"),
        ] {
            let edited = with(&recorded(name), "/resources/listener/0/allowed_cidrs", ranges);
            assert_eq!(observed(edited, label), expected);
        }
    }
    assert_eq!(observed(with(&evidence, "/resources/listener/0/allowed_cidrs", Value::Null), label), "");
    assert_eq!(observed(with(&evidence, "/resources/balancer/0/provider", json!("ovn")), label), "");
}

/// Returns a cluster without a list of zones, whose only master Cluster API has put into `nova`.
fn without_list(open_zones: &[&str]) -> Value {
    let evidence = topology_with("OpenStackCluster", "/spec/controlPlaneAvailabilityZones", json!([]));
    let mut zones = json!({"closed": {"controlPlane": false}});
    for zone in open_zones {
        zones[zone] = json!({"controlPlane": true});
    }
    with(&evidence, &(first(&evidence, "OpenStackCluster") + "/status/failureDomains"), zones)
}

#[test]
fn further_masters_are_spread_as_cluster_api_would_spread_them() {
    let label = "control_plane_availability_zones";
    assert_eq!(observed(recorded("topology"), label), "nova,zone-b,zone-c");
    assert_eq!(observed(recorded("chart"), label), "", "Nova chooses");
    assert_eq!(observed(without_list(&["nova"]), label), "");
    assert_eq!(observed(without_list(&["b", "c"]), label), "", "a list would move the master");
    let evidence = without_list(&["nova", "b"]);
    assert_eq!(observed(evidence.clone(), label), "b,nova");
    let on_one_host = with(&evidence, "/resources/server_group/0/policies", json!(["affinity"]));
    assert_eq!(observed(on_one_host, label), "");
}

#[test]
fn volumes_keep_their_zones() {
    for (zone, expected) in [
        (json!({"name": "storage"}), json!({"named": "storage"})),
        (json!({"name": "nova"}), json!("of_server")),
        (json!({"from": "Machine"}), json!("of_server")),
        (Value::Null, json!("default")),
    ] {
        let volume = json!({"sizeGiB": 20, "availabilityZone": zone});
        let request =
            request(with_servers(without_list(&["nova"]), "rootVolume", &volume), Value::Null, &["-"]);
        let description: Value = serde_json::from_str(request["description"].as_str().unwrap()).unwrap();
        let masters = &description["servers"]["groups"]["default-master"]["hardware"];
        assert_eq!((&masters["zone"], &masters["boot_volume"]["zone"]), (&json!("nova"), &expected));
    }
}

#[test]
fn a_volume_for_etcd_is_adoptable_and_new_masters_get_one() {
    let devices = json!([{"name": "etcd", "sizeGiB": 12, "storage": {"volume": {"type": "fast"}}}]);
    let evidence = with_servers(recorded("topology"), "additionalBlockDevices", &devices);
    let evidence = with_servers(evidence, "configDrive", &json!(true));
    assert_eq!(inspect(evidence.clone()).obstacles, []);
    assert_eq!(observed(evidence.clone(), "etcd_volume_size"), "12");
    assert_eq!(observed(evidence, "etcd_volume_type"), "fast");
}

#[test]
fn the_inspection_names_the_labels_that_the_driver_has_ignored() {
    let names = json!(["availability_zone", "boot_volume_size", "kubelet_options", "team"]);
    for (name, ignored) in [("chart", "availability_zone, kubelet_options"), ("topology", "kubelet_options")]
    {
        let notes = inspect(with(&recorded(name), "/label_names", names.clone())).notes;
        assert!(notes.iter().any(|note| note.ends_with(&format!("changes them: {ignored}"))), "{notes:?}");
    }
}
