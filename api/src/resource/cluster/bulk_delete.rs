//! Bulk deletion: `DELETE /v1/clusters?status=…&name=…&cluster_template_id=…&limit=…`.
//!
//! To contain an overly broad filter, one is required, it covers only the caller's project, and nothing is
//! deleted (409) if more than `limit` clusters match, or a protected one. All deletions share one log entry,
//! so a retry with the same idempotency key deletes nothing more. Clusters that the caller may not delete never
//! match, so a filter does not reveal them.

use model::{
    Class, Command, Page, View,
    cluster::{Cluster, protection, query},
    command::{ClusterDelete, ClustersDelete},
    id::OperationId,
    operation, template,
};
use raft::Reading;
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{deletion, filter::name_matches};
use crate::{
    error::Error,
    rest::{
        call::{Call, ident, require_one},
        decode::scalar,
        dry_run,
        reply::{Either, Reply},
    },
};

/// The largest `limit`.
const LIMIT_MAX: usize = 100;

/// The default `limit`.
const LIMIT: usize = 20;

/// Clusters read at once.
const BATCH_SIZE: usize = 128;

/// Selects the clusters to delete.
#[derive(Debug)]
struct Filter {
    status: Option<String>,
    /// A trailing `*` makes it a prefix.
    name: Option<String>,
    template: Option<Uuid>,
}

impl Filter {
    fn matches(&self, cluster: &Cluster) -> bool {
        let status =
            self.status.as_deref().is_none_or(|status| cluster.status().word().eq_ignore_ascii_case(status));
        let name = self.name.as_deref().is_none_or(|pattern| name_matches(pattern, &cluster.wanted.name));
        status && name && self.template.is_none_or(|template| cluster.template_id.uuid() == template)
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Deleted")]
struct Row<'a> {
    uuid: Uuid,
    name: &'a str,
    /// The delete operation; null if the cluster was deleted or changed in the meantime.
    operation: Option<Uuid>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Deleted<'a> {
    dry_run: bool,
    clusters: Vec<Row<'a>>,
}

fn filter(call: &Call<'_>, view: &(impl View + ?Sized)) -> Result<Filter, Error> {
    let text = |name: &str| call.query.get(name).filter(|text| !text.is_empty()).map(str::to_owned);
    let template = match text("cluster_template_id") {
        None => None,
        Some(name) => {
            let found = template::query::find(view, ident(&name), call.own_scope())?;
            Some(require_one(found, "template", &name)?.id.uuid())
        }
    };
    let filter = Filter { status: text("status"), name: text("name").filter(|name| name != "*"), template };
    if filter.status.is_none() && filter.name.is_none() && filter.template.is_none() {
        return Err(Error::invalid(
            "a filter is required: status, name (a trailing * matches any suffix) or cluster_template_id",
        ));
    }
    Ok(filter)
}

fn limit(call: &Call<'_>) -> Result<usize, Error> {
    let Some(text) = call.query.get("limit") else { return Ok(LIMIT) };
    let limit = scalar::digits(text)
        .and_then(|limit| usize::try_from(limit).ok())
        .filter(|limit| (1..=LIMIT_MAX).contains(limit));
    limit.ok_or_else(|| Error::invalid(format!("limit must be from 1 to {LIMIT_MAX}")))
}

/// Returns the first `most` matching clusters.
async fn find_matching(
    call: &Call<'_>,
    reading: &Reading,
    matches: impl Fn(&Cluster) -> bool,
    most: usize,
) -> Result<Vec<Cluster>, Error> {
    let mut found = Vec::new();
    let mut page = Page::first(BATCH_SIZE);
    let step = || {
        let clusters = query::list(&*reading.view, call.own_scope(), &page)?;
        page.after = clusters.last().map(|cluster| cluster.serial);
        let more = clusters.len() == BATCH_SIZE;
        found.extend(clusters.into_iter().filter(&matches));
        Ok((!more || found.len() >= most).then_some(()))
    };
    call.scanner().run(step).await?;
    found.truncate(most);
    Ok(found)
}

fn to_response<'a>(clusters: &'a [Cluster], operation: impl Fn(usize) -> Option<Uuid>) -> Vec<Row<'a>> {
    let row = |(at, cluster): (usize, &'a Cluster)| Row {
        uuid: cluster.id.uuid(),
        name: &cluster.wanted.name,
        operation: operation(at),
    };
    clusters.iter().enumerate().map(row).collect()
}

/// `DELETE /v1/clusters`
pub(crate) async fn delete(
    call: &Call<'_>,
) -> Result<Either<Reply<Deleted<'static>, 202>, Reply<Deleted<'static>>>, Error> {
    call.allow_any("cluster:delete")?;
    let limit = limit(call)?;
    let reading = call.read_newest().await?;
    if call.prior_outcome(&reading)?.is_some() {
        return Ok(Either::Left(
            Reply::json(&Deleted { dry_run: false, clusters: Vec::new() })?.replayed(true),
        ));
    }
    let filter = filter(call, &*reading.view)?;
    let matches =
        |cluster: &Cluster| filter.matches(cluster) && call.allow_cluster("cluster:delete", cluster).is_ok();
    let clusters = find_matching(call, &reading, matches, limit + 1).await?;
    let cluster_version = model::meta::cluster_version(&*reading.view)?;
    drop(reading);
    if clusters.len() > limit {
        let message = format!(
            "more than {limit} clusters match, so none was deleted; narrow the filter, or raise limit (up \
             to {LIMIT_MAX})"
        );
        return Err(Error::class(Class::Conflict, message));
    }
    if let Some(refusal) = clusters.iter().find_map(|cluster| protection::refusal(cluster, cluster_version)) {
        let message = format!("no cluster was deleted, because {refusal}");
        return Err(Error::class(Class::Conflict, message).coded("cluster-protected"));
    }
    if call.options.dry_run {
        return dry_run::reply(&Deleted { dry_run: true, clusters: to_response(&clusters, |_| None) })
            .map(Either::Right);
    }
    // With an idempotency key, an empty result is recorded too, so that a retry does not delete later
    // matches.
    if clusters.is_empty() && call.options.key.is_none() {
        return Reply::json(&Deleted { dry_run: false, clusters: Vec::new() }).map(Either::Left);
    }
    // Expect the revision that was read: a cluster changed since may no longer match.
    let delete = |cluster: &Cluster| ClusterDelete {
        id: cluster.id,
        expected_revision: cluster.revision,
        operation: OperationId::new(call.uuid()),
        force: false,
        deletes_volumes: deletion::deletes_volumes_by_label(call, cluster),
    };
    let deletes: Vec<ClusterDelete> = clusters.iter().map(delete).collect();
    let applied = call.write(Command::ClustersDelete(ClustersDelete { deletes: deletes.clone() })).await?;
    let reading = call.read_after(applied.index).await?;
    let mut begun = Vec::new();
    for delete in &deletes {
        // A deletion that was already running keeps its own id.
        let operation = match operation::query::by_id(&*reading.view, delete.operation)? {
            Some(operation) => Some(operation),
            None => operation::query::open_deletion(&*reading.view, delete.id)?,
        };
        begun.push(operation.map(|operation| operation.id.uuid()));
    }
    drop(reading);
    for (cluster, operation) in clusters.iter().zip(&begun) {
        if operation.is_some() {
            Box::pin(super::adoption::delete_credential(call, cluster)).await;
        }
    }
    let rows = to_response(&clusters, |at| begun.get(at).copied().flatten());
    Ok(Either::Left(Reply::json(&Deleted { dry_run: false, clusters: rows })?.replayed(applied.replayed)))
}

#[cfg(test)]
mod tests {
    use model::cluster::{ClusterSpec, Status};

    use super::*;

    #[test]
    fn filter_conditions_are_combined_with_and() {
        let cluster = Cluster {
            wanted: ClusterSpec { name: "ci-7".to_owned(), ..ClusterSpec::default() },
            status: Status::CreateFailed.into(),
            ..Cluster::default()
        };
        let matches = |status: Option<&str>, name: Option<&str>, template: Option<Uuid>| {
            Filter { status: status.map(str::to_owned), name: name.map(str::to_owned), template }
                .matches(&cluster)
        };
        assert!(matches(Some("create_failed"), Some("ci-*"), None));
        assert!(
            matches(None, Some("ci-7"), None)
                && !matches(None, Some("ci-"), None)
                && !matches(None, Some("*-7"), None)
        );
        assert!(!matches(Some("CREATE_COMPLETE"), Some("ci-*"), None));
        assert!(!matches(None, None, Some(Uuid::from_u128(9))));
        assert!(matches(None, None, Some(cluster.template_id.uuid())));
    }
}
