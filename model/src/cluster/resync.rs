//! Brings a cluster's records in line with a cloud that is newer, as after a restore of the members.
//!
//! The owner surveys the cloud, and one entry stores its findings. It starts no operation, so it touches no
//! node.

use std::collections::BTreeSet;

use prost::Message;

use crate::{
    Change,
    cluster::{Cluster, Status, update::visible, upgrade},
    command::{ClusterResync, LedgerWrite, RowChange},
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse},
    event::EventDraft,
    ledger,
    nodegroup::{self, NodeGroup, ROLE_MASTER},
    operation::Operation,
    outcome::Class,
    quota::{Resource, counter},
    record, template,
};

/// The differences between a cluster's records and the cloud.
#[derive(Clone, PartialEq, Message)]
pub struct Findings {
    /// The owner's epoch.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The changes of the ledger. They fail if it has changed since the survey.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<RowChange>,
    /// The groups that have no record, and those whose size, flavor or image differs from it.
    #[prost(message, repeated, tag = "3")]
    pub groups: Vec<NodeGroup>,
    /// The ID and the name of the image of all nodes of the default groups, if their template has another.
    #[prost(string, repeated, tag = "4")]
    pub image: Vec<String>,
    /// One sentence for each difference.
    #[prost(string, repeated, tag = "5")]
    pub notes: Vec<String>,
    /// Whether a cluster that is recorded as hibernated has servers.
    #[prost(bool, tag = "6")]
    pub has_woken: bool,
}

pub(crate) fn resync(context: &mut Context<'_>, command: ClusterResync) -> CommandResult {
    let ClusterResync { id, expected_revision, findings, template } = command;
    let Findings { epoch, rows, groups, image, notes, has_woken } = findings;
    let previous = visible(context, id)?;
    check_revision(expected_revision, previous.revision)?;
    if previous.operation.is_some() {
        return refuse(
            Class::Conflict,
            "cluster-not-idle",
            format!("cluster {id} has an operation in progress; wait for it, or cancel it"),
        );
    }
    if let Some(id) = template
        && template::query::by_id(context.tables, id)?
            .is_none_or(|template| template.spec.coe != previous.coe)
    {
        return refuse(Class::Missing, "template-missing", format!("template {id} could not be found"));
    }
    check_new_groups(context, &previous, &groups)?;
    ledger::write(context, LedgerWrite { cluster: id, epoch, changes: rows, secret: None })?;
    let mut cluster =
        Cluster { revision: context.index, updated_ms: Some(context.wall_ms), ..previous.clone() };
    cluster.hibernation.take_if(|_| has_woken);
    for found in groups {
        match nodegroup::query::by_id(context.tables, found.id)?.filter(|group| group.cluster == id) {
            Some(group) => update_group(context, &mut cluster, &group, found),
            None => add_group(context, &cluster, found)?,
        }
    }
    let stored = nodegroup::query::of_cluster(context.tables, id)?;
    if let Some(group) = stored.iter().find(|group| group.is_default) {
        let upgrade = Operation {
            template,
            group: Some(group.id),
            resolved_image: image.into_iter().next(),
            ..Operation::default()
        };
        cluster = upgrade::commit(context, cluster, &upgrade)?;
    }
    record::replace(context.tables, Some(&previous), &cluster);
    context.changes.push(Change::Cluster(id));
    context.event(EventDraft::cluster(&cluster, "resynced").detail(format!("{} differences", notes.len())));
    done_to(id.bytes(), cluster.revision)
}

fn check_new_groups(context: &Context<'_>, cluster: &Cluster, found: &[NodeGroup]) -> Result<(), Abort> {
    let stored = nodegroup::query::of_cluster(context.tables, cluster.id)?;
    let mut names = BTreeSet::new();
    for new in found.iter().filter(|found| stored.iter().all(|group| group.id != found.id)) {
        nodegroup::apply::validate(context, cluster, new)?;
        if !names.insert(&new.name) || stored.len() + names.len() > nodegroup::apply::GROUPS {
            return refuse(
                Class::Conflict,
                "too-many-nodegroups",
                "the cloud has too many node groups, or two of one name",
            );
        }
    }
    Ok(())
}

fn update_group(context: &mut Context<'_>, cluster: &mut Cluster, previous: &NodeGroup, found: NodeGroup) {
    let node_count = if previous.leaves() { 0 } else { found.node_count };
    let min_node_count = previous.min_node_count.min(node_count);
    let max_node_count = previous.max_node_count.map(|max| if max == 0 { 0 } else { max.max(node_count) });
    let mut group = NodeGroup { node_count, min_node_count, max_node_count, ..previous.clone() };
    if found.resolved_image != previous.resolved_image && !group.is_default {
        group.image_id = found.image_id;
        group.resolved_image = found.resolved_image;
    }
    if found.resolved_flavor != previous.resolved_flavor {
        if group.is_default {
            let resolved = cluster.resolved.get_or_insert_default();
            if group.role == ROLE_MASTER {
                cluster.wanted.master_flavor_id.clone_from(&found.flavor_id);
                resolved.master_flavor.clone_from(&found.resolved_flavor);
            } else {
                cluster.wanted.flavor_id.clone_from(&found.flavor_id);
                resolved.flavor.clone_from(&found.resolved_flavor);
            }
        }
        group.flavor_id = found.flavor_id;
        group.resolved_flavor = found.resolved_flavor;
    }
    nodegroup::apply::store(context, previous, group);
}

fn add_group(context: &mut Context<'_>, cluster: &Cluster, found: NodeGroup) -> Result<(), Abort> {
    counter::count(context.tables, Resource::NodeGroup, &cluster.project_id)?;
    // No later group may get the serial in these nodes' names. A tenant can choose those names, hence the
    // limit.
    let former_serial = found.former_serial.unwrap_or(0).min(u32::MAX.into());
    context.meta.node_groups = context.meta.node_groups.max(former_serial);
    let group = NodeGroup {
        serial: context.serial(|meta| &mut meta.node_groups),
        cluster: cluster.id,
        revision: context.index,
        is_default: false,
        status: Status::CreateComplete.into(),
        created_ms: context.wall_ms,
        ..found
    };
    record::replace(context.tables, None, &group);
    Ok(())
}
