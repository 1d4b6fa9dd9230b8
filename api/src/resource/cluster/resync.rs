//! `POST /v1/clusters/{cluster}/actions/resync`: brings a cluster's records in line with the cloud. Not part
//! of Magnum's API.

use model::{
    Command, Page, Scope, View,
    cluster::{Cluster, resync::Findings},
    command::ClusterResync,
    id::TemplateId,
    peer::{ObserveClusterRequest, method},
    template::{self, Template},
};
use prost::Message as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::owner_request;
use crate::{
    error::Error,
    rest::{call::Call, dry_run, reply::Reply},
};

/// The result of a resync, or its plan.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Resynced {
    dry_run: bool,
    /// One sentence for each difference between the records and the cloud; null in the replay of a request.
    differences: Option<Vec<String>>,
}

/// Stores the findings of the cluster's owner.
pub(crate) async fn resync(call: &Call<'_>) -> Result<Reply<Resynced>, Error> {
    let scope = owner_request::admit(call)?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(Reply::json(&Resynced { dry_run: false, differences: None })?.replayed(applied.replayed));
    }
    let cluster = owner_request::idle_cluster(call, &*reading.view, scope, "resync a cluster")?;
    let expected_revision = call.bound_revision(cluster.revision)?;
    let owner = owner_request::owner(&*reading.view, &cluster)?;
    drop(reading);
    let request = ObserveClusterRequest { cluster: cluster.id }.encode_to_vec();
    let survey = call.app.handle.call(owner, method::SURVEY, request.into(), call.deadline).await?;
    let mut findings = Findings::decode(survey).map_err(Error::internal)?;

    let reading = call.read_newest().await?;
    let template = match_template(&*reading.view, &cluster, &mut findings)?;
    let response = Resynced { dry_run: call.options.dry_run, differences: Some(findings.notes.clone()) };
    let command =
        Command::ClusterResync(ClusterResync { id: cluster.id, expected_revision, findings, template });
    if call.options.dry_run {
        dry_run::preview(call, &*reading.view, &reading, command)?;
        return dry_run::reply(&response);
    }
    drop(reading);
    let applied = call.write(command).await?;
    Ok(Reply::json(&response)?.replayed(applied.replayed))
}

/// Returns the template to which the cluster has been upgraded, if only one has the nodes' image.
fn match_template(
    view: &dyn View,
    cluster: &Cluster,
    findings: &mut Findings,
) -> Result<Option<TemplateId>, Error> {
    let Some(image) = findings.image.last() else { return Ok(None) };
    let mut templates = template::query::list(view, Scope::Project(&cluster.project_id), &Page::ALL)?;
    templates
        .retain(|Template { spec, .. }| spec.coe == cluster.coe && findings.image.contains(&spec.image_id));
    let found = match templates.as_slice() {
        [only] => Some(only.id),
        _ => None,
    };
    findings.notes.push(match found {
        Some(id) => format!("the cluster has been upgraded to the template {id}"),
        None => format!(
            "the nodes have the image {image}; upgrade the cluster to its template, which replaces none of \
             them"
        ),
    });
    Ok(found)
}
