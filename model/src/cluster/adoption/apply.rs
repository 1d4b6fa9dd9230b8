//! Stores the records of an adopted cluster, and moves it from stage to stage.

use std::collections::BTreeSet;

use super::{Adoption, Stage};
use crate::{
    Change,
    cluster::{Cluster, Status, delete, query, update::visible},
    cluster_secrets::{
        self, Purpose,
        apply::{ExpectedCas, validate_secrets},
    },
    command::{AdoptionMove, ClusterAdopt, ClusterDelete, ProvisionerSecret},
    context::{Abort, CommandResult, Context, done_to, refuse},
    event::EventDraft,
    ledger::{self, LedgerRow},
    nodegroup::{self, DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_MASTER},
    operation::history,
    outcome::Class,
    ownership::Ownership,
    quota::{self, Resource, counter},
    record,
    tables::Fault,
    template,
    version::{self, Gate},
};

/// Creates the records of a held cluster, or replaces them with newer ones. The cluster runs already, so no
/// quota refuses it.
pub(crate) fn adopt(context: &mut Context<'_>, command: ClusterAdopt) -> CommandResult {
    let previous = validate(context, &command)?;
    let ClusterAdopt { cluster: given, groups, secrets, provisioner, rows } = command;
    let adoption =
        given.adoption.clone().map(|adoption| Box::new(Adoption { stage: Stage::Held.into(), ..*adoption }));
    let serial = match &previous {
        Some(previous) => previous.serial,
        None => context.serial(|meta| &mut meta.clusters),
    };
    let cluster = Cluster {
        serial,
        revision: context.index,
        operation: None,
        queued_operation: None,
        next_template_id: None,
        observed: previous.as_ref().and_then(|previous| previous.observed.clone()).or(given.observed),
        adoption,
        ..given
    };
    match &previous {
        Some(previous) => clear(context, previous)?,
        None => enter(context, &cluster)?,
    }
    record::replace(context.tables, previous.as_ref(), &cluster);
    for group in groups {
        if !group.is_default {
            counter::count(context.tables, Resource::NodeGroup, &cluster.project_id)?;
        }
        let serial = context.serial(|meta| &mut meta.node_groups);
        let revision = context.index;
        let group = NodeGroup { serial, revision, cluster: cluster.id, status: cluster.status, ..group };
        record::replace(context.tables, None, &group);
    }
    for row in rows {
        let row = LedgerRow { cluster: cluster.id, revision: context.index, ..row };
        record::replace(context.tables, None, &row);
    }
    cluster_secrets::apply::begin(context, cluster.id, &secrets)?;
    let secret = ProvisionerSecret { data_key: secrets.data_key, encrypted: provisioner };
    cluster_secrets::apply::store_provisioner_secret(context, cluster.id, secret)?;
    context.changes.push(Change::Cluster(cluster.id));
    context.event(EventDraft::cluster(&cluster, "adoption").detail(Stage::Held.word()));
    done_to(cluster.id.bytes(), cluster.revision)
}

/// Returns the records that the command replaces.
fn validate(context: &Context<'_>, command: &ClusterAdopt) -> Result<Option<Cluster>, Abort> {
    let ClusterAdopt { cluster, groups, secrets, .. } = command;
    let previous = query::by_id(context.tables, cluster.id)?;
    let is_held = |previous: &Cluster| {
        previous.adoption.as_ref().is_some_and(|adoption| adoption.stage() == Stage::Held)
    };
    if let Some(previous) = &previous
        && (!is_held(previous) || previous.project_id != cluster.project_id)
    {
        return refuse(
            Class::Conflict,
            "cluster-exists",
            format!("cluster {} exists, and is not held for this project", cluster.id),
        );
    }
    if cluster.adoption.is_none()
        || !matches!(cluster.status(), Status::CreateComplete | Status::UpdateComplete)
    {
        return refuse(
            Class::Invalid,
            "adoption-invalid",
            "an adopted cluster needs its source and a complete status",
        );
    }
    let template = template::query::by_id(context.tables, cluster.template_id)?;
    if template.is_none_or(|template| template.spec.coe != cluster.coe) {
        return refuse(
            Class::Missing,
            "template-missing",
            format!("template {} could not be found", cluster.template_id),
        );
    }
    validate_groups(context, cluster, groups)?;
    validate_secrets(context, cluster.id, secrets, ExpectedCas::Purposes(Purpose::of(&cluster.coe)))?;
    Ok(previous)
}

fn validate_groups(context: &Context<'_>, cluster: &Cluster, groups: &[NodeGroup]) -> Result<(), Abort> {
    let names: BTreeSet<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    let ids: BTreeSet<_> = groups.iter().map(|group| group.id).collect();
    let are_distinct = names.len() == groups.len() && ids.len() == groups.len();
    let is_consistent = |group: &NodeGroup| {
        group.is_default == [DEFAULT_MASTER, DEFAULT_WORKER].contains(&group.name.as_str())
            && (group.role == ROLE_MASTER) == (group.name == DEFAULT_MASTER)
    };
    let is_complete = names.contains(DEFAULT_MASTER)
        && names.contains(DEFAULT_WORKER)
        && groups.len() <= nodegroup::apply::GROUPS;
    if !is_complete || !are_distinct || !groups.iter().all(is_consistent) {
        let message = "the node groups must be distinct and not too many, and include default-worker and, \
                       as the only masters, default-master";
        return refuse(Class::Invalid, "nodegroup-invalid", message);
    }
    for id in ids {
        if nodegroup::query::by_id(context.tables, id)?.is_some_and(|other| other.cluster != cluster.id) {
            return refuse(
                Class::Conflict,
                "nodegroup-exists",
                format!("node group {id} belongs to another cluster"),
            );
        }
    }
    Ok(())
}

fn enter(context: &mut Context<'_>, cluster: &Cluster) -> Result<(), Fault> {
    history::forget(context, cluster.id)?;
    quota::Usage::increment(context.tables, &cluster.project_id)?;
    let ownership = Ownership {
        cluster: cluster.id,
        since_ms: context.at_ms,
        since_wall_ms: context.shown_ms(),
        ..Ownership::default()
    };
    record::replace(context.tables, None, &ownership);
    Ok(())
}

/// Deletes the records that the command replaces. The next poll updates those of the nodes.
fn clear(context: &mut Context<'_>, cluster: &Cluster) -> Result<(), Fault> {
    for group in nodegroup::query::of_cluster(context.tables, cluster.id)? {
        nodegroup::apply::remove(context, cluster, &group)?;
    }
    ledger::remove(context, cluster.id)
}

/// Moves a cluster to another stage. Repeating a move changes nothing, but starts a failed return again.
pub(crate) fn advance(context: &mut Context<'_>, command: &AdoptionMove) -> CommandResult {
    let previous = visible(context, command.id)?;
    let to = command.stage();
    let Some(adoption) = previous.adoption.as_deref() else {
        return refuse(
            Class::Conflict,
            "cluster-not-adopted",
            format!("cluster {} was not adopted from Magnum", previous.id),
        );
    };
    let from = adoption.stage();
    if from == to && (to != Stage::Returned || previous.operation.is_some()) {
        return done_to(previous.id.bytes(), previous.revision);
    }
    let is_next = match (from, to) {
        (Stage::Held, Stage::Managed) => !adoption.is_stack(),
        (Stage::Held, Stage::Committing) => {
            !adoption.is_stack() && Gate::CommitOfHeld.is_open(version::of(&context.meta))
        }
        (Stage::Held, Stage::Deletable) => adoption.is_stack(),
        // A stack whose deletion has begun cannot be handed back.
        (Stage::Held | Stage::Managed | Stage::Deletable, Stage::Returning) => {
            previous.status() != Status::DeleteFailed
        }
        (Stage::Managed, Stage::Committing)
        | (Stage::Committing, Stage::Committed)
        | (Stage::Returning | Stage::Returned, Stage::Returned) => true,
        _ => false,
    };
    if !is_next {
        let message = format!(
            "cluster {} of {} is {}, and cannot become {}",
            previous.id,
            adoption.source,
            from.word(),
            to.word()
        );
        return refuse(Class::Conflict, "adoption-stage", message);
    }
    if previous.operation.is_some() && !matches!(to, Stage::Committing | Stage::Committed) {
        let message =
            format!("cluster {} has an operation in progress; wait for it, or cancel it", previous.id);
        return refuse(Class::Conflict, "cluster-not-idle", message);
    }
    let done = if to == Stage::Returned {
        // This can still refuse, so it comes before any write.
        let deletion =
            ClusterDelete { id: previous.id, operation: command.operation, ..ClusterDelete::default() };
        // The cluster keeps running, so its protection does not apply.
        delete::delete_as(context, &deletion, None)?
    } else {
        done_to(previous.id.bytes(), context.index)?
    };
    let adoption = Some(Box::new(Adoption { stage: to.into(), ..adoption.clone() }));
    // Read again, because a deletion has changed the record.
    let previous = visible(context, command.id)?;
    let cluster = Cluster { revision: context.index, adoption, ..previous.clone() };
    record::replace(context.tables, Some(&previous), &cluster);
    context.changes.push(Change::Cluster(cluster.id));
    context.event(EventDraft::cluster(&cluster, "adoption").detail(to.word()));
    Ok(done)
}
