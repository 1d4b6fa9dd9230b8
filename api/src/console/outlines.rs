//! What a list shows of some clusters beyond their own fields.

use model::{
    Fault, Ident, Page, View,
    cluster::{self, Cluster},
    container,
    template::Template,
    workload,
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::require_enabled;
use crate::{
    error::Error,
    resource::{self, cluster::successors::Successors},
    rest::{call::Call, reply::Reply},
};

/// The most clusters of one request.
const IDS_MAX: usize = 100;

#[derive(Serialize, JsonSchema)]
pub(crate) struct Outlines {
    clusters: Vec<Outline>,
}

#[derive(Serialize, JsonSchema)]
struct Outline {
    uuid: Uuid,
    name: String,
    /// The number of its containers with a problem.
    failing_containers: usize,
    /// The same for the pods, services and replication controllers that were created through the API.
    failing_workloads: usize,
    upgrade: Option<NamedTemplate>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct NamedTemplate {
    uuid: Uuid,
    name: String,
}

impl From<&Template> for NamedTemplate {
    fn from(template: &Template) -> Self {
        Self { uuid: template.id.uuid(), name: template.spec.name.clone() }
    }
}

fn outline(view: &dyn View, cluster: Cluster, successors: &Successors) -> Result<Outline, Fault> {
    let containers = container::query::of_cluster(view, cluster.id, &Page::ALL)?;
    let workloads = workload::query::all_of(view, cluster.id)?;
    Ok(Outline {
        uuid: cluster.id.uuid(),
        failing_containers: containers.iter().filter_map(resource::container::state::Problem::of).count(),
        failing_workloads: workloads.iter().filter_map(resource::workload::problem::Problem::of).count(),
        upgrade: successors.of(&cluster).map(NamedTemplate::from),
        name: cluster.wanted.name,
    })
}

/// `GET /console/clusters?ids=A,B`. It leaves out the clusters that the caller could not list.
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Outlines>, Error> {
    require_enabled(call)?;
    let scope = call.allow_scoped("cluster:detail", "cluster:detail_all_projects")?;
    let ids = call.query.get("ids").unwrap_or_default().split_terminator(',').map(Uuid::parse_str);
    let ids = ids.collect::<Result<Vec<_>, _>>().ok().filter(|ids| ids.len() <= IDS_MAX);
    let ids = ids
        .ok_or_else(|| Error::invalid(format!("ids must be at most {IDS_MAX} UUIDs, separated by commas")))?;
    let view = call.read().await?.view;
    let successors = Successors::read(&*view)?;
    let mut clusters = Vec::new();
    let mut remaining = ids.into_iter();
    let step = || {
        let Some(id) = remaining.next() else { return Ok(Some(())) };
        if let Some(cluster) = cluster::query::find(&*view, Ident::Id(id), scope)?.one() {
            clusters.push(outline(&*view, cluster, &successors)?);
        }
        Ok(None)
    };
    call.scanner().run(step).await?;
    Reply::json(&Outlines { clusters })
}
