//! A client connection with a write timeout, bounded buffers and request framing checks.
//!
//! A client that never reads its response would pin the response in memory, so a stalled write closes the
//! connection. Incoming bytes pass through [`super::framing`], in pieces that keep hyper's read buffer small.
//! Only a large head makes it grow, which needs a permit.

use std::{
    future::Future,
    io,
    mem::MaybeUninit,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use api::Framing;
use futures::future::{MaybeDone, maybe_done};
use raft::platform::{BoxedFuture, BoxedIo};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::OwnedSemaphorePermit,
    time::Sleep,
};

use crate::listeners::{connections::Slot, framing::Scanner};

/// The largest read, and the largest head without a permit. hyper doubles its buffer after each read that
/// fills its first 8 KiB.
const READ_MAX: usize = (8 << 10) - 1;

/// A client's byte stream.
pub(crate) struct ClientStream {
    io: BoxedIo,
    scan: Scanner,
    slot: Arc<Slot>,
    /// The wait for the permit for large heads, and then the permit. It is kept, because hyper keeps its
    /// buffer.
    large_head: Option<MaybeDone<BoxedFuture<'static, OwnedSemaphorePermit>>>,
    /// The longest time that a write may make no progress.
    write_timeout: Duration,
    /// The timer of the currently stalled write.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl ClientStream {
    pub(crate) fn new(io: BoxedIo, write_timeout: Duration, framing: Framing, slot: Arc<Slot>) -> Self {
        Self { io, scan: Scanner::new(framing), slot, large_head: None, write_timeout, stalled: None }
    }

    pub(crate) fn into_inner(self) -> BoxedIo {
        self.io
    }

    /// Returns the underlying stream if the client may still be sending a request.
    pub(crate) fn into_unfinished(self) -> Option<BoxedIo> {
        self.scan.is_mid_request().then_some(self.io)
    }

    /// Returns how many bytes may be read now.
    fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<usize> {
        let room = READ_MAX.saturating_sub(self.scan.head_bytes());
        if room > 0 {
            return Poll::Ready(room);
        }
        let permit =
            self.large_head.get_or_insert_with(|| maybe_done(Box::pin(Arc::clone(&self.slot).large_head())));
        Pin::new(permit).poll(context).map(|()| READ_MAX)
    }

    /// [`Self::check_stall`] for a write of data, which counts as progress.
    fn check_write(
        &mut self,
        polled: Poll<io::Result<usize>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if polled.is_ready() {
            self.slot.note_progress();
        }
        self.check_stall(polled, context)
    }

    /// Passes on the result of a write, or fails once writes have stalled for too long.
    fn check_stall<T>(
        &mut self,
        polled: Poll<io::Result<T>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.stalled = None;
            return polled;
        }
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.write_timeout)));
        ready!(stalled.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "write timed out: the client is not reading the response",
        )))
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = ready!(self.poll_room(context)).min(buffer.remaining());
        let mut bytes = [MaybeUninit::uninit(); READ_MAX];
        let mut piece = ReadBuf::uninit(&mut bytes[..room]);
        ready!(Pin::new(&mut self.io).poll_read(context, &mut piece))?;
        self.scan.read(piece.filled());
        buffer.put_slice(piece.filled());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write(context, bytes);
        self.check_write(polled, context)
    }
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_flush(context);
        self.check_stall(polled, context)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_shutdown(context);
        self.check_stall(polled, context)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write_vectored(context, bytes);
        self.check_write(polled, context)
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        time::timeout,
    };

    use super::*;
    use crate::listeners::connections::Connections;

    const TIMEOUT: Duration = Duration::from_secs(30);

    async fn client_of(
        connections: &Arc<Connections>,
        room: usize,
    ) -> (tokio::io::DuplexStream, ClientStream) {
        let (there, here) = tokio::io::duplex(room);
        (
            there,
            ClientStream::new(
                Box::new(here),
                TIMEOUT,
                Framing::default(),
                Arc::new(connections.admit().await),
            ),
        )
    }

    async fn client(room: usize) -> (tokio::io::DuplexStream, ClientStream) {
        client_of(&Arc::new(Connections::with_sizes(1, 1)), room).await
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_large_head_waits_for_a_permit() {
        let connections = Arc::new(Connections::with_sizes(3, 1));
        let long = "x".repeat(2 * READ_MAX);
        let head = format!("GET /{long}");
        let body = format!("PUT / HTTP/1.1\r\ncontent-length: {}\r\n\r\n{long}", long.len());
        let read = async |text: &str| {
            let (mut there, mut stream) = client_of(&connections, 1 << 20).await;
            there.write_all(text.as_bytes()).await.unwrap();
            (timeout(TIMEOUT, stream.read_exact(&mut vec![0; text.len()])).await.is_ok(), stream)
        };
        let first = read(&head).await;
        assert_eq!((first.0, read(&head).await.0, read(&body).await.0), (true, false, true));
        drop(first);
        assert!(read(&head).await.0);
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_stops_reading_is_dropped() {
        let (_deaf, mut stream) = client(8).await;
        let ended =
            timeout(TIMEOUT * 2, stream.write_all(&[0; 64])).await.expect("it does not wait for ever");
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_is_kept() {
        let (mut there, mut stream) = client(8).await;
        let slow = async {
            for _ in 0..16 {
                tokio::time::sleep(TIMEOUT / 2).await;
                let mut buffer = [0; 8];
                there.read_exact(&mut buffer).await.expect("it is open");
            }
        };
        let (written, ()) = tokio::join!(stream.write_all(&[0; 128]), slow);
        written.expect("it was taken");
    }
}
