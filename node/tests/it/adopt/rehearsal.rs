//! `jeroboam adopt inspect` compares the next nodes with the recorded ones, and the records with the cloud.

use serde_json::{Value, json};

use super::{Site, list};

const ARGUMENTS: &str = "--kubeconfig kubeconfig";

impl Site {
    fn edit(&self, edit: impl FnOnce(&mut Value)) {
        edit(&mut self.state.lock().unwrap().recorded);
    }

    /// Appends a flag to one of the first master's static pods, as an administrator might on its host.
    fn add_flag(&self, component: &str, flag: &str) {
        let master = self.state.lock().unwrap().recorded["static_pods"][0]["node"].clone();
        let path = format!("/api/v1/namespaces/kube-system/pods/{component}-{}", master.as_str().unwrap());
        self.cluster.with(|api| {
            let mut pod = api.get(&path);
            pod["spec"]["containers"][0]["command"].as_array_mut().unwrap().push(flag.into());
            api.set(&path, pod);
        });
    }
}

fn difference(report: &Value, setting: &str) -> Value {
    list(&report["differences"]).into_iter().find(|found| found["setting"] == setting).unwrap_or_default()
}

fn codes(report: &Value) -> Vec<Value> {
    list(&report["obstacles"]).iter().map(|obstacle| obstacle["code"].clone()).collect()
}

#[test]
fn a_flag_that_new_masters_would_lack_is_refused_unless_the_operator_accepts_that() {
    for (component, flag, setting, next) in [
        ("kube-apiserver", "--runtime-config=api/all=true", "kube-apiserver.runtime-config", Value::Null),
        ("kube-scheduler", "--leader-elect=false", "kube-scheduler.leader-elect", json!("true")),
        ("etcd", "--max-request-bytes=9000000", "etcd.max-request-bytes", Value::Null),
    ] {
        let site = Site::new("chart");
        site.add_flag(component, flag);
        let (status, report) = site.report(ARGUMENTS);
        assert_eq!((status, codes(&report)), (Some(6), vec![json!("difference")]), "{report:#}");
        let found = difference(&report, setting);
        assert_eq!((&found["next"], &found["explanation"]), (&next, &Value::Null), "{found}");

        assert_eq!(site.report(&format!("{ARGUMENTS} --accept kubelet.other")).0, Some(6));
        let output = site.inspect(&format!("{ARGUMENTS} --accept {setting}"));
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.contains(&format!("has accepted it\n    {setting} of default-master: ")), "{text}");
        assert!(output.status.success(), "{text}");
    }
}

#[test]
fn a_server_that_its_tenant_has_changed_is_shown_but_is_no_obstacle() {
    let site = Site::new("chart");
    site.edit(|recorded| {
        recorded["resources"]["server"][0]["flavor"] = json!({"original_name": "larger"});
        recorded["resources"]["port"][0]["security_groups"] = json!(["of-the-tenant"]);
        recorded["resources"]["port"][0]["allowed_address_pairs"] = json!([{"ip_address": "10.0.0.250"}]);
    });
    let worker = site.state.lock().unwrap().recorded["nodes"][1]["name"].clone();
    let taints = json!([{"key": "example.org/gpu"}, {"key": "node.kubernetes.io/unschedulable"}]);
    let patch = json!({"spec": {"taints": taints}});
    site.cluster.with(|api| api.patch(&format!("/api/v1/nodes/{}", worker.as_str().unwrap()), &patch));
    let (status, report) = site.report(ARGUMENTS);
    assert_eq!(status, Some(0), "{report:#}");
    assert_eq!(difference(&report, "taint:node.kubernetes.io/unschedulable"), Value::Null);
    for (setting, running) in [
        ("flavor", "larger"),
        ("security_groups", "of-the-tenant"),
        ("address_pairs", "10.0.0.250"),
        ("taint:example.org/gpu", "the taint"),
    ] {
        let found = difference(&report, setting);
        assert_eq!(found["running"], running, "{report:#}");
        assert!(found["explanation"].as_str().unwrap().contains("changed since its creation"), "{found}");
    }
}

#[test]
fn the_inspection_names_what_new_nodes_need_and_the_cloud_no_longer_offers() {
    let site = Site::new("topology");
    site.edit(|recorded| {
        recorded["image_status"] = json!("deactivated");
        recorded["volume_types"] = json!([{"id": "1", "name": "renamed"}]);
    });
    let (status, report) = site.report(ARGUMENTS);
    let notes = report["notes"].to_string();
    assert_eq!(status, Some(0), "{report:#}");
    assert!(notes.contains("new nodes of default-master fail, because the zone zone-c is gone"), "{notes}");
    assert!(notes.contains("the volume type __DEFAULT__ is gone"), "{notes}");
    assert!(notes.contains("is deactivated") && !notes.contains("zone-b"), "{notes}");
}

#[test]
fn each_change_that_manage_would_make_in_the_cloud_is_listed_and_refused() {
    type Damage = fn(&mut Value);
    let cases: [(Damage, &str); 4] = [
        (|resources| resources["member"] = json!([]), "would get the masters as its members"),
        (|resources| resources["port"][0]["security_groups"] = json!([]), "would get a security group"),
        (|resources| resources["router"][0]["external_gateway_info"] = Value::Null, "would get a gateway"),
        (
            |resources| resources["member"][0]["operating_status"] = json!("NO_MONITOR"),
            "would get a health monitor",
        ),
    ];
    for (damage, change) in cases {
        let site = Site::new("chart");
        site.edit(|recorded| damage(&mut recorded["resources"]));
        let (status, report) = site.report(ARGUMENTS);
        assert_eq!((status, codes(&report)), (Some(6), vec![json!("cloud_change")]), "{report:#}");
        assert!(report["cloud_changes"][0].as_str().unwrap().ends_with(change), "{report:#}");
    }
}

#[test]
fn labels_and_fields_that_the_driver_has_ignored_or_replaced_change_no_node() {
    for recording in ["chart", "topology"] {
        let site = Site::new(recording);
        let before = site.report(ARGUMENTS).1;
        site.edit(|recorded| {
            let labels = json!({
                "kubelet_options": "--network-plugin=cni",
                "boot_volume_size": "large",
                "server_group_policies": "affinity,unknown",
                "docker_volume_type": "slow",
            });
            for (name, value) in labels.as_object().unwrap() {
                recorded["cluster"]["labels"][name] = value.clone();
            }
            recorded["cluster"]["docker_volume_size"] = json!(77);
            for group in recorded["groups"].as_array_mut().unwrap() {
                group["node_labels"] = json!({"team": "shop"});
                group["node_taints"] = json!([{"key": "team", "value": "shop", "effect": "NoSchedule"}]);
            }
        });
        let (status, after) = site.report(ARGUMENTS);
        assert_eq!((status, &after["differences"]), (Some(0), &before["differences"]), "{after:#}");
    }
}

#[test]
fn only_a_file_with_content_stands_for_a_proxy() {
    for (content, status) in [("", 0), ("eA==", 6)] {
        let site = Site::new("topology");
        site.edit(|recorded| {
            let objects = recorded["objects"].as_array_mut().unwrap();
            let template =
                objects.iter_mut().find(|object| object["kind"] == "KubeadmConfigTemplate").unwrap();
            let path = "/etc/systemd/system/containerd.service.d/proxy.conf";
            let files = template["spec"]["template"]["spec"]["files"].as_array_mut().unwrap();
            files.push(json!({"path": path, "encoding": "base64", "content": content}));
        });
        let (found, report) = site.report(ARGUMENTS);
        assert_eq!(
            (found, difference(&report, "proxy").is_null()),
            (Some(status), status == 0),
            "{report:#}"
        );
    }
}
