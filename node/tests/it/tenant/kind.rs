//! Kubernetes on the driver `local`, with an image of kind's layout.

use std::process::Command;

use super::{Tenant, registry::docker, serving::Cluster};
use crate::said;

#[test]
fn kubectl_and_dns_work_on_real_nodes_of_kinds_layout() {
    let image =
        std::env::var("JEROBOAM_TEST_KIND_IMAGE").unwrap_or_else(|_| "jeroboam/kind-node:1".to_owned());
    if !super::has_nodes(&image) {
        return;
    }
    let tenant = Tenant::with_docker(1);
    let cluster = Cluster::create(
        &tenant,
        &format!("template create docker --coe kubernetes --driver local --image {image}"),
        "",
    );
    let nodes = cluster.containers();
    let kubectl = tenant.directory.path().join("kubectl");
    docker(&["cp", &format!("{}:/usr/bin/kubectl", nodes[0]), kubectl.to_str().unwrap()]);
    let log_in = || {
        said(
            &tenant
                .command("cluster kubeconfig web --merge")
                .env("HOME", tenant.directory.path())
                .env_remove("KUBECONFIG")
                .output()
                .unwrap(),
        )
    };
    let kubectl = |line: &str| {
        let mut command = Command::new(&kubectl);
        said(
            &command
                .args(shlex::split(line).unwrap())
                .env_clear()
                .env("HOME", tenant.directory.path())
                .output()
                .unwrap(),
        )
    };
    assert!(log_in().ends_with("is now jeroboam-web\n"));
    assert_eq!(kubectl("get nodes --no-headers").matches(" Ready ").count(), 2);

    // The pod on the master reaches the one on the worker by the name of its Service.
    let run = |name: &str, node: &str, command: &str| {
        let place = format!(r#"--overrides '{{"spec": {{"nodeName": "{node}"}}}}'"#);
        kubectl(&format!(
            "run {name} --image registry.k8s.io/busybox:1 --restart Never {place} --port 80 -- sh -c \
             '{command}'"
        ));
    };
    let check = |name: &str| {
        run(
            name,
            &nodes[0],
            "until timeout 5 wget -qO- http://web.default.svc.cluster.local/hostname 2>/dev/null; do sleep \
             1; done",
        );
        kubectl(&format!("wait pod/{name} --for jsonpath={{.status.phase}}=Succeeded --timeout 5m"));
        assert_eq!(kubectl(&format!("logs {name}")), "web\n");
    };
    kubectl("wait serviceaccount/default --for create --timeout 1m");
    run("web", &nodes[1], "httpd -f -h /etc");
    kubectl("expose pod web");
    check("first");

    // A manifest that the API server refuses is named by its field, and leaves nothing behind.
    let create = |container: &str| {
        let manifest = format!(
            "metadata: {{name: p}}\nspec: {{containers: [{{name: c, image: registry.k8s.io/busybox:1, \
             {container}}}]}}"
        );
        std::fs::write(tenant.directory.path().join("pod.yaml"), manifest).unwrap();
        "pod create --cluster web -f pod.yaml"
    };
    tenant.fails(create("env: [{name: A, value: 8080}]"), 1, "env.value");
    tenant.fails(create("Env: [{name: A, value: b}]"), 1, "spec.containers[0].Env");
    tenant.text(create("env: [{name: A, value: b}]"));
    assert_eq!(kubectl("get pod p -o jsonpath={..env[0].value}"), "b");

    tenant.text("cluster rotate-ca web --wait --timeout 10m");
    log_in();
    tenant.text("cluster resize web 2 --wait --timeout 10m");
    assert_eq!(kubectl("get nodes --no-headers").matches(" Ready ").count(), 3);
    check("second");
    tenant.text("cluster delete web --wait");
    assert_eq!(cluster.containers(), [""; 0]);
}
