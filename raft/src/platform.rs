//! Injectable dependencies: wall clock, RNG, network and runtimes.
//!
//! Monotonic time is `tokio::time` everywhere, so a simulation can pause and advance it, and the disk is
//! `storage::Engine`. Production uses the implementations at the end of this file; a simulation supplies its
//! own. No other product code may open sockets, read the wall clock, generate random bytes or choose a
//! runtime.

use std::{
    fmt::Debug,
    future::Future,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpSocket,
    task::JoinHandle,
};

/// Runs work that may take more than a few milliseconds, such as a scan. The runtime's other tasks move to
/// another thread meanwhile. A runtime with a single thread, as in a simulation, waits for the work instead.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match tokio::runtime::Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(tokio::runtime::RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// A source of random bytes.
pub trait RandomSource: Debug + Send + Sync + 'static {
    /// Fills `bytes` with unpredictable (production) or seeded (simulation) bytes.
    fn fill(&self, bytes: &mut [u8]);

    /// Returns a random number.
    fn number(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// Returns a random (version 4) UUID.
    fn uuid(&self) -> uuid::Uuid {
        let mut bytes = [0; 16];
        self.fill(&mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }
}

/// The wall clock. For displayed timestamps and certificates, never for ordering, leases or deadlines.
pub trait WallClock: Debug + Send + Sync + 'static {
    /// Milliseconds since 1970-01-01T00:00:00Z.
    fn now_ms(&self) -> u64;
}

/// A byte stream in both directions.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// Any byte stream.
pub type BoxedIo = Box<dyn Io>;

/// Accepts connections.
#[async_trait::async_trait]
pub trait Listener: Send + 'static {
    /// Returns the next connection and a description of its origin.
    async fn accept(&mut self) -> io::Result<(BoxedIo, String)>;
    /// Returns the bound `host:port`, with the assigned port if 0 was requested.
    fn local(&self) -> String;
}

/// Connects and listens. Addresses are `host:port`.
#[async_trait::async_trait]
pub trait Network: Debug + Send + Sync + 'static {
    /// Opens a connection. The caller sets the deadline.
    async fn connect(&self, address: &str) -> io::Result<BoxedIo>;
    /// Listens on an address.
    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>>;
}

/// A handle to the tokio runtime on which tasks are spawned.
#[derive(Clone, Debug)]
pub struct Executor {
    handle: tokio::runtime::Handle,
}

impl Executor {
    /// Spawns tasks on the given runtime.
    pub const fn new(handle: tokio::runtime::Handle) -> Self {
        Self { handle }
    }

    /// Spawns tasks on the current runtime.
    ///
    /// # Errors
    /// Fails outside a tokio runtime.
    pub fn current() -> Result<Self, tokio::runtime::TryCurrentError> {
        tokio::runtime::Handle::try_current().map(Self::new)
    }

    /// Starts a task. The caller keeps the handle.
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.handle.spawn(future)
    }

    /// The runtime's handle.
    pub const fn handle(&self) -> &tokio::runtime::Handle {
        &self.handle
    }
}

/// The injectable dependencies of a member.
#[derive(Clone, Debug)]
pub struct Platform {
    /// Random bytes.
    pub rng: Arc<dyn RandomSource>,
    /// The wall clock.
    pub wall: Arc<dyn WallClock>,
    /// Sockets.
    pub network: Arc<dyn Network>,
    /// Raft's runtime. Nothing that computes or blocks for long may run here.
    pub raft: Executor,
    /// The application runtime, which also runs the handlers of most peer calls.
    pub rest: Executor,
}

impl Platform {
    /// Generates a version 7 UUID (RFC 9562) for a new object. Its timestamp prefix keeps objects that were
    /// created together adjacent in the state, near recently used rows. No logic may depend on the order of
    /// ids.
    pub fn id(&self) -> uuid::Uuid {
        let mut bytes = [0; 10];
        self.rng.fill(&mut bytes);
        uuid::Builder::from_unix_timestamp_millis(self.wall.now_ms(), &bytes).into_uuid()
    }
}

/// The operating system's random numbers.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsRandom;

impl RandomSource for OsRandom {
    fn fill(&self, bytes: &mut [u8]) {
        // The system call fails only on a broken machine. Zeroes, which every user of ids rejects, are then
        // better than a panic in a consensus task.
        if let Err(error) = getrandom::fill(bytes) {
            tracing::error!(%error, "failed to get random bytes from the operating system");
        }
    }
}

/// The machine's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsWallClock;

impl WallClock for OsWallClock {
    #[expect(clippy::disallowed_methods, reason = "the one place that reads the wall clock")]
    fn now_ms(&self) -> u64 {
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }
}

/// TCP of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

#[async_trait::async_trait]
impl Network for Tcp {
    async fn connect(&self, address: &str) -> io::Result<BoxedIo> {
        let stream = tokio::net::TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
        for address in tokio::net::lookup_host(address).await? {
            match bind(address) {
                Ok(listener) => return Ok(Box::new(TcpListener(listener))),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// Connections that may wait to be accepted. With the default of 128, one client's burst costs the others a
/// retransmission of a second.
const BACKLOG: u32 = 4_096;

fn bind(address: SocketAddr) -> io::Result<tokio::net::TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

struct TcpListener(tokio::net::TcpListener);

#[async_trait::async_trait]
impl Listener for TcpListener {
    async fn accept(&mut self) -> io::Result<(BoxedIo, String)> {
        let (stream, from) = self.0.accept().await?;
        stream.set_nodelay(true)?;
        Ok((Box::new(stream), from.to_string()))
    }

    fn local(&self) -> String {
        self.0.local_addr().map_or_else(|_| String::from("unknown"), |address| address.to_string())
    }
}

/// A boxed future.
pub type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct At(u64);

    impl WallClock for At {
        fn now_ms(&self) -> u64 {
            self.0
        }
    }

    #[tokio::test]
    async fn ids_are_time_ordered_and_unique() {
        let here = Executor::current().unwrap();
        let at = |ms| Platform {
            rng: Arc::new(OsRandom),
            wall: Arc::new(At(ms)),
            network: Arc::new(Tcp),
            raft: here.clone(),
            rest: here.clone(),
        };
        let one = at(7).id();
        let other = at(7).id();
        let later = at(8).id();
        assert_eq!((one.get_version_num(), one.as_bytes()[..6] == [0, 0, 0, 0, 0, 7]), (7, true));
        assert!(one != other && later > one && later > other);
    }
}
