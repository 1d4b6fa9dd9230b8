//! Finds the parts of a cluster's health that a poll of Kubernetes cannot tell.

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Inspection, Kind, Listener, Role};
use model::cluster::{finding::Code, skew::KubeVersion, support};
use openstack_client::Collection;

use super::{address, adopted, etcd_health, etcd_space, objects, objects::Occasion};
use crate::{
    base::text::summary,
    kubernetes::api::Api,
    owner::OwnedCluster,
    plans::divergence,
    records::{
        head::{ADDRESS, BALANCER},
        slot::{Boot, Slot},
        state::State,
    },
    rotation::progress,
};
/// A load balancer is busy for some seconds after each change, so this many rounds do not report it.
const PATIENT_ROUNDS: u32 = 2;

/// The reason for another round before the hourly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outlook {
    Settled,
    /// A check has failed, or has found something that may end by itself.
    Unsure,
    /// A repair has further steps.
    Repairing,
}

/// Updates the findings, and makes the repairs inside the cluster. `updated` is the result of this round's
/// updates, and `api` is given if it is ready.
pub(super) async fn check(
    owned: &mut OwnedCluster<'_>,
    inspection: &Inspection,
    updated: Result<(), Error>,
    api: Option<&Api<'_>>,
    rounds: u32,
) -> Outlook {
    let is_patient = rounds < PATIENT_ROUNDS;
    let is_partial = check_resources(owned, inspection).await;

    // With a ready API, nothing on the way to it is disabled.
    let disabled = if api.is_some() { None } else { disabled_part(owned).await };
    let balancer = disabled.or_else(|| inspection.balancer.clone());
    let has_balancer_problem = balancer.is_some();
    if !inspection.is_transient || (!is_patient && !inspection.is_partial) {
        owned.state.head.note(BALANCER, balancer);
    }
    check_nodes(&mut owned.state, owned.desired, inspection);
    note_causes(&mut owned.state, inspection, api.is_some());
    check_ca(owned).await;

    let mut is_repairing =
        owned.state.head.renewal.is_some() || (api.is_none() && inspection.repairs.iter().any(Result::is_ok));
    let mut updated = updated;
    // An API server that has restarted beside a full etcd does not get ready, but forwards ports.
    let freed = async { etcd_space::keep_room(owned, &owned.api().await?).await };
    let mut of_etcd = match Box::pin(freed).await {
        Ok(has_acted) => {
            is_repairing |= has_acted;
            Ok(())
        }
        Err(_) if api.is_none() => Ok(()),
        Err(error) => Err(error),
    };
    let mut awaits_autoscaler = false;
    if let Some(api) = api {
        let autoscaled = Box::pin(adopted::keep_autoscaled(owned, api)).await;
        awaits_autoscaler = matches!(autoscaled, Ok(true));
        updated = updated.and(autoscaled.map(drop));
        let restoring = Box::pin(objects::restore(owned, api, Occasion::Routine)).await;
        is_repairing |= matches!(restoring, Ok(true));
        updated = updated.and(restoring.map(drop));
        updated = updated.and(check_network_policies(owned, api).await);
        updated = updated.and(check_version(owned, api).await);
        // etcd's members change while a master boots.
        if owned.state.masters().all(|slot| slot.boot != Boot::Waiting) {
            of_etcd = etcd_health::check(owned, api).await.and(of_etcd);
        }
    }
    let describe = |result: &Result<(), Error>, failure: &str| match result {
        Err(error) if !is_patient => Some(format!("{failure}: {:.300}", error.to_string())),
        _ => None,
    };
    owned.state.head.note("warning.etcd", describe(&of_etcd, "its members could not be checked"));
    owned.state.head.note("warning.upkeep", describe(&updated, "an update is being retried"));
    if is_repairing {
        Outlook::Repairing
    } else if of_etcd.is_err() || updated.is_err() || is_partial || has_balancer_problem || awaits_autoscaler
    {
        Outlook::Unsure
    } else {
        Outlook::Settled
    }
}

/// The part of [`check`] that concerns the way to the API, etcd's space and deleted objects. The other
/// findings would describe the operation's own work.
pub(super) async fn check_in_operation(
    owned: &mut OwnedCluster<'_>,
    inspection: &Inspection,
) -> Result<(), Error> {
    let is_ready = owned.api_is_ready().await;
    note_causes(&mut owned.state, inspection, is_ready);
    check_ca(owned).await;
    let disabled = if is_ready { None } else { disabled_part(owned).await };
    if disabled.is_some() || (inspection.balancer.is_none() && !inspection.is_transient) {
        owned.state.head.note(BALANCER, disabled);
    }
    Box::pin(address::check(owned, inspection)).await?;
    let api = owned.api().await?;
    etcd_space::cure_if_full(owned, &api).await?;
    // An errand would hold up the nodes' part in a rotation.
    if is_ready && owned.state.followers.values().all(|follower| follower.is_only_for_errand) {
        Box::pin(objects::restore(owned, &api, Occasion::Operation)).await?;
    }
    Ok(())
}

/// Stores one entry for each kind of cause.
fn note_causes(state: &mut State, inspection: &Inspection, is_api_ready: bool) {
    let mut texts: BTreeMap<Code, Vec<String>> = BTreeMap::new();
    for cause in &inspection.causes {
        texts.entry(cause.code).or_default().push(cause.text.clone());
    }
    let is_path_broken = inspection.api_port_without_address.is_some()
        || inspection.balancer.is_some()
        || inspection.repairs.iter().any(Result::is_ok)
        || [BALANCER, ADDRESS].iter().any(|part| state.head.findings.contains_key(*part));
    let is_waking = state.head.sleep.is_some();
    if texts.is_empty() && !is_api_ready && !is_path_broken && !is_waking {
        let text = "the cloud shows nothing wrong with the masters or the way to them";
        texts.insert(Code::MastersSilent, vec![text.to_owned()]);
    }
    let entry = |(code, texts): (Code, Vec<String>)| {
        (code.part().to_owned(), code.text(&summary(texts.into_iter(), ", ")))
    };
    state.head.causes = texts.into_iter().map(entry).collect();
}

/// Masters that seem silent may only have a newer CA than the records. Replacing them would be wrong advice.
async fn check_ca(owned: &mut OwnedCluster<'_>) {
    let head = &owned.state.head;
    let is_unexplained = head.causes.contains_key(Code::MastersSilent.part())
        && !progress::has_half_switched(head, owned.desired);
    if is_unexplained
        && let Ok(api) = owned.api().await
        && api.has_unknown_ca().await
    {
        let text = Code::CaUnknown.text("the API's certificate is not from the recorded CA");
        owned.state.head.causes = [(Code::CaUnknown.part().to_owned(), text)].into();
    }
}

/// Returns whether a resource could not be read.
async fn check_resources(owned: &mut OwnedCluster<'_>, inspection: &Inspection) -> bool {
    let unrepaired = inspection.repairs.iter().filter_map(|result| result.as_ref().err());
    let mut problems = Vec::from_iter(unrepaired.map(ToString::to_string));
    let mut is_partial = inspection.is_partial;
    if let Err(error) = Box::pin(address::check(owned, inspection)).await {
        problems.push(error.to_string());
        is_partial = true;
    }
    let has_finding = is_partial || !problems.is_empty();
    let verb = if is_partial { "checked" } else { "repaired" };
    let finding = format!("not all resources could be {verb}: {}", summary(problems.into_iter(), "; "));
    owned.state.head.note("warning.cloud", has_finding.then_some(finding));
    is_partial
}

fn check_nodes(state: &mut State, desired: &DesiredCluster, inspection: &Inspection) {
    let crowded = inspection.on_one_host.iter().filter_map(|id| state.slots.get(id));
    let crowded = summary(crowded.map(Slot::name), ", ");
    let placement = (!crowded.is_empty()).then(|| format!("{crowded} run on one host; replace all but one"));
    let unreachable = inspection.without_address.iter().filter_map(|id| state.slots.get(id));
    let unreachable = summary(unreachable.map(Slot::name), ", ");
    let released = format!("the floating IP of {unreachable} has been deleted");
    state.head.set(Code::NodeAddressReleased, (!unreachable.is_empty()).then_some(released));
    let diverged = divergence::first(desired, state);
    let lingering = lingering_server(state);
    state.head.note("warning.placement", placement);
    state.head.note(model::cluster::change::DIVERGENCE, diverged);
    state.head.note("servers", lingering);
}

/// Describes a server that has outlasted its node. Kubernetes no longer reports on it, and cannot move its
/// pods' volumes.
fn lingering_server(state: &State) -> Option<String> {
    let servers =
        state.ledger.entries().filter(|entry| entry.is_leaving() && entry.role.kind() == Kind::Server);
    let mut removed =
        servers.filter(|entry| entry.role.node().is_some_and(|node| !state.slots.contains_key(node)));
    let id = removed.find_map(|entry| entry.id.as_ref())?;
    Some(format!("the server {id} of a removed node is still being deleted, and may hold its pods' volumes"))
}

/// A cluster reaches its end of life without any request, so only its health can say so.
async fn check_version(owned: &mut OwnedCluster<'_>, api: &Api<'_>) -> Result<(), Error> {
    let wall_ms = owned.desired.ledger.store()?.wall_ms();
    let version = KubeVersion::parse(&api.version().await?);
    owned.state.head.note("warning.version", version.and_then(|version| support::warning(version, wall_ms)));
    Ok(())
}

/// Kubernetes accepts a NetworkPolicy even if nothing enforces it.
async fn check_network_policies(owned: &mut OwnedCluster<'_>, api: &Api<'_>) -> Result<(), Error> {
    if owned.desired.template.network_driver.as_deref().is_some_and(|driver| driver != "flannel") {
        return Ok(());
    }
    let listed = api.get("/apis/networking.k8s.io/v1/networkpolicies?limit=1").await?.unwrap_or_default();
    let part = |field| listed["items"][0]["metadata"][field].as_str();
    let finding = part("namespace").zip(part("name")).map(|(namespace, name)| {
        format!(
            "the pod network enforces no NetworkPolicy, such as {namespace:.63}/{name:.63}; that needs \
             network_driver calico or cilium"
        )
    });
    owned.state.head.note("warning.network_policies", finding);
    Ok(())
}

/// Names a part of the load balancer that a user has disabled.
async fn disabled_part(owned: &OwnedCluster<'_>) -> Option<String> {
    let disabled =
        |word: &str, id: &str| Some(Code::BalancerDisabled.text(&format!("the {word} {id} is disabled")));
    let id = owned.state.ledger.live(&Role::Balancer)?.id.as_ref()?;
    let balancer = Collection::BALANCERS.show(&owned.session, id, "").await.ok()??;
    if balancer["admin_state_up"] == false {
        return disabled("load balancer", id);
    }
    let listener = Listener::find(&owned.session, id, owned.state.config.as_ref()?.api_port).await.ok()??;
    if listener.admin_state_up == Some(false) {
        return disabled("listener", &listener.id);
    }
    let id = listener.default_pool_id?;
    let pool = Collection::POOLS.show(&owned.session, &id, "").await.ok()??;
    if pool["admin_state_up"] == false { disabled("pool", &id) } else { None }
}
