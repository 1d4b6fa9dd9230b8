//! TLS 1.2 and 1.3 for a listener, with a certificate that can be reloaded at run time (`base::reload`).

use std::{
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::{NoClientAuth, danger::ClientCertVerifier},
};
use tokio_rustls::TlsAcceptor;

use crate::{
    Error,
    base::{
        certificates::{Validity, ValidityInUse, read_certificates, read_key},
        reload::ReloadJob,
    },
};

/// The parts of a listener's TLS that never change.
#[derive(Debug)]
pub(crate) struct Profile {
    /// The certificate's name in messages.
    pub(crate) name: &'static str,
    pub(crate) protocol: &'static [u8],
    pub(crate) clients: Arc<dyn ClientCertVerifier>,
}

/// A listener's current TLS configuration.
#[derive(Debug)]
pub(crate) struct Tls {
    profile: Profile,
    certificate: PathBuf,
    key: PathBuf,
    config: RwLock<Arc<ServerConfig>>,
    validity: ValidityInUse,
}

impl Tls {
    /// Reads both files for the REST API, whose clients authenticate with tokens.
    ///
    /// # Errors
    /// Fails if a file is missing, or the key does not match the certificate.
    pub(crate) fn load(certificate: &Path, key: &Path) -> Result<Arc<Self>, Error> {
        Self::load_for(
            Profile { name: "API certificate", protocol: b"http/1.1", clients: Arc::new(NoClientAuth) },
            certificate,
            key,
        )
    }

    /// As [`Self::load`], for another listener.
    pub(crate) fn load_for(profile: Profile, certificate: &Path, key: &Path) -> Result<Arc<Self>, Error> {
        let (config, validity) = read(&profile, certificate, key)?;
        let config = RwLock::new(config);
        let validity = ValidityInUse::new(certificate, validity);
        Ok(Arc::new(Self {
            profile,
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            config,
            validity,
        }))
    }

    /// Returns the job that reloads both files for new connections.
    pub(crate) fn reload_job(self: Arc<Self>, interval: Duration) -> ReloadJob {
        ReloadJob::new(
            self.profile.name,
            vec![self.certificate.clone(), self.key.clone()],
            interval,
            move || {
                let (config, validity) = read(&self.profile, &self.certificate, &self.key)?;
                self.validity.check_replacement(&self.certificate, validity)?;
                let tls = Arc::clone(&self);
                Ok(move || {
                    *tls.config.write().unwrap_or_else(PoisonError::into_inner) = config;
                    tls.validity.set(validity);
                })
            },
        )
    }

    /// Returns an acceptor with the current certificate.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner)))
    }
}

fn read(profile: &Profile, certificate: &Path, key: &Path) -> Result<(Arc<ServerConfig>, Validity), Error> {
    let invalid = |path: &Path, reason: &dyn std::fmt::Display| {
        Error::Certificates(format!("{}: {reason}", path.display()))
    };
    let pem = read_certificates(certificate)?;
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|error| invalid(certificate, &error))?;
    let validity = Validity::of_file(certificate, &pem)?;
    let pem = read_key(key)?;
    let secret = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| invalid(key, &error))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder
        .map_err(|error| invalid(certificate, &error))?
        .with_client_cert_verifier(Arc::clone(&profile.clients))
        .with_single_cert(chain, secret)
        .map_err(|error| invalid(certificate, &error))?;
    config.alpn_protocols = vec![profile.protocol.to_vec()];
    Ok((Arc::new(config), validity))
}

#[cfg(test)]
mod tests {
    use certificates::{CertificateAuthority, Request};
    use raft::platform::{OsWallClock, WallClock as _};

    use super::*;

    fn write(authority: &CertificateAuthority, certificate: &Path, key: &Path, now_ms: u64) {
        let request = Request {
            name: "rest.example".to_owned(),
            names: vec!["rest.example".to_owned()],
            now_ms,
            valid: Duration::from_secs(3600),
        };
        let issued = authority.issue(&request).unwrap();
        std::fs::write(certificate, issued.certificate_pem).unwrap();
        std::fs::write(key, issued.key.pem()).unwrap();
    }

    #[test]
    fn complete_pair_is_reloaded_and_partial_pair_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let certificate = directory.path().join("tls.crt");
        let key = directory.path().join("tls.key");
        let now_ms = OsWallClock.now_ms();
        let day_ms = 24 * 3600 * 1000;
        let authority = CertificateAuthority::new("test", now_ms - day_ms).unwrap();
        assert!(Tls::load(&certificate, &key).unwrap_err().to_string().contains("tls.crt: No such file"));
        write(&authority, &certificate, &key, now_ms);
        let tls = Tls::load(&certificate, &key).unwrap();
        let shown = |tls: &Tls| Arc::as_ptr(&tls.config.read().unwrap());
        let first = shown(&tls);
        let job = Arc::clone(&tls).reload_job(Duration::ZERO);
        let reload = || job.prepare().map(|apply| apply());
        write(&authority, &certificate, &key, now_ms);
        reload().unwrap();
        let second = shown(&tls);
        assert_ne!(first, second);
        // A certificate beside the key of another one.
        write(&authority, &certificate, &directory.path().join("other.key"), now_ms);
        assert!(reload().is_err());
        write(&authority, &certificate, &key, now_ms - day_ms);
        assert!(reload().unwrap_err().to_string().contains("tls.crt expired at"));
        assert_eq!(shown(&tls), second, "what was in use stays");
        std::fs::write(&certificate, "nothing").unwrap();
        assert!(reload().unwrap_err().to_string().contains("there is no certificate in it"));
    }
}
