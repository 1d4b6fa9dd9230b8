//! Outgoing connections to other members.
//!
//! Connections are opened lazily and reopened after a failure. A request on a broken connection fails
//! immediately. Every wait is bounded by the caller's deadline.

use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::Stream;
use http::{HeaderName, Uri, uri::PathAndQuery};
use model::MemberId;
use tonic::{
    Request, Status, Streaming,
    client::Grpc,
    metadata::{Ascii, MetadataKey, MetadataValue},
    transport::{Channel, Endpoint},
};
use uuid::Uuid;

use crate::{
    PeerTls,
    membership::removal_flag::Removal,
    platform::Platform,
    transport::{
        connect::{self, Target},
        method,
        raw::RawCodec,
        tls,
    },
    types::StoredMembership,
};

/// Headers of every request.
pub(crate) const CLUSTER: HeaderName = HeaderName::from_static("jeroboam-cluster");
pub(crate) const FROM: HeaderName = HeaderName::from_static("jeroboam-from");
pub(crate) const TO: HeaderName = HeaderName::from_static("jeroboam-to");
/// The founding id of the sender's Raft group, if the sender knows it.
pub(crate) const FOUNDING: HeaderName = HeaderName::from_static("jeroboam-founding");
/// The sender's peer address. Older releases omit it.
pub(crate) const ADDRESS: HeaderName = HeaderName::from_static("jeroboam-address");

/// The refusal of a request for another member. The id of the refusing member follows.
pub(crate) const WRONG_RECIPIENT: &str = "this is member ";
/// The same for a request from another Raft group, which the group's ID follows.
pub(crate) const WRONG_GROUP: &str = "this member belongs to Raft group ";

/// The process that listens at a peer address.
pub(crate) enum Occupant {
    Member(MemberId),
    OtherGroup(Uuid),
}

/// The traffic class. Each class has its own connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// Replication, votes, transfer.
    Log,
    /// Heartbeats.
    Heartbeat,
    /// Snapshots.
    Snapshot,
    /// The read-index rounds of a follower's readers.
    Read,
    /// Forwarded commands, calls, membership.
    General,
}

impl Purpose {
    /// Returns the silence after which a connection is pinged.
    const fn ping_interval(self) -> Duration {
        Duration::from_millis(match self {
            Self::Log | Self::Heartbeat | Self::Snapshot => 500,
            // Longer than the interval of `liveness::uplink`, whose responses then make pings of the leader
            // unnecessary.
            Self::Read | Self::General => 650,
        })
    }
}

/// A transport error.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// No response arrived in time.
    #[error("no response within {} ms", .0.as_millis())]
    Timeout(Duration),
    /// The connection failed, or the peer rejected the request.
    #[error("{0}")]
    Failed(String),
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        Self::Failed(format!("{}: {}", status.code(), status.message()))
    }
}

/// Open connections with the address each goes to.
type Open = BTreeMap<(MemberId, Purpose), (Arc<str>, Channel)>;

/// The connection pool.
#[derive(Debug)]
pub(crate) struct Peers {
    platform: Platform,
    tls: Option<PeerTls>,
    cluster: Uuid,
    founding: OnceLock<Uuid>,
    member: MemberId,
    advertised: String,
    connect_within: Duration,
    max_message: usize,
    open: Mutex<Open>,
    /// The addresses in the current membership.
    addresses: Mutex<BTreeMap<MemberId, Arc<str>>>,
    removal: Removal,
}

/// The target of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Destination<'a> {
    pub(crate) member: MemberId,
    pub(crate) address: &'a str,
    pub(crate) purpose: Purpose,
}

/// The arguments of [`Peers::new`].
#[derive(Debug)]
pub(crate) struct PeersParts {
    pub(crate) platform: Platform,
    pub(crate) tls: Option<PeerTls>,
    pub(crate) cluster: Uuid,
    pub(crate) member: MemberId,
    /// This member's peer address.
    pub(crate) advertised: String,
    pub(crate) connect_within: Duration,
    pub(crate) max_message: usize,
}

impl Peers {
    pub(crate) fn new(parts: PeersParts) -> Self {
        let PeersParts { platform, tls, cluster, member, advertised, connect_within, max_message } = parts;
        let removal = Removal::new(member);
        Self {
            platform,
            tls,
            cluster,
            founding: OnceLock::new(),
            member,
            advertised,
            connect_within,
            max_message,
            open: Mutex::default(),
            addresses: Mutex::default(),
            removal,
        }
    }

    /// The founding id of the Raft group ([`crate::store::rebootstrap`]). Set at start, if this member knows
    /// one.
    pub(crate) const fn founding(&self) -> &OnceLock<Uuid> {
        &self.founding
    }

    /// Finds out which member or Raft group listens at an address.
    pub(crate) async fn identify(&self, address: &str) -> Option<Occupant> {
        // No member has this id, so the certificate or the refusal names the right one.
        let nobody = MemberId(0);
        if self.tls.is_some() {
            let error = connect::open(self.target(nobody, address.into())).await.err()?;
            let (group, member) = tls::presented_member(&error)?;
            return Some(if group == self.cluster {
                Occupant::Member(member)
            } else {
                Occupant::OtherGroup(group)
            });
        }
        let to = Destination { member: nobody, address, purpose: Purpose::General };
        let refusal =
            self.unary(to, method::JOIN, Bytes::new(), self.connect_within).await.err()?.to_string();
        if let Some((_, group)) = refusal.rsplit_once(WRONG_GROUP) {
            return Some(Occupant::OtherGroup(group.parse().ok()?));
        }
        let (_, member) = refusal.rsplit_once(WRONG_RECIPIENT)?;
        Some(Occupant::Member(MemberId(member.parse().ok()?)))
    }

    fn target(&self, member: MemberId, address: Arc<str>) -> Target {
        let network = self.platform.network.clone();
        Target {
            network,
            tls: self.tls.clone(),
            cluster: self.cluster,
            member,
            address,
            within: self.connect_within,
        }
    }

    fn channel(&self, to: Destination<'_>) -> Result<Channel, CallError> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (to.member, to.purpose);
        if let Some((address, channel)) = open.get(&key)
            && &**address == to.address
        {
            return Ok(channel.clone());
        }
        let address: Arc<str> = to.address.into();
        let channel = self.connect(to.member, address.clone(), to.purpose)?;
        open.insert(key, (address, channel.clone()));
        Ok(channel)
    }

    fn connect(&self, member: MemberId, address: Arc<str>, purpose: Purpose) -> Result<Channel, CallError> {
        let authority = tls::certificate_name(self.cluster, member);
        let endpoint = Endpoint::from_shared(format!("http://{authority}"))
            .map_err(|error| CallError::Failed(error.to_string()))?
            .initial_stream_window_size(4 << 20)
            .initial_connection_window_size(16 << 20)
            .http2_keep_alive_interval(purpose.ping_interval())
            .keep_alive_timeout(Duration::from_secs(1))
            // Every pair of members has idle connections. Only those for votes must be known to work before
            // they are used.
            .keep_alive_while_idle(purpose == Purpose::Log);
        let target = self.target(member, address);
        // A connection's tasks run on the runtime that uses it, regardless of which caller opens it.
        let executor = if purpose == Purpose::Read { &self.platform.rest } else { &self.platform.raft };
        let _inside = executor.handle().enter();
        Ok(endpoint
            .connect_with_connector_lazy(tower::service_fn(move |_: Uri| connect::open(target.clone()))))
    }

    /// Takes the addresses of a new membership. openraft keeps its replication streams when only an address
    /// changes.
    pub(crate) fn set_addresses(&self, membership: &StoredMembership) {
        let addresses = membership
            .nodes()
            .map(|(id, node)| (MemberId(*id), node.addresses.peer.as_str().into()))
            .collect();
        *self.addresses.lock().unwrap_or_else(PoisonError::into_inner) = addresses;
    }

    pub(crate) fn address(&self, member: MemberId) -> Option<Arc<str>> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner).get(&member).cloned()
    }

    /// Drops the connections to a removed member.
    pub(crate) fn forget(&self, member: MemberId) {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).retain(|(to, _), _| *to != member);
    }

    fn with_headers<T>(&self, to: MemberId, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let headers = request.metadata_mut();
        let mut set = |name: &HeaderName, value: &str| {
            if let Ok(name) = MetadataKey::<Ascii>::from_bytes(name.as_str().as_bytes())
                && let Ok(value) = MetadataValue::try_from(value)
            {
                headers.insert(name, value);
            }
        };
        set(&CLUSTER, &self.cluster.to_string());
        set(&FROM, &self.member.to_string());
        set(&TO, &to.to_string());
        set(&ADDRESS, &self.advertised);
        if let Some(founding) = self.founding.get() {
            set(&FOUNDING, &founding.to_string());
        }
        request
    }

    /// Returns this member's removal flag.
    pub(crate) fn removal(&self) -> &Removal {
        &self.removal
    }

    /// Converts a gRPC result, and records it if the error says that this member was removed.
    fn observe<T>(&self, response: Result<T, Status>) -> Result<T, CallError> {
        response.inspect_err(|status| self.removal.observe(status)).map_err(CallError::from)
    }

    async fn grpc(&self, to: Destination<'_>) -> Result<Grpc<Channel>, CallError> {
        let mut grpc = Grpc::new(self.channel(to)?)
            .max_decoding_message_size(self.max_message)
            .max_encoding_message_size(self.max_message);
        grpc.ready().await.map_err(|error| CallError::Failed(error.to_string()))?;
        Ok(grpc)
    }

    /// Makes a unary call.
    pub(crate) async fn unary(
        &self,
        to: Destination<'_>,
        path: &'static str,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, CallError> {
        with_timeout(within, async {
            let mut grpc = self.grpc(to).await?;
            let request = self.with_headers(to.member, body);
            let response = grpc.unary(request, PathAndQuery::from_static(path), RawCodec).await;
            Ok(self.observe(response)?.into_inner())
        })
        .await
    }

    /// Makes a client-streaming call. `within` bounds the whole call.
    pub(crate) async fn client_streaming(
        &self,
        to: Destination<'_>,
        path: &'static str,
        messages: impl Stream<Item = Bytes> + Send + 'static,
        within: Duration,
    ) -> Result<Bytes, CallError> {
        with_timeout(within, async {
            let mut grpc = self.grpc(to).await?;
            let request = self.with_headers(to.member, messages);
            let response = grpc.client_streaming(request, PathAndQuery::from_static(path), RawCodec).await;
            Ok(self.observe(response)?.into_inner())
        })
        .await
    }

    /// Opens a bidirectional stream. `within` bounds only the opening.
    pub(crate) async fn stream(
        &self,
        to: Destination<'_>,
        path: &'static str,
        messages: impl Stream<Item = Bytes> + Send + 'static,
        within: Duration,
    ) -> Result<Streaming<Bytes>, CallError> {
        with_timeout(within, async {
            let mut grpc = self.grpc(to).await?;
            let request = self.with_headers(to.member, messages);
            let response = grpc.streaming(request, PathAndQuery::from_static(path), RawCodec).await;
            Ok(self.observe(response)?.into_inner())
        })
        .await
    }
}

async fn with_timeout<T>(
    within: Duration,
    work: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    tokio::time::timeout(within, work).await.unwrap_or(Err(CallError::Timeout(within)))
}
