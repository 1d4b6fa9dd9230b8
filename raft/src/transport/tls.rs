//! Mutual TLS between members.
//!
//! Every member has a certificate for `member-<id>.<group id>`, signed by the Raft group's peer CA. The
//! client checks that the server's name is that of the member it dialed, and the server checks that the
//! client's name is that of the claimed sender. The group id in the name rejects members of other groups,
//! including the one that this group was recovered from.

use std::{
    sync::{Arc, Mutex, PoisonError, RwLock},
    time::Duration,
};

use model::MemberId;
use rustls::{
    CertificateError, ClientConfig, RootCertStore, ServerConfig,
    client::{WebPkiServerVerifier, verify_server_name},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    server::{ParsedCertificate, WebPkiClientVerifier},
};
use tokio::time::Instant;
use uuid::Uuid;

/// Members redial several times a second, so a failed handshake is logged only this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A member's TLS client and server configuration. Clones share it, so replaced certificates take effect
/// everywhere.
#[derive(Clone, Debug)]
pub struct PeerTls {
    configs: Arc<RwLock<Configs>>,
    last_warning: Arc<Mutex<Option<Instant>>>,
}

#[derive(Clone, Debug)]
struct Configs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    certificate: Option<CertificateDer<'static>>,
}

/// The peer certificates or key are invalid.
#[derive(Debug, thiserror::Error)]
#[error("peer certificates: {0}")]
pub struct TlsError(String);

impl TlsError {
    fn from(error: impl std::fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// Returns the DNS name in a member's certificate.
pub fn certificate_name(cluster: Uuid, member: MemberId) -> String {
    format!("member-{member}.{cluster}")
}

impl PeerTls {
    /// Builds the configuration from the CA certificates, this member's certificate chain and its key.
    ///
    /// # Errors
    /// Fails if a certificate is invalid or the key does not match.
    pub fn new(
        ca: Vec<CertificateDer<'static>>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, TlsError> {
        let certificate = chain.first().cloned();
        let mut roots = RootCertStore::empty();
        for certificate in ca {
            roots.add(certificate).map_err(TlsError::from)?;
        }
        let roots = Arc::new(roots);
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .build()
            .map_err(TlsError::from)?;
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(TlsError::from)?
            .with_client_cert_verifier(clients)
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(TlsError::from)?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
            .build()
            .map_err(TlsError::from)?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(TlsError::from)?
            .with_webpki_verifier(servers)
            .with_client_auth_cert(chain, key)
            .map_err(TlsError::from)?;
        client.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self {
            configs: Arc::new(RwLock::new(Configs {
                client: Arc::new(client),
                server: Arc::new(server),
                certificate,
            })),
            last_warning: Arc::default(),
        })
    }

    /// Logs why a member's certificate was refused. Otherwise that member would only look unreachable.
    pub(crate) fn warn_of_refusal(&self, member: MemberId, error: &std::io::Error) {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
        let Some(cause @ rustls::Error::InvalidCertificate(_)) = cause else { return };
        // A probe dials a number that no member has, to learn the name from the refusal.
        if member == MemberId(0) {
            return;
        }
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *last = Some(Instant::now());
            drop(last);
            tracing::warn!(%member, %cause, "the TLS handshake with a member has failed");
        }
    }

    /// Builds the configuration from PEM data.
    ///
    /// # Errors
    /// Fails if a certificate or the key is missing or invalid, or if they do not match.
    pub fn from_pem(ca: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let certificates = |pem: &[u8], what: &str| -> Result<Vec<CertificateDer<'static>>, TlsError> {
            let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
            match found {
                Ok(found) if found.is_empty() => Err(TlsError(format!("no certificate in the {what} file"))),
                Ok(found) => Ok(found),
                Err(error) => Err(TlsError(format!("the {what} file is not PEM: {error}"))),
            }
        };
        let key =
            PrivateKeyDer::from_pem_slice(key).map_err(|error| TlsError(format!("the key file: {error}")))?;
        Self::new(certificates(ca, "CA")?, certificates(chain, "certificate")?, key)
    }

    /// Uses the certificates of `with` for new connections, here and in every clone.
    pub fn replace(&self, with: &Self) {
        let new = with.configs();
        *self.configs.write().unwrap_or_else(PoisonError::into_inner) = new;
    }

    /// Whether the certificate was issued for this member of this Raft group.
    pub fn is_issued_to(&self, cluster: Uuid, member: MemberId) -> bool {
        self.configs().certificate.is_some_and(|certificate| is_for(&certificate, cluster, member))
    }

    fn configs(&self) -> Configs {
        self.configs.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the current configuration for outgoing connections.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.configs().client
    }

    /// Returns the current configuration for incoming connections. It requires a client certificate from the
    /// CA.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.configs().server
    }
}

/// Returns a member's TLS server name.
pub(crate) fn server_name(cluster: Uuid, member: MemberId) -> Result<ServerName<'static>, TlsError> {
    ServerName::try_from(certificate_name(cluster, member)).map_err(TlsError::from)
}

/// Whether a certificate was issued for this member.
pub(crate) fn is_for(certificate: &CertificateDer<'_>, cluster: Uuid, member: MemberId) -> bool {
    let Ok(name) = server_name(cluster, member) else { return false };
    ParsedCertificate::try_from(certificate).is_ok_and(|parsed| verify_server_name(&parsed, &name).is_ok())
}

/// Returns the group and the member whose certificate a server presented, if the handshake failed only
/// because another member was expected.
pub(crate) fn presented_member(error: &std::io::Error) -> Option<(Uuid, MemberId)> {
    let rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) =
        error.get_ref()?.downcast_ref()?
    else {
        return None;
    };
    presented.iter().find_map(|name| {
        let (_, name) = name.split_once("member-")?;
        let (member, rest) = name.split_once('.')?;
        let group = rest.get(..uuid::fmt::Hyphenated::LENGTH)?;
        Some((group.parse().ok()?, MemberId(member.parse().ok()?)))
    })
}
