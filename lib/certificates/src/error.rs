//! Errors of this crate.

/// A failure to parse, create or sign a certificate.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The text is not a certificate in PEM.
    #[error("invalid PEM certificate: {0}")]
    Certificate(String),
    /// The text is not a private key in PEM.
    #[error("invalid PEM private key")]
    Key(#[source] rcgen::Error),
    /// The certificate's basic constraints or key usage do not allow signing.
    #[error("the certificate of {name} is not a CA certificate, so it cannot sign certificates")]
    NotCa {
        /// The certificate's subject.
        name: String,
    },
    /// The private key does not match the certificate.
    #[error("the private key does not match the certificate of {name}")]
    Mismatch {
        /// The certificate's subject.
        name: String,
    },
    /// A name is empty, or neither a DNS name nor an IP address.
    #[error("invalid certificate name {0:?}: expected a DNS name or an IP address")]
    Name(String),
    /// The CA certificate has expired or is not valid yet.
    #[error("the CA certificate of {name} has expired or is not valid yet")]
    CaNotValid {
        /// The CA's subject.
        name: String,
    },
    /// The signing request is malformed or asks for something unsupported.
    #[error("invalid certificate signing request: {0}")]
    Request(String),
    /// A time that certificates cannot express.
    #[error("Unix time {0} ms is out of range for a certificate")]
    Time(u64),
    /// The cryptographic library failed.
    #[error("failed to create or sign a certificate")]
    Library(#[source] rcgen::Error),
}
