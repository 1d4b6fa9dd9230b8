//! `/v1/stats`: counts clusters and nodes.

use model::{Page, Scope, cluster, nodegroup};
use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// Clusters counted before yielding to other tasks.
const BATCH_SIZE: usize = 256;

/// `nodes` includes the masters.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Counted {
    clusters: u64,
    nodes: u64,
}

/// `GET /v1/stats`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Counted>, Error> {
    call.allow("stats:get_all")?;
    if call.query.get("type").is_some_and(|kind| !kind.eq_ignore_ascii_case("cluster")) {
        return Err(Error::invalid("type must be cluster"));
    }
    let project = call.query.get("project_id").filter(|project| !project.is_empty());
    let scope = match project {
        None => call.visible_scope(),
        Some(project) if call.admin || project == call.caller.project_id => Scope::Project(project),
        Some(_) => {
            return Err(Error::forbidden("only administrators may read the statistics of other projects"));
        }
    };
    Reply::json(&count(call, scope).await?)
}

async fn count(call: &Call<'_>, scope: Scope<'_>) -> Result<Counted, Error> {
    let reading = call.read().await?;
    let view = &*reading.view;
    let mut counted = Counted::default();
    let mut page = Page { after: None, limit: BATCH_SIZE, descending: false };
    loop {
        let clusters = cluster::query::list(view, scope, &page)?;
        for cluster in &clusters {
            let groups = nodegroup::query::of_cluster(view, cluster.id)?;
            let counts = nodegroup::query::counts(&groups);
            counted.clusters += 1;
            counted.nodes += u64::from(counts.masters) + u64::from(counts.nodes);
        }
        match clusters.last() {
            Some(last) if clusters.len() == BATCH_SIZE => page.after = Some(last.serial),
            _ => return Ok(counted),
        }
        tokio::task::yield_now().await;
    }
}
