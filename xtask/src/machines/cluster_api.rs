//! A management cluster for Magnum's Cluster API drivers. It has no nodes: its controllers are processes of
//! the test cloud.
//!
//! No package has these controllers, so they come from the directory `TEST_CLOUD_CLUSTER_API`.
//! docs/internals/testing.md lists its files.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{images::CURRENT, programs, run_directory};
use crate::{
    command::{Command, Variables},
    files::{self, checkout},
    install,
    services::kubernetes::Kubernetes,
};

const VARIABLE: &str = "TEST_CLOUD_CLUSTER_API";
const API_PORT: u16 = 16443;
const FIRST_WEBHOOK_PORT: u16 = 19441;
/// Each has a program `PROVIDER-manager`, and its release's manifests in `PROVIDER-components.yaml`.
const PROVIDERS: [&str; 4] = ["core", "bootstrap", "control-plane", "infrastructure"];
/// The operators that magnum-capi-helm's chart relies on.
const OPERATORS: [&str; 2] = ["addon-provider", "janitor"];
/// magnum-cluster-api needs ClusterClasses.
const FEATURES: [(&str, &str); 1] = [("CLUSTER_TOPOLOGY", "true")];

fn state() -> String {
    format!("{}/management", run_directory())
}

pub(super) fn kubeconfig() -> String {
    format!("{}/pki/admin.kubeconfig", state())
}

pub(super) fn variables() -> Variables {
    vec![("TEST_CLOUD_MANAGEMENT", state())]
}

/// The path of one of the hand-built files.
pub(super) fn provided(name: &str) -> Result<String> {
    let Some(directory) = files::variable(VARIABLE) else {
        skip!("{VARIABLE} names no directory with Cluster API's programs; see docs/internals/testing.md");
    };
    let path = files::argument(&format!("{directory}/{name}"));
    ensure!(files::exists(&path), "{VARIABLE} lacks {name}");
    Ok(path)
}

pub(super) fn install() -> Result<()> {
    provided("core-manager")?;
    install::debian(&["etcd-server", "curl"])
}

/// Starts the parts that do not run.
pub(super) fn start() -> Result<()> {
    let cluster =
        Kubernetes::without_nodes(CURRENT, programs::kubernetes(CURRENT)? + "/bin", state(), API_PORT);
    cluster.start_control_plane()?;
    // The OpenStack provider watches this kind, but needs its controller only for images that it has to
    // upload.
    let images = checkout("xtask/templates/cluster-api/orc-images.yaml");
    kubectl().args(["apply", "-f", &images]).quietly()?;
    for (provider, port) in PROVIDERS.into_iter().zip(FIRST_WEBHOOK_PORT..) {
        let daemon = cluster.daemon(&format!("{provider}-manager"));
        if !daemon.runs() {
            daemon.start(manager(provider, port)?)?;
        }
        daemon.wait(300, || {
            cmd!("curl -sk --noproxy * --max-time 5").args([format!("https://127.0.0.1:{port}/")]).quietly()
        })?;
    }
    for operator in OPERATORS {
        let program = provided(operator)?;
        // The janitor cannot read the credentials of magnum-cluster-api's clusters, and would block their
        // deletion.
        cluster
            .daemon(operator)
            .start(cmd!("{program} --namespace=magnum-*,!magnum-system").env("KUBECONFIG", &kubeconfig()))?;
    }
    cluster.daemon(OPERATORS[0]).wait(300, || {
        kubectl().args(["get", "helmreleases.addons.stackhpc.com,manifests.addons.stackhpc.com"]).quietly()
    })
}

fn kubectl() -> Command {
    cmd!("kubectl --request-timeout=120s").env("KUBECONFIG", &kubeconfig())
}

/// Installs a provider's definitions and webhooks, and returns its manager with the arguments of its
/// Deployment.
fn manager(provider: &str, port: u16) -> Result<Command> {
    let program = provided(&format!("{provider}-manager"))?;
    let components = provided(&format!("{provider}-components.yaml"))?;
    let text = kubectl()
        .args(["patch", "--local", "-f", &components, "--type=merge", "-p", "{}", "-o", "json"])
        .read()?;
    let objects: Vec<Value> =
        serde_json::Deserializer::from_str(&text).into_iter().collect::<Result<_, _>>()?;
    let pki = format!("{}/pki", state());
    let certificates = format!("{}/webhooks", state());
    let ca = cmd!("base64 -w0 {pki}/ca.crt").read()?;
    let kinds =
        ["CustomResourceDefinition", "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"];
    let mut items = Vec::from_iter(
        objects.iter().filter(|object| kinds.iter().any(|kind| object["kind"] == *kind)).cloned(),
    );
    items.iter_mut().for_each(|item| redirect_webhooks(item, port, &ca));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    kubectl()
        .args(["apply", "--server-side", "--force-conflicts", "-f", "-"])
        .input(list.to_string())
        .quietly()?;
    // A manager exits if its kinds are not served yet.
    kubectl().args(["wait", "--for=condition=Established", "--timeout=120s", "crd", "--all"]).quietly()?;
    // This certificate is valid for loopback.
    ["crt", "key"].iter().try_for_each(|part| {
        files::copy(&format!("{pki}/controller.{part}"), &format!("{certificates}/tls.{part}"))
    })?;

    let deployment = objects
        .iter()
        .find(|object| object["kind"] == "Deployment")
        .with_context(|| format!("{components} has no Deployment"))?;
    let arguments =
        deployment["spec"]["template"]["spec"]["containers"][0]["args"].as_array().into_iter().flatten();
    let arguments: Vec<_> = arguments.filter_map(Value::as_str).map(with_defaults).collect::<Result<_>>()?;
    // The leader election reads its namespace from the file of a pod's service account.
    let as_pod = r#"mount -t tmpfs tmpfs /run; mkdir -p "$0"; printf kube-system >"$0/namespace"; exec "$@""#;
    let port = port.to_string();
    let command = cmd!(
        "unshare --mount sh -ec {as_pod} /run/secrets/kubernetes.io/serviceaccount {program} {arguments...}
         --webhook-port={port} --webhook-cert-dir={certificates} --health-addr=0 --diagnostics-address=0"
    );
    Ok(command.env("KUBECONFIG", &kubeconfig()))
}

/// Replaces each webhook's Service with the manager's port on loopback.
fn redirect_webhooks(value: &mut Value, port: u16, ca: &str) {
    if let Some(path) = value.pointer("/clientConfig/service/path").and_then(Value::as_str) {
        value["clientConfig"] = json!({"url": format!("https://127.0.0.1:{port}{path}"), "caBundle": ca});
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| redirect_webhooks(item, port, ca)),
        Value::Object(fields) => fields.values_mut().for_each(|field| redirect_webhooks(field, port, ca)),
        _ => {}
    }
}

/// Resolves clusterctl's `${NAME:=DEFAULT}`.
fn with_defaults(argument: &str) -> Result<String> {
    files::render(argument, &|placeholder| {
        let (name, default) = placeholder.split_once(":=")?;
        Some(
            FEATURES
                .iter()
                .find(|(feature, _)| *feature == name)
                .map_or(default, |(_, value)| value)
                .to_owned(),
        )
    })
}
