//! The `name`, `status` and `problem` filters of cluster lists. Not part of Magnum's API.
//!
//! No index covers them, so a filtered page may read every visible cluster once, as an unindexed sort order
//! does.

use model::cluster::{Cluster, Health, Status};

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
}

impl<'a> ListFilter<'a> {
    /// Reads the filters from the query. Fails with 400 for a status that no cluster can have.
    pub(super) fn of(call: &'a Call<'_>) -> Result<Self, Error> {
        let given = |name| call.query.get(name).filter(|text| !text.is_empty());
        Ok(Self {
            name: given("name"),
            statuses: given("status").map(statuses).transpose()?,
            problem: call.query.flag("problem")?,
        })
    }

    pub(super) fn matches(&self, cluster: &Cluster) -> bool {
        self.name.is_none_or(|pattern| name_matches(pattern, &cluster.wanted.name))
            && self.statuses.as_ref().is_none_or(|statuses| statuses.contains(&cluster.status()))
            && self.problem.is_none_or(|wanted| has_problem(cluster) == wanted)
    }
}

/// Whether the cluster needs its user's attention. The console's `clusterProblem` words the cause of each
/// case.
fn has_problem(cluster: &Cluster) -> bool {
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
