//! The final checks, after all faults are healed and the members have converged.

use std::collections::{BTreeMap, BTreeSet};

use futures::FutureExt;
use jepsen::check::{index, operation, search, sets};
use model::{
    View, cluster::Cluster, container::Container, operation::Operation, ownership::Ownership, record,
    template::Template,
};
use raft::Role;

use crate::sim::world::World;

/// An operation must end within this much log time after its deadline.
const GRACE_MS: u64 = 60_000;

/// Returns whether there is one leader, all entries are applied everywhere, no operation is open and every
/// cluster has an owner.
pub fn has_converged(world: &World) -> bool {
    let handles: Vec<_> = world.members.iter().filter_map(|slot| slot.handle()).collect();
    if handles.len() < world.members.len() {
        return false;
    }
    let statuses: Vec<_> = handles.iter().map(raft::Handle::status).collect();
    let leaders = statuses.iter().filter(|status| status.role == Role::Leader).count();
    let most = statuses.iter().map(|status| status.last_log).max().unwrap_or(0);
    if leaders != 1 || statuses.iter().any(|status| status.applied != most) {
        return false;
    }
    // A late create of a dead owner may leave an orphan until the present owner sweeps.
    handles.first().is_some_and(|handle| open_work(handle).is_ok_and(|open| open.is_empty()))
        && outside(world).is_ok_and(|wrong| wrong.is_empty())
}

/// Describes the open operations and the clusters without an owner.
fn open_work(handle: &raft::Handle) -> Result<Vec<String>, String> {
    let view = view(handle)?;
    let fault = |fault: model::Fault| fault.to_string();
    let mut open: Vec<String> = record::all::<Operation>(&*view)
        .map_err(fault)?
        .into_iter()
        .filter(Operation::open)
        .map(|one| format!("{} {} {:?}", one.kind().word(), one.id, one.steps))
        .collect();
    for cluster in record::all::<Cluster>(&*view).map_err(fault)? {
        let owner: Option<Ownership> = record::get(&*view, cluster.id.bytes()).map_err(fault)?;
        if owner.and_then(|owner| owner.owner()).is_none() {
            open.push(format!("cluster {} has no owner", cluster.id));
        }
    }
    Ok(open)
}

/// Reads a member's current state from outside its runtime.
pub(crate) fn view(handle: &raft::Handle) -> Result<raft::handle::SharedView, String> {
    let reading = handle.read(raft::Consistency::Stale, tokio::time::Instant::now()).now_or_never();
    match reading {
        Some(Ok(reading)) => Ok(reading.view),
        Some(Err(error)) => Err(error.to_string()),
        None => Err("a stale read waited".to_owned()),
    }
}

/// Describes every member's state, for diagnosing a run that did not converge.
pub fn describe(world: &World) -> String {
    let mut text = String::new();
    for slot in world.members.iter() {
        let words = match slot.handle() {
            Some(handle) => {
                let status = handle.status();
                let mut open = open_work(&handle).unwrap_or_else(|error| vec![error]);
                open.extend(outside(world).unwrap_or_else(|error| vec![error]));
                format!(
                    "{} term {} leader {:?} applied {} of {}; open: {open:#?}",
                    status.role.as_str(),
                    status.term,
                    status.leader,
                    status.applied,
                    status.last_log
                )
            }
            None => "is not running".to_owned(),
        };
        text.push_str(&format!("{}: {words}\n", slot.name));
    }
    text
}

/// Checks the final state.
///
/// # Errors
/// Describes all violations.
pub fn judge(world: &World) -> Result<(), String> {
    let mut wrong = world.trace.complaints();
    wrong.extend(same_digest(world));
    wrong.extend(whole_state(world)?);
    wrong.extend(history(world)?);
    wrong.extend(outside(world)?);
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}

fn same_digest(world: &World) -> Vec<String> {
    let digests: Vec<_> = world
        .members
        .iter()
        .filter_map(|slot| Some((slot.name.clone(), slot.handle()?.digest().ok()?)))
        .collect();
    let distinct: BTreeSet<_> = digests.iter().map(|(_, digest)| digest.clone()).collect();
    if distinct.len() == 1 && digests.len() == world.members.len() {
        Vec::new()
    } else {
        vec![format!("the members' final digests differ: {digests:?}")]
    }
}

fn whole_state(world: &World) -> Result<Vec<String>, String> {
    let mut wrong = Vec::new();
    for slot in world.members.iter() {
        let handle = slot.handle().ok_or("a member is not running")?;
        for operation in record::all::<Operation>(&*view(&handle)?).map_err(|fault| fault.to_string())? {
            if operation.ended_ms.is_some_and(|ended| ended > operation.deadline_ms + GRACE_MS) {
                wrong.push(format!("{}: operation {} finished after its deadline", slot.name, operation.id));
            }
        }
        let found = model::check::check(&*view(&handle)?).map_err(|fault| fault.to_string())?;
        wrong.extend(found.into_iter().map(|sentence| format!("{}: {sentence}", slot.name)));
    }
    Ok(wrong)
}

/// Checks the clients' history: linearizable by both checkers, with nothing lost or duplicated.
fn history(world: &World) -> Result<Vec<String>, String> {
    let events = world.trace.events();
    let mut wrong: Vec<String> =
        index::check(&events).findings.iter().map(|finding| format!("{finding:?}")).collect();
    wrong.extend(search::check(&events).findings.iter().map(|finding| format!("{finding:?}")));
    let mut lists = BTreeMap::new();
    for slot in world.members.iter() {
        let handle = slot.handle().ok_or("a member is not running")?;
        lists.insert(slot.name.clone(), made(&*view(&handle)?)?);
    }
    wrong.extend(
        sets::check(&operation::pair(&events), &lists).findings.iter().map(|finding| format!("{finding:?}")),
    );
    Ok(wrong)
}

/// Returns the baymodels of the create workload, excluding registers.
fn made(view: &dyn View) -> Result<Vec<sets::Listed>, String> {
    let templates = record::all::<Template>(view).map_err(|fault| fault.to_string())?;
    let made = templates.into_iter().filter(|template| template.spec.name.starts_with("made-"));
    Ok(made
        .map(|template| sets::Listed { name: template.spec.name.clone(), uuid: template.id.to_string() })
        .collect())
}

/// Checks that the backend has exactly the resources in the state, and that no epoch took effect after a
/// newer one.
fn outside(world: &World) -> Result<Vec<String>, String> {
    let handle =
        world.members.first().and_then(|slot| slot.handle()).ok_or("the first member is not running")?;
    let view = view(&handle)?;
    let fault = |fault: model::Fault| fault.to_string();
    let clusters: BTreeSet<_> =
        record::all::<Cluster>(&*view).map_err(fault)?.into_iter().map(|cluster| cluster.id).collect();
    let mut containers = BTreeSet::new();
    let mut wrong = Vec::new();
    for container in record::all::<Container>(&*view).map_err(fault)? {
        let id = container.id;
        let found = world.cloud.version(container.id);
        if found.map_or(container.may_heal(u64::MAX), |version| {
            container.rollout.is_none() && version != container.spec.version
        }) {
            wrong.push(format!(
                "container {id} has the version {found:?} instead of {}",
                container.spec.version
            ));
        }
        containers.insert(id);
    }
    for id in world.cloud.containers().keys().filter(|id| !containers.contains(id)) {
        wrong.push(format!("container {id} is an orphan"));
    }
    let networks = world.cloud.networks();
    for cluster in networks.iter().filter(|cluster| !clusters.contains(cluster)) {
        wrong.push(format!("the deleted cluster {cluster} leaked a network"));
    }
    for cluster in &clusters {
        let count = networks.iter().filter(|owner| *owner == cluster).count();
        if count > 1 {
            wrong.push(format!("cluster {cluster} has {count} networks"));
        }
    }
    Ok(wrong)
}
