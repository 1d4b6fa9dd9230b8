//! Passes a cluster's Keystone trust to its masters: with the boot script, and after a rotation in a Secret that they watch.

use std::time::Duration;

use http::Method;
use serde_json::json;

use crate::{
    desired::DesiredCluster,
    error::Error,
    kubernetes::{Client, client::Payload},
    trust::Trust,
};

const SECRET: &str = "jeroboam-trust";

/// Returns the JSON that `entrust` in `boot/common.sh` reads.
pub(super) fn encode(trust: &Trust) -> String {
    let fields = json!({
        "jeroboam.auth_url": trust.auth_url, "jeroboam.trustee_user_id": trust.trustee_user_id,
        "jeroboam.trustee_password": trust.trustee_password, "jeroboam.trust_id": trust.trust_id,
    });
    fields.to_string()
}

/// Writes the Secret through the API at `address`.
pub(super) async fn install(desired: &DesiredCluster, address: &str, trust: &Trust) -> Result<(), Error> {
    let access = desired.authorities.access(desired.ledger.store()?.wall_ms(), Duration::from_secs(3600)).await?;
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "stringData": {"trust": encode(trust)}});
    let path = format!("/api/v1/namespaces/kube-system/secrets/{SECRET}?fieldManager=jeroboam&force=true");
    Client::new(address, access)?.bytes(Method::PATCH, &path, &Payload::Apply(secret)).await?;
    Ok(())
}
