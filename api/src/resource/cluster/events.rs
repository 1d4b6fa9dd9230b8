//! Lists the retained events of one cluster, also after its deletion.

use input::percent::encoded;
use model::{
    Class, Ident, View,
    cluster::query,
    event::{
        Event,
        query::{EventFilter, EventPage, story},
    },
    id::ClusterId,
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        call::{Call, PolicyObject, ident, require_one},
        decode::scalar,
        reply::Reply,
        time::{self, Timestamp},
    },
};

/// The largest page size.
const LIMIT: usize = 1000;

/// An event as its cluster's users see it.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Event")]
struct EventResponse<'a> {
    id: String,
    serial: u64,
    time: Timestamp,
    r#type: String,
    object: &'a str,
    object_id: &'a str,
    name: &'a str,
    detail: &'a str,
    outcome: Option<&'static str>,
    reason: Option<&'a str>,
    operation: Option<Uuid>,
    kind: Option<&'a str>,
    step: Option<&'a str>,
    attempt: Option<u32>,
    user_id: Option<&'a str>,
    request_id: Option<&'a str>,
    global_request_id: Option<&'a str>,
    member: Option<u64>,
    epoch: Option<u64>,
}

impl<'a> From<&'a Event> for EventResponse<'a> {
    fn from(event: &'a Event) -> Self {
        fn non_empty(text: &str) -> Option<&str> {
            (!text.is_empty()).then_some(text)
        }
        Self {
            id: event.place(),
            serial: event.serial,
            time: Timestamp(event.at_ms),
            r#type: format!("{}.{}", event.object, event.action),
            object: &event.object,
            object_id: &event.id,
            name: &event.name,
            detail: &event.detail,
            outcome: non_empty(event.verdict().word()),
            reason: event.reason.as_deref(),
            operation: event.operation.map(|operation| operation.uuid()),
            kind: non_empty(&event.kind),
            step: non_empty(&event.step),
            attempt: (event.attempt != 0).then_some(event.attempt),
            user_id: non_empty(&event.user_id),
            request_id: non_empty(&event.request_id),
            global_request_id: non_empty(&event.global_request_id),
            member: (event.member != 0).then_some(event.member),
            epoch: (event.epoch != 0).then_some(event.epoch),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Events<'a> {
    events: Vec<EventResponse<'a>>,
    /// The URL of the next page, if there are more events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    next: Option<String>,
}

/// `GET /v1/clusters/{cluster}/events?after=&limit=&since=&until=&type=`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Events<'static>>, Error> {
    call.allow_any("cluster:events")?;
    let wanted = read(call)?;
    let reading = call.read().await?;
    let cluster = find(call, &*reading.view, call.param(0))?;
    let EventPage { events, more } = story(&*reading.view, cluster, &wanted)?;
    let next = more.map(|cursor| link(call, cursor));
    Reply::json(&Events { events: events.iter().map(EventResponse::from).collect(), next })
}

fn read<'a>(call: &'a Call<'_>) -> Result<EventFilter<'a>, Error> {
    let limit = match call.query.get("limit") {
        None => LIMIT,
        Some(text) => match scalar::digits(text) {
            Some(limit) if limit > 0 => usize::try_from(limit).unwrap_or(LIMIT).min(LIMIT),
            _ => return Err(Error::invalid("limit must be a positive integer")),
        },
    };
    let moment = |name: &str, default: u64| match call.query.get(name) {
        None => Ok(default),
        Some(text) => time::parse(text)
            .ok_or_else(|| Error::invalid(format!("{name} must be a time such as 2026-11-20T08:52:05Z"))),
    };
    let after = match call.query.get("after") {
        None => (0, 0),
        Some(text) => parse_cursor(text)
            .ok_or_else(|| Error::invalid("after must be the id of an event, or a log index"))?,
    };
    let kind = call.query.get("type").unwrap_or_default();
    Ok(EventFilter {
        after,
        since_ms: moment("since", 0)?,
        until_ms: moment("until", u64::MAX)?,
        kind,
        limit,
        scope: call.visible_scope(),
    })
}

/// Parses `<index>:<part>`, or `<index>` for the whole entry.
fn parse_cursor(text: &str) -> Option<(u64, u32)> {
    match text.split_once(':') {
        None => Some((text.parse().ok()?, u32::MAX)),
        Some((index, part)) => Some((index.parse().ok()?, part.parse().ok()?)),
    }
}

/// Resolves a cluster by id or name. A deleted cluster is found by id while the caller can see one of its
/// events.
fn find(call: &Call<'_>, view: &dyn View, name: &str) -> Result<ClusterId, Error> {
    let found = require_one(query::find(view, ident(name), call.visible_scope())?, "cluster", name);
    match (found, ident(name)) {
        (Ok(cluster), _) => {
            call.allow_cluster("cluster:events", &cluster)?;
            Ok(cluster.id)
        }
        (Err(error), Ident::Id(uuid)) if error.is(Class::Missing) => {
            let id = ClusterId::new(uuid);
            let any = EventFilter {
                after: (0, 0),
                since_ms: 0,
                until_ms: u64::MAX,
                kind: "",
                limit: 1,
                scope: call.visible_scope(),
            };
            let first = story(view, id, &any)?.events.pop().ok_or(error)?;
            // Only the creation event names the creator. Once it has expired, policy sees no creator.
            let created = first.object == "cluster" && first.action == "created";
            let object = PolicyObject {
                project_id: &first.project_id,
                user_id: if created { &first.user_id } else { "" },
                id: uuid,
                name: if created { &first.name } else { "" },
            };
            call.allow_to("cluster:events", object)?;
            Ok(id)
        }
        (Err(error), _) => Err(error),
    }
}

fn link(call: &Call<'_>, (index, part): (u64, u32)) -> String {
    let mut link =
        format!("{}/v1/clusters/{}/events?after={index}:{part}", call.base, encoded(call.param(0)));
    for (name, value) in call.query.others(&["after"]) {
        link.push_str(&format!("&{}={}", encoded(name), encoded(value)));
    }
    link
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_is_an_index_with_optional_event_offset() {
        assert_eq!(parse_cursor("7"), Some((7, u32::MAX)));
        assert_eq!(parse_cursor("7:0"), Some((7, 0)));
        for bad in ["", ":", "7:", ":7", "7:x", "-1", "7:4294967296"] {
            assert_eq!(parse_cursor(bad), None, "{bad}");
        }
    }
}
