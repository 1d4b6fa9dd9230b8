//! `POST /v1/clusters/{cluster}/actions/resync`: brings a cluster's records in line with the cloud. Not part
//! of Magnum's API.

use model::{
    Class, Command, Page, Scope, View,
    cluster::{self, Cluster, resync::Findings},
    command::ClusterResync,
    id::TemplateId,
    ownership,
    peer::{ObserveClusterRequest, method},
    template::{self, Template},
};
use prost::Message as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::driver;
use crate::{
    error::Error,
    rest::{
        call::{Call, ident, require_one},
        dry_run,
        reply::Reply,
    },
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
    call.allow_any("cluster:update")?;
    let scope = call.admin_scope("cluster:update_all_projects")?;
    if !call.body.is_empty() {
        call.fields()?.finish()?;
    }
    let reading = call.read_newest().await?;
    let name = call.param(0);
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(Reply::json(&Resynced { dry_run: false, differences: None })?.replayed(applied.replayed));
    }
    let cluster = require_one(cluster::query::find(&*reading.view, ident(name), scope)?, "cluster", name)?;
    call.allow_cluster("cluster:update", &cluster)?;
    driver::require_maintenance(call, &cluster.driver, "resync a cluster")?;
    if cluster.operation.is_some() {
        return Err(Error::class(
            Class::Conflict,
            "the cluster has an operation in progress; wait for it, or cancel it",
        )
        .coded("cluster-not-idle"));
    }
    let expected_revision = call.bound_revision(cluster.revision)?;
    let owner = ownership::query::of(&*reading.view, cluster.id)?.and_then(|row| row.owner());
    let owner = owner.ok_or_else(|| Error::busy("the cluster has no owner yet"))?;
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
