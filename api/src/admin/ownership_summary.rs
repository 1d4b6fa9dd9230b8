//! `GET /v1/jeroboam/ownership/summary`: the ownership map with each cluster's condition, in a response of
//! bounded size.

use std::collections::BTreeMap;

use model::{
    Fault, Page, Scope, View,
    cluster::{self, Cluster, Health},
    ownership,
};
use schemars::JsonSchema;
use serde::Serialize;

use super::RULE;
use crate::{
    error::Error,
    resource::cluster::filter::health,
    rest::{call::Call, reply::Reply},
};

/// Above this number of clusters, the response has only counts.
const LISTED_MAX: usize = 500;

/// Clusters read at once.
const BATCH_SIZE: usize = 128;

/// A cluster's status and health in one word. A status that is failed or in progress takes precedence over
/// the health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Condition {
    Failed,
    InProgress,
    Unhealthy,
    Unknown,
    Healthy,
}

impl Condition {
    fn of(cluster: &Cluster) -> Self {
        match health(cluster) {
            _ if cluster.status().failed() => Self::Failed,
            _ if cluster.status().in_progress() => Self::InProgress,
            Health::Healthy => Self::Healthy,
            Health::Unhealthy => Self::Unhealthy,
            Health::Unknown => Self::Unknown,
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ConditionCount")]
struct Count {
    member: Option<u64>,
    condition: Condition,
    clusters: u64,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterCondition")]
struct Listed {
    cluster: uuid::Uuid,
    name: String,
    member: Option<u64>,
    condition: Condition,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Summary {
    total: usize,
    counts: Vec<Count>,
    /// In order of creation; null if there are too many to list.
    clusters: Option<Vec<Listed>>,
}

fn describe(view: &dyn View, cluster: Cluster) -> Result<Listed, Fault> {
    let member = ownership::query::of(view, cluster.id)?.and_then(|row| row.owner()).map(|member| member.0);
    Ok(Listed {
        cluster: cluster.id.uuid(),
        condition: Condition::of(&cluster),
        name: cluster.wanted.name,
        member,
    })
}

/// `GET /v1/jeroboam/ownership/summary`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<Summary>, Error> {
    call.allow(RULE)?;
    let reading = call.read().await?;
    let mut total = 0;
    let mut listed = Vec::new();
    let mut counts: BTreeMap<(Option<u64>, Condition), u64> = BTreeMap::new();
    let mut page = Page::first(BATCH_SIZE);
    let step = || {
        let batch = cluster::query::list(&*reading.view, Scope::All, &page)?;
        let more = batch.len() == BATCH_SIZE;
        page.after = batch.last().map(|cluster| cluster.serial);
        for cluster in batch {
            let row = describe(&*reading.view, cluster)?;
            *counts.entry((row.member, row.condition)).or_default() += 1;
            total += 1;
            if total <= LISTED_MAX {
                listed.push(row);
            }
        }
        Ok((!more).then_some(()))
    };
    call.scanner().run(step).await?;
    let counts = counts
        .into_iter()
        .map(|((member, condition), clusters)| Count { member, condition, clusters })
        .collect();
    Reply::json(&Summary { total, counts, clusters: (total <= LISTED_MAX).then_some(listed) })
}
