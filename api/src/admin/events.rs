//! Pages of the event log that [`crate::watch`] streams.

use model::{
    Scope,
    event::{Event, query},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::RULE;
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply, time::Timestamp},
};

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Change")]
pub(crate) struct EventResponse<'a> {
    index: u64,
    part: u32,
    object: &'a str,
    id: &'a str,
    action: &'a str,
    cluster: Option<uuid::Uuid>,
    project_id: &'a str,
    user_id: &'a str,
    request_id: &'a str,
    detail: &'a str,
    epoch: u64,
    at: Timestamp,
}

impl<'a> From<&'a Event> for EventResponse<'a> {
    fn from(event: &'a Event) -> Self {
        Self {
            index: event.index,
            part: event.part,
            object: &event.object,
            id: &event.id,
            action: &event.action,
            cluster: event.cluster.map(|cluster| cluster.uuid()),
            project_id: &event.project_id,
            user_id: &event.user_id,
            request_id: &event.request_id,
            detail: &event.detail,
            epoch: event.epoch,
            at: Timestamp(event.at_ms),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Events<'a> {
    events: Vec<EventResponse<'a>>,
}

/// `GET /v1/jeroboam/events?after=&cluster=&limit=`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Events<'static>>, Error> {
    call.allow(RULE)?;
    let limit = super::limit(call)?;
    let after = match call.query.get("after") {
        None => 0,
        Some(text) => text.parse().map_err(|_| Error::invalid("after must be a log index"))?,
    };
    let reading = call.read().await?;
    let view = &*reading.view;
    let events = match call.query.get("cluster") {
        None => query::after(view, after, limit, Scope::All)?.0,
        Some(name) => {
            let cluster = super::require_cluster_id(view, name)?;
            query::of_cluster(view, cluster, after, limit)?
        }
    };
    Reply::json(&Events { events: events.iter().map(EventResponse::from).collect() })
}
