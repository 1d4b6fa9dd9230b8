//! `GET /v1/jeroboam/watch`: changes as server-sent events, with the log index as cursor.
//! `GET /v1/jeroboam/audit` streams the same log as audit records ([`crate::audit`]).
//!
//! An event's id is `<index>:<part>`. A client resumes on any member with `Last-Event-ID` or `?after=`. An
//! expired cursor gets 410; the client must then list again and watch from that response's `Jeroboam-Index`.
//! The event log is read in batches as the client consumes them, so a slow client costs one cursor and one
//! batch; change notifications only wake the stream. Comments are sent at the start and periodically, so that
//! proxies do not close an idle connection.
//!
//! The token is checked again before each batch, as for a new request. The stream ends if it is no longer
//! valid or cannot be validated. A batch is charged to the memory budget until it is written. If it does not
//! fit, the stream ends too, and the client resumes later.

use std::{collections::VecDeque, fmt::Display, sync::Arc};

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderName, header};
use model::event::{Event, query};
use openstack_client::Secret;
use raft::{Changed, Changes, Consistency};
use tokio::time::{Instant, timeout_at};

use crate::{
    admin::events::EventResponse,
    app::Shared,
    audit,
    auth::{Caller, Target},
    error::Error,
    rest::{
        call::Call,
        guard::limiter::Permit,
        memory::Charge,
        reply::{MediaType, Raw, Reply},
    },
};

/// Events read at once.
const BATCH_SIZE: usize = 256;

const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// A watcher's position: it has seen everything up to part `part` of entry `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Cursor {
    index: u64,
    /// `u32::MAX`: the whole entry.
    part: u32,
}

impl Cursor {
    /// Parses `<index>` or `<index>:<part>`.
    fn parse(text: &str) -> Option<Self> {
        match text.split_once(':') {
            None => Some(Self { index: text.parse().ok()?, part: u32::MAX }),
            Some((index, part)) => Some(Self { index: index.parse().ok()?, part: part.parse().ok()? }),
        }
    }

    /// The entry after which to read.
    fn after(self) -> u64 {
        if self.part == u32::MAX { self.index } else { self.index.saturating_sub(1) }
    }

    fn passed(self, event: &Event) -> bool {
        event.index < self.index || (event.index == self.index && event.part <= self.part)
    }
}

/// The content of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamKind {
    /// Every event visible to the caller.
    Events,
    /// Audit records.
    Audit,
}

impl StreamKind {
    /// The policy rule that guards the stream.
    const fn rule(self) -> &'static str {
        match self {
            Self::Events => "jeroboam:watch",
            Self::Audit => "jeroboam:admin",
        }
    }
}

struct Watch {
    form: StreamKind,
    app: Arc<Shared>,
    token: Secret,
    caller: Arc<Caller>,
    /// Whether the caller is a cloud administrator.
    admin: bool,
    changes: Changes,
    cursor: Cursor,
    ready: VecDeque<Bytes>,
    keep_alive: Instant,
    /// The charge of the request, which lasts as long as the stream.
    memory: Arc<Charge>,
    _permit: Permit,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.app.metrics.watches().dec();
    }
}

/// Server-sent events.
pub(crate) enum EventStream {}

impl MediaType for EventStream {
    const NAME: &'static str = "text/event-stream";
}

/// Formats an event. `data` is JSON, which has no raw line break, so a user's text cannot forge an event.
pub(crate) fn sse_event(name: &str, id: Option<String>, data: &dyn Display) -> String {
    sse_parts(name, id.as_deref(), &data.to_string()).collect()
}

fn sse_parts<'a>(name: &'a str, id: Option<&'a str>, data: &'a str) -> impl Iterator<Item = &'a str> {
    id.into_iter().flat_map(|id| ["id: ", id, "\n"]).chain(["event: ", name, "\ndata: ", data, "\n\n"])
}

/// `GET /v1/jeroboam/watch?after=`
pub(crate) async fn watch(call: &Call<'_>) -> Result<Reply<Raw<EventStream>>, Error> {
    stream(call, StreamKind::Events).await
}

/// `GET /v1/jeroboam/audit?after=`: the same cursor, as audit records.
pub(crate) async fn audit(call: &Call<'_>) -> Result<Reply<Raw<EventStream>>, Error> {
    stream(call, StreamKind::Audit).await
}

async fn stream(call: &Call<'_>, form: StreamKind) -> Result<Reply<Raw<EventStream>>, Error> {
    call.allow(form.rule())?;
    let permit = permit(call)?;
    let changes = call.app.handle.changes();
    let reading = call.read().await?;
    let cursor = match call.last_event() {
        None => Cursor { index: reading.index, part: u32::MAX },
        Some(text) => Cursor::parse(text)
            .ok_or_else(|| Error::invalid("the cursor must be a log index, or the id of an event"))?,
    };
    if cursor.after() < query::floor(&*reading.view)? {
        return Err(Error::gone(
            "events after this cursor have expired; list the resources again and watch from that response's \
             Jeroboam-Index",
        ));
    }
    drop(reading);
    call.app.metrics.watches().inc();
    let watch = Watch {
        form,
        app: call.app.clone(),
        token: call.token.clone(),
        caller: call.caller.clone(),
        admin: call.admin,
        changes,
        cursor,
        ready: VecDeque::from([Bytes::from_static(b": watching\n\n")]),
        keep_alive: Instant::now() + call.app.settings.keep_alive,
        memory: Arc::clone(&call.memory),
        _permit: permit,
    };
    let stream = futures::stream::unfold(watch, |mut watch| async move {
        let piece = watch.next().await?;
        Some((Ok::<_, !>(piece), watch))
    });
    Ok(event_stream(Body::from_stream(stream)))
}

/// Takes the permit for a response that lasts. Fails with 503.
pub(crate) fn permit(call: &Call<'_>) -> Result<Permit, Error> {
    let permit = call.app.watches.take(&call.caller.project_id, call.admin);
    permit.ok_or_else(|| {
        Error::busy("too many open watches on this member; close some or retry later")
            .tagged("too-many-streams")
    })
}

/// Returns a response that proxies neither cache nor buffer.
pub(crate) fn event_stream(body: Body) -> Reply<Raw<EventStream>> {
    Reply::raw(body).with(header::CACHE_CONTROL, "no-cache").with(BUFFERING, "no")
}

impl Watch {
    /// Returns the next chunk, or `None` to end the stream.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(piece) = self.ready.pop_front() {
                return Some(piece);
            }
            if !self.is_open().await {
                return None;
            }
            let at_end = self.read().await?;
            if !at_end {
                // Reading never blocks, so yield to other tasks.
                tokio::task::yield_now().await;
                continue;
            }
            let stopping = self.app.stopping.clone();
            let woken = tokio::select! {
                () = stopping.cancelled() => return None,
                woken = timeout_at(self.keep_alive, self.changes.recv()) => woken,
            };
            match woken {
                Err(_) => {
                    self.keep_alive = Instant::now() + self.app.settings.keep_alive;
                    return Some(Bytes::from_static(b": alive\n\n"));
                }
                Ok(Changed::Closed) => return None,
                Ok(Changed::Some(_) | Changed::Lagged) => {}
            }
        }
    }

    /// Whether the token and the policy still authorize the stream. Validations are cached, so this rarely
    /// calls Keystone.
    async fn is_open(&mut self) -> bool {
        let mut reloaded = false;
        if let Some(app) = self.app.reloaded() {
            self.app = app;
            reloaded = true;
        }
        let Ok(Some(caller)) = self.app.identity.caller(self.token.expose()).await else { return false };
        if !reloaded && Arc::ptr_eq(&caller, &self.caller) {
            return true;
        }
        let policy = &self.app.policy;
        let may = policy.allows(&caller, self.form.rule(), &Target::own(&caller));
        self.admin = policy.admin(&caller);
        self.caller = caller;
        may
    }

    /// Returns the SSE event name and data for an event.
    fn message(&self, event: &Event) -> Option<(String, String)> {
        match self.form {
            StreamKind::Events => Some((
                format!("{}.{}", event.object, event.action),
                serde_json::to_string(&EventResponse::from(event)).ok()?,
            )),
            StreamKind::Audit => {
                let record = audit::record(event, self.app.handle.cluster(), &self.app.settings.name)?;
                Some((record.event_type().to_owned(), serde_json::to_string(&record).ok()?))
            }
        }
    }

    /// Reads one batch. Returns whether the end of the log was reached, or `None` if the stream must end.
    async fn read(&mut self) -> Option<bool> {
        let reading = self.app.handle.read(Consistency::Stale, Instant::now()).await.ok()?;
        let view = &*reading.view;
        if self.cursor.after() < query::floor(view).ok()? {
            self.ready.push_back(Bytes::from_static(
                b"event: gone\ndata: {\"reason\":\"events after this cursor have expired\"}\n\n",
            ));
            // This cursor ends the stream at the next read, after the event has been sent.
            self.cursor = Cursor { index: u64::MAX, part: u32::MAX };
            return Some(false);
        }
        if self.cursor.index == u64::MAX {
            return None;
        }
        let scope =
            if self.admin { model::Scope::All } else { model::Scope::Project(&self.caller.project_id) };
        let (events, reached) = query::after(view, self.cursor.after(), BATCH_SIZE, scope).ok()?;
        let at_end = reached <= self.cursor.index && events.iter().all(|event| self.cursor.passed(event));
        let mut text = String::new();
        for event in events.iter().filter(|event| !self.cursor.passed(event)) {
            if let Some((name, data)) = self.message(event) {
                text.extend(sse_parts(&name, Some(&event.place()), &data));
            }
        }
        if !text.is_empty() {
            let batch = self.memory.sibling();
            batch.grow_to(text.capacity()).ok()?;
            self.ready.push_back(batch.attach(text.into()));
            self.keep_alive = Instant::now() + self.app.settings.keep_alive;
        }
        if reached > self.cursor.index || (reached == self.cursor.index && self.cursor.part != u32::MAX) {
            self.cursor = Cursor { index: reached, part: u32::MAX };
        }
        Some(at_end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_an_index_or_the_id_of_an_event() {
        assert_eq!(Cursor::parse("7").unwrap().after(), 7);
        let within = Cursor::parse("7:1").unwrap();
        assert_eq!(within.after(), 6);
        let event = |index, part| Event { index, part, ..Event::default() };
        assert!(within.passed(&event(7, 1)) && !within.passed(&event(7, 2)) && within.passed(&event(6, 9)));
        for bad in ["", "x", "-1", "1:", "1:2:3", "99999999999999999999"] {
            assert_eq!(Cursor::parse(bad), None, "{bad}");
        }
    }
}
