//! A client connection with a write timeout and request framing checks.
//!
//! A client that never reads its response would pin the response in memory, so a stalled write closes the connection. Incoming bytes pass
//! through [`crate::framing`].

use std::{
    future::Future,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use api::Framing;
use raft::platform::BoxedIo;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Sleep,
};

use crate::framing::Scanner;

/// A client's byte stream.
pub(crate) struct ClientStream {
    io: BoxedIo,
    scan: Scanner,
    /// The longest time that a write may make no progress.
    write_timeout: Duration,
    /// The timer of the currently stalled write.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl ClientStream {
    pub(crate) fn new(io: BoxedIo, write_timeout: Duration, framing: Framing) -> Self {
        Self { io, scan: Scanner::new(framing), write_timeout, stalled: None }
    }

    /// Passes on the result of a write, or fails once writes have stalled for too long.
    fn check_stall<T>(&mut self, polled: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.stalled = None;
            return polled;
        }
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.write_timeout)));
        ready!(stalled.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "write timed out: the client is not reading the response")))
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(context, buffer);
        if let Some(new) = buffer.filled().get(before..).filter(|new| !new.is_empty()) {
            self.scan.read(new);
        }
        polled
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write(context, bytes);
        self.check_stall(polled, context)
    }
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_flush(context);
        self.check_stall(polled, context)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_shutdown(context);
        self.check_stall(polled, context)
    }
    fn poll_write_vectored(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write_vectored(context, bytes);
        self.check_stall(polled, context)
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

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn client(room: usize) -> (tokio::io::DuplexStream, ClientStream) {
        let (there, here) = tokio::io::duplex(room);
        (there, ClientStream::new(Box::new(here), TIMEOUT, Framing::default()))
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_stops_reading_is_dropped() {
        let (_deaf, mut stream) = client(8);
        let ended = timeout(TIMEOUT * 2, stream.write_all(&[0; 64])).await.expect("it does not wait for ever");
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_is_kept() {
        let (mut there, mut stream) = client(8);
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
