//! Keeps running clusters in touch with members whose `api_url` or `node_ca_file` has changed.
//!
//! Both are published in an annotation of kubeadm's ConfigMap `kubelet-config`, which every node may read
//! already. A user who can write it configures the kubelets too, so it grants nothing new.
//! `drivers/boot/src/joined-members.sh` is the node's side.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_core::Error;
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use serde_json::json;

use super::{api::Api, objects::ConfigMap};
use crate::base::settings::Settings;

const CONFIG_MAP: &str = "/api/v1/namespaces/kube-system/configmaps/kubelet-config";
const ANNOTATION: &str = "jeroboam.members";

/// The names of a node's files with the members' URL, and with their CAs.
pub(crate) const URL_FILE: &str = "join.url";
pub(crate) const AUTHORITIES_FILE: &str = "cloud.crt";

/// Returns the CAs that nodes trust beside their image's, as PEM.
pub(crate) fn authorities(settings: &Settings) -> String {
    let pem = settings.cloud.node_authorities.as_deref().unwrap_or_default();
    String::from_utf8_lossy(pem).into_owned()
}

pub(crate) async fn publish(settings: &Settings, api: &Api<'_>) -> Result<(), Error> {
    let value = format!("{} {}", settings.join_url, STANDARD.encode(authorities(settings)));
    // Upkeep has a deleted one created again, and needs the nodes for that.
    let Some(stored) = api.read::<ConfigMap>(CONFIG_MAP).await? else { return Ok(()) };
    if stored.metadata.annotation(ANNOTATION) == Some(&value) {
        return Ok(());
    }
    let patch = Payload::Merge(json!({"metadata": {"annotations": {ANNOTATION: value}}}));
    api.send(Method::PATCH, CONFIG_MAP, &patch).await
}
