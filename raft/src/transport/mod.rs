//! gRPC transport between members.
//!
//! Uses tonic over the platform's connectors and listeners. Every method is a bidirectional stream of byte
//! messages, defined in [`wire`]. A member keeps separate connections to each peer for replication,
//! heartbeats, snapshots, reads and all other traffic, so that none delays another.
//!
//! The headers of every request name the Raft group, the sender and the recipient. A mismatch is rejected
//! before the body is read. This also fences the old members of a group that was recovered under a new id.

pub(crate) mod calls;
mod client;
mod connect;
pub mod handler;
mod network;
pub(crate) mod poll;
mod raft_server;
pub(crate) mod raw;
mod rpc_stream;
mod server;
mod snapshot;
pub(crate) mod state;
pub mod tls;
pub(crate) mod wire;

pub(crate) use client::{CallError, Destination, Occupant, Peers, PeersParts, Purpose};
pub(crate) use network::Network;
pub(crate) use rpc_stream::RpcStream;
pub(crate) use server::{PeerServer, accept};

/// gRPC method paths.
pub(crate) mod method {
    /// Replication: a stream of appends and their responses.
    pub(crate) const APPEND_STREAM: &str = "/jeroboam.peer.v1.Raft/AppendStream";
    /// One append: heartbeats.
    pub(crate) const APPEND: &str = "/jeroboam.peer.v1.Raft/Append";
    /// A request for a vote.
    pub(crate) const VOTE: &str = "/jeroboam.peer.v1.Raft/Vote";
    /// A pre-vote, which asks whether a vote would be granted.
    pub(crate) const PRE_VOTE: &str = "/jeroboam.peer.v1.Raft/PreVote";
    /// A leadership transfer to the receiver.
    pub(crate) const TRANSFER: &str = "/jeroboam.peer.v1.Raft/Transfer";
    /// A snapshot, in parts.
    pub(crate) const SNAPSHOT: &str = "/jeroboam.peer.v1.Raft/Snapshot";
    /// The state digest at a checkpoint.
    pub(crate) const DIGEST: &str = "/jeroboam.peer.v1.Front/Digest";
    /// A follower's writes.
    pub(crate) const FORWARD: &str = "/jeroboam.peer.v1.Front/Forward";
    /// Read-index rounds for a follower's reads, one request at a time.
    pub(crate) const READ_INDEX: &str = "/jeroboam.peer.v1.Front/ReadIndex";
    /// A membership change, sent to the leader.
    pub(crate) const CHANGE: &str = "/jeroboam.peer.v1.Front/Change";
    /// A new member's join request.
    pub(crate) const JOIN: &str = "/jeroboam.peer.v1.Front/Join";
    /// A unary application call.
    pub(crate) const CALL: &str = "/jeroboam.peer.v1.Front/Call";
    /// A server-streaming application call.
    pub(crate) const CALL_STREAM: &str = "/jeroboam.peer.v1.Front/CallStream";
}
