//! The leader's end of a forward stream, which carries one follower's writes.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use model::MemberId;
use tokio::sync::Notify;
use tonic::{Status, Streaming};

use crate::{
    member_core::MemberCore,
    membership::removal,
    transport::wire::{self, ForwardRejection, ForwardRequest, ForwardResponse},
    types::{Proposer, Rejection},
    write::{
        pending::Outgoing,
        proposer::{self, Author},
    },
};

/// Rejections waiting to be sent back. Bounded by the number of proposals in flight.
#[derive(Debug, Default)]
struct Outbox {
    response: Mutex<ForwardResponse>,
    wake: Notify,
    closed: AtomicBool,
}

impl Outbox {
    fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.wake.notify_one();
    }

    /// Waits for the next response. Returns `None` once closed.
    async fn next(&self) -> Option<ForwardResponse> {
        loop {
            let response = std::mem::take(&mut *self.response.lock().unwrap_or_else(PoisonError::into_inner));
            if !response.rejections.is_empty() {
                return Some(response);
            }
            if self.closed.load(Ordering::Acquire) {
                return None;
            }
            self.wake.notified().await;
        }
    }
}

impl Proposer for Outbox {
    fn completed(&self, sequence: u64, rejection: Option<Rejection>) {
        if let Some(rejection) = rejection {
            self.response
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .rejections
                .push(ForwardRejection::new(sequence, rejection));
            self.wake.notify_one();
        }
    }
}

/// Closes the outbox when the stream's task ends, however it ends.
struct CloseAtEnd(Arc<Outbox>);

impl Drop for CloseAtEnd {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Serves one stream until either end closes it.
pub(crate) fn serve(
    core: Arc<MemberCore>,
    from: MemberId,
    messages: Streaming<Bytes>,
) -> impl Stream<Item = Result<Bytes, Status>> + Send + 'static {
    let outbox = Arc::new(Outbox::default());
    let tasks = core.shared.tasks.clone();
    let end = CloseAtEnd(outbox.clone());
    tasks.spawn(async move {
        if let Err(error) = receive(&core, from, messages, &end.0).await {
            tracing::debug!(%from, %error, "a forward stream ended");
        }
    });
    futures::stream::unfold(outbox, |outbox| async move {
        let response = outbox.next().await?;
        Some((Ok(wire::encode(&response)), outbox))
    })
}

async fn receive(
    core: &Arc<MemberCore>,
    from: MemberId,
    mut messages: Streaming<Bytes>,
    outbox: &Arc<Outbox>,
) -> Result<(), Status> {
    let proposer: Arc<dyn Proposer> = outbox.clone();
    while let Some(message) = messages.next().await {
        // A leaving member still receives the log. If it runs an older release, it would return apply's
        // refusal to its client as a 404.
        if !removal::is_staying(core, from) {
            return Err(Status::unavailable(format!("member {from} is leaving the Raft group")));
        }
        let ForwardRequest { incarnation, commands } = wire::read("forward request", message?)?;
        let to_outgoing = |command: wire::ForwardCommand| Outgoing {
            sequence: command.sequence,
            // A slice would pin the connection's whole read buffer as long as the entry is kept.
            payload: Bytes::copy_from_slice(&command.payload),
            footprint: command.footprint,
        };
        let commands = commands.into_iter().map(to_outgoing).collect();
        let author = Author { member: from.0, incarnation };
        proposer::propose(core, author, commands, &proposer)
            .map_err(|error| Status::unavailable(error.to_string()))?;
    }
    Ok(())
}
