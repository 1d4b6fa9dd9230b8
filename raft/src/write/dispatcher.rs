//! The dispatcher task, which sends this member's pending writes to the leader.
//!
//! The task follows leadership changes and keeps one *link*: none, the local Raft, or a forward stream to
//! another member. A new link resends all pending writes. Writes that accumulate while the task is busy go
//! out as one batch, so the batch size adapts to the load.

use std::{
    future::{Future, pending},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::StreamExt;
use model::MemberId;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::{
    Error, Leadership,
    member_core::MemberCore,
    shared::Shared,
    transport::{
        CallError, Destination, Purpose, method,
        wire::{self, ForwardCommand, ForwardRequest, ForwardResponse},
    },
    types::{Proposer, Rejection},
    write::proposer::{self, Author},
};

/// Maximum commands per message.
const BATCH: usize = 1_024;
/// Approximate maximum bytes per message.
const BATCH_BYTES: usize = 1 << 20;
/// Messages buffered per forward stream while it waits for flow control.
const QUEUE: usize = 8;
/// Delay after a rejection, unless the leader changes.
const BACKOFF: Duration = Duration::from_millis(10);

type Opening = Pin<Box<dyn Future<Output = Result<Streaming<Bytes>, CallError>> + Send>>;

/// The route to the leader.
enum Link {
    /// No leader is known, or there is no connection yet.
    None,
    /// A stream is being opened.
    Opening { sender: mpsc::Sender<Bytes>, opening: Opening },
    /// This member is the leader.
    Own,
    /// Another member is the leader.
    Stream { sender: mpsc::Sender<Bytes>, responses: Box<Streaming<Bytes>> },
}

/// An event that wakes the task.
enum Event {
    Leadership,
    Opened(Result<Streaming<Bytes>, CallError>),
    Response(Result<ForwardResponse, String>),
    /// There is room for another message, or (false) the stream is closed.
    Room(bool),
    Tick,
}

/// Receives rejections from the local Raft.
struct OwnProposer {
    shared: Arc<Shared>,
    rejected: AtomicBool,
}

impl Proposer for OwnProposer {
    fn completed(&self, sequence: u64, rejection: Option<Rejection>) {
        if rejection.is_some() {
            self.shared.write.pending.rejected(sequence);
            self.rejected.store(true, Ordering::Release);
            self.shared.write.notifier.notify_now();
        }
    }
}

struct Dispatcher {
    core: Arc<MemberCore>,
    leadership: watch::Receiver<Leadership>,
    own: Arc<OwnProposer>,
    link: Link,
    /// Nothing is sent before this instant. Set after a rejection or a stream failure.
    backoff_until: Option<Instant>,
}

/// Runs until the member stops.
pub(crate) async fn run(core: Arc<MemberCore>) {
    let shared = core.shared.clone();
    let mut dispatcher = Dispatcher {
        leadership: shared.liveness.leadership.subscribe(),
        own: Arc::new(OwnProposer { shared, rejected: AtomicBool::new(false) }),
        core,
        link: Link::None,
        backoff_until: None,
    };
    dispatcher.relink();
    loop {
        if let Err(error) = dispatcher.send() {
            // Raft has stopped; the task that watches it stops the member.
            tracing::debug!(%error, "the dispatcher has stopped");
            return;
        }
        let event = dispatcher.wait().await;
        dispatcher.handle(event);
    }
}

impl Dispatcher {
    fn shared(&self) -> &Shared {
        &self.core.shared
    }

    /// Links to the current leader.
    fn relink(&mut self) {
        let leader = self.leadership.borrow_and_update().leader;
        self.link = match leader {
            None => Link::None,
            Some(member) if member == self.shared().identity.member => {
                self.resend();
                Link::Own
            }
            Some(member) => self.open(member),
        };
    }

    fn resend(&self) {
        let resent = self.shared().write.pending.relink();
        self.shared().counters.resent(resent);
    }

    fn open(&self, member: MemberId) -> Link {
        let Some(addresses) = self.core.addresses(member) else { return Link::None };
        let (sender, receiver) = mpsc::channel(QUEUE);
        let peers = self.core.peers.clone();
        let within = self.shared().settings.rpc_timeout();
        let opening = Box::pin(async move {
            let to = Destination { member, address: &addresses.peer, purpose: Purpose::General };
            peers.stream(to, method::FORWARD, ReceiverStream::new(receiver), within).await
        });
        Link::Opening { sender, opening }
    }

    /// Sends unsent writes, unless backing off or unlinked.
    fn send(&mut self) -> Result<(), Error> {
        if self.own.rejected.swap(false, Ordering::AcqRel) {
            self.back_off();
        }
        if self.backoff_until.is_some_and(|until| Instant::now() < until) {
            return Ok(());
        }
        self.backoff_until = None;
        match &self.link {
            Link::None => {
                if self.leadership.borrow().leader.is_some() {
                    self.relink();
                }
                Ok(())
            }
            Link::Opening { .. } => Ok(()),
            Link::Own => self.send_to_own(),
            Link::Stream { .. } => {
                self.send_over_stream();
                Ok(())
            }
        }
    }

    fn send_to_own(&self) -> Result<(), Error> {
        let identity = self.shared().identity;
        let author = Author { member: identity.member.0, incarnation: self.shared().incarnation() };
        let proposer: Arc<dyn Proposer> = self.own.clone();
        let commands = self.shared().write.pending.take_unsent(BATCH, BATCH_BYTES);
        proposer::propose(&self.core, author, commands, &proposer)
    }

    fn send_over_stream(&mut self) {
        loop {
            let Link::Stream { sender, .. } = &self.link else { return };
            // Without capacity the writes stay queued for the next message.
            let Ok(permit) = sender.clone().try_reserve_owned() else { return };
            let commands = self.shared().write.pending.take_unsent(BATCH, BATCH_BYTES);
            if commands.is_empty() {
                return;
            }
            let commands = commands
                .into_iter()
                .map(|write| ForwardCommand {
                    sequence: write.sequence,
                    payload: write.payload,
                    footprint: write.footprint,
                })
                .collect();
            let request = ForwardRequest { incarnation: self.shared().incarnation(), commands };
            drop(permit.send(wire::encode(&request)));
            model::fault_point!("raft::forward::sent", self.broken("it was cut"));
        }
    }

    fn back_off(&mut self) {
        self.backoff_until = Some(Instant::now() + BACKOFF);
    }

    async fn wait(&mut self) -> Event {
        let backoff = self.backoff_until;
        let shared = self.core.shared.clone();
        let wants_room = backoff.is_none() && shared.write.pending.has_unsent();
        // The leader's address is not known yet, so retry soon.
        let lost = matches!(self.link, Link::None) && self.leadership.borrow().leader.is_some();
        let retry_at = backoff.or_else(|| lost.then(|| Instant::now() + BACKOFF));
        if wants_room && matches!(self.link, Link::Own) {
            // The batch was full; go on at once, but let others run in between.
            tokio::task::yield_now().await;
            return Event::Tick;
        }
        let (opening, response, room) = match &mut self.link {
            Link::Opening { opening, .. } => (Some(opening), None, None),
            Link::Stream { sender, responses } => {
                (None, Some(&mut **responses), wants_room.then_some(sender))
            }
            Link::None | Link::Own => (None, None, None),
        };
        tokio::select! {
            biased;
            changed = self.leadership.changed() => match changed {
                Ok(()) => Event::Leadership,
                Err(_) => pending().await,
            },
            opened = opened(opening) => Event::Opened(opened),
            response = next_response(response) => Event::Response(response),
            () = at(retry_at) => Event::Tick,
            open = has_room(room) => Event::Room(open),
            () = shared.write.notifier.notified() => Event::Tick,
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Leadership => {
                self.backoff_until = None;
                self.relink();
            }
            Event::Opened(Ok(responses)) => {
                if let Link::Opening { sender, .. } = std::mem::replace(&mut self.link, Link::None) {
                    self.link = Link::Stream { sender, responses: Box::new(responses) };
                    self.resend();
                }
            }
            Event::Opened(Err(error)) => self.broken(&error.to_string()),
            Event::Response(Ok(response)) => self.handle_rejections(&response),
            Event::Response(Err(reason)) => self.broken(&reason),
            Event::Room(false) => self.broken("the stream is closed"),
            Event::Room(true) | Event::Tick => {}
        }
    }

    fn broken(&mut self, reason: &str) {
        tracing::debug!(reason, "the forward stream broke");
        self.link = Link::None;
        self.back_off();
    }

    fn handle_rejections(&mut self, response: &ForwardResponse) {
        for rejection in &response.rejections {
            self.shared().write.pending.rejected(rejection.sequence);
        }
        self.back_off();
    }
}

async fn opened(opening: Option<&mut Opening>) -> Result<Streaming<Bytes>, CallError> {
    match opening {
        Some(opening) => opening.await,
        None => pending().await,
    }
}

async fn at(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => pending().await,
    }
}

async fn has_room(sender: Option<&mut mpsc::Sender<Bytes>>) -> bool {
    match sender {
        Some(sender) => sender.reserve().await.is_ok(),
        None => pending().await,
    }
}

async fn next_response(responses: Option<&mut Streaming<Bytes>>) -> Result<ForwardResponse, String> {
    let Some(responses) = responses else { return pending().await };
    match responses.next().await {
        Some(Ok(bytes)) => {
            wire::read("forward response", bytes).map_err(|status| status.message().to_owned())
        }
        Some(Err(status)) => Err(format!("{}: {}", status.code(), status.message())),
        None => Err(String::from("the leader closed the stream")),
    }
}
