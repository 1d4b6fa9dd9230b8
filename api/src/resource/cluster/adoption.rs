//! `/v1/jeroboam/adoptions/{cluster}`: the stage of a cluster that Magnum has created. `jeroboam adopt` calls
//! it.

use std::collections::BTreeMap;

use model::{
    Actor, Class, Command, Scope, View,
    cluster::{
        Cluster,
        adoption::{Need, Stage},
        finding::Code,
        obstacle::Obstacle,
        query,
        resync::Findings,
    },
    command::AdoptionMove,
    id::{ClusterId, MemberId, OperationId},
    ledger, nodegroup, ownership,
    peer::{ObserveClusterRequest, Obstacles, method},
};
use prost::Message as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::driver;
use crate::{
    error::Error,
    rest::{
        call::{Call, ident, require_one},
        decode::Fields,
        reply::Reply,
    },
};

/// The origin and the stage of an adopted cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Origin {
    /// `held`, `managed`, `committing`, `committed`, `deletable`, `returning` or `returned`.
    stage: &'static str,
    /// The driver of Magnum that has created the cluster.
    source: String,
    /// The reason for which a deletion would be refused in this stage.
    deletion_refusal: Option<String>,
}

impl Origin {
    pub(super) fn of(cluster: &Cluster) -> Option<Self> {
        let adoption = cluster.adoption.as_ref()?;
        let deletion_refusal = cluster.refusal(Need::Deletion);
        Some(Self { stage: adoption.stage().word(), source: adoption.source.clone(), deletion_refusal })
    }
}

/// An adopted cluster, with the records that handing it back needs.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AdoptionResponse {
    uuid: String,
    name: String,
    /// Magnum's `stack_id`.
    stack_id: String,
    #[serde(flatten)]
    origin: Origin,
    status: &'static str,
    status_reason: Option<String>,
    /// The sizes of the node groups, by their names.
    node_counts: BTreeMap<String, u32>,
    /// The IDs of the servers in its records.
    servers: Vec<String>,
}

impl AdoptionResponse {
    pub(super) fn of(call: &Call<'_>, view: &dyn View, id: ClusterId) -> Result<Self, Error> {
        let missing = || Error::missing(format!("cluster {id} could not be found"));
        let cluster = query::by_id(view, id)?.ok_or_else(missing)?;
        let not_adopted =
            || Error::class(Class::Conflict, format!("cluster {id} was not adopted from Magnum"));
        let (origin, adoption) =
            Origin::of(&cluster).zip(cluster.adoption.as_ref()).ok_or_else(not_adopted)?;
        let resources = match driver::capabilities(call, &cluster.driver) {
            Some(driver) => {
                let rows = ledger::rows(view, id, "")?;
                driver.inventory(&rows).map_err(Error::internal)?.resources
            }
            None => Vec::new(),
        };
        let servers = resources.into_iter().filter(|resource| resource.kind == "server");
        let groups = nodegroup::query::of_cluster(view, id)?;
        Ok(Self {
            uuid: id.to_string(),
            name: cluster.wanted.name.clone(),
            stack_id: adoption.backend_name.clone(),
            origin,
            status: cluster.status().word(),
            status_reason: cluster.status_reason.clone(),
            node_counts: groups.into_iter().map(|group| (group.name, group.node_count)).collect(),
            servers: servers.filter_map(|resource| resource.id).collect(),
        })
    }
}

fn find(call: &Call<'_>, view: &dyn View) -> Result<Cluster, Error> {
    require_one(query::find(view, ident(call.param(0)), Scope::All)?, "cluster", call.param(0))
}

/// `GET /v1/jeroboam/adoptions/{cluster}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<AdoptionResponse>, Error> {
    call.allow("jeroboam:admin")?;
    let view = call.read_newest().await?.view;
    Reply::json(&AdoptionResponse::of(call, &*view, find(call, &*view)?.id)?)
}

fn read(fields: &mut Fields) -> Stage {
    let is_given = fields.has("stage");
    let word = fields.choice("stage", &Stage::ALL.map(Stage::word));
    let word = fields.mandatory("stage", word, is_given);
    Stage::ALL.into_iter().find(|stage| stage.word() == word).unwrap_or(Stage::Held)
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/jeroboam/adoptions/{cluster}`
pub(crate) async fn advance(call: &Call<'_>) -> Result<Reply<AdoptionResponse>, Error> {
    call.allow("jeroboam:admin")?;
    let mut fields = call.fields()?;
    let stage = read(&mut fields);
    fields.finish()?;
    let view = call.read_newest().await?.view;
    let cluster = find(call, &*view)?;
    let before = AdoptionResponse::of(call, &*view, cluster.id)?;
    let owner = ownership::query::of(&*view, cluster.id)?.and_then(|row| row.owner());
    drop(view);
    if before.origin.stage == Stage::Held.word() {
        check_departure(call, cluster.id, owner, stage).await?;
    }
    let command =
        AdoptionMove { id: cluster.id, stage: stage.into(), operation: OperationId::new(call.uuid()) };
    let applied =
        call.write_as(Actor { all_projects: true, ..call.actor() }, Command::AdoptionMove(command)).await?;
    let view = call.read_after(applied.index).await?.view;
    let response = match AdoptionResponse::of(call, &*view, cluster.id) {
        Ok(response) => response,
        // The records of a returned cluster may be gone already.
        Err(_) => AdoptionResponse { origin: Origin { stage: stage.word(), ..before.origin }, ..before },
    };
    Reply::json(&response)
}

/// Asks the owner of a held cluster whether that may enter `stage`.
async fn check_departure(
    call: &Call<'_>,
    cluster: ClusterId,
    owner: Option<MemberId>,
    stage: Stage,
) -> Result<(), Error> {
    let ask = async |method| {
        let owner = owner.ok_or_else(|| Error::busy("the cluster has no owner yet"))?;
        let request = ObserveClusterRequest { cluster }.encode_to_vec();
        Ok::<_, Error>(call.app.handle.call(owner, method, request.into(), call.deadline).await?)
    };
    let objection = match stage {
        Stage::Managed | Stage::Deletable => {
            let Findings { notes, .. } =
                Findings::decode(ask(method::SURVEY).await?).map_err(Error::internal)?;
            (!notes.is_empty())
                .then(|| format!("the members see the cloud differently: {:.2000}", notes.join("; ")))
        }
        // Only a restore leaves a held cluster to commit. A command that was given another Magnum and another
        // management cluster would believe the same.
        Stage::Committing => {
            let found = Obstacles::decode(ask(method::OBSTACLES).await?).map_err(Error::internal)?;
            let is_conflict =
                |obstacle: &Obstacle| obstacle.code.as_deref() == Some(Code::AdoptionConflict.word());
            let conflict = found.obstacles.into_iter().find(is_conflict);
            conflict.map(|conflict| format!("cluster {cluster} is held, and {}", conflict.reason))
        }
        _ => None,
    };
    objection.map_or(Ok(()), |message| Err(Error::class(Class::Conflict, message)))
}

/// Deletes the application credential of a cluster whose deletion has been accepted. Only its creator or an
/// administrator may, so this takes the caller's token, as Magnum's drivers do.
pub(super) async fn delete_credential(call: &Call<'_>, cluster: &Cluster) {
    let Some(id) = cluster.adoption.as_ref().and_then(|adoption| adoption.credential.as_ref()) else {
        return;
    };
    let user = &cluster.user_id;
    let is_deleted = match &call.app.settings.lookups {
        Some(lookups) => lookups.delete_credential(call.requester(), user, id).await.is_some(),
        None => false,
    };
    if !is_deleted {
        call.warn(&format!(
            "the cluster's application credential {id} is kept; the user {user} or an administrator can \
             delete it"
        ));
    }
}
