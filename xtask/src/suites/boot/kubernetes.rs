//! Two nodes become one Kubernetes. A pod on one is reached from the other through a service: at first, under
//! another CA, and after a power loss.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{Coe, Nodes};
use crate::{
    files,
    services::{
        docker::docker,
        kubernetes::{
            Kubernetes,
            kubelet::{self, PAUSE, SLEEPER},
            node_is_ready,
        },
    },
    suites::expect,
    wait::until,
};

pub(super) const COE: Coe = Coe {
    name: "kubernetes",
    api_port: "6443",
    scripts: &["common", "authorities", "kubernetes"],
    furnish,
    check,
};

fn furnish(Nodes { work, .. }: &Nodes, root: &str) -> Result<Vec<String>> {
    let programs = Kubernetes::shared()?.install(&["kubelet", "kube-proxy"])?;
    kubelet::import_images()?;
    docker!("save -o {work}/images.tar {PAUSE} {SLEEPER}").quietly()?;
    files::copy("xtask/templates/node-containerd.toml", &format!("{root}/etc/containerd/config.toml"))?;
    Ok(vec![format!("--volume={programs}:/opt/kubernetes:ro")])
}

fn check(nodes: &Nodes) -> Result<()> {
    let api = format!("https://{}:6443/api", nodes.address("master"));
    let service = "10.254.0.80";
    let name = &nodes.name;
    let get =
        |client, trusted, path: &str| nodes.curl(client, trusted).args([format!("{api}/v1/{path}")]).read();
    let post = |path: &str, body: Value| {
        nodes
            .curl("old", "old")
            .args([
                "-HContent-Type:application/json",
                "-d",
                &body.to_string(),
                &format!("{api}/v1/namespaces/default/{path}"),
            ])
            .read()
    };
    let ready = |client, trusted| {
        let list: Value = serde_json::from_str(&get(client, trusted, "nodes")?)?;
        expect(
            &format!("a client of the {client} CA sees both nodes ready"),
            list["items"].as_array().into_iter().flatten().filter(|node| node_is_ready(node)).count(),
            2,
        )
    };
    let served = || {
        expect(
            "the master reaches the pod",
            nodes.on("master", &["curl", "-sf", "-m", "2", &format!("http://{service}/hostname")]).read()?,
            "web",
        )
    };
    let logged = |ca| {
        expect(
            "the API server gets the pod's log",
            get(ca, ca, "namespaces/default/pods/web/log")?,
            "serving",
        )
    };

    ready("old", "old")?;
    nodes
        .on("minion", &["ctr", "--namespace", "k8s.io", "images", "import", "/machine/images.tar"])
        .quietly()?;
    let container = json!({
        "name": "web",
        "image": SLEEPER,
        "command": ["sh", "-c", "echo serving; exec httpd -f -h /etc"],
    });
    let spec = json!({"nodeSelector": {"magnum.openstack.org/role": "worker"}, "containers": [container]});
    until("a pod is accepted", 120, || {
        post("pods", json!({"metadata": {"name": "web", "labels": {"app": "web"}}, "spec": spec}))
    })?;
    post(
        "services",
        json!({
            "metadata": {"name": "web"},
            "spec": {"clusterIP": service, "selector": {"app": "web"}, "ports": [{"port": 80}]},
        }),
    )?;
    until("the pod serves", 120, served)?;
    logged("old")?;

    let token: Value = serde_json::from_str(&post("serviceaccounts/default/token", json!({"spec": {}}))?)?;
    let bearer = format!("Authorization: Bearer {}", token["status"]["token"].as_str().context("no token")?);
    expect("a client of an unknown CA is refused", get("new", "old", "nodes").is_err(), true)?;
    nodes.rotate("both", "old", &["old", "new"])?;
    ready("old", "old")?;
    ready("new", "old")?;
    nodes.rotate("new", "new", &["new"])?;
    until("the nodes are ready under the new CA", 120, || ready("new", "new"))?;
    expect("a client of the old CA is refused", get("old", "new", "nodes").is_err(), true)?;
    let work = &nodes.work;
    cmd!("curl -fsS -m 10 --noproxy * --cacert {work}/new.crt -H {bearer} {api}")
        .quietly()
        .context("a service account's token must outlive the CA")?;
    served()?;
    until("the kubelet serves logs again", 120, || logged("new"))?;

    docker!("kill {name}-master {name}-minion").quietly()?;
    docker!("start {name}-master {name}-minion").quietly()?;
    until("the pod serves after a power loss", 120, served)
}
