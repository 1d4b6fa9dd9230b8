//! Rotates a cluster's CA in two phases: first all nodes trust both CAs, and then they switch to the new one.
//!
//! The owner opens a token for each node, which is the secret that the node has booted with, and annotates
//! its Node. The annotation only makes the node poll the join route; certificates and keys come from there,
//! so none passes through Kubernetes. A node states the phase that it has completed, and gets the files of
//! the current one if that is another.
//!
//! Nodes keep polling until the rotation is recorded as successful. A retry, or a rotation to yet another CA,
//! therefore reaches them even if the masters no longer accept the owner's certificate. It starts with the
//! first phase again.
//!
//! After a restore of the members to before a rotation, the owner cannot annotate, so the cluster's user does. The
//! first phase then takes the nodes back to the recorded CA.
//!
//! Between the phases, the owner [restarts](crate::kubernetes::restarts) the system pods. If the current CA
//! has expired, the first phase brings a new certificate for its key, with which the cluster works again.
//!
//! A former administrator may have a copy of a node's secret. So the first phase makes the node generate
//! another, the first request with that binds the token, and only its sender gets the second phase. If two
//! parties try, the rotation fails before a new key is sent.
//!
//! This module is the owner's side, `keys` replaces the other keys between the phases, `nodes` responds to the
//! nodes, and `errand` uses the same channel. All may call the cluster and commit records, but never call the
//! cloud.

pub(crate) mod errand;
mod keys;
pub(crate) mod nodes;
pub(crate) mod progress;

use drivers_core::{DesiredCluster, Error, Mark, Progress, limit};
use drivers_engines::kubernetes::client::Payload;
use futures::{StreamExt as _, stream};
use http::Method;
use model::cluster_secrets::Purpose;
use serde_json::json;

use self::keys::Step;
use crate::{
    base::{Verdict, errors::require, settings::Settings},
    kubernetes::{api::Api, members, restarts},
    owner::commits::Owner,
    records::{keys::with_new_front_proxy_key, state::State},
};
const CONCURRENT_NOTIFICATIONS: usize = 10;

/// The keys that a rotation is asked to replace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Ca,
    AllKeys,
}

/// Makes one call of a rotation.
pub(crate) async fn advance(
    settings: &Settings,
    mark: &Mark,
    cluster: &DesiredCluster,
    extent: Extent,
) -> Result<Progress<()>, Error> {
    let Some(new) = cluster.authorities.coming_certificate(Purpose::Cluster) else {
        return Err(Error::Refused(
            "cannot rotate credentials: driver openstack rotates only the Keystone trust, and trusts are not \
             configured"
                .to_owned(),
        ));
    };
    let owner = Owner::load(cluster, mark.epoch, settings).await?;
    let store = cluster.ledger.store()?;
    let now_ms = store.now_ms();
    let mut state = owner.state();
    let operation = mark.operation.to_string();
    let api = Api::new(settings, cluster, &state).await?;
    if state.head.rotation.as_ref().is_none_or(|rotation| rotation.operation != operation) {
        // A key that cannot be read fails the operation before any node is involved.
        cluster.authorities.coming(Purpose::Cluster).await?;
        let current = cluster.authorities.in_use().open(Purpose::Cluster).await?;
        let rotation = progress::begin(&state, operation.clone(), &current, new, now_ms, store.wall_ms())?;
        state.head.rotation = Some(rotation);
    }
    check_for_unknown_ca(&mut state, &api).await;
    progress::open_tokens(&mut state)?;
    progress::end_wait_for_user(&mut state, now_ms);

    let mut new_keys = None;
    let mut poll_after = settings.cloud.poll;
    if progress::is_between_phases(&state) {
        poll_after = poll_after.max(restarts::POLL);
        match Box::pin(prepare_switch(&mut state, &api, extent, new, now_ms)).await? {
            Step::Working => {}
            Step::NewKeys(secret) => new_keys = Some(secret),
            Step::Done => {
                new_keys = Some(with_new_front_proxy_key(cluster).await?);
                progress::begin_switch(&mut state, now_ms);
            }
        }
    }
    state = owner.save(state, new_keys).await?;

    let silent = progress::silent_nodes(&state, now_ms);
    if !silent.is_empty()
        && let Some(rotation) = &mut state.head.rotation
    {
        rotation.problem =
            match tokio::time::timeout(limit::CHANGE, notify(settings, &api, silent, now_ms)).await {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some(format!("failed to notify a node: {error}")),
                Err(_) => Some("failed to notify a node: timed out".to_owned()),
            };
        rotation.notified_ms = Some(now_ms);
        state = owner.save(state, None).await?;
    }
    match progress::verdict(&state, now_ms) {
        Verdict::Working(_) => Ok(Progress::Working { poll_after }),
        Verdict::Failed(reason) => Err(Error::Refused(reason)),
        Verdict::Done => Ok(Progress::Done(())),
    }
}

/// Makes one call of the work between the two phases. `new` is the certificate of the new CA.
async fn prepare_switch(
    state: &mut State,
    api: &Api<'_>,
    extent: Extent,
    new: &str,
    now_ms: u64,
) -> Result<Step, Error> {
    let rotation = require(state.head.rotation.as_ref())?;
    if rotation.keys.is_some() {
        return keys::advance(state, api, new, now_ms).await;
    }
    let operation = rotation.operation.clone();
    let is_restarting = state.head.restarts.as_ref().is_some_and(|restarts| restarts.operation == operation);
    if !is_restarting && (extent == Extent::AllKeys || keys::are_in_disorder(state, api).await) {
        return keys::begin(state, api.desired, now_ms).await;
    }
    let have_restarted = restarts::advance(state, api, &operation, Some(new), now_ms).await?;
    Ok(if have_restarted { Step::Done } else { Step::Working })
}

/// Prepares for nodes that a later rotation has reached than the records know. Only their user can notify them.
async fn check_for_unknown_ca(state: &mut State, api: &Api<'_>) {
    let is_unnoticed = progress::is_unnoticed(state);
    let Some(rotation) = &mut state.head.rotation else { return };
    // Without that key, an earlier rotation has failed halfway, and its nodes still poll.
    let is_ordinary = rotation.masters_have_key && !rotation.is_switching;
    if is_ordinary && is_unnoticed && api.has_unknown_ca().await {
        rotation.masters_have_key = false;
        rotation.awaits_user = true;
    }
}

/// Annotates these Nodes. One failure does not delay the others.
async fn notify(settings: &Settings, api: &Api<'_>, names: Vec<String>, now_ms: u64) -> Result<(), Error> {
    // The nodes may not know yet where the members are.
    let published = members::publish(settings, api).await;
    let patch =
        &Payload::Merge(json!({"metadata": {"annotations": {"jeroboam.rotation": now_ms.to_string()}}}));
    let annotate = |name: String| async move {
        api.client.bytes(Method::PATCH, &format!("/api/v1/nodes/{name}"), patch).await.map(drop)
    };
    let results: Vec<_> =
        stream::iter(names).map(annotate).buffer_unordered(CONCURRENT_NOTIFICATIONS).collect().await;
    for result in results {
        result?;
    }
    published
}
