//! A member's addresses, which are openraft's node type.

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
