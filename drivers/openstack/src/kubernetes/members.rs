//! Keeps running clusters in touch with members whose `api_url` or `node_ca_file` has changed.
//!
//! Both are published in an annotation of kubeadm's ConfigMap `kubelet-config`, which every node may read
//! already. A user who can write it configures the kubelets too, so it grants nothing new.
//! `boot/joined-members.sh` is the node's side.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_core::Error;
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use serde_json::json;

use super::api::Api;
use crate::base::settings::Settings;
const CONFIG_MAP: &str = "/api/v1/namespaces/kube-system/configmaps/kubelet-config";
const ANNOTATION: &str = "jeroboam.members";

/// Returns the files of a node that lead it to the members.
pub(crate) fn files(settings: &Settings) -> [(&'static str, String); 2] {
    let authorities = String::from_utf8_lossy(settings.cloud.node_authorities.as_deref().unwrap_or_default());
    [("join.url", settings.join_url.clone()), ("cloud.crt", authorities.into_owned())]
}

pub(crate) async fn publish(settings: &Settings, api: &Api<'_>) -> Result<(), Error> {
    let [(_, url), (_, authorities)] = files(settings);
    let value = format!("{url} {}", STANDARD.encode(authorities));
    if api.get(CONFIG_MAP).await?.is_some_and(|stored| stored["metadata"]["annotations"][ANNOTATION] == value)
    {
        return Ok(());
    }
    api.send(
        Method::PATCH,
        CONFIG_MAP,
        &Payload::Merge(json!({"metadata": {"annotations": {ANNOTATION: value}}})),
    )
    .await
}
