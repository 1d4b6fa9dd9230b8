//! Fleet upgrades: the clusters of a template go to its successor in waves, each inside its [maintenance
//! window](crate::cluster::window).
//!
//! The leader only proposes candidates. Apply checks each one again, starts a wave only after the last has
//! ended, and halts on failures, so neither a change of leaders nor a repeated proposal can exceed a limit. A
//! wave is at most as large as the number of upgrades that have succeeded.
//!
//! A tenant is root on its nodes, and can imitate any failure of an image. So failures are judged by their
//! projects, not by their reasons: those of one project stop only that project, and its slow or paused
//! upgrades delay no other.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use super::{CatalogEntry, entry};
use crate::{
    cluster::{
        self, Cluster, Health,
        skew::{self, KubeVersion},
        window::{self, Window},
    },
    command::{ClusterUpgrade, FleetAdvance, FleetSet, WaveMember},
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse},
    driver::Capabilities,
    event::{EventDraft, Verdict},
    id::{ClusterId, NodeGroupId, TemplateId},
    meta, nodegroup, operation,
    outcome::Class,
    record::{self, Index},
    tables::{Fault, View},
    template::{self, TemplateSpec},
    version::Gate,
};

/// The greatest value of each of the [`Limits`].
pub const MAX_LIMIT: u32 = 200;
/// The time for which a wave waits for its last project.
const PATIENCE_MS: u64 = 3_600_000;
/// The most upgrades that run beside the current wave.
const MAX_DELAYED: usize = 1000;

/// The operator's limits of a fleet upgrade.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Limits {
    /// The size of a wave until more upgrades than this have succeeded.
    #[prost(uint32, tag = "1")]
    pub first_wave: u32,
    /// The size of the largest wave.
    #[prost(uint32, tag = "2")]
    pub max_wave: u32,
    /// The number of failed upgrades that does not stop a project yet, or, without the project that has most,
    /// all projects.
    #[prost(uint32, tag = "3")]
    pub max_failures: u32,
}

impl Limits {
    fn are_valid(&self) -> bool {
        (1..=self.max_wave).contains(&self.first_wave)
            && self.max_wave <= MAX_LIMIT
            && self.max_failures <= MAX_LIMIT
    }
}

/// The progress of a fleet upgrade since it was last started.
#[derive(Clone, PartialEq, Message)]
pub struct Fleet {
    /// Its state.
    #[prost(enumeration = "State", tag = "1")]
    pub state: i32,
    /// Its limits.
    #[prost(message, required, tag = "2")]
    pub limits: Limits,
    /// The ID behind the successor's image.
    #[prost(string, optional, tag = "3")]
    pub resolved_image: Option<String>,
    /// The successor's version of Kubernetes.
    #[prost(string, tag = "4")]
    pub kube_version: String,
    /// The number of waves that have started.
    #[prost(uint32, tag = "5")]
    pub waves: u32,
    /// The upgrades that the next wave waits for.
    #[prost(message, repeated, tag = "6")]
    pub wave: Vec<WaveMember>,
    /// The number of clusters whose masters and default workers it has upgraded.
    #[prost(uint32, tag = "7")]
    pub succeeded: u32,
    /// The upgrades that have failed.
    #[prost(message, repeated, tag = "8")]
    pub failed: Vec<WaveMember>,
    /// Their number by project.
    #[prost(btree_map = "string, uint32", tag = "9")]
    pub failures: BTreeMap<String, u32>,
    /// The open upgrades that their wave has stopped waiting for.
    #[prost(message, repeated, tag = "10")]
    pub delayed: Vec<WaveMember>,
    /// Their projects, in order.
    #[prost(string, repeated, tag = "11")]
    pub delayed_projects: Vec<String>,
}

/// The state of a fleet upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum State {
    /// It starts waves whenever clusters are due.
    Running = 0,
    /// Too many upgrades have failed.
    Halted = 1,
    /// An operator has stopped it.
    Stopped = 2,
}

impl State {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Running => "RUNNING",
            Self::Halted => "HALTED",
            Self::Stopped => "STOPPED",
        }
    }
}

impl Fleet {
    /// The most upgrades of the next wave.
    pub fn wave_size(&self) -> usize {
        self.succeeded.max(self.limits.first_wave).min(self.limits.max_wave) as usize
    }

    /// Whether an upgrade has ended and is not counted yet, or the wave can stop waiting for one at this log
    /// time.
    pub fn has_results(&self, view: &(impl View + ?Sized), now_ms: u64) -> Result<bool, Fault> {
        let mut counted = self.clone();
        counted.count(view, now_ms)?;
        Ok(counted != *self)
    }

    /// Returns the upgrades that have not been counted yet.
    pub fn running(&self) -> impl Iterator<Item = &WaveMember> {
        self.delayed.iter().chain(&self.wave)
    }

    fn has_stopped(&self, project: &str) -> bool {
        self.failures.get(project).is_some_and(|failures| *failures > self.limits.max_failures)
    }

    /// Whether a project is stopped, and no other has a cluster to upgrade.
    fn has_stopped_all(&self, view: &(impl View + ?Sized), entry: &CatalogEntry) -> Result<bool, Fault> {
        if !self.failures.keys().any(|project| self.has_stopped(project)) {
            return Ok(false);
        }
        for id in clusters(view, entry)? {
            let Some(cluster) = cluster::query::by_id(view, id)? else { continue };
            if !self.has_stopped(&cluster.project_id)
                && eligibility(view, entry, &cluster, 0)? != Eligibility::Done
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn count(&mut self, view: &(impl View + ?Sized), now_ms: u64) -> Result<(), Fault> {
        let isolates = Gate::TenantIsolation.is_open(meta::cluster_version(view)?);
        let wave = std::mem::take(&mut self.wave);
        let delayed = std::mem::take(&mut self.delayed);
        let mut wave = self.count_ended(view, wave, isolates)?;
        let mut delayed = self.count_ended(view, delayed, isolates)?;
        // Upgrades that hang in several projects may be the image's fault, and are waited for.
        let unpaused = wave.iter().chain(&delayed).filter(|open| !open.is_paused);
        let active: BTreeSet<&String> = unpaused.map(|open| &open.project).collect();
        let is_late = |open: &Open| {
            open.is_paused || (active.len() == 1 && now_ms >= open.accepted_ms.saturating_add(PATIENCE_MS))
        };
        if isolates && wave.iter().all(is_late) && wave.len() + delayed.len() <= MAX_DELAYED {
            delayed.append(&mut wave);
        }
        self.wave = wave.iter().map(|open| open.member).collect();
        self.delayed = delayed.iter().map(|open| open.member).collect();
        let delayed_projects: BTreeSet<String> = delayed.into_iter().map(|open| open.project).collect();
        self.delayed_projects = Vec::from_iter(delayed_projects);

        // The failures of the project that has most do not count, so that no tenant can halt the others.
        let excused = self.failures.values().copied().max().unwrap_or_default();
        let tolerated = self.limits.max_failures.saturating_add(excused) as usize;
        if self.state() == State::Running && self.failed.len() > tolerated {
            self.set_state(State::Halted);
        }
        Ok(())
    }

    /// Counts the upgrades that have ended, and returns the others.
    fn count_ended(
        &mut self,
        view: &(impl View + ?Sized),
        members: Vec<WaveMember>,
        isolates: bool,
    ) -> Result<Vec<Open>, Fault> {
        let mut open = Vec::new();
        for member in members {
            // An operation that has been pruned from the history leaves no evidence of success.
            let Some(operation) = operation::query::by_id(view, member.operation)? else {
                let cluster = cluster::query::by_id(view, member.cluster)?;
                if !isolates {
                    self.fail(member, None);
                } else if let Some(cluster) = cluster {
                    self.fail(member, Some(cluster.project_id));
                }
                continue;
            };
            let group = match operation.group {
                Some(id) => nodegroup::query::by_id(view, id)?,
                None => None,
            };
            match operation.state() {
                operation::State::Open => {
                    open.push(Open {
                        member,
                        is_paused: operation.paused(),
                        accepted_ms: operation.accepted_ms,
                        project: operation.owner_id,
                    });
                }
                operation::State::Succeeded if group.is_some_and(|group| group.is_default) => {
                    self.succeeded = self.succeeded.saturating_add(1)
                }
                // A pause until the deadline, a cancellation or a deletion is the tenant's decision, and says
                // nothing about the template.
                operation::State::Failed
                    if isolates
                        && operation.paused()
                        && operation.ended_ms >= Some(operation.deadline_ms) => {}
                operation::State::Succeeded | operation::State::Cancelled | operation::State::Superseded => {}
                operation::State::Failed | operation::State::Unknown => {
                    self.fail(member, isolates.then_some(operation.owner_id))
                }
            }
        }
        Ok(open)
    }

    fn fail(&mut self, member: WaveMember, project: Option<String>) {
        self.failed.push(member);
        if let Some(project) = project {
            *self.failures.entry(project).or_default() += 1;
        }
    }
}

/// An upgrade that has not ended.
struct Open {
    member: WaveMember,
    project: String,
    accepted_ms: u64,
    is_paused: bool,
}

/// The place of one cluster in a fleet upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eligibility {
    /// Its default groups, or else this additional group, may be upgraded now.
    Due(Option<NodeGroupId>),
    /// It needs an upgrade, but must not get one now.
    Waiting(&'static str),
    /// It needs none.
    Done,
}

/// Returns the IDs of the clusters that have the entry's template or its successor.
pub fn clusters(view: &(impl View + ?Sized), entry: &CatalogEntry) -> Result<Vec<ClusterId>, Fault> {
    let mut ids = BTreeSet::new();
    for template in entry.successor.into_iter().chain([entry.template]) {
        let keys =
            record::keys_by::<Cluster>(view, Index::ClusterByTemplate, template.bytes(), 16, usize::MAX)?;
        ids.extend(keys.iter().filter_map(|key| uuid::Uuid::from_slice(key).ok()).map(ClusterId::new));
    }
    Ok(Vec::from_iter(ids))
}

/// Whether a cluster's driver could upgrade it to the template `to`. Apply does not know the drivers, so the
/// leader asks this before it proposes a cluster.
pub fn driver_can_upgrade(
    view: &dyn View,
    driver: &dyn Capabilities,
    cluster: &Cluster,
    to: &TemplateSpec,
) -> Result<bool, Fault> {
    let from = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
    let masters = nodegroup::query::counts(&nodegroup::query::of_cluster(view, cluster.id)?).masters;
    let before = cluster.in_effect(&from);
    let after = cluster.in_effect_after(&from, to);
    Ok(driver.maintains_clusters()
        && driver.check_upgrade(before.subject(), masters).is_ok()
        && driver.check_template(before.subject(), after.subject()).is_ok())
}

/// Decides whether a cluster may be upgraded at this Unix time. Additional groups with the template's image
/// follow one at a time.
pub fn eligibility(
    view: &(impl View + ?Sized),
    entry: &CatalogEntry,
    cluster: &Cluster,
    wall_ms: u64,
) -> Result<Eligibility, Fault> {
    let old = image_of(view, entry.template)?;
    let new = match entry.successor {
        Some(successor) => image_of(view, successor)?,
        None => None,
    };
    let mut groups = nodegroup::query::of_cluster(view, cluster.id)?;
    groups.retain(|group| !group.is_default && !group.leaves());
    let lagging = groups.iter().find(|group| group.image_id == old && old != new);
    let group = if cluster.template_id == entry.template {
        None
    } else if let Some(group) = lagging
        && Some(cluster.template_id) == entry.successor
    {
        Some(group.id)
    } else {
        return Ok(Eligibility::Done);
    };

    let Some(window) = cluster.wanted.labels.get(window::LABEL).and_then(|text| Window::parse(text)) else {
        return Ok(Eligibility::Waiting("has no maintenance window"));
    };
    let fleet = entry.fleet.as_ref();
    let health = cluster.observed.as_ref().and_then(|observed| observed.health);
    let reason = if !cluster.permits(cluster::adoption::Need::Whole) {
        "is being adopted from Magnum"
    } else if cluster.hibernation.is_some() {
        "is hibernated"
    } else if cluster.status().in_progress() {
        "has an operation in progress"
    } else if cluster.status().failed() {
        "has a failed operation"
    } else if health != Some(Health::Healthy.into()) {
        "is not healthy"
    } else if !has_suitable_version(cluster, fleet) {
        "runs an unsuitable version"
    } else if group.is_none() && groups.iter().any(|group| group.image_id != old) {
        "has a node group with another image"
    } else if fleet.is_some_and(|fleet| fleet.has_stopped(&cluster.project_id)) {
        "is in a project with too many failed upgrades"
    } else if fleet.is_some_and(|fleet| fleet.delayed_projects.contains(&cluster.project_id)) {
        "is in a project with a paused or slow upgrade"
    } else if !window.admits(wall_ms) {
        "is outside its window"
    } else {
        return Ok(Eligibility::Due(group));
    };
    Ok(Eligibility::Waiting(reason))
}

fn image_of(view: &(impl View + ?Sized), id: TemplateId) -> Result<Option<String>, Fault> {
    Ok(template::query::by_id(view, id)?.map(|template| template.spec.image_id))
}

/// Whether the versions of the cluster and of the fleet upgrade are known, and one can follow the other.
fn has_suitable_version(cluster: &Cluster, fleet: Option<&Fleet>) -> bool {
    let running = cluster.observed.as_ref().and_then(|observed| observed.coe_version.as_deref());
    let running = running.and_then(KubeVersion::parse);
    let target = fleet.and_then(|fleet| KubeVersion::parse(&fleet.kube_version));
    match (running, target) {
        (Some(running), Some(target)) => skew::check_upgrade(running, target).is_ok(),
        _ => false,
    }
}

fn find(
    context: &Context<'_>,
    template: TemplateId,
    revision: u64,
) -> Result<(CatalogEntry, TemplateId), Abort> {
    if let Some(entry) = entry(context.tables, template)?
        && let Some(successor) = entry.successor
    {
        check_revision(revision, entry.revision)?;
        return Ok((entry, successor));
    }
    let message = format!("the version catalog names no successor of template {template}");
    refuse(Class::Conflict, "successor-missing", message)
}

fn store(context: &mut Context<'_>, previous: &CatalogEntry, fleet: Fleet) -> CommandResult {
    let before = previous.fleet.as_ref();
    let has_failure =
        before.is_some_and(|before| !fleet.failures.is_empty() && before.failures != fleet.failures);
    let has_advanced = before.is_none_or(|before| before.state != fleet.state || before.waves != fleet.waves);
    if has_failure || has_advanced {
        let detail = format!(
            "{}: {} waves, {} succeeded, {} failed",
            fleet.state().word(),
            fleet.waves,
            fleet.succeeded,
            fleet.failed.len()
        );
        let verdict =
            if has_failure || fleet.state() == State::Halted { Verdict::Failure } else { Verdict::Success };
        let draft = EventDraft::operators("fleet", previous.template.to_string(), "updated");
        context.event(draft.detail(detail).verdict(verdict));
    }
    let entry = CatalogEntry { revision: context.index, fleet: Some(fleet), ..previous.clone() };
    record::replace(context.tables, Some(previous), &entry);
    done_to(previous.template.bytes(), context.index)
}

/// Stops a fleet upgrade, or starts it again with the smallest wave.
pub(crate) fn set(context: &mut Context<'_>, command: FleetSet) -> CommandResult {
    let FleetSet { template, expected_revision, limits, resolved_image, kube_version } = command;
    let (entry, successor) = find(context, template, expected_revision)?;
    let fleet = match (limits, entry.fleet.clone()) {
        (None, None) => {
            return refuse(
                Class::Missing,
                "fleet-missing",
                format!("template {template} has no fleet upgrade"),
            );
        }
        (None, Some(fleet)) => Fleet { state: State::Stopped.into(), ..fleet },
        (Some(_), Some(fleet)) if !fleet.wave.is_empty() => {
            return refuse(
                Class::Conflict,
                "wave-running",
                "a wave is still running; try again when it has ended",
            );
        }
        (Some(limits), _) if !limits.are_valid() => {
            return refuse(
                Class::Invalid,
                "limits-invalid",
                format!("first_wave must be from 1 to max_wave, and no limit above {MAX_LIMIT}"),
            );
        }
        (Some(limits), _) => {
            super::apply::ensure_not_expired(context, successor)?;
            Fleet { limits, resolved_image, kube_version, ..Fleet::default() }
        }
    };
    store(context, &entry, fleet)
}

pub(crate) fn advance(context: &mut Context<'_>, command: &FleetAdvance) -> CommandResult {
    let (entry, successor) = find(context, command.template, command.expected_revision)?;
    let Some(mut fleet) = entry.fleet.clone() else { return done_to(entry.template.bytes(), entry.revision) };
    fleet.count(context.tables, context.at_ms)?;
    if fleet.state() == State::Running && fleet.has_stopped_all(context.tables, &entry)? {
        fleet.set_state(State::Halted);
    }
    let counted = CatalogEntry { fleet: Some(fleet.clone()), ..entry.clone() };
    if fleet.state() == State::Running && fleet.wave.is_empty() {
        for candidate in &command.candidates {
            if fleet.wave.len() >= fleet.wave_size() {
                break;
            }
            if start(context, &counted, successor, candidate)? {
                fleet.wave.push(*candidate);
            }
        }
        if !fleet.wave.is_empty() {
            fleet.waves = fleet.waves.saturating_add(1);
        }
    }
    store(context, &entry, fleet)
}

/// Returns whether the cluster was due, and its upgrade has started.
fn start(
    context: &mut Context<'_>,
    entry: &CatalogEntry,
    template: TemplateId,
    candidate: &WaveMember,
) -> Result<bool, Fault> {
    let WaveMember { cluster: id, operation } = *candidate;
    let Some(cluster) = cluster::query::by_id(context.tables, id)? else { return Ok(false) };
    let Eligibility::Due(group) = eligibility(context.tables, entry, &cluster, context.wall_ms)? else {
        return Ok(false);
    };
    let resolved_image = match group {
        // An additional group follows the masters to the very image that they run.
        Some(_) => cluster.resolved.and_then(|ids| ids.image),
        None => entry.fleet.as_ref().and_then(|fleet| fleet.resolved_image.clone()),
    };
    let command = ClusterUpgrade {
        id,
        template,
        group,
        max_batch_size: 1,
        operation,
        resolved_image,
        ..ClusterUpgrade::default()
    };
    match cluster::upgrade::upgrade(context, &command) {
        Ok(_) => Ok(true),
        Err(Abort::Refused(_)) => Ok(false),
        Err(Abort::Fault(fault)) => Err(fault),
    }
}
