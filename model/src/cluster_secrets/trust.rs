//! Keystone trusts, which let a cluster call the cloud's APIs on behalf of a user.
//!
//! A request carries a [`Trustor`]: the user's token and the trustee's future password. Both are encrypted
//! and chosen before the command is proposed, so every owner creates the same trustee. The entry that records
//! the trust, or otherwise ends the operation, wipes them from the state; the log keeps them, encrypted,
//! until it is purged.
//!
//! Trustees alternate between two names. The active credentials thus stay valid until the nodes have the new
//! ones, and the leftovers of a failed attempt have a known name: the next attempt adopts them, or the final
//! cleanup deletes them.

use prost::Message;

use super::{ClusterSecrets, Encrypted};
use crate::id::ClusterId;

/// The field name under which a trustor's token is encrypted.
pub const TOKEN: &str = "trust.token";

/// The field name under which a trustee's password is encrypted.
pub const PASSWORD: &str = "trust.password";

/// The credentials for creating a trust. An empty value means that a trust was needed but not created.
#[derive(Clone, PartialEq, Message)]
pub struct Trustor {
    /// The requesting user's token.
    #[prost(message, required, tag = "1")]
    pub token: Encrypted,
    /// The password for the new trustee.
    #[prost(message, required, tag = "2")]
    pub password: Encrypted,
}

impl Trustor {
    /// Returns whether both secrets are wiped.
    pub fn wiped(&self) -> bool {
        self.token.bytes.is_empty() && self.password.bytes.is_empty()
    }
}

/// A Keystone trust that was delegated to a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Trust {
    /// The index of the trustee's name: 0 or 1.
    #[prost(uint32, tag = "1")]
    pub turn: u32,
    /// Keystone's ID of the trustee.
    #[prost(string, tag = "2")]
    pub trustee_user_id: String,
    /// Keystone's ID of the trust.
    #[prost(string, tag = "3")]
    pub trust_id: String,
    /// The trustee's password.
    #[prost(message, required, tag = "4")]
    pub password: Encrypted,
}

/// A trust that is not created until an add-on needs it. The driver's user then creates it without a
/// requester's token, which a fleet upgrade does not have.
#[derive(Clone, PartialEq, Message)]
pub struct DeferredTrust {
    /// The password for its trustee.
    #[prost(message, required, tag = "1")]
    pub password: Encrypted,
    /// The optional roles that the cluster's user had.
    #[prost(string, repeated, tag = "2")]
    pub optional_roles: Vec<String>,
}

/// Returns the name of a cluster's trustee.
pub fn trustee(cluster: ClusterId, turn: u32) -> String {
    format!("jeroboam-{cluster}-{turn}")
}

/// Whether a user's name is that of some cluster's trustee.
pub fn is_trustee(name: &str) -> bool {
    let cluster = name.strip_prefix("jeroboam-").and_then(|rest| rest.rsplit_once('-'));
    cluster.is_some_and(|(cluster, _)| uuid::Uuid::try_parse(cluster).is_ok())
}

impl ClusterSecrets {
    /// Returns the turn of the next trustee, which differs from that of the active one.
    pub fn next_turn(&self) -> u32 {
        u32::from(self.trust.as_ref().is_some_and(|trust| trust.turn == 0))
    }
    /// Whether this is one of the cluster's present or recent trusts.
    pub fn has_trust(&self, id: &str) -> bool {
        self.trust
            .iter()
            .chain(&self.pending_trust)
            .map(|trust| &trust.trust_id)
            .chain(&self.former_trust_ids)
            .any(|known| known == id)
    }
    /// Returns the most recently created trust.
    pub fn last_trust(&self) -> Option<&Trust> {
        self.pending_trust.as_ref().or(self.trust.as_ref())
    }
}
