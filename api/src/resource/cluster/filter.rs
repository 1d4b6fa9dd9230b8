//! The filters of cluster lists. Not part of Magnum's API.
//!
//! No index covers them, so a filtered page may read every visible cluster once, as an unindexed sort order
//! does.

use model::{
    View,
    cluster::{
        Cluster, Health, Status,
        finding::{self, Code},
    },
};

use super::successors::Successors;
use crate::{error::Error, rest::call::Call};

/// Whether `name` equals `pattern`. A trailing `*` matches any suffix.
pub(super) fn name_matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |prefix| name.starts_with(prefix))
}

/// Selects the clusters of a list.
#[derive(Debug)]
pub(super) struct ListFilter<'a> {
    name: Option<&'a str>,
    statuses: Option<Vec<Status>>,
    problem: Option<bool>,
    finding: Option<Code>,
    version: Option<&'a str>,
    /// The wanted answer, and the catalog that gives it.
    upgradable: Option<(bool, Successors)>,
}

impl<'a> ListFilter<'a> {
    /// Reads the filters from the query. Fails with 400 for a status or a finding that no cluster can have.
    pub(super) fn of(call: &'a Call<'_>, view: &dyn View) -> Result<Self, Error> {
        let given = |name| call.query.get(name).filter(|text| !text.is_empty());
        Ok(Self {
            name: given("name"),
            statuses: given("status").map(statuses).transpose()?,
            problem: call.query.flag("problem")?,
            finding: given("finding").map(code).transpose()?,
            version: given("coe_version"),
            upgradable: match call.query.flag("upgradable")? {
                Some(wanted) => Some((wanted, Successors::read(view)?)),
                None => None,
            },
        })
    }

    pub(super) fn matches(&self, cluster: &Cluster) -> bool {
        self.name.is_none_or(|pattern| name_matches(pattern, &cluster.wanted.name))
            && self.statuses.as_ref().is_none_or(|statuses| statuses.contains(&cluster.status()))
            && self.problem.is_none_or(|wanted| has_problem(cluster) == wanted)
            && self.finding.is_none_or(|code| has_finding(cluster, code))
            && self
                .version
                .is_none_or(|pattern| version(cluster).is_some_and(|own| name_matches(pattern, own)))
            && self.upgradable.as_ref().is_none_or(|(wanted, all)| all.of(cluster).is_some() == *wanted)
    }
}

pub(crate) fn has_finding(cluster: &Cluster, code: Code) -> bool {
    cluster.observed.as_ref().is_some_and(|observed| finding::has(&observed.health_reason, code))
}

/// Returns the version that the cluster's engine has last reported.
pub(crate) fn version(cluster: &Cluster) -> Option<&str> {
    cluster.observed.as_ref()?.coe_version.as_deref()
}

fn code(word: &str) -> Result<Code, Error> {
    let found = Code::ALL.iter().find(|code| code.word() == word);
    found
        .copied()
        .ok_or_else(|| Error::invalid("finding must be the code of a finding, such as group-behind"))
}

/// Returns the health that the cluster's owner has last reported.
pub(crate) fn health(cluster: &Cluster) -> Health {
    let reported = cluster.observed.as_ref().and_then(|observed| observed.health);
    reported.and_then(|number| Health::try_from(number).ok()).unwrap_or(Health::Unknown)
}

/// Whether the cluster needs its user's attention. The console's `clusterProblem` words the cause of each
/// case.
pub(crate) fn has_problem(cluster: &Cluster) -> bool {
    let is_unwell = cluster.observed.as_ref().is_some_and(|observed| match observed.health() {
        Health::Healthy => false,
        Health::Unhealthy => true,
        // An API that does not respond makes the health unknown.
        Health::Unknown => observed.health_reason.get("api").is_some_and(|state| state != "ok"),
    });
    // Nodes are expected to be absent at both ends of a cluster's life.
    cluster.status().failed()
        || (is_unwell && !matches!(cluster.status(), Status::CreateInProgress | Status::DeleteInProgress))
}

/// Returns the statuses that match `pattern`, ignoring case. A leading `*` matches any prefix.
fn statuses(pattern: &str) -> Result<Vec<Status>, Error> {
    let pattern = pattern.to_ascii_uppercase();
    let matches = |status: &Status| {
        pattern.strip_prefix('*').map_or(status.word() == pattern, |suffix| status.word().ends_with(suffix))
    };
    // The statuses are numbered from 0 without gaps.
    let found: Vec<Status> =
        (0..i32::MAX).map_while(|number| Status::try_from(number).ok()).filter(matches).collect();
    if found.is_empty() {
        return Err(Error::invalid(
            "status must be a cluster status such as CREATE_FAILED, or its end such as *_FAILED",
        ));
    }
    Ok(found)
}
