//! A member's addresses, and openraft's node type.

/// A member's advertised addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// `host:port` on which other members reach it.
    pub peer: String,
    /// `host:port` or URL on which clients reach its REST API.
    pub api: String,
    /// A display name.
    pub name: String,
}

/// A member in the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) addresses: Addresses,
    /// Its removal has begun. This is in the log, so that the next leader can finish the removal.
    pub(crate) leaving: bool,
}

impl From<Addresses> for Node {
    fn from(addresses: Addresses) -> Self {
        Self { addresses, leaving: false }
    }
}
