//! The certificate of the members' REST API.

use std::{path::Path, sync::Arc, time::Duration};

use certificates::{CertificateAuthority, Request};
use raft::platform::{OsWallClock, WallClock as _};
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier as _, verify_server_name},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
    sign::CertifiedKey,
};

use super::usage;
use crate::{
    Error,
    base::certificates::{Validity, read_certificates, read_key, renewal::load_api_ca},
};

/// The most that Apple's clients accept.
const VALID: Duration = Duration::from_secs(825 * 24 * 3600);

/// A certificate chain with its key, as PEM.
#[derive(derive_more::Debug)]
#[debug("TlsFiles(..)")]
pub(crate) struct TlsFiles {
    pub(super) chain: String,
    pub(super) key: input::Text,
    pub(super) authority: Option<String>,
}

impl TlsFiles {
    pub(crate) fn read(chain: &Path, key: &Path, authority: Option<&Path>) -> Result<Self, Error> {
        let read = || {
            let certificates = read_certificates(chain)?;
            Validity::of_file(chain, &certificates)?.require_current(chain)?;
            Ok(Self {
                chain: certificates,
                key: read_key(key)?,
                authority: authority.map(read_certificates).transpose()?,
            })
        };
        read().map_err(|error: Error| usage(error))
    }

    /// Checks that the key is the certificate's, and that the certificate is for this host and from the given
    /// CA.
    pub(super) fn check(&self, host: &str) -> Result<(), Error> {
        let parse = |pem: &str| Vec::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
        let check = || -> Result<(), Box<dyn std::error::Error>> {
            let provider = rustls::crypto::aws_lc_rs::default_provider();
            let name = ServerName::try_from(host)?;
            let certified = CertifiedKey::from_der(
                parse(&self.chain),
                PrivateKeyDer::from_pem_slice(self.key.as_bytes())?,
                &provider,
            )?;
            let (own, intermediates) = certified.cert.split_first().ok_or("there is no certificate")?;
            verify_server_name(&ParsedCertificate::try_from(own)?, &name)?;
            let Some(authority) = &self.authority else { return Ok(()) };
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(parse(authority));
            let verifier =
                WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::new(provider)).build()?;
            let verified = verifier.verify_server_cert(own, intermediates, &name, &[], UnixTime::now());
            Ok(verified
                .map(drop)
                .map_err(|error| format!("a client that trusts --tls-ca would report: {error}"))?)
        };
        check()
            .map_err(|error| usage(format!("--tls-certificate and --tls-key do not serve {host}: {error}")))
    }

    /// Returns the content of a file with both.
    pub(super) fn combined(&self) -> String {
        format!("{}\n{}\n", self.chain.trim_end(), self.key.trim_end())
    }
}

/// Returns the content of a file with a new CA's certificate and key.
pub(super) fn new_authority(host: &str) -> Result<String, Error> {
    let authority =
        CertificateAuthority::new(&format!("Jeroboam API CA for {host:.40}"), OsWallClock.now_ms())
            .map_err(invalid)?;
    Ok(format!("{}{}", authority.certificate_pem(), authority.key().pem()))
}

/// Returns the content of a file with a new certificate from that CA, and its key.
pub(super) fn issue(authority: &Path, host: &str) -> Result<String, Error> {
    let authority = load_api_ca(authority)?;
    let request = Request {
        name: "Jeroboam API".to_owned(),
        names: vec![host.to_owned()],
        now_ms: OsWallClock.now_ms(),
        valid: VALID,
    };
    let issued = authority.issue_server(&request).map_err(invalid)?;
    Ok(format!("{}{}", issued.certificate_pem, issued.key.pem()))
}

fn invalid(error: certificates::Error) -> Error {
    Error::Certificates(error.to_string())
}
