//! TLS for the REST API, with a certificate that can be reloaded at run time ([`crate::reload`]).
//!
//! It offers TLS 1.2 and 1.3 with HTTP/1.1. Clients authenticate with tokens, so no client certificate is requested.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
};

use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use tokio_rustls::TlsAcceptor;

use crate::{
    Error,
    certificates::{read_certificates, read_key},
};

/// The REST API's current TLS configuration.
#[derive(Debug)]
pub(crate) struct Tls {
    certificate: PathBuf,
    key: PathBuf,
    config: RwLock<Arc<ServerConfig>>,
}

impl Tls {
    /// Reads both files.
    ///
    /// # Errors
    /// Fails if a file is missing, or the key does not match the certificate.
    pub(crate) fn load(certificate: &Path, key: &Path) -> Result<Arc<Self>, Error> {
        let config = RwLock::new(read(certificate, key)?);
        Ok(Arc::new(Self { certificate: certificate.to_owned(), key: key.to_owned(), config }))
    }

    /// Reloads both files for new connections.
    ///
    /// # Errors
    /// Fails like [`Tls::load`], and then keeps the previous certificate.
    pub(crate) fn reload(&self) -> Result<(), Error> {
        let config = read(&self.certificate, &self.key)?;
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = config;
        Ok(())
    }

    /// Returns the paths of the certificate and the key.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        vec![self.certificate.clone(), self.key.clone()]
    }

    /// Returns an acceptor with the current certificate.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner)))
    }
}

fn read(certificate: &Path, key: &Path) -> Result<Arc<ServerConfig>, Error> {
    let invalid = |path: &Path, reason: &dyn std::fmt::Display| Error::Certificates(format!("{}: {reason}", path.display()));
    let pem = read_certificates(certificate)?;
    let chain: Vec<CertificateDer<'static>> =
        CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(|error| invalid(certificate, &error))?;
    let pem = read_key(key)?;
    let secret = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| invalid(key, &error))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder
        .map_err(|error| invalid(certificate, &error))?
        .with_no_client_auth()
        .with_single_cert(chain, secret)
        .map_err(|error| invalid(certificate, &error))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use certificates::{CertificateAuthority, Request};

    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;

    fn write(authority: &CertificateAuthority, certificate: &Path, key: &Path) {
        let request = Request {
            name: "rest.example".to_owned(),
            names: vec!["rest.example".to_owned()],
            now_ms: NOW_MS,
            valid: Duration::from_secs(3600),
        };
        let issued = authority.issue(&request).unwrap();
        std::fs::write(certificate, issued.certificate_pem).unwrap();
        std::fs::write(key, issued.key.pem()).unwrap();
    }

    #[test]
    fn complete_pair_is_reloaded_and_partial_pair_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let (certificate, key) = (directory.path().join("tls.crt"), directory.path().join("tls.key"));
        let authority = CertificateAuthority::new("test", NOW_MS).unwrap();
        assert!(Tls::load(&certificate, &key).unwrap_err().to_string().contains("tls.crt: No such file"));
        write(&authority, &certificate, &key);
        let tls = Tls::load(&certificate, &key).unwrap();
        let shown = |tls: &Tls| Arc::as_ptr(&tls.config.read().unwrap());
        let first = shown(&tls);
        write(&authority, &certificate, &key);
        tls.reload().unwrap();
        let second = shown(&tls);
        assert_ne!(first, second);
        // A certificate beside the key of another one.
        write(&authority, &certificate, &directory.path().join("other.key"));
        assert!(tls.reload().is_err());
        assert_eq!(shown(&tls), second, "what was in use stays");
        std::fs::write(&certificate, "nothing").unwrap();
        assert!(tls.reload().unwrap_err().to_string().contains("there is no certificate in it"));
    }
}
