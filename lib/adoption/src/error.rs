//! The reasons why a cluster that has passed its inspection cannot be described.

use crate::foreign::Invalid;

/// A cluster cannot be described. No variant quotes a secret.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An object cannot be parsed.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// An optional field, given as a JSON pointer, is needed.
    #[error("an object lacks the field {0}")]
    Lacks(&'static str),
    /// Another part is missing, or has a form that we do not support.
    #[error("{0}")]
    Refused(String),
    /// The description cannot be encoded.
    #[error("the description cannot be written")]
    Encoding(#[source] serde_json::Error),
}

impl Error {
    pub(crate) fn refused(reason: &str) -> Self {
        Self::Refused(reason.to_owned())
    }
}
