//! `/v1/jeroboam/catalog/{template}/upgrade`: starts, shows and stops the [fleet
//! upgrade](model::catalog::fleet) of a template.

use std::collections::BTreeMap;

use model::{
    Class, Command, View,
    catalog::{
        self, CatalogEntry,
        fleet::{self, Eligibility, Limits, MAX_LIMIT},
    },
    cluster::{
        self, Cluster,
        skew::{self, KUBE_TAG, KubeVersion},
    },
    command::{FleetSet, WaveMember},
    operation,
    template::{self, TemplateSpec},
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::RULE;
use crate::{
    error::Error,
    lookup,
    resource::{catalog::find, cluster::driver},
    rest::{
        call::Call,
        decode::Fields,
        reply::{NoContent, Reply},
    },
};

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FleetUpgrade")]
pub(crate) struct FleetResponse {
    /// `RUNNING`, `HALTED` or `STOPPED`.
    status: &'static str,
    successor: Uuid,
    first_wave: u32,
    max_wave: u32,
    max_failures: u32,
    waves: u32,
    /// The clusters whose masters and default workers it has upgraded.
    succeeded: u32,
    running: Vec<FleetMember>,
    failed: Vec<FleetMember>,
    /// The number of clusters that still need an upgrade, by the reason why it has not started.
    waiting: BTreeMap<&'static str, u32>,
}

#[derive(Serialize, JsonSchema)]
struct FleetMember {
    cluster: Uuid,
    operation: Uuid,
    reason: Option<String>,
}

/// Returns the entry of the template in the path, and the spec of its successor.
fn entry(call: &Call<'_>, view: &dyn View) -> Result<(CatalogEntry, TemplateSpec), Error> {
    let template = find(call, view, call.param(0))?;
    let missing = || Error::class(Class::Conflict, "the version catalog names no successor of this template");
    let entry = catalog::entry(view, template.id)?.ok_or_else(missing)?;
    let successor_id = entry.successor.ok_or_else(missing)?;
    let successor = template::query::by_id(view, successor_id)?.ok_or_else(missing)?;
    Ok((entry, successor.spec))
}

/// Whether the cluster's driver could upgrade it to `to`.
fn is_upgradable(
    call: &Call<'_>,
    view: &dyn View,
    cluster: &Cluster,
    to: &TemplateSpec,
) -> Result<bool, Error> {
    let Some(driver) = driver::capabilities(call, &cluster.driver) else { return Ok(false) };
    Ok(fleet::driver_can_upgrade(view, driver, cluster, to)?)
}

async fn response(call: &Call<'_>, view: &(dyn View + Sync)) -> Result<FleetResponse, Error> {
    let (entry, to) = entry(call, view)?;
    let fleet = entry.fleet.as_ref().ok_or_else(|| Error::missing("this template has no fleet upgrade"))?;
    let mut waiting = BTreeMap::new();
    let wall_ms = call.app.handle.platform().wall.now_ms();
    for id in fleet::clusters(view, &entry)? {
        if fleet.running().any(|member| member.cluster == id) {
            continue;
        }
        let Some(cluster) = cluster::query::by_id(view, id)? else { continue };
        let reason = match fleet::eligibility(view, &entry, &cluster, wall_ms)? {
            Eligibility::Done => continue,
            _ if !is_upgradable(call, view, &cluster, &to)? => {
                "cannot be upgraded to the successor by its driver"
            }
            Eligibility::Due(_) => "is due",
            Eligibility::Waiting(reason) => reason,
        };
        *waiting.entry(reason).or_default() += 1;
        tokio::task::yield_now().await;
    }
    let member = |member: &WaveMember| {
        let reason = operation::query::by_id(view, member.operation)?.and_then(|operation| operation.reason);
        Ok::<_, Error>(FleetMember {
            cluster: member.cluster.uuid(),
            operation: member.operation.uuid(),
            reason,
        })
    };
    let Limits { first_wave, max_wave, max_failures } = fleet.limits;
    Ok(FleetResponse {
        status: fleet.state().word(),
        successor: entry.successor.unwrap_or_default().uuid(),
        first_wave,
        max_wave,
        max_failures,
        waves: fleet.waves,
        succeeded: fleet.succeeded,
        running: fleet.running().map(member).collect::<Result<_, _>>()?,
        failed: fleet.failed.iter().map(member).collect::<Result<_, _>>()?,
        waiting,
    })
}

/// `GET`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<FleetResponse>, Error> {
    call.allow(RULE)?;
    Reply::json(&response(call, &*call.read().await?.view).await?)
}

fn read(fields: &mut Fields) -> Limits {
    Limits {
        first_wave: fields.integer("first_wave", 1, MAX_LIMIT).or(1),
        max_wave: fields.integer("max_wave", 1, MAX_LIMIT).or(50),
        max_failures: fields.integer("max_failures", 0, MAX_LIMIT).or(0),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST`: starts it, also after a halt.
pub(crate) async fn start(call: &Call<'_>) -> Result<Reply<FleetResponse>, Error> {
    call.allow(RULE)?;
    let mut fields = call.fields()?;
    let limits = Some(read(&mut fields));
    fields.finish()?;
    let (entry, to) = entry(call, &*call.read_newest().await?.view)?;
    let facts = lookup::machines(call, None, Some(&to.image_id), &to.labels).await?;
    let tagged = to.labels.get(KUBE_TAG).and_then(|tag| KubeVersion::parse(tag));
    let version = skew::control_plane(facts.kube_version, tagged).map_err(Error::invalid)?;
    let unknown = || {
        Error::invalid(format!(
            "the successor's version is unknown; give its image the property kube_version, or it the label \
             {KUBE_TAG}"
        ))
    };
    let kube_version = version.ok_or_else(unknown)?.to_string();
    let resolved_image = facts.ids.image;
    let command = FleetSet {
        template: entry.template,
        expected_revision: entry.revision,
        limits,
        resolved_image,
        kube_version,
    };
    let applied = call.write(Command::FleetSet(command)).await?;
    let reading = call.read_after(applied.index).await?;
    let fleet = response(call, &*reading.view).await?;
    Ok(Reply::json(&fleet)?.replayed(applied.replayed))
}

/// `DELETE`: starts no further wave.
pub(crate) async fn stop(call: &Call<'_>) -> Result<NoContent, Error> {
    call.allow(RULE)?;
    let template = find(call, &*call.read_newest().await?.view, call.param(0))?.id;
    let command = FleetSet { template, ..FleetSet::default() };
    let applied = call.write(Command::FleetSet(command)).await?;
    Ok(Reply::nothing().replayed(applied.replayed))
}
