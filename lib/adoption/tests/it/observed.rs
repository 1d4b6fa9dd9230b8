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

#[test]
fn healing_stays_on_only_if_a_health_check_covers_the_workers() {
    for (group, is_on) in [(None, "false"), (Some("other"), "false"), (Some("default-worker"), "true")] {
        let mut evidence = recorded("topology");
        if let Some(group) = group {
            let selector = json!({"matchLabels": {"topology.cluster.x-k8s.io/deployment-name": group}});
            let metadata = json!({"name": "check", "namespace": "magnum-system"});
            let check =
                json!({"kind": "MachineHealthCheck", "metadata": metadata, "spec": {"selector": selector}});
            evidence = with(&evidence, "/objects/-", check);
        }
        assert_eq!(inspect(evidence.clone()).obstacles, []);
        assert_eq!(observed(evidence, "auto_healing_enabled"), is_on, "{group:?}");
    }
}

#[test]
fn autoscaling_and_its_bound_come_from_the_deployment() {
    assert_eq!(observed(recorded("topology"), "auto_scaling_enabled"), Value::Null);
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
    let ranges = json!(["192.0.2.0/24", "198.51.100.7"]);
    let evidence = topology_with("OpenStackCluster", "/spec/apiServerLoadBalancer/allowedCIDRs", ranges);
    assert!(inspect(evidence.clone()).notes.concat().contains("api_cidr"));
    assert_eq!(observed(evidence.clone(), label), "192.0.2.0/24,198.51.100.7/32");
    let open = json!([{"id": "listener", "allowed_cidrs": null}]);
    assert_eq!(observed(with(&evidence, "/resources/listener", open), label), "");
    assert_eq!(observed(with(&evidence, "/resources/balancer/0/provider", json!("ovn")), label), "");
}

#[test]
fn masters_and_volumes_keep_their_zones() {
    let label = "control_plane_availability_zones";
    assert_eq!(observed(recorded("topology"), label), "", "Cluster API has chosen the only master's zone");
    let evidence =
        topology_with("OpenStackCluster", "/spec/controlPlaneAvailabilityZones", json!(["b", "a", ""]));
    assert_eq!(observed(evidence, label), "a,b");

    for (zone, expected) in [
        (json!({"name": "storage"}), json!({"named": "storage"})),
        (json!({"name": "nova"}), json!("of_server")),
        (json!({"from": "Machine"}), json!("of_server")),
        (Value::Null, json!("default")),
    ] {
        let volume = json!({"sizeGiB": 20, "availabilityZone": zone});
        let request = request(with_servers(recorded("topology"), "rootVolume", &volume), Value::Null, &["-"]);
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
