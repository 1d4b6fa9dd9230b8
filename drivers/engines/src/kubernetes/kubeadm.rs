//! Objects that kubeadm expects in a cluster, for the cases in which no master creates them.

use drivers_core::engine::JoinToken;
use http::Method;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use crate::kubernetes::{
    client::{Client, Payload},
    error::CallError,
};

/// The lifetime of a join token. The conductor extends it for as long as nodes are booting.
const TOKEN_LIFETIME: SignedDuration = SignedDuration::from_mins(10);
const RBAC: &str = "rbac.authorization.k8s.io";

/// Creates or extends a bootstrap token, with the group that kubeadm authorizes to join.
pub(super) async fn accept_join_token(client: &Client, token: &JoinToken) -> Result<(), CallError> {
    let name = format!("bootstrap-token-{}", token.id);
    let expiration = format!("{:.0}", Timestamp::now().checked_add(TOKEN_LIFETIME).unwrap_or(Timestamp::MAX));
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": name},
        "stringData": {
            "token-id": token.id,
            "token-secret": token.secret.expose(),
            "expiration": expiration,
            "usage-bootstrap-authentication": "true",
            "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token",
        },
    });
    let path = format!("/api/v1/namespaces/kube-system/secrets/{name}?fieldManager=jeroboam&force=true");
    client.bytes(Method::PATCH, &path, &Payload::Apply(secret)).await.map(drop)
}

/// Lets the API servers call the kubelets. Since 1.33.12, 1.34.8, 1.35.5 and 1.36.1 their certificate has no
/// group that may, and only `kubeadm init` and `kubeadm upgrade apply` create this binding. Without it, logs
/// and exec are forbidden after an upgrade by joining.
pub(super) async fn bind_kubelet_client(client: &Client) -> Result<(), CallError> {
    let binding = json!({
        "apiVersion": format!("{RBAC}/v1"),
        "kind": "ClusterRoleBinding",
        "metadata": {"name": "kubeadm:apiserver-kubelet-client"},
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": "system:kubelet-api-admin"},
        "subjects": [{"apiGroup": RBAC, "kind": "User", "name": "kube-apiserver-kubelet-client"}],
    });
    let path = format!("/apis/{RBAC}/v1/clusterrolebindings");
    match client.bytes(Method::POST, &path, &Payload::Object(binding)).await {
        // It exists, or the cluster does not serve RBAC.
        Err(failure) if failure.is(409) || failure.is(404) => Ok(()),
        created => created.map(drop),
    }
}
