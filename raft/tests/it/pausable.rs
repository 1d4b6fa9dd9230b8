//! A network that can hold back all traffic without losing any. This simulates a paused machine: when it
//! resumes, the responses to all its earlier requests arrive at once.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
};

use raft::platform::{BoxedIo, Listener, Network, Tcp};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Controls all connections of one member. Clones share the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct PausableNetwork(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Incoming traffic is held back.
    deaf: bool,
    /// Outgoing traffic is held back.
    mute: bool,
    /// Connections to these addresses are exempt.
    free: Vec<String>,
    waiting: Vec<Waker>,
}

impl PausableNetwork {
    /// Holds back incoming traffic.
    pub(crate) fn deafen(&self) {
        self.0.lock().unwrap().deaf = true;
    }

    /// Holds back outgoing traffic.
    pub(crate) fn mute(&self) {
        self.0.lock().unwrap().mute = true;
    }

    /// Releases all traffic.
    pub(crate) fn open(&self) {
        self.change(|state| *state = State::default());
    }

    /// Releases this member's connections to one address.
    pub(crate) fn open_to(&self, address: &str) {
        self.change(|state| state.free.push(address.to_owned()));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let waiting = {
            let mut state = self.0.lock().unwrap();
            let waiting = std::mem::take(&mut state.waiting);
            change(&mut state);
            waiting
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    fn pass(&self, to: &str, context: &Context<'_>, held: fn(&State) -> bool) -> Poll<()> {
        let mut state = self.0.lock().unwrap();
        if held(&state) && !state.free.iter().any(|free| free == to) {
            state.waiting.push(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}

struct PausableStream {
    io: BoxedIo,
    /// The dialed address; absent for an accepted connection.
    to: String,
    valve: PausableNetwork,
}

impl AsyncRead for PausableStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        std::task::ready!(self.valve.pass(&self.to, context, |state| state.deaf));
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

impl AsyncWrite for PausableStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        std::task::ready!(self.valve.pass(&self.to, context, |state| state.mute));
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

struct PausableListener {
    listener: Box<dyn Listener>,
    valve: PausableNetwork,
}

#[async_trait::async_trait]
impl Listener for PausableListener {
    async fn accept(&mut self) -> io::Result<(BoxedIo, String)> {
        let (io, from) = self.listener.accept().await?;
        Ok((Box::new(PausableStream { io, to: String::new(), valve: self.valve.clone() }), from))
    }

    fn local(&self) -> String {
        self.listener.local()
    }
}

#[async_trait::async_trait]
impl Network for PausableNetwork {
    async fn connect(&self, address: &str) -> io::Result<BoxedIo> {
        let io = Tcp.connect(address).await?;
        Ok(Box::new(PausableStream { io, to: address.to_owned(), valve: self.clone() }))
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        let listener = Tcp.listen(address).await?;
        Ok(Box::new(PausableListener { listener, valve: self.clone() }))
    }
}
