//! Counts the clusters that the caller can list, by version and by what they need.

use std::{cmp::Reverse, collections::BTreeMap};

use model::{
    Fault, Page, View, catalog,
    cluster::{self, Cluster, Health, finding::Code},
    id::TemplateId,
    template,
};
use schemars::JsonSchema;
use serde::Serialize;

use super::{outlines::NamedTemplate, require_enabled};
use crate::{
    admin,
    error::Error,
    resource::cluster::{
        filter::{has_finding, has_problem, health, version},
        successors::Successors,
    },
    rest::{call::Call, reply::Reply},
};

/// The most versions of a response. Tenants control the versions that their clusters report.
const VERSIONS_MAX: usize = 30;
/// Clusters read at once.
const BATCH_SIZE: usize = 128;

#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Fleet {
    total: u64,
    /// The clusters that the filter `problem` selects.
    problems: u64,
    /// The clusters with the finding `workloads-failing`.
    workloads_failing: u64,
    /// The clusters with the finding `group-behind`.
    groups_behind: u64,
    upgradable: u64,
    /// The most frequent first. Beyond `VERSIONS_MAX`, their sum is below `total`.
    versions: Vec<VersionCount>,
    /// Only for operators.
    successions: Vec<Succession>,
}

/// A cluster's status and health in one word.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Condition {
    Failed,
    Unhealthy,
    InProgress,
    Hibernated,
    WorkloadsFailing,
    Unknown,
    Healthy,
}

impl Condition {
    fn of(cluster: &Cluster) -> Self {
        match health(cluster) {
            _ if cluster.status().failed() => Self::Failed,
            _ if has_problem(cluster) => Self::Unhealthy,
            _ if cluster.status().in_progress() => Self::InProgress,
            _ if cluster.hibernation.is_some() => Self::Hibernated,
            _ if has_finding(cluster, Code::WorkloadsFailing) => Self::WorkloadsFailing,
            Health::Healthy => Self::Healthy,
            _ => Self::Unknown,
        }
    }
}

#[derive(Serialize, JsonSchema)]
struct VersionCount {
    coe: String,
    version: Option<String>,
    clusters: BTreeMap<Condition, u64>,
}

/// A template with a successor that still has clusters, or has had a fleet upgrade.
#[derive(Serialize, JsonSchema)]
struct Succession {
    template: NamedTemplate,
    successor: NamedTemplate,
    clusters: u64,
    has_fleet_upgrade: bool,
}

/// The counts while the clusters are read.
#[derive(Default)]
struct Tally {
    fleet: Fleet,
    by_version: BTreeMap<(String, Option<String>), BTreeMap<Condition, u64>>,
    by_template: BTreeMap<TemplateId, u64>,
}

impl Tally {
    fn add(&mut self, cluster: &Cluster, successors: &Successors) {
        let fleet = &mut self.fleet;
        fleet.total += 1;
        fleet.problems += u64::from(has_problem(cluster));
        fleet.workloads_failing += u64::from(has_finding(cluster, Code::WorkloadsFailing));
        fleet.groups_behind += u64::from(has_finding(cluster, Code::GroupBehind));
        fleet.upgradable += u64::from(successors.of(cluster).is_some());
        let key = (cluster.coe.clone(), version(cluster).map(str::to_owned));
        *self.by_version.entry(key).or_default().entry(Condition::of(cluster)).or_default() += 1;
        *self.by_template.entry(cluster.template_id).or_default() += 1;
    }

    fn successions(&self, view: &dyn View) -> Result<Vec<Succession>, Fault> {
        let mut found = Vec::new();
        for entry in catalog::entries(view)? {
            let clusters = self.by_template.get(&entry.template).copied().unwrap_or_default();
            let has_fleet_upgrade = entry.fleet.is_some();
            if let Some(successor) = entry.successor.filter(|_| clusters > 0 || has_fleet_upgrade)
                && let Some(template) = template::query::by_id(view, entry.template)?
                && let Some(successor) = template::query::by_id(view, successor)?
            {
                let template = NamedTemplate::from(&template);
                let successor = NamedTemplate::from(&successor);
                found.push(Succession { template, successor, clusters, has_fleet_upgrade });
            }
        }
        Ok(found)
    }

    fn finish(self) -> Fleet {
        let count = |((coe, version), clusters)| VersionCount { coe, version, clusters };
        let mut versions = Vec::from_iter(self.by_version.into_iter().map(count));
        versions.sort_by_key(|count| Reverse(count.clusters.values().sum::<u64>()));
        versions.truncate(VERSIONS_MAX);
        Fleet { versions, ..self.fleet }
    }
}

/// `GET /console/fleet`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Fleet>, Error> {
    require_enabled(call)?;
    let scope = call.allow_scoped("cluster:detail", "cluster:detail_all_projects")?;
    let view = call.read().await?.view;
    let successors = Successors::read(&*view)?;
    let mut tally = Tally::default();
    let mut page = Page::first(BATCH_SIZE);
    let step = || {
        let batch = cluster::query::list(&*view, scope, &page)?;
        page.after = batch.last().map(|cluster| cluster.serial);
        for cluster in &batch {
            tally.add(cluster, &successors);
        }
        Ok((batch.len() < BATCH_SIZE).then_some(()))
    };
    call.scanner().run(step).await?;
    if call.allow(admin::RULE).is_ok() {
        tally.fleet.successions = tally.successions(&*view)?;
    }
    Reply::json(&tally.finish())
}
