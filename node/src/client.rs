//! A client's connection as the listener watches it: does it take its answers, what do its bytes look like.
//!
//! One that asks and does not read the answer would hold the answer's memory; so a write that gets nowhere for a while ends the connection. The
//! bytes themselves go through [`crate::framing`].

use std::{
    future::Future,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use api::Framing;
use raft::seam::BoxedIo;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Sleep,
};

use crate::framing::Scan;

/// A watched byte stream.
pub(crate) struct Client {
    io: BoxedIo,
    scan: Scan,
    /// How long a write may get nowhere.
    patience: Duration,
    /// Runs while one does.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl Client {
    pub(crate) fn new(io: BoxedIo, patience: Duration, framing: Framing) -> Self {
        Self { io, scan: Scan::new(framing), patience, stalled: None }
    }

    /// What a write came to; an error if the client has taken nothing for too long.
    fn taken<T>(&mut self, polled: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.stalled = None;
            return polled;
        }
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(self.patience)));
        ready!(stalled.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not take its answer")))
    }
}

impl AsyncRead for Client {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(context, buffer);
        if let Some(new) = buffer.filled().get(before..).filter(|new| !new.is_empty()) {
            self.scan.read(new);
        }
        polled
    }
}

impl AsyncWrite for Client {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write(context, bytes);
        self.taken(polled, context)
    }
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_flush(context);
        self.taken(polled, context)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_shutdown(context);
        self.taken(polled, context)
    }
    fn poll_write_vectored(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write_vectored(context, bytes);
        self.taken(polled, context)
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

    const PATIENCE: Duration = Duration::from_secs(30);

    fn client(room: usize) -> (tokio::io::DuplexStream, Client) {
        let (there, here) = tokio::io::duplex(room);
        (there, Client::new(Box::new(here), PATIENCE, Framing::default()))
    }

    #[tokio::test(start_paused = true)]
    async fn who_does_not_take_an_answer_is_given_up() {
        let (_deaf, mut stream) = client(8);
        let ended = timeout(PATIENCE * 2, stream.write_all(&[0; 64])).await.expect("it does not wait for ever");
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn who_takes_it_slowly_is_not() {
        let (mut there, mut stream) = client(8);
        let slow = async {
            for _ in 0..16 {
                tokio::time::sleep(PATIENCE / 2).await;
                let mut taken = [0; 8];
                there.read_exact(&mut taken).await.expect("it is open");
            }
        };
        let (written, ()) = tokio::join!(stream.write_all(&[0; 128]), slow);
        written.expect("it was taken");
    }
}
