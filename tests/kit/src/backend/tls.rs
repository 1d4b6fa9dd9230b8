//! The TLS settings of a mock server.

use std::{net::IpAddr, sync::Arc};

use rcgen::{CertificateParams, Issuer, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::{
    RootCertStore, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use serde::Deserialize;

use crate::Error;

/// A server's certificate and key, and the CAs of its clients, all in PEM.
#[derive(Clone, Debug, Deserialize)]
pub struct Tls {
    /// The server's certificate chain.
    pub certificate: String,
    /// Its private key.
    pub key: String,
    /// The certificates of the CAs whose clients are accepted. Without any, clients need no certificate.
    pub client_cas: String,
}

impl Tls {
    /// Issues a certificate for this address from a CA, and accepts the clients of that CA.
    pub fn issue(ca_certificate: &str, ca_key: &str, address: IpAddr) -> Result<Self, Error> {
        Self::issue_for_all(ca_certificate, ca_key, &[address.to_string()])
    }

    /// The same for several addresses or names.
    pub fn issue_for_all(ca_certificate: &str, ca_key: &str, names: &[String]) -> Result<Self, Error> {
        let issue = || {
            let issuer = Issuer::from_ca_cert_pem(ca_certificate, KeyPair::from_pem(ca_key)?)?;
            // As that of a cluster's API server. The default, P-384, would cost a client several times as much.
            let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
            let mut params = CertificateParams::new(names)?;
            // Python demands it from 3.13 on.
            params.use_authority_key_identifier_extension = true;
            let certificate = params.signed_by(&key, &issuer)?;
            Ok(Self {
                certificate: certificate.pem(),
                key: key.serialize_pem(),
                client_cas: ca_certificate.to_owned(),
            })
        };
        issue().map_err(|error: rcgen::Error| {
            Error::Setup(format!("failed to issue a certificate for {names:?}: {error}"))
        })
    }

    /// Builds the configuration for rustls.
    pub fn server_config(&self) -> Result<ServerConfig, Box<dyn std::error::Error>> {
        let certificates =
            |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
        let mut roots = RootCertStore::empty();
        let provider = Arc::new(aws_lc_rs::default_provider());
        certificates(&self.client_cas)?.into_iter().try_for_each(|ca| roots.add(ca))?;
        let verifier = if self.client_cas.is_empty() {
            WebPkiClientVerifier::no_client_auth()
        } else {
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build()?
        };
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier);
        Ok(config.with_single_cert(
            certificates(&self.certificate)?,
            PrivateKeyDer::from_pem_slice(self.key.as_bytes())?,
        )?)
    }
}
