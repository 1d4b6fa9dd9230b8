//! Builds the command of a [change](model::cluster::change). Patches of clusters and node groups, and resizes
//! of the masters, lead here.

use model::{
    Class, Command, View,
    cluster::{Cluster, change::Target},
    command::ClusterChange,
    driver::{Setting, Subject},
    id::OperationId,
    ledger, node,
    nodegroup::{self, NodeGroup},
    operation::Machine,
    plan::Records,
    template::{self, TemplateSpec},
};

use super::{NODES_MAX, admission, details::ClusterDetails, driver, versions};
use crate::{error::Error, lookup, rest::call::Call};

/// etcd gets slower with each member, and more than seven add no safety.
const MAX_MASTERS: u32 = 7;
const BOOT_VOLUME: &str = labels::BOOT_VOLUME_SIZE.name;

/// Reads the query parameter `max_batch_size` of a patch.
pub(crate) fn max_batch_size(call: &Call<'_>) -> Result<Option<u32>, Error> {
    let invalid = || Error::invalid(format!("max_batch_size must be an integer from 1 to {NODES_MAX}"));
    call.query
        .get("max_batch_size")
        .map(|text| text.parse().ok().filter(|size| (1..=NODES_MAX).contains(size)).ok_or_else(invalid))
        .transpose()
}

/// Fails if a patch that replaces no nodes has `max_batch_size`.
pub(crate) fn refuse_batch_size(call: &Call<'_>) -> Result<(), Error> {
    max_batch_size(call)?.map_or(Ok(()), |_| {
        Err(Error::invalid("max_batch_size applies only to a patch that changes the nodes' settings"))
    })
}

/// Checks `target`, whose flavors and image are still names, and selects the nodes that it replaces.
///
/// # Errors
/// 400 if the driver cannot make the change, and 409 while a master that it keeps is down.
pub(crate) async fn command(
    call: &Call<'_>,
    view: &(dyn View + Sync),
    cluster: &Cluster,
    mut target: Target,
    batch: Option<u32>,
) -> Result<Command, Error> {
    driver::require_maintenance(call, &cluster.driver, "change a running cluster")?;
    if !cluster.status().changeable() {
        return Err(Error::invalid(format!(
            "cluster {} cannot be changed while its status is {}",
            cluster.id,
            cluster.status().word()
        )));
    }
    let groups = nodegroup::query::of_cluster(view, cluster.id)?;
    let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
    let masters = nodegroup::query::counts(&groups).masters;
    if target.master_count != masters
        && (target.master_count.is_multiple_of(2) || target.master_count > MAX_MASTERS)
    {
        return Err(Error::invalid(format!("the number of masters must be odd, and at most {MAX_MASTERS}")));
    }
    admission::growth(call, view, cluster, (masters, target.master_count))?;
    let of_group = target
        .group
        .as_ref()
        .and_then(|new| Some((&groups.iter().find(|old| old.id == new.id)?.labels, &new.labels)));
    if of_group
        .into_iter()
        .chain([(&cluster.wanted.labels, &target.spec.labels)])
        .any(|(old, new)| labels::adopts_newer(old, new))
    {
        target.spec.label_version = driver::spec_version(call, view, &cluster.driver)?;
    }
    let subject = (cluster.driver.as_str(), Subject { cluster: &target.spec, template: &template });
    let mut warning = admission::relabel(call, subject, None, (&cluster.wanted.labels, &target.spec.labels))?;
    let has_bound = groups.iter().any(|group| group.role == "worker" && group.max_node_count.is_some());
    warning = warning
        .into_iter()
        .chain(admission::idle_autoscaler(call, subject, has_bound))
        .reduce(|all, next| format!("{all}; {next}"));
    if let Some((old, new)) =
        target.group.as_mut().and_then(|new| Some((groups.iter().find(|old| old.id == new.id)?, new)))
    {
        warning = admission::relabel(call, subject, Some(&old.name), (&old.labels, &new.labels))?;
        resolve_group(call, (cluster, &template), old, new).await?;
    }
    resolve_flavors(call, cluster, &mut target).await?;

    let mut changed = cluster.clone();
    let mut changed_groups = groups.clone();
    target.apply(&mut changed, &mut changed_groups);
    let before = Records { cluster, template: &template, groups: &groups };
    let rows = ledger::rows(view, cluster.id, "")?;
    let after = Records { cluster: &changed, groups: &changed_groups, ..before };
    let nodes = driver::capabilities(call, &cluster.driver)
        .map_or(Ok(Vec::new()), |driver| driver.outdated(before, after, &rows));
    let nodes = nodes.map_err(Error::invalid)?;
    look_up_labels(call, before, after).await?;
    if target.master_count != masters || nodes.iter().any(|node| node.master) {
        require_ready_masters(view, cluster, &nodes)?;
        let inventory =
            driver::capabilities(call, &cluster.driver).and_then(|driver| driver.inventory(&rows).ok());
        inventory.map_or(Ok(()), |inventory| refuse_two_dead_masters(view, cluster, &inventory))?;
    }
    Ok(Command::ClusterChange(ClusterChange {
        id: cluster.id,
        expected_revision: cluster.revision,
        operation: OperationId::new(call.uuid()),
        target: Box::new(target),
        nodes,
        max_batch_size: batch.unwrap_or(1),
        warning,
    }))
}

/// Builds the change that gives an only master a new server.
///
/// # Errors
/// 400 if etcd's data would go with the old one.
pub(super) fn of_only_master(
    call: &Call<'_>,
    details: &ClusterDetails,
    template: &TemplateSpec,
    master: Machine,
) -> Result<Command, Error> {
    let ClusterDetails { cluster, groups, .. } = details;
    let reason = "cannot replace the only master, because it has no volume for etcd; go to at least 3 \
                  masters first, or restore a snapshot";
    let subject = Subject { cluster: &cluster.wanted, template };
    driver::check(call, &cluster.driver, |driver| {
        driver.check_upgrade(subject, 1).map_err(|_| reason.to_owned())
    })?;
    Ok(Command::ClusterChange(ClusterChange {
        id: cluster.id,
        expected_revision: cluster.revision,
        operation: OperationId::new(call.uuid()),
        target: Box::new(Target::of(cluster, groups)),
        nodes: vec![master],
        max_batch_size: 1,
        warning: None,
    }))
}

/// Checks the resources that labels name for the first time, which includes the labels that have had no
/// effect so far.
async fn look_up_labels(call: &Call<'_>, before: Records<'_>, after: Records<'_>) -> Result<(), Error> {
    let old = &before.cluster.wanted;
    let new = &after.cluster.wanted;
    let subject = Subject { cluster: new, template: after.template };
    let candidate = admission::candidate(call, after.cluster, subject);
    lookup::in_labels(call, candidate, Setting::Label, (&labels::active(old, &old.labels), &new.labels))
        .await?;
    for (previous, group) in before.groups.iter().zip(after.groups) {
        if !group.is_default {
            lookup::in_labels(
                call,
                candidate,
                Setting::Group,
                (&labels::active(old, &previous.labels), &group.labels),
            )
            .await?;
        }
    }
    Ok(())
}

/// The rollout would wait for such a master until its deadline.
fn require_ready_masters(view: &dyn View, cluster: &Cluster, leaving: &[Machine]) -> Result<(), Error> {
    let nodes = node::query::of_cluster(view, cluster.id)?;
    match nodes.iter().find(|node| {
        node.master
            && node.not_ready
            && leaving.iter().all(|machine| node.name.as_ref() != Some(&machine.name))
    }) {
        Some(down) => Err(Error::class(
            Class::Conflict,
            format!("{} is not ready; replace it first", down.name.as_deref().unwrap_or_default()),
        )),
        None => Ok(()),
    }
}

/// etcd admits no member while another is down, so the replacement of each would wait for that of the other.
fn refuse_two_dead_masters(
    view: &dyn View,
    cluster: &Cluster,
    inventory: &ledger::Inventory,
) -> Result<(), Error> {
    let down =
        node::query::of_cluster(view, cluster.id)?.into_iter().filter(|node| node.master && node.not_ready);
    let has_joined =
        |name: &String| inventory.nodes.iter().any(|node| node.name == *name && node.stage == "joined");
    let [first, second, ..] = &Vec::from_iter(down.filter_map(|node| node.name).filter(has_joined))[..]
    else {
        return Ok(());
    };
    Err(Error::class(
        Class::Conflict,
        format!("{first} and {second} are both not ready; bring one back, or restore a snapshot"),
    ))
}

/// A name that is unchanged keeps its ID, even if it means another flavor by now.
async fn resolve_flavors(call: &Call<'_>, cluster: &Cluster, target: &mut Target) -> Result<(), Error> {
    let old = &cluster.wanted;
    let Target { spec, resolved, .. } = target;
    let flavors = [
        (&old.flavor_id, &spec.flavor_id, &mut resolved.flavor),
        (&old.master_flavor_id, &spec.master_flavor_id, &mut resolved.master_flavor),
    ];
    for (before, name, id) in flavors {
        if before != name {
            *id = lookup::machines(call, name.as_deref(), None, &spec.labels).await?.ids.flavor;
        } else if old.labels.get(BOOT_VOLUME) != spec.labels.get(BOOT_VOLUME) {
            lookup::machines(call, id.as_deref(), None, &spec.labels).await?;
        }
    }
    Ok(())
}

async fn resolve_group(
    call: &Call<'_>,
    cluster: (&Cluster, &TemplateSpec),
    old: &NodeGroup,
    new: &mut NodeGroup,
) -> Result<(), Error> {
    if old.flavor_id != new.flavor_id {
        new.resolved_flavor =
            lookup::machines(call, new.flavor_id.as_deref(), None, &new.labels).await?.ids.flavor;
    } else if old.labels.get(BOOT_VOLUME) != new.labels.get(BOOT_VOLUME) {
        lookup::machines(call, new.resolved_flavor.as_deref(), None, &new.labels).await?;
    }
    if old.image_id != new.image_id {
        let facts = lookup::machines(call, None, new.image_id.as_deref(), &new.labels).await?;
        versions::create_group(call, cluster, new, facts.kube_version)?;
        new.resolved_image = facts.ids.image;
    }
    Ok(())
}
