//! Keeps running clusters in touch with members whose `api_url`, `node_ca_file` or `api_cidr` has changed.
//!
//! The first two are published in an annotation of kubeadm's ConfigMap `kubelet-config`, which every node may read already. A user who can
//! write it configures the kubelets too, so it grants nothing new. `boot/joined-members.sh` is the node's side.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_core::{Error, limit};
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use infrastructure::Role;
use openstack_client::{Collection, Session};
use serde_json::json;

use super::{
    Settings,
    api::Api,
    state::{Config, State},
    step::Step,
};

const CONFIG_MAP: &str = "/api/v1/namespaces/kube-system/configmaps/kubelet-config";
const ANNOTATION: &str = "jeroboam.members";

/// Returns the files of a node that lead it to the members.
pub(super) fn files(settings: &Settings) -> [(&'static str, String); 2] {
    let authorities = String::from_utf8_lossy(settings.cloud.node_authorities.as_deref().unwrap_or_default());
    [("join.url", settings.join_url.clone()), ("cloud.crt", authorities.into_owned())]
}

pub(super) async fn publish(settings: &Settings, api: &Api<'_>) -> Result<(), Error> {
    let [(_, url), (_, authorities)] = files(settings);
    let value = format!("{url} {}", STANDARD.encode(authorities));
    if api.get(CONFIG_MAP).await?.is_some_and(|stored| stored["metadata"]["annotations"][ANNOTATION] == value) {
        return Ok(());
    }
    api.send(Method::PATCH, CONFIG_MAP, &Payload::Merge(json!({"metadata": {"annotations": {ANNOTATION: value}}}))).await
}

impl Config {
    /// Returns the settings with today's range of the members, which is the last source of a restricted API. The ledger keeps the first one.
    pub(super) fn admitting(&self, settings: &Settings) -> Self {
        let mut config = self.clone();
        let lists = config.balancer.iter_mut().map(|balancer| &mut balancer.allowed_cidrs).chain([&mut config.api_sources]);
        lists.filter_map(|list| list.last_mut()).for_each(|range| range.clone_from(&settings.cloud.api_cidr));
        config
    }
}

/// Replaces the members' first range in the listener of a restricted API. Ranges that a user has added there stay.
async fn admit(session: &Session, state: &State, config: &Config, range: &str) -> Result<(), openstack_client::Error> {
    let balancer = state.ledger.live(&Role::Balancer).and_then(|entry| entry.id.as_deref());
    let Some((balancer, (first, users))) = balancer.zip(config.api_sources.split_last()) else { return Ok(()) };
    for listener in Collection::LISTENERS.list(session, &[("load_balancer_id", balancer)]).await? {
        let mut allowed =
            BTreeSet::from_iter(listener["allowed_cidrs"].as_array().into_iter().flatten().filter_map(|range| range.as_str()));
        let is_ours = listener["loadbalancers"][0]["id"] == balancer && listener["protocol_port"] == config.api_port;
        // An empty list admits everyone.
        if is_ours && !allowed.is_empty() && !allowed.contains(range) {
            allowed.retain(|allowed| allowed != first || users.contains(first));
            allowed.insert(range);
            let body = json!({"listener": {"allowed_cidrs": allowed}});
            Collection::LISTENERS.put(session, listener["id"].as_str().unwrap_or_default(), "", &body).await?;
        }
    }
    Ok(())
}

impl Step<'_> {
    /// Admits the members to the cluster's load balancer.
    pub(super) async fn admit_members(&self) -> Result<(), Error> {
        let call = async {
            let admitted = admit(&self.session, &self.state, self.state.require_config()?, &self.settings.cloud.api_cidr).await;
            admitted.map_err(|error| Error::from_openstack("failed to admit api_cidr to the load balancer", &error))
        };
        limit::with_timeout(limit::LOOK, "update the listener", call).await
    }
}
