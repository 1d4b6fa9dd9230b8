//! The JSON format of a record, with the field names of CADF and oslo.messaging.

use model::event::Event;
use serde::Serialize;
use uuid::Uuid;

use super::classify::Classification;
use crate::rest::time::{CadfTimestamp, NotificationTimestamp};

/// An OpenStack notification with a CADF event in it.
#[derive(Debug, Serialize)]
pub struct Record<'a> {
    message_id: Uuid,
    publisher_id: String,
    event_type: String,
    priority: &'static str,
    timestamp: NotificationTimestamp,
    payload: Activity<'a>,
}

impl Record<'_> {
    /// `magnum.<resource>.<action>`
    pub fn event_type(&self) -> &str {
        &self.event_type
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Activity<'a> {
    #[serde(rename = "typeURI")]
    type_uri: &'static str,
    event_type: &'static str,
    id: Uuid,
    event_time: CadfTimestamp,
    action: &'a str,
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<Reason<'a>>,
    initiator: Initiator<'a>,
    target: Target<'a>,
    observer: Observer,
    attachments: [Attachment<'a>; 1],
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Reason<'a> {
    reason_type: &'static str,
    reason_code: &'a str,
}

#[derive(Debug, Serialize)]
struct Initiator<'a> {
    #[serde(rename = "typeURI")]
    type_uri: &'static str,
    id: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    user_id: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    project_id: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    request_id: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    global_request_id: &'a str,
}

#[derive(Debug, Serialize)]
struct Target<'a> {
    #[serde(rename = "typeURI")]
    type_uri: String,
    id: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    name: &'a str,
}

#[derive(Debug, Serialize)]
struct Observer {
    #[serde(rename = "typeURI")]
    type_uri: &'static str,
    id: Uuid,
}

#[derive(Debug, Serialize)]
struct Attachment<'a> {
    #[serde(rename = "typeURI")]
    type_uri: &'static str,
    name: &'static str,
    content: Content<'a>,
}

/// The event's position in the log, and the member that acted.
#[derive(Debug, Serialize)]
struct Content<'a> {
    place: String,
    serial: u64,
    detail: &'a str,
    cluster: Option<Uuid>,
    operation: Option<Uuid>,
    member: Option<u64>,
    epoch: Option<u64>,
    /// The project that an imported object belongs to, which is seldom the initiator's.
    #[serde(skip_serializing_if = "Option::is_none")]
    imported_into: Option<&'a str>,
}

pub(super) fn record<'a>(
    event: &'a Event,
    class: Classification<'a>,
    group: Uuid,
    publisher: &str,
) -> Record<'a> {
    let id = Uuid::new_v5(&group, event.place().as_bytes());
    Record {
        message_id: id,
        publisher_id: format!("magnum.{publisher}"),
        event_type: format!("magnum.{}.{}", class.resource, class.action),
        priority: if class.outcome == "failure" { "ERROR" } else { "INFO" },
        timestamp: NotificationTimestamp(event.at_ms),
        payload: Activity {
            type_uri: "http://schemas.dmtf.org/cloud/audit/1.0/event",
            event_type: "activity",
            id,
            event_time: CadfTimestamp(event.at_ms),
            action: class.action,
            outcome: class.outcome,
            reason: event
                .reason
                .as_deref()
                .map(|words| Reason { reason_type: "status_reason", reason_code: words }),
            initiator: initiator(event, group),
            target: Target {
                type_uri: format!("service/magnum/{}", class.resource),
                id: target(event),
                name: &event.name,
            },
            observer: Observer { type_uri: "service/magnum/cluster", id: group },
            attachments: [Attachment {
                type_uri: "service/magnum/event",
                name: "event",
                content: content(event),
            }],
        },
    }
}

/// Returns the requesting user, or the service itself if there is none.
fn initiator(event: &Event, group: Uuid) -> Initiator<'_> {
    let person = !event.user_id.is_empty();
    Initiator {
        type_uri: if person { "service/security/account/user" } else { "service/magnum" },
        id: if person { event.user_id.clone() } else { group.to_string() },
        user_id: &event.user_id,
        project_id: &event.user_project_id,
        request_id: &event.request_id,
        global_request_id: &event.global_request_id,
    }
}

/// Returns the id of the affected object. For an operation, that is its target.
fn target(event: &Event) -> String {
    match (event.object.as_str(), event.container, event.cluster) {
        ("operation", Some(container), _) => container.to_string(),
        ("operation", None, Some(cluster)) => cluster.to_string(),
        _ => event.id.clone(),
    }
}

fn content(event: &Event) -> Content<'_> {
    let known = |number: u64| (number != 0).then_some(number);
    Content {
        place: event.place(),
        serial: event.serial,
        detail: &event.detail,
        cluster: event.cluster.map(|cluster| cluster.uuid()),
        operation: event.operation.map(|operation| operation.uuid()),
        member: known(event.member),
        epoch: known(event.epoch),
        imported_into: (event.action == "imported").then_some(&event.project_id),
    }
}
