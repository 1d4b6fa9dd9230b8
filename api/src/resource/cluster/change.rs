//! Builds the command of a [change](model::cluster::change). Patches of clusters and node groups, and resizes
//! of the masters, lead here.

use model::{
    Class, Command, View,
    cluster::{
        Cluster,
        change::Target,
        master,
        quorum::{MasterStep, Member, Membership, Objection},
    },
    command::ClusterChange,
    driver::{Setting, Subject},
    id::OperationId,
    ledger, node,
    nodegroup::{self, DEFAULT_MASTER, NodeGroup},
    operation::Machine,
    plan::Records,
    template::{self, TemplateSpec},
};

use super::{NODES_MAX, admission, details::ClusterDetails, driver, hibernation, rolls, versions};
use crate::{error::Error, lookup, rest::call::Call};

/// etcd gets slower with each member, and more than seven add no safety.
pub(super) const MAX_MASTERS: u32 = 7;
const BOOT_VOLUME: &str = labels::BOOT_VOLUME_SIZE.name;

/// Reads the query parameter `max_batch_size` of a patch.
pub(crate) fn max_batch_size(call: &Call<'_>) -> Result<Option<u32>, Error> {
    let Some(text) = call.query.get("max_batch_size") else { return Ok(None) };
    match text.parse() {
        Ok(size @ 1..=NODES_MAX) => Ok(Some(size)),
        _ => Err(Error::invalid(format!("max_batch_size must be an integer from 1 to {NODES_MAX}"))),
    }
}

/// Fails if a patch that replaces no nodes has `max_batch_size`.
pub(crate) fn refuse_batch_size(call: &Call<'_>) -> Result<(), Error> {
    if max_batch_size(call)?.is_some() {
        return Err(Error::invalid(
            "max_batch_size applies only to a patch that changes the nodes' settings",
        ));
    }
    Ok(())
}

/// Fails unless the cluster is idle. For a change of settings it may be hibernated, but not on its way there or
/// back.
fn require_changeable(cluster: &Cluster, resizes_masters: bool) -> Result<(), Error> {
    let is_only_stored = cluster.is_asleep() && !resizes_masters;
    if let Some(refusal) = model::cluster::hibernation::refusal(cluster).filter(|_| !is_only_stored) {
        return Err(Error::class(Class::Conflict, refusal).coded("cluster-hibernated"));
    }
    if !cluster.status().changeable() {
        return Err(Error::invalid(format!(
            "cluster {} cannot be changed while its status is {}",
            cluster.id,
            cluster.status().word()
        ))
        .coded("cluster-not-idle"));
    }
    Ok(())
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
    let groups = nodegroup::query::of_cluster(view, cluster.id)?;
    let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
    let masters = nodegroup::query::counts(&groups).masters;
    let resizes_masters = target.master_count != masters;
    require_changeable(cluster, resizes_masters)?;
    if resizes_masters && (target.master_count.is_multiple_of(2) || target.master_count > MAX_MASTERS) {
        return Err(Error::invalid(format!("the number of masters must be odd, and at most {MAX_MASTERS}")));
    }
    admission::growth(call, view, cluster, masters, target.master_count)?;
    let old_group = target.group.as_ref().and_then(|new| groups.iter().find(|old| old.id == new.id));
    let group_adopts_newer = match (old_group, &target.group) {
        (Some(old), Some(new)) => labels::adopts_newer(&old.labels, &new.labels),
        _ => false,
    };
    if group_adopts_newer || labels::adopts_newer(&cluster.wanted.labels, &target.spec.labels) {
        target.spec.label_version = driver::spec_version(call, view, &cluster.driver)?;
    }
    let subject = Subject { cluster: &target.spec, template: &template };
    let of_labels = admission::relabel(
        call,
        &cluster.driver,
        subject,
        None,
        &cluster.wanted.labels,
        &target.spec.labels,
    )?;
    versions::relabel(cluster, &target.spec.labels)?;
    let hours = |labels| labels::AWAKE_HOURS.given(labels);
    if resizes_masters || hours(&cluster.wanted.labels) != hours(&target.spec.labels) {
        hibernation::check_schedule(call, &cluster.driver, subject, target.master_count)?;
    }
    let has_bound = groups.iter().any(|group| group.role == "worker" && group.max_node_count.is_some());
    let of_autoscaler = admission::idle_autoscaler(call, &cluster.driver, subject, has_bound);
    let mut warning = admission::joined(of_labels.into_iter().chain(of_autoscaler));
    if let Some(old) = old_group
        && let Some(new) = &mut target.group
    {
        // The cluster's labels stay, and this change may give the group the bound that the autoscaler lacks.
        let of_labels =
            admission::relabel(call, &cluster.driver, subject, Some(&old.name), &old.labels, &new.labels)?;
        let of_image = resolve_group(call, cluster, &template, old, new).await?;
        warning = admission::joined(of_labels.into_iter().chain(of_image));
    }
    resolve_flavors(call, cluster, &mut target).await?;

    let mut changed = cluster.clone();
    let mut changed_groups = groups.clone();
    target.apply(&mut changed, &mut changed_groups);
    hibernation::announce_schedule(call, &changed);
    let before = Records { cluster, template: &template, groups: &groups };
    let rows = ledger::rows(view, cluster.id, "")?;
    let after = Records { cluster: &changed, groups: &changed_groups, ..before };
    let down = down_masters(view, cluster)?;
    let driver = driver::capabilities(call, &cluster.driver);
    let cluster_version = model::meta::cluster_version(view)?;
    let nodes = match driver {
        Some(driver) => {
            driver.outdated(before, after, &rows, &down, cluster_version).map_err(Error::invalid)?
        }
        None => Vec::new(),
    };
    let max_batch_size = batch.unwrap_or(1);
    let rolled = changed_groups.iter().filter(|group| nodes.iter().any(|node| node.group == group.name));
    let warnings = [
        warning,
        rolls::overridden_batch_size(&changed.wanted, rolled, max_batch_size),
        old_group.zip(target.group.as_ref()).and_then(|(old, new)| rolls::eviction(old, new, &nodes)),
    ];
    look_up_labels(call, before, after).await?;
    if let Some(driver) = driver
        && !cluster.is_asleep()
        && (resizes_masters || nodes.iter().any(|node| node.master))
    {
        let change = MasterChange {
            inventory: &driver.inventory(&rows).map_err(Error::invalid)?,
            down: &down,
            leaving: &nodes,
            count: target.master_count,
        };
        require_api(cluster, masters)?;
        change.check(master::removes_dead(&cluster.driver, cluster_version))?;
    }
    Ok(Command::ClusterChange(ClusterChange {
        id: cluster.id,
        expected_revision: cluster.revision,
        operation: OperationId::new(call.uuid()),
        target: Box::new(target),
        nodes,
        max_batch_size,
        warning: admission::joined(warnings.into_iter().flatten()),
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
    let reason = "cannot replace the only master, because it has no volume for etcd; restore a snapshot \
                  or, if it is ready, go to three masters first";
    let in_effect = cluster.in_effect(template);
    driver::check(call, &cluster.driver, |driver| {
        driver.check_upgrade(in_effect.subject(), 1).map_err(|_| reason.to_owned())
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
    let active = labels::active(old, &old.labels);
    lookup::in_labels(call, candidate, Setting::Label, &active, &new.labels).await?;
    for (previous, group) in before.groups.iter().zip(after.groups) {
        if !group.is_default {
            let active = labels::active(old, &previous.labels);
            lookup::in_labels(call, candidate, Setting::Group, &active, &group.labels).await?;
        }
    }
    Ok(())
}

/// Refuses to change several masters while their API is down. The operation would only wait, and keep out a
/// restore.
pub(super) fn require_api(cluster: &Cluster, masters: u32) -> Result<(), Error> {
    match master::api_outage(cluster) {
        Some(reason) if masters > 1 => Err(Error::class(Class::Conflict, reason).coded("quorum-at-risk")),
        _ => Ok(()),
    }
}

/// Returns the names of the masters that were last seen not ready.
pub(super) fn down_masters(view: &dyn View, cluster: &Cluster) -> Result<Vec<String>, Error> {
    let nodes = node::query::of_cluster(view, cluster.id)?;
    Ok(nodes.into_iter().filter(|node| node.master && node.not_ready).filter_map(|node| node.name).collect())
}

/// The part of a change that concerns etcd.
struct MasterChange<'a> {
    inventory: &'a ledger::Inventory,
    down: &'a [String],
    /// The nodes that go. The surplus of masters comes first.
    leaving: &'a [Machine],
    /// The number of masters afterwards.
    count: u32,
}

impl MasterChange<'_> {
    /// Refuses a change whose rollout would wait for a master until its deadline.
    fn check(&self, removes_dead: bool) -> Result<(), Error> {
        let masters = Vec::from_iter(self.inventory.nodes.iter().filter(|node| node.group == DEFAULT_MASTER));
        let leaving = Vec::from_iter(self.leaving.iter().filter(|node| node.master).map(|node| &node.name));
        // A single master is replaced with its volume, which the driver has checked.
        if masters.len() == 1 && !leaving.is_empty() {
            return Ok(());
        }
        let mut members = Vec::new();
        for master in &masters {
            // One that has not joined is no member yet, but the change would wait for it unless it goes.
            if master.stage == "joined" || !leaving.contains(&&master.name) {
                members.push(Member { name: master.name.clone(), is_up: !self.down.contains(&master.name) });
            }
        }
        let surplus = masters.len().saturating_sub(self.count as usize);
        let (removed, replaced) = leaving.split_at(surplus.min(leaving.len()));
        let mut steps = Vec::new();
        steps.extend(removed.iter().map(|name| MasterStep::Remove(name)));
        steps.extend(replaced.iter().map(|name| MasterStep::Replace(name)));
        steps.push(MasterStep::Keep);
        let Err(objection) = (Membership { members, removes_dead }).judge_all(&steps) else { return Ok(()) };
        let mut reason = master::describe(&objection);
        if let Objection::AlsoDead(_) = objection {
            reason.push_str(", or have the operator run `jeroboam upgrade finalize`");
        }
        Err(Error::class(Class::Conflict, reason).coded("quorum-at-risk"))
    }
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
            let facts = lookup::machines(call, name.as_deref(), None, &spec.labels).await?;
            *id = facts.ids.flavor;
        } else if old.labels.get(BOOT_VOLUME) != spec.labels.get(BOOT_VOLUME) {
            // A flavor without a disk needs the boot volume.
            lookup::machines(call, id.as_deref(), None, &spec.labels).await?;
        }
    }
    Ok(())
}

async fn resolve_group(
    call: &Call<'_>,
    cluster: &Cluster,
    template: &TemplateSpec,
    old: &NodeGroup,
    new: &mut NodeGroup,
) -> Result<admission::Warning, Error> {
    if old.flavor_id != new.flavor_id {
        let facts = lookup::machines(call, new.flavor_id.as_deref(), None, &new.labels).await?;
        new.resolved_flavor = facts.ids.flavor;
    } else if old.labels.get(BOOT_VOLUME) != new.labels.get(BOOT_VOLUME) {
        // A flavor without a disk needs the boot volume.
        lookup::machines(call, new.resolved_flavor.as_deref(), None, &new.labels).await?;
    }
    if old.image_id == new.image_id {
        return Ok(None);
    }
    let facts = lookup::machines(call, None, new.image_id.as_deref(), &new.labels).await?;
    if let Some(image) = &new.image_id {
        lookup::cloud_init::check_further(call, cluster, template, image, &facts).await?;
    }
    let warning = versions::create_group(call, cluster, template, new, facts.kube_version)?;
    new.resolved_image = facts.ids.image;
    Ok(warning)
}
