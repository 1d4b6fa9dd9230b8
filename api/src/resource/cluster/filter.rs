//! The `name` and `status` filters of cluster lists. Not part of Magnum's API.
//!
//! No index covers them, so a filtered page may read every visible cluster once, as an unindexed sort order does.

use model::{
    Fault, NamePage, Page, Scope, View,
    cluster::{Cluster, Status, query},
};

use crate::{error::Error, rest::call::Call};

/// Clusters read at once while a filter is set.
const BATCH_SIZE: usize = 256;

/// Whether `name` equals `pattern`. A trailing `*` matches any suffix.
pub(super) fn name_matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |prefix| name.starts_with(prefix))
}

/// Selects the clusters of a list.
#[derive(Debug)]
pub(super) struct ListFilter<'a> {
    name: Option<&'a str>,
    statuses: Option<Vec<Status>>,
}

impl<'a> ListFilter<'a> {
    /// Reads the filters from the query. Fails with 400 for a status that no cluster can have.
    pub(super) fn of(call: &'a Call<'_>) -> Result<Self, Error> {
        let given = |name| call.query.get(name).filter(|text| !text.is_empty());
        Ok(Self { name: given("name"), statuses: given("status").map(statuses).transpose()? })
    }

    /// Returns one page of the matching clusters in order of creation.
    pub(super) fn list(&self, view: &dyn View, scope: Scope<'_>, page: &Page) -> Result<Vec<Cluster>, Fault> {
        self.collect(page.limit, |last, limit| {
            query::list(view, scope, &Page { after: last.map(|last| last.serial).or(page.after), limit, descending: page.descending })
        })
    }

    /// Returns one page of the matching clusters in order of name.
    pub(super) fn list_by_name(&self, view: &dyn View, scope: Scope<'_>, page: &NamePage<'_>) -> Result<Vec<Cluster>, Fault> {
        self.collect(page.limit, |last, limit| {
            let after = last.map(|last| (last.wanted.name.as_str(), last.serial)).or(page.after);
            query::list_by_name(view, scope, &NamePage { after, limit, descending: page.descending })
        })
    }

    /// Reads until `limit` clusters match or none is left. `read` returns a number of clusters after the given one.
    fn collect(&self, limit: usize, read: impl Fn(Option<&Cluster>, usize) -> Result<Vec<Cluster>, Fault>) -> Result<Vec<Cluster>, Fault> {
        if self.name.is_none() && self.statuses.is_none() {
            return read(None, limit);
        }
        let (mut found, mut last) = (Vec::new(), None);
        loop {
            let batch = read(last.as_ref(), BATCH_SIZE)?;
            let more = batch.len() == BATCH_SIZE;
            last = batch.last().cloned();
            found.extend(batch.into_iter().filter(|cluster| self.matches(cluster)));
            if !more || found.len() >= limit {
                found.truncate(limit);
                return Ok(found);
            }
        }
    }

    fn matches(&self, cluster: &Cluster) -> bool {
        self.name.is_none_or(|pattern| name_matches(pattern, &cluster.wanted.name))
            && self.statuses.as_ref().is_none_or(|statuses| statuses.contains(&cluster.status()))
    }
}

/// Returns the statuses that match `pattern`, ignoring case. A leading `*` matches any prefix.
fn statuses(pattern: &str) -> Result<Vec<Status>, Error> {
    let pattern = pattern.to_ascii_uppercase();
    let matches = |status: &Status| pattern.strip_prefix('*').map_or(status.word() == pattern, |suffix| status.word().ends_with(suffix));
    // The statuses are numbered from 0 without gaps.
    let found: Vec<Status> = (0..i32::MAX).map_while(|number| Status::try_from(number).ok()).filter(matches).collect();
    if found.is_empty() {
        return Err(Error::invalid("status must be a cluster status such as CREATE_FAILED, or its end such as *_FAILED"));
    }
    Ok(found)
}
