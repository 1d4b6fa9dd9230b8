//! `jeroboam events`

use std::time::Duration;

use clap::Args;
use jeroboam_client::table::{coloured, print, table, text};

use super::Common;
use crate::{
    Error,
    server::control::{EventPage, EventQuery, EventRow, Request},
};

/// Shows a cluster's events in order: requests, the steps that each member ran, and their outcomes.
///
/// A deleted cluster can be selected by its ID as long as its events are retained (events.keep).
#[derive(Debug, Args)]
pub(super) struct Events {
    /// The cluster's name or ID
    #[arg(value_name = "CLUSTER")]
    bay: String,
    /// Print JSON, one event per line
    #[arg(long)]
    json: bool,
    /// Show only events newer than this, for example 10m
    #[arg(long, value_name = "DURATION", value_parser = jeroboam_client::parse_duration)]
    last: Option<Duration>,
    /// Show only events of this type, for example operation or operation.ended
    #[arg(long = "type", value_name = "TYPE", default_value = "")]
    kind: String,
    /// Continue after this event
    #[arg(long, value_name = "ID")]
    after: Option<String>,
    /// The maximum number of events
    #[arg(long, default_value_t = 1000, value_name = "NUMBER")]
    limit: u32,
}

impl Events {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let page = self.read(common)?;
        if self.json {
            let lines = page.events.iter().map(|event| serde_json::json!(event).to_string() + "\n");
            return Ok(print(&lines.collect::<String>())?);
        }
        Ok(print(&render(&page))?)
    }

    fn read(&self, common: &Common) -> Result<EventPage, Error> {
        let now = i64::max(jiff::Timestamp::now().as_millisecond(), 0).unsigned_abs();
        let since_ms = self
            .last
            .map_or(0, |last| now.saturating_sub(u64::try_from(last.as_millis()).unwrap_or(u64::MAX)));
        let mut query = EventQuery {
            bay: self.bay.clone(),
            after: self.after.clone(),
            kind: self.kind.clone(),
            since_ms,
            limit: self.limit.max(1),
        };
        let mut all: EventPage = common.call(&Request::Events(query.clone()))?;
        while let Some(more) = all.more.take() {
            let count = u32::try_from(all.events.len()).unwrap_or(u32::MAX);
            if count >= self.limit {
                all.more = Some(more);
                break;
            }
            // Continue by ID: the name may belong to another cluster by now.
            query =
                EventQuery { bay: all.bay.clone(), after: Some(more), limit: self.limit - count, ..query };
            let next: EventPage = common.call(&Request::Events(query.clone()))?;
            all.events.extend(next.events);
            all.more = next.more;
        }
        Ok(all)
    }
}

/// Formats the events as a table.
fn render(page: &EventPage) -> String {
    let mut rows = table(&["TIME", "ACTOR", "EVENT"]);
    for event in &page.events {
        let good = !matches!(event.verdict.as_str(), "failure" | "unknown");
        let text = describe(event);
        rows.add_row(vec![
            time(event.at_ms).into(),
            actor(event).into(),
            if good { text.into() } else { coloured(&text, false) },
        ]);
    }
    let first = page.events.first().map_or_else(String::new, |event| format!(", from {}", date(event.at_ms)));
    let head = format!("cluster {} ({}): {} events{first}\n\n", page.name, page.bay, page.events.len());
    let more = page.more.as_ref().map_or_else(String::new, |more| format!("… and more (--after {more})\n"));
    head + &text(&rows) + &more
}

fn moment(at_ms: u64) -> jiff::civil::DateTime {
    let stamp = i64::try_from(at_ms)
        .ok()
        .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok())
        .unwrap_or_default();
    jiff::tz::Offset::UTC.to_datetime(stamp)
}

fn date(at_ms: u64) -> String {
    let at = moment(at_ms);
    format!("{:04}-{:02}-{:02} {:02}:{:02} UTC", at.year(), at.month(), at.day(), at.hour(), at.minute())
}

fn time(at_ms: u64) -> String {
    let at = moment(at_ms);
    format!("{:02}:{:02}:{:02}.{:03}", at.hour(), at.minute(), at.second(), at.millisecond())
}

/// Returns the actor: the reporting member, the requesting user, or the leader.
fn actor(event: &EventRow) -> String {
    match (event.object.as_str(), event.member, event.user.as_str()) {
        ("ownership", ..) => "leader".to_owned(),
        (_, member, _) if member != 0 => format!("member {member}"),
        (_, _, "") => "leader".to_owned(),
        (_, _, user) => user.to_owned(),
    }
}

/// Describes the event in a phrase that follows the actor's name.
fn describe(event: &EventRow) -> String {
    let because = event.reason.as_ref().map_or_else(String::new, |reason| format!(": {reason}"));
    let kind = &event.kind;
    let step = &event.step;
    let name = &event.name;
    match (event.object.as_str(), event.action.as_str()) {
        ("cluster", "created") => format!("requests the cluster{}", request_id(event)),
        ("cluster", "updated") => format!("updates the cluster: {}{}", event.detail, request_id(event)),
        ("cluster", "deleting") => format!("requests deletion{}", request_id(event)),
        ("cluster", "deleted") => "the cluster is deleted".to_owned(),
        ("cluster", "status") => format!("the cluster is {}{because}", event.detail),
        ("cluster", "observed") => format!("observes the cluster: {}{because}", event.detail),
        ("cluster", "expiring") => format!("warns of expiry{because}"),
        ("cluster", "reset") => format!("resets the status: {}", event.detail),
        ("operation", "accepted") => format!("{kind} is accepted"),
        ("operation", "step.begun") => {
            format!("begins {step} (attempt {}, epoch {})", event.attempt, event.epoch)
        }
        ("operation", "step.progress") => format!("{step}: {}", event.detail),
        ("operation", "step.ended") => format!("{step}: {}{because}", event.verdict),
        ("operation", "ended") => format!("{kind} ends: {}{because}", event.verdict),
        ("ownership", "assigned") => {
            format!("the cluster is assigned to {}, epoch {}", event.detail, event.epoch)
        }
        ("ownership", "released") => format!("the cluster is released: {}", event.detail),
        ("container", "created") => format!("requests container {name}{}", request_id(event)),
        ("container", "observed") => format!("observes container {name}: {}", event.detail),
        ("container", "status") => format!("container {name} is {}{because}", event.detail),
        ("container", "deleted") => format!("container {name} is deleted"),
        ("node", "observed") => format!("observes node {name}"),
        ("node", "deleted") => format!("node {name} is deleted"),
        (object, action) => [object, action, &event.detail].join(" ").trim_end().to_owned() + &because,
    }
}

fn request_id(event: &EventRow) -> String {
    if event.request.is_empty() { String::new() } else { format!(" ({})", event.request) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(object: &str, action: &str) -> EventRow {
        EventRow {
            object: object.to_owned(),
            action: action.to_owned(),
            at_ms: 1_795_164_725_718,
            ..EventRow::default()
        }
    }

    #[test]
    fn events_are_printed_readably() {
        let events = vec![
            EventRow { user: "alice".to_owned(), request: "req-1".to_owned(), ..event("cluster", "created") },
            EventRow {
                detail: "member 2 (new)".to_owned(),
                epoch: 18,
                member: 2,
                ..event("ownership", "assigned")
            },
            EventRow {
                step: "provision.create".to_owned(),
                attempt: 1,
                epoch: 18,
                member: 2,
                ..event("operation", "step.begun")
            },
            EventRow {
                kind: "cluster.create".to_owned(),
                verdict: "failure".to_owned(),
                reason: Some("no room".to_owned()),
                ..event("operation", "ended")
            },
            event("cluster", "something.new"),
        ];
        let page =
            EventPage { bay: "b".to_owned(), name: "web".to_owned(), events, more: Some("18:0".to_owned()) };
        let output = render(&page);
        let lines: Vec<String> =
            output.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(
            lines,
            [
                "cluster web (b): 5 events, from 2026-11-20 08:52 UTC",
                "",
                "TIME ACTOR EVENT",
                "08:52:05.718 alice requests the cluster (req-1)",
                "08:52:05.718 leader the cluster is assigned to member 2 (new), epoch 18",
                "08:52:05.718 member 2 begins provision.create (attempt 1, epoch 18)",
                "08:52:05.718 leader cluster.create ends: failure: no room",
                "08:52:05.718 leader cluster something.new",
                "… and more (--after 18:0)",
            ]
        );
    }
}
