//! A cluster's event history, for `jeroboam events`.

use anyhow::{Context as _, Result, bail};
use model::{
    Ident, Scope, View, cluster,
    event::{
        Event,
        query::{self, EventFilter},
    },
    id::ClusterId,
};
use raft::Handle;

use super::{
    handler::{read, refused},
    wire::{EventPage, EventQuery, EventRow},
};

/// The maximum number of events in one response.
const PAGE: usize = 500;

/// Returns one page of a cluster's events.
pub(super) async fn page(handle: &Handle, request: &EventQuery) -> Result<EventPage> {
    let reading = read(handle).await?;
    let view = &*reading.view;
    let (id, name) = find(view, &request.bay)?;
    let after = match &request.after {
        None => (0, 0),
        Some(text) => parse_cursor(text)
            .with_context(|| format!("{text} is neither an event ID (such as 120:0) nor a log index"))?,
    };
    let wanted = EventFilter {
        after,
        since_ms: request.since_ms,
        until_ms: u64::MAX,
        kind: &request.kind,
        limit: PAGE.min(usize::try_from(request.limit).unwrap_or(PAGE)),
        scope: Scope::All,
    };
    let story = query::story(view, id, &wanted)?;
    let is_filtered = request.after.is_some() || !request.kind.is_empty() || request.since_ms != 0;
    if name.is_none() && story.events.is_empty() && !is_filtered {
        bail!("cluster {} does not exist and has no retained events", request.bay);
    }
    let last_name =
        story.events.iter().find(|event| event.object == "cluster").map(|event| event.name.clone());
    Ok(EventPage {
        bay: id.to_string(),
        name: name.or(last_name).unwrap_or_default(),
        events: story.events.iter().map(row).collect(),
        more: story.more.map(|(index, part)| format!("{index}:{part}")),
    })
}

/// Returns the cluster's ID, and its name unless it has been deleted.
fn find(view: &dyn View, text: &str) -> Result<(ClusterId, Option<String>)> {
    let ident = Ident::parse(text);
    let found = cluster::query::find(view, ident, Scope::All)?;
    match (found.required("cluster", text), ident) {
        (Ok(cluster), _) => Ok((cluster.id, Some(cluster.wanted.name))),
        (Err(_), Ident::Id(uuid)) => Ok((ClusterId::new(uuid), None)),
        (Err(refusal), Ident::Name(_)) => Err(refused(refusal)),
    }
}

fn parse_cursor(text: &str) -> Option<(u64, u32)> {
    match text.split_once(':') {
        None => Some((text.parse().ok()?, u32::MAX)),
        Some((index, part)) => Some((index.parse().ok()?, part.parse().ok()?)),
    }
}

fn row(event: &Event) -> EventRow {
    EventRow {
        id: event.place(),
        at_ms: event.at_ms,
        object: event.object.clone(),
        action: event.action.clone(),
        object_id: event.id.clone(),
        name: event.name.clone(),
        detail: event.detail.clone(),
        verdict: event.verdict().word().to_owned(),
        reason: event.reason.clone(),
        operation: event.operation.map(|operation| operation.to_string()),
        kind: event.kind.clone(),
        step: event.step.clone(),
        attempt: event.attempt,
        user: event.user_id.clone(),
        request: event.request_id.clone(),
        member: event.member,
        epoch: event.epoch,
    }
}
