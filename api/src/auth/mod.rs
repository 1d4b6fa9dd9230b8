//! Authentication and authorization.
//!
//! [`Identity`] turns a token into a [`Caller`], and `policy` decides what a caller may do. Identity headers
//! (`X-Project-Id`, `X-Roles`, `X-Identity-Status`, …) are never read: only the token counts.

mod caller;
mod keystone;
pub mod policy;
mod token;

use std::sync::Arc;

pub use caller::Caller;
pub use keystone::{Keystone, Settings as KeystoneSettings};
pub use policy::Policy;
pub(crate) use policy::Target;
pub use token::{Error, Tokens};

/// The identity service is unavailable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the identity service is unavailable: {0}")]
pub(crate) struct Unavailable(pub(crate) String);

/// The source of caller identities.
#[derive(Clone, Debug)]
pub enum Identity {
    /// A static token file: the built-in default.
    Tokens(Arc<Tokens>),
    /// Keystone.
    Keystone(Arc<Keystone>),
}

impl Identity {
    /// Returns the caller for a token, or `None` if it is invalid.
    pub(crate) async fn caller(&self, token: &str) -> Result<Option<Arc<Caller>>, Unavailable> {
        match self {
            Self::Tokens(tokens) => Ok(tokens.caller(token)),
            Self::Keystone(keystone) => keystone.caller(token).await,
        }
    }

    /// Whether the token is known locally, so that checking it is cheap.
    pub(crate) fn knows(&self, token: &str) -> bool {
        match self {
            Self::Tokens(_) => true,
            Self::Keystone(keystone) => keystone.knows(token),
        }
    }

    /// Whether the project exists. A token file has no projects and accepts any.
    pub(crate) async fn has_project(&self, id: &str) -> Result<bool, Unavailable> {
        match self {
            Self::Tokens(_) => Ok(true),
            Self::Keystone(keystone) => keystone.has_project(id).await,
        }
    }
}
