//! Discards the rest of a request that was answered before it had been read.
//!
//! Closing a socket with unread input resets the connection. Most clients send their whole body before they
//! read, so they would see the reset instead of the 413, 429 or 503.

use std::{
    future::poll_fn,
    io,
    mem::MaybeUninit,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use raft::platform::BoxedIo;
use tokio::{
    io::{AsyncRead, ReadBuf},
    sync::Mutex,
    time::timeout,
};

/// A client that is silent for this long has stopped sending.
const SILENCE: Duration = Duration::from_secs(2);

/// The bytes discarded at once.
const READ_BYTES: usize = 64 << 10;

/// Discards input for all connections of a listener.
#[derive(Debug, Default)]
pub(crate) struct Linger {
    turn: Mutex<()>,
}

impl Linger {
    /// Reads until the client closes or falls silent, for at most `limit`.
    pub(crate) async fn drain(&self, mut io: BoxedIo, limit: Duration) {
        let draining = async {
            while let Ok(Ok(1..)) = timeout(SILENCE, poll_fn(|context| discard(&mut io, context))).await {
                // All refused requests together get the processor time of one task, so that they do not delay
                // the admitted ones.
                let _turn = self.turn.lock().await;
                tokio::task::yield_now().await;
            }
        };
        timeout(limit, draining).await.unwrap_or_default();
    }
}

/// The buffer is on the stack, so a waiting connection has none.
fn discard(io: &mut BoxedIo, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
    let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
    let mut buffer = ReadBuf::uninit(&mut bytes);
    Pin::new(io).poll_read(context, &mut buffer).map_ok(|()| buffer.filled().len())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_can_finish_its_body_but_not_send_forever() {
        let (mut client, server) = tokio::io::duplex(1024);
        let sending = async {
            client.write_all(&vec![0; 1 << 20]).await.unwrap();
            let mut late = 0;
            while client.write_all(b"x").await.is_ok() {
                late += 1;
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            late
        };
        let linger = Linger::default();
        let (late, ()) = tokio::join!(sending, linger.drain(Box::new(server), Duration::from_millis(9500)));
        assert_eq!(late, 10);
    }
}
