//! The settings that new nodes inherit from the recorded clusters.

use adoption::{Originals, foreign::Objects};
use serde_json::{Value, json};

use super::recorded;

const AUTHENTICATION: &str = "authentication-token-webhook-config-file";
const AUTHORIZATION: &str = "authorization-webhook-config-file";

/// Returns the request that holds the cluster, with this API server and with keys, which no recording has.
pub(super) fn request(mut evidence: Value, api_server: Value, command: &[&str]) -> Value {
    let mut objects = Objects::default();
    let admission = format!("{}-admission-configuration", evidence["cluster"]["stack_id"].as_str().unwrap());
    let data = json!({"admission-configuration.yaml": "eA=="});
    objects.add(json!({"kind": "Secret", "metadata": {"name": admission}, "data": data})).unwrap();
    for object in evidence["objects"].as_array().unwrap() {
        let mut object: Value =
            serde_json::from_str(&object.to_string().replace("(not recorded)", "eA==")).unwrap();
        object["data"] = json!({"tls.crt": "eA==", "tls.key": "eA=="});
        objects.add(object).unwrap();
    }
    evidence["configuration"] = json!({"apiVersion": "kubeadm.k8s.io/v1beta4", "apiServer": api_server});
    evidence["static_pods"] =
        json!([{"node": "master", "component": "kube-apiserver", "command": command, "mounts": []}]);
    let originals = Originals {
        cluster: evidence["cluster"].clone(),
        groups: evidence["groups"].as_array().unwrap().clone(),
        objects,
        ..Originals::default()
    };
    let evidence = serde_json::from_value(evidence).unwrap();
    let driver = adoption::inspect(&evidence).driver.unwrap();
    adoption::import_request(&evidence, driver, &originals).unwrap()
}

fn describe(api_server: Value, command: &[&str]) -> Value {
    let request = request(recorded("topology"), api_server, command);
    serde_json::from_str(request["description"].as_str().unwrap()).unwrap()
}

fn inherited_flags(configured: Value, command: &[&str]) -> Value {
    let mut description = describe(json!({"extraArgs": configured}), command);
    description["servers"]["kubeadm"]["cluster"]["apiServer"]["extraArgs"].take()
}

fn flag(name: &str, value: &str) -> Value {
    json!({"name": name, "value": value})
}

#[test]
fn repeated_authorization_modes_are_joined_in_their_order() {
    for (modes, joined) in [
        ("--authorization-mode=Node,RBAC --authorization-mode=Webhook", "Node,RBAC,Webhook"),
        ("--authorization-mode=Webhook --authorization-mode=Node,RBAC", "Webhook,Node,RBAC"),
        ("--authorization-mode=Node,RBAC --authorization-mode=Node,RBAC,Webhook", "Node,RBAC,Webhook"),
        (
            "--authorization-mode Node,RBAC --authorization-mode= --authorization-mode Webhook",
            "Node,RBAC,Webhook",
        ),
        ("--authorization-mode=Node,Webhook,RBAC", "Node,Webhook,RBAC"),
    ] {
        let line = format!("kube-apiserver {modes} --{AUTHORIZATION}=/w");
        let configured = json!([flag("authorization-mode", "Node,RBAC")]);
        assert_eq!(
            inherited_flags(configured, &Vec::from_iter(line.split(' '))),
            json!([flag(AUTHORIZATION, "/w"), flag("authorization-mode", joined)]),
            "{modes}"
        );
    }
}

#[test]
fn the_last_file_of_a_webhook_counts() {
    let line = format!("kube-apiserver --{AUTHENTICATION}=/a --{AUTHENTICATION}=/b,c");
    let flags = inherited_flags(json!([]), &Vec::from_iter(line.split(' ')));
    assert_eq!(flags, json!([flag(AUTHENTICATION, "/b,c")]));
}

#[test]
fn other_flags_stay_as_kubeadm_has_them_even_if_they_repeat() {
    let configured = [flag("feature-gates", "B=true"), flag("v", "2"), flag("feature-gates", "A=true")];
    let plain = ["kube-apiserver", "--authorization-mode=Node,RBAC"];
    assert_eq!(inherited_flags(json!(configured), &plain), json!(configured));
    let with_webhook = inherited_flags(json!(configured), &[&format!("--{AUTHORIZATION}=/w")]);
    assert_eq!(with_webhook.as_array().unwrap()[..3], configured);
}
