//! The front task: takes the writes of the handle's callers to wherever the leader is.
//!
//! One task per member. It follows the leadership and keeps one *link*: none, this member's own Raft, or a forward stream to another
//! member. A new link sends all pending writes again. Whatever accumulates while it is busy goes out in one batch, so the batch grows
//! with the load by itself.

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
    inner::{Inner, Shared},
    peer::{
        CallError, Destination, Purpose, method,
        wire::{self, ForwardAnswer, ForwardCommand, ForwardRequest},
    },
    proposer::{self, Author},
    types::{Proposer, Rejection},
};

/// Commands in one message.
const BATCH: usize = 1_024;
/// Bytes in one message, about.
const BATCH_BYTES: usize = 1 << 20;
/// Messages under way on a forward stream before its flow control says more is welcome.
const QUEUE: usize = 8;
/// How long the front rests after something was sent back, unless the leadership changes.
const REST: Duration = Duration::from_millis(10);

type Opening = Pin<Box<dyn Future<Output = Result<Streaming<Bytes>, CallError>> + Send>>;

/// The way to the leader.
enum Link {
    /// Nobody is known to lead, or there is no connection yet.
    None,
    /// A stream is being opened.
    Opening { sender: mpsc::Sender<Bytes>, opening: Opening },
    /// This member leads.
    Own,
    /// Another member leads.
    Stream { sender: mpsc::Sender<Bytes>, answers: Box<Streaming<Bytes>> },
}

/// What the task waits for.
enum Event {
    Leadership,
    Opened(Result<Streaming<Bytes>, CallError>),
    Answer(Result<ForwardAnswer, String>),
    /// There is room for another message, or (false) the stream is closed.
    Room(bool),
    Tick,
}

/// Rejections of this member's own Raft.
struct OwnProposer {
    shared: Arc<Shared>,
    rejected: AtomicBool,
}

impl Proposer for OwnProposer {
    fn settled(&self, sequence: u64, rejection: Option<Rejection>) {
        if rejection.is_some() {
            self.shared.pending.rejected(sequence);
            self.rejected.store(true, Ordering::Release);
            self.shared.bell.ring();
        }
    }
}

struct Front {
    inner: Arc<Inner>,
    leadership: watch::Receiver<Leadership>,
    own: Arc<OwnProposer>,
    link: Link,
    /// Nothing is sent before this, after something was sent back or a stream broke.
    rest_until: Option<Instant>,
}

/// Runs until the member stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let shared = inner.shared.clone();
    let mut front = Front {
        leadership: shared.leadership.subscribe(),
        own: Arc::new(OwnProposer { shared, rejected: AtomicBool::new(false) }),
        inner,
        link: Link::None,
        rest_until: None,
    };
    front.relink();
    loop {
        if let Err(error) = front.send().await {
            // Raft has stopped; whoever watches it stops the member.
            tracing::debug!(%error, "the front ends");
            return;
        }
        let event = front.wait().await;
        front.handle(event);
    }
}

impl Front {
    fn shared(&self) -> &Shared {
        &self.inner.shared
    }

    /// Takes the way to the leader of this moment.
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
        let resent = self.shared().pending.relink();
        self.shared().tally.resent(resent);
    }

    fn open(&self, member: MemberId) -> Link {
        let Some(addresses) = self.inner.addresses(member) else { return Link::None };
        let (sender, receiver) = mpsc::channel(QUEUE);
        let peers = self.inner.peers.clone();
        let within = self.shared().settings.rpc_timeout();
        let opening = Box::pin(async move {
            let to = Destination { member, address: &addresses.peer, purpose: Purpose::Front };
            peers.stream(to, method::FORWARD, ReceiverStream::new(receiver), within).await
        });
        Link::Opening { sender, opening }
    }

    /// Sends what can be sent now.
    async fn send(&mut self) -> Result<(), Error> {
        if self.own.rejected.swap(false, Ordering::AcqRel) {
            self.rest();
        }
        if self.rest_until.is_some_and(|until| Instant::now() < until) {
            return Ok(());
        }
        self.rest_until = None;
        match &self.link {
            Link::None | Link::Opening { .. } => {
                if matches!(self.link, Link::None) && self.leadership.borrow().leader.is_some() {
                    self.relink();
                }
                Ok(())
            }
            Link::Own => self.send_to_own().await,
            Link::Stream { .. } => {
                self.send_over_stream();
                Ok(())
            }
        }
    }

    async fn send_to_own(&mut self) -> Result<(), Error> {
        let identity = self.shared().identity;
        let author = Author { member: identity.member.0, incarnation: self.shared().incarnation() };
        let proposer: Arc<dyn Proposer> = self.own.clone();
        let commands = self.shared().pending.take_unsent(BATCH, BATCH_BYTES);
        proposer::propose(&self.inner, author, commands, &proposer).await
    }

    fn send_over_stream(&mut self) {
        loop {
            let Link::Stream { sender, .. } = &self.link else { return };
            // Without a free place nothing is taken from the queues: it goes with the next message.
            let Ok(place) = sender.clone().try_reserve_owned() else { return };
            let commands = self.shared().pending.take_unsent(BATCH, BATCH_BYTES);
            if commands.is_empty() {
                return;
            }
            let commands = commands.into_iter().map(|write| ForwardCommand { sequence: write.sequence, payload: write.payload }).collect();
            drop(place.send(wire::encode(&ForwardRequest { incarnation: self.shared().incarnation(), commands })));
            model::fault_point!("raft::forward::sent", self.broken("it was cut"));
        }
    }

    fn rest(&mut self) {
        self.rest_until = Some(Instant::now() + REST);
    }

    async fn wait(&mut self) -> Event {
        let rest = self.rest_until;
        let shared = self.inner.shared.clone();
        let wants_room = rest.is_none() && shared.pending.has_unsent();
        // Without a leader's address yet, look again soon.
        let lost = matches!(self.link, Link::None) && self.leadership.borrow().leader.is_some();
        let look_again = rest.or_else(|| lost.then(|| Instant::now() + REST));
        if wants_room && matches!(self.link, Link::Own) {
            // The batch was full; go on at once, but let others run in between.
            tokio::task::yield_now().await;
            return Event::Tick;
        }
        let (opening, answer, room) = match &mut self.link {
            Link::Opening { opening, .. } => (Some(opening), None, None),
            Link::Stream { sender, answers } => (None, Some(&mut **answers), wants_room.then_some(sender)),
            Link::None | Link::Own => (None, None, None),
        };
        tokio::select! {
            biased;
            changed = self.leadership.changed() => match changed {
                Ok(()) => Event::Leadership,
                Err(_) => pending().await,
            },
            opened = opened(opening) => Event::Opened(opened),
            answer = next_answer(answer) => Event::Answer(answer),
            () = at(look_again) => Event::Tick,
            open = has_room(room) => Event::Room(open),
            () = shared.bell.rung() => Event::Tick,
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Leadership => {
                self.rest_until = None;
                self.relink();
            }
            Event::Opened(Ok(answers)) => {
                if let Link::Opening { sender, .. } = std::mem::replace(&mut self.link, Link::None) {
                    self.link = Link::Stream { sender, answers: Box::new(answers) };
                    self.resend();
                }
            }
            Event::Opened(Err(error)) => self.broken(&error.to_string()),
            Event::Answer(Ok(answer)) => self.answered(&answer),
            Event::Answer(Err(reason)) => self.broken(&reason),
            Event::Room(false) => self.broken("it is closed"),
            Event::Room(true) | Event::Tick => {}
        }
    }

    fn broken(&mut self, reason: &str) {
        tracing::debug!(reason, "the forward stream broke");
        self.link = Link::None;
        self.rest();
    }

    fn answered(&mut self, answer: &ForwardAnswer) {
        for rejection in &answer.rejections {
            self.shared().pending.rejected(rejection.sequence);
        }
        self.rest();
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

async fn next_answer(answers: Option<&mut Streaming<Bytes>>) -> Result<ForwardAnswer, String> {
    let Some(answers) = answers else { return pending().await };
    match answers.next().await {
        Some(Ok(bytes)) => wire::read("forward answer", bytes).map_err(|status| status.message().to_owned()),
        Some(Err(status)) => Err(format!("{}: {}", status.code(), status.message())),
        None => Err(String::from("the leader closed it")),
    }
}
