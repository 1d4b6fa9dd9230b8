//! Watches nodes, the state of the add-ons, and our pods and replication controllers, and yields hints.
//!
//! Each kind is listed once for its `resourceVersion`, then watched; an ended watch is resumed. After 410
//! Gone, as a response or an event, the kind is relisted, and a hint stands for any missed changes. Any other
//! error ends the stream, and the reader decides when to reopen it.
//!
//! Nodes send heartbeats every few seconds, so only changes of readiness are hinted. Services do not change
//! by themselves, and are not watched.
//!
//! kube's watch streams are not used, because they limit the size of neither events nor error responses.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use drivers_core::{
    About, Error, Hint, limit,
    untrusted::{
        MAX_NAME, cut,
        select::{Fields, Layout, Selector},
    },
};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use input::percent::encoded;
use model::{id::ClusterId, workload::WorkloadKind};
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use crate::kubernetes::{
    addons,
    client::Client,
    error::{CallError, ErrorResponse},
    lenient,
    list::first_page,
    object::{self, Metadata, text},
    observe::CONDITIONS,
    schema::Node,
    transport::Sharing,
};

/// The server-side timeout of a watch in seconds; shorter than the reader's idle timeout.
const WATCH_TIMEOUT_S: u64 = 240;
/// The least time between two requests for one watch, for a server that ends them at once.
const REOPEN_PAUSE: Duration = Duration::from_secs(1);
/// A watch pauses after this many bytes, so that a flood of events cannot occupy a core. That admits 5 MiB
/// per second.
const BURST: usize = 256 << 10;
const BURST_PAUSE: Duration = Duration::from_millis(50);
/// The fields of an event, and of the status that it has after an error.
const EVENT: Fields = Fields::new(&[Metadata::FIELDS, CONDITIONS, &["object", "code", "message"]]);
/// A list is read only for the readiness of nodes. A new owner reads thousands at once, so it does not parse
/// their labels or the messages of their conditions.
const LISTED: Fields = Fields::new(&[&["metadata", "name"], CONDITIONS]);
/// The most consecutive relists without an event, so that a server which always responds 410 is not hammered.
const MAX_RELISTS: u32 = 3;

/// A watched resource kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Machines,
    Addons,
    Workloads(WorkloadKind),
}

impl Kind {
    const ALL: [Self; 4] = [
        Self::Machines,
        Self::Addons,
        Self::Workloads(WorkloadKind::Pod),
        Self::Workloads(WorkloadKind::ReplicationController),
    ];

    /// Returns the path for lists and watches, ending in `?` or `&`.
    fn path(self, cluster: ClusterId) -> String {
        match self {
            Self::Machines => "/api/v1/nodes?".to_owned(),
            Self::Addons => addons::LIST_PATH.to_owned(),
            Self::Workloads(kind) => format!("{}&", object::list_path(kind, cluster)),
        }
    }
}

/// Returns the merged hints of all kinds. The stream connects when it is first polled.
pub(crate) fn hints(
    client: &Arc<Client>,
    cluster: ClusterId,
    with_addons: bool,
) -> BoxStream<'static, Result<Hint, Error>> {
    let kinds = Kind::ALL.into_iter().filter(|kind| with_addons || *kind != Kind::Addons);
    stream::select_all(kinds.map(|kind| Watcher::new(Arc::clone(client), cluster, kind).stream())).boxed()
}

/// Lists the nodes, and returns the hints about them.
pub(crate) async fn nodes(
    client: &Arc<Client>,
    cluster: ClusterId,
) -> Result<BoxStream<'static, Result<Hint, Error>>, CallError> {
    let mut watcher = Watcher::new(Arc::clone(client), cluster, Kind::Machines);
    watcher.list().await?;
    Ok(watcher.stream())
}

/// The response of an open watch.
struct Events {
    body: BoxStream<'static, Result<Bytes, Error>>,
    selector: Selector,
    unread: Bytes,
    /// The bytes since the last pause.
    received: usize,
}

impl Events {
    async fn next(&mut self) -> Result<Option<Value>, Error> {
        loop {
            let mut input = &self.unread[..];
            let event = self.selector.next_item(&mut input)?;
            self.unread = self.unread.slice_ref(input);
            if let Some((event, _)) = event {
                return Ok(Some(event));
            }
            while self.received >= BURST {
                self.received -= BURST;
                sleep(BURST_PAUSE).await;
            }
            let Some(chunk) = self.body.try_next().await? else { return Ok(None) };
            self.received += chunk.len();
            self.unread = chunk;
        }
    }
}

/// The list-and-watch state of one kind.
struct Watcher {
    client: Arc<Client>,
    cluster: ClusterId,
    kind: Kind,
    /// The `resourceVersion` to resume from; `None` if a list is needed.
    version: Option<String>,
    /// The last known readiness of each node.
    ready: BTreeMap<String, &'static str>,
    events: Option<Events>,
    reopen_at: Instant,
    pending: VecDeque<Hint>,
    failed: bool,
    /// Relists since the last event.
    relists: u32,
}

impl Watcher {
    fn new(client: Arc<Client>, cluster: ClusterId, kind: Kind) -> Self {
        Self {
            client,
            cluster,
            kind,
            version: None,
            ready: BTreeMap::new(),
            events: None,
            reopen_at: Instant::now(),
            pending: VecDeque::new(),
            failed: false,
            relists: 0,
        }
    }

    fn stream(self) -> BoxStream<'static, Result<Hint, Error>> {
        stream::unfold(self, |mut watcher| async move {
            let hint = watcher.next().await?;
            Some((hint, watcher))
        })
        .boxed()
    }

    /// Returns the next hint, or `None` after the first error.
    async fn next(&mut self) -> Option<Result<Hint, Error>> {
        while !self.failed {
            if let Some(hint) = self.pending.pop_front() {
                return Some(Ok(hint));
            }
            match self.advance().await {
                Ok(()) => {}
                Err(failure) if failure.is(410) && self.relists < MAX_RELISTS => self.relist(),
                // Polls still read the add-ons' state, so an API server that withholds the list must not end
                // the other watches.
                Err(failure) if self.kind == Kind::Addons && (failure.is(403) || failure.is(404)) => {
                    return None;
                }
                Err(failure) => {
                    self.failed = true;
                    return Some(Err(failure.into()));
                }
            }
        }
        None
    }

    /// Discards the expired `resourceVersion`.
    fn relist(&mut self) {
        self.relists += 1;
        self.version = None;
        self.events = None;
        self.pending.push_back(Hint { cluster: self.cluster, about: About::Machines });
    }

    /// Takes one step: lists, opens the watch, or reads an event.
    async fn advance(&mut self) -> Result<(), CallError> {
        let Some(version) = self.version.clone() else { return self.list().await };
        let Some(events) = self.events.as_mut() else { return self.open(&version).await };
        match events.next().await? {
            Some(event) => self.handle_event(&event),
            None => {
                // This fails if the response has ended inside an event.
                if let Some(ended) = self.events.take() {
                    ended.selector.finish()?;
                }
                Ok(())
            }
        }
    }

    async fn open(&mut self, version: &str) -> Result<(), CallError> {
        sleep_until(self.reopen_at).await;
        self.reopen_at = Instant::now() + REOPEN_PAUSE;
        let path = self.kind.path(self.cluster);
        let version = encoded(version);
        let path = format!(
            "{path}watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_TIMEOUT_S}&\
             resourceVersion={version}"
        );
        let body = self.client.stream(Sharing::Multiplexed, &path).await?;
        self.events = Some(Events {
            body,
            selector: Selector::new(EVENT, Layout::Stream),
            unread: Bytes::new(),
            received: 0,
        });
        Ok(())
    }

    async fn list(&mut self) -> Result<(), CallError> {
        self.ready.clear();
        let path = self.kind.path(self.cluster);
        let visit = |item: &Value| {
            if self.kind == Kind::Machines {
                self.ready.extend(readiness(item));
            }
        };
        let version = first_page(&self.client, &path, LISTED, visit).await?;
        self.version = Some(version);
        // The node may have failed between the last poll and this list. A recovery is seen soon anyway, as
        // the cluster is unhealthy.
        if self.ready.values().any(|ready| *ready != "True") {
            self.pending.push_back(Hint { cluster: self.cluster, about: About::Machines });
        }
        Ok(())
    }

    fn handle_event(&mut self, event: &Value) -> Result<(), CallError> {
        let Some(object) = event.get("object") else { return Ok(()) };
        let change = text(event, "/type").unwrap_or_default();
        if change == "ERROR" {
            let code = object
                .get("code")
                .and_then(Value::as_u64)
                .and_then(|code| u16::try_from(code).ok())
                .unwrap_or(500);
            return Err(CallError::Response(ErrorResponse::read(code, object.to_string().as_bytes(), None)));
        }
        self.relists = 0;
        let meta = Metadata::read(object);
        if !meta.version.is_empty() {
            self.version = Some(meta.version.clone());
        }
        if change == "BOOKMARK" {
            return Ok(());
        }
        let about = match self.kind {
            Kind::Machines => self.changed(object, change == "DELETED").then_some(About::Machines),
            // The masters write it only when a state changes.
            Kind::Addons => Some(About::Machines),
            Kind::Workloads(_) if meta.cluster == Some(self.cluster) => meta.workload.map(About::Workload),
            Kind::Workloads(_) => None,
        };
        if let Some(about) = about {
            self.pending.push_back(Hint { cluster: self.cluster, about });
        }
        Ok(())
    }

    /// Records a node's readiness, and returns whether it changed.
    fn changed(&mut self, node: &Value, gone: bool) -> bool {
        let Some((name, ready)) = readiness(node) else { return false };
        if gone {
            return self.ready.remove(&name).is_some();
        }
        // The map is bounded. Every event of a node that does not fit counts as a change.
        if self.ready.len() >= limit::WORKLOADS && !self.ready.contains_key(&name) {
            return true;
        }
        self.ready.insert(name, ready).is_none_or(|before| before != ready)
    }
}

fn readiness(object: &Value) -> Option<(String, &'static str)> {
    let node: Node = lenient::read(object);
    let mut name = lenient::non_empty(&node.metadata.name)?;
    cut(&mut name, MAX_NAME);
    Some((name, node.readiness()))
}
