//! Credentials for a cluster's endpoint. They are redacted in `Debug` and zeroized on drop.

use std::fmt;

use zeroize::Zeroize as _;

/// The registered port of Docker over TLS. The scheme `tcp://` alone does not tell whether TLS is used.
const DOCKER_TLS: &str = ":2376";

/// Returns whether the endpoint at `address` uses TLS.
pub fn uses_tls(address: &str) -> bool {
    address.starts_with("https://") || (address.starts_with("tcp://") && address.ends_with(DOCKER_TLS))
}

/// The CA and the client identity for an endpoint. Certificates and keys are PEM.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// The CA that must have signed the server's certificate; `None` uses the system's CAs.
    pub authority: Option<String>,
    /// The client's credentials.
    pub identity: Identity,
}

/// The credentials with which a member authenticates to an endpoint.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Identity {
    /// No authentication.
    #[default]
    Anonymous,
    /// A client certificate.
    Certificate {
        /// The certificate, optionally followed by its chain.
        certificate: String,
        /// The private key.
        key: String,
    },
    /// A bearer token.
    Token(String),
    /// HTTP basic authentication.
    Password {
        /// The user.
        user: String,
        /// The password.
        password: String,
    },
}

impl Identity {
    fn kind(&self) -> &'static str {
        match self {
            Self::Anonymous => "anonymous",
            Self::Certificate { .. } => "a certificate",
            Self::Token(_) => "a token",
            Self::Password { .. } => "a password",
        }
    }
}

impl Drop for Identity {
    fn drop(&mut self) {
        match self {
            Self::Anonymous => {}
            Self::Certificate { key, .. } => key.zeroize(),
            Self::Token(token) => token.zeroize(),
            Self::Password { password, .. } => password.zeroize(),
        }
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access")
            .field("authority", &self.authority.is_some())
            .field("identity", &self.identity)
            .finish()
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_secret_is_shown() {
        let password = Identity::Password { user: "planted".to_owned(), password: "planted".to_owned() };
        let certificate =
            Identity::Certificate { certificate: "planted".to_owned(), key: "planted".to_owned() };
        for identity in [Identity::Anonymous, Identity::Token("planted".to_owned()), password, certificate] {
            let shown = format!("{:?}", Access { authority: Some("planted".to_owned()), identity });
            assert!(!shown.contains("planted"), "{shown}");
        }
    }

    #[test]
    fn address_scheme_decides_tls() {
        for secured in
            ["https://10.0.0.5:6443", "https://host:1", "tcp://10.0.0.5:2376", "tcp://[fd00::1]:2376"]
        {
            assert!(uses_tls(secured), "{secured}");
        }
        for plain in
            ["http://10.0.0.5:8080", "http://host:2376", "tcp://10.0.0.5:2375", "unix:///run/docker.sock", ""]
        {
            assert!(!uses_tls(plain), "{plain}");
        }
    }
}
