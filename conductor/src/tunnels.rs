//! The connections that the masters of private clusters have opened to this member, and their way to each
//! cluster's owner.
//!
//! A master opens `GET /v1/tunnel` with its cluster's secret, and upgrades it. While the connection is idle,
//! the member sends an empty line every `HEARTBEAT`. To use it, the member sends the line `open`; the master
//! connects to its API server, replies `ready`, and opens the next connection. All further bytes are TLS
//! between the owner and the API server.
//!
//! No record says which member has a connection. An owner without one asks the others in turn, and the
//! first that has one relays it.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use drivers_core::tunnel::{Dialer, Stream};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, sink, stream};
use model::{
    MemberId,
    id::ClusterId,
    ledger, member,
    peer::{TunnelRequest, method},
};
use prost::Message as _;
use raft::{ByteStream, Consistency, Handle, Refused, handle::SharedView, platform::BoxedIo};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, WriteHalf},
    time::{Instant, sleep, timeout},
};
use tokio_util::io::{CopyToBytes, ReaderStream, SinkWriter, StreamReader};

const HEARTBEAT: Duration = Duration::from_secs(20);
/// A master's reply, and the first item of a relayed stream.
const READY: &[u8] = b"ready\n";
/// The most idle connections of one cluster. Beyond it the oldest is closed, which is usually that of a
/// master that is gone.
const MAX_IDLE: usize = 8;
/// The time that a master has to reply.
const REPLY: Duration = Duration::from_secs(2);
/// The time limit of one call to another member.
const CALL: Duration = Duration::from_secs(5);
/// An owner starts no further round of questions after this time.
const SEARCH: Duration = Duration::from_secs(4);
const SEARCH_PAUSE: Duration = Duration::from_millis(200);

/// Identifies a relayed connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RelayKey {
    owner: MemberId,
    /// The owner's number for it.
    connection: u64,
}

type Writers = Mutex<BTreeMap<RelayKey, Arc<tokio::sync::Mutex<WriteHalf<BoxedIo>>>>>;

/// A member's tunnels.
#[derive(derive_more::Debug)]
#[debug("Tunnels(..)")]
pub struct Tunnels {
    handle: Handle,
    idle: Mutex<BTreeMap<ClusterId, Vec<BoxedIo>>>,
    /// The connections that are relayed.
    writers: Arc<Writers>,
}

/// Closes a relayed connection when its owner drops the stream.
struct Relayed {
    writers: Arc<Writers>,
    key: RelayKey,
}

impl Drop for Relayed {
    fn drop(&mut self) {
        lock(&self.writers).remove(&self.key);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn send(io: &mut (impl tokio::io::AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    io.write_all(bytes).await?;
    io.flush().await
}

/// Asks the master to connect to its API server.
async fn activate(io: &mut BoxedIo) -> io::Result<bool> {
    let mut reply = [0; READY.len()];
    send(io, b"open\n").await?;
    io.read_exact(&mut reply).await?;
    Ok(reply == READY)
}

impl Tunnels {
    pub(crate) fn new(handle: Handle) -> Self {
        Self { handle, idle: Mutex::default(), writers: Arc::default() }
    }

    async fn view(&self) -> io::Result<SharedView> {
        Ok(self.handle.read(Consistency::Stale, Instant::now() + CALL).await.map_err(io::Error::other)?.view)
    }

    /// Returns the cluster that a master's `CLUSTER.SECRET` opens. It costs one local read.
    pub async fn authenticate(&self, token: &str) -> Option<ClusterId> {
        let (cluster, secret) = token.split_once('.')?;
        let view = self.view().await.ok()?;
        let cluster = cluster.parse().ok()?;
        let row = ledger::row(&*view, cluster, ledger::TUNNEL).ok().flatten()?;
        (row.value == ledger::digest(secret).as_bytes()).then_some(row.cluster)
    }

    /// Keeps an authenticated and upgraded connection until an owner needs it.
    pub fn add(&self, cluster: ClusterId, io: BoxedIo) {
        let mut idle = lock(&self.idle);
        let own = idle.entry(cluster).or_default();
        own.push(io);
        own.drain(..own.len().saturating_sub(MAX_IDLE));
    }

    /// Sends heartbeats forever, and closes the connections that cannot take one.
    pub(crate) async fn keep_alive(&self) {
        loop {
            sleep(HEARTBEAT).await;
            let clusters = Vec::from_iter(lock(&self.idle).keys().copied());
            for cluster in clusters {
                // A fresh budget, so that only a full socket makes a write wait.
                tokio::task::yield_now().await;
                let mut idle = lock(&self.idle);
                let own = idle.entry(cluster).or_default();
                own.retain_mut(|io| matches!(send(io, b"\n").now_or_never(), Some(Ok(()))));
                if own.is_empty() {
                    idle.remove(&cluster);
                }
            }
        }
    }

    /// Returns the newest connection whose master replies.
    async fn take(&self, cluster: ClusterId) -> Option<BoxedIo> {
        for _ in 0..MAX_IDLE {
            let mut io = lock(&self.idle).get_mut(&cluster)?.pop()?;
            if matches!(timeout(REPLY, activate(&mut io)).await, Ok(Ok(true))) {
                return Some(io);
            }
        }
        None
    }

    /// Serves [`method::TUNNEL_OPEN`].
    pub(crate) async fn relay(
        &self,
        from: MemberId,
        request: TunnelRequest,
    ) -> Result<ByteStream<Refused>, Refused> {
        let io = self.take(request.cluster).await.ok_or_else(|| Refused::new("this member has no tunnel"))?;
        let (reader, writer) = tokio::io::split(io);
        let key = RelayKey { owner: from, connection: request.connection };
        let relayed = Relayed { writers: Arc::clone(&self.writers), key };
        lock(&self.writers).insert(key, Arc::new(writer.into()));
        let pass = move |read: io::Result<Bytes>| {
            let _kept = &relayed;
            read.map_err(|error| Refused::new(error.to_string()))
        };
        let ready = stream::iter([Ok(Bytes::from_static(READY))]);
        let received = ReaderStream::with_capacity(reader, 32 << 10).map(pass);
        Ok(ready.chain(received).boxed())
    }

    /// Serves [`method::TUNNEL_WRITE`].
    pub(crate) async fn write(&self, from: MemberId, request: TunnelRequest) -> Result<(), Refused> {
        let key = RelayKey { owner: from, connection: request.connection };
        let writer =
            lock(&self.writers).get(&key).cloned().ok_or_else(|| Refused::new("the tunnel is closed"))?;
        let sent = timeout(CALL, async { send(&mut *writer.lock().await, &request.data).await }).await;
        sent.map_err(io::Error::from)
            .flatten()
            .map_err(|error| Refused::new(format!("failed to write to a tunnel: {error}")))
    }

    async fn through(&self, member: MemberId, cluster: ClusterId) -> Option<Box<dyn Stream>> {
        let handle = self.handle.clone();
        let connection = self.handle.platform().rng.number();
        let request = move |data: &[u8]| {
            Bytes::from(TunnelRequest { cluster, connection, data: data.to_vec() }.encode_to_vec())
        };
        let mut received = handle
            .call_stream(member, method::TUNNEL_OPEN, request(&[]), Instant::now() + CALL)
            .await
            .ok()?;
        // A refusal arrives as the stream's first item.
        let first = timeout(CALL, received.next()).await;
        if !matches!(first, Ok(Some(Ok(first))) if first == READY) {
            return None;
        }
        let sent = sink::unfold(handle, move |handle, data: Bytes| async move {
            handle
                .call(member, method::TUNNEL_WRITE, request(&data), Instant::now() + CALL)
                .await
                .map_err(io::Error::other)?;
            Ok::<_, io::Error>(handle)
        });
        let reader = StreamReader::new(received.map_err(io::Error::other));
        Some(Box::new(tokio::io::join(reader, SinkWriter::new(CopyToBytes::new(Box::pin(sent))))))
    }
}

#[async_trait::async_trait]
impl Dialer for Tunnels {
    async fn dial(&self, cluster: ClusterId) -> io::Result<Box<dyn Stream>> {
        let end = Instant::now() + SEARCH;
        let members = member::query::all(&*self.view().await?).map_err(io::Error::other)?;
        let mut others = Vec::from_iter(members.iter().map(|member| MemberId(member.number)));
        others.retain(|member| *member != self.handle.member());
        // A member that does not respond must not delay every connection.
        let random = usize::try_from(self.handle.platform().rng.number()).unwrap_or_default();
        let first = random.checked_rem(others.len()).unwrap_or_default();
        others.rotate_left(first);
        while Instant::now() < end {
            if let Some(io) = self.take(cluster).await {
                return Ok(Box::new(io));
            }
            for member in &others {
                if let Some(io) = self.through(*member, cluster).await {
                    return Ok(io);
                }
            }
            sleep(SEARCH_PAUSE).await;
        }
        Err(io::Error::new(
            io::ErrorKind::NotConnected,
            "no master of this private cluster has a tunnel to a member",
        ))
    }
}
