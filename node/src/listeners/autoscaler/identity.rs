//! Identifies the cluster behind a client certificate: its common name is `autoscaler:CLUSTER`, and that
//! cluster's CA has signed it.
//!
//! The CA depends on the name, so the handshake only proves that the client has the certificate's key, and
//! [`authenticate`] does the rest before any request is read. A kubelet's certificate has another name, and a
//! CA rotation revokes all earlier ones.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use drivers_core::CertificateAuthorities;
use model::{cluster, cluster_secrets, id::ClusterId, template::TemplateSpec};
use raft::{Consistency, Handle};
use rustls::{
    DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::{self, WebPkiSupportedAlgorithms, aws_lc_rs},
    pki_types::{CertificateDer, UnixTime, pem::PemObject as _},
    server::{
        WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use tokio::time::Instant;

const NAME_PREFIX: &str = "autoscaler:";
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Demands a certificate and the proof of its key, from any issuer.
#[derive(Debug)]
pub(super) struct KeyHolder(WebPkiSupportedAlgorithms);

impl Default for KeyHolder {
    fn default() -> Self {
        Self(aws_lc_rs::default_provider().signature_verification_algorithms)
    }
}

type Verified<T> = Result<T, rustls::Error>;

impl ClientCertVerifier for KeyHolder {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Verified<ClientCertVerified> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        of: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Verified<HandshakeSignatureValid> {
        crypto::verify_tls12_signature(message, of, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        of: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Verified<HandshakeSignatureValid> {
        crypto::verify_tls13_signature(message, of, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// Returns the cluster whose autoscaler has this certificate. It reads only the local state, so a stranger
/// causes no call to a member.
pub(super) async fn authenticate(handle: &Handle, certificate: &CertificateDer<'_>) -> Result<ClusterId> {
    let id = named_cluster(certificate).context("the client certificate names no cluster")?;
    let view = handle.read(Consistency::Stale, Instant::now() + READ_TIMEOUT).await?.view;
    let is_autoscaled = cluster::query::by_id(&*view, id)?.is_some_and(|cluster| {
        let in_effect = cluster.in_effect(&TemplateSpec::default());
        cluster.driver == drivers_openstack::NAME
            && drivers_openstack::scaling::is_enabled(in_effect.subject().cluster)
    });
    ensure!(
        is_autoscaled,
        "there is no cluster {id} of the driver openstack with the label auto_scaling_enabled"
    );
    let secrets = cluster_secrets::query::of(&*view, id)?;
    let trusted =
        CertificateAuthorities::new(secrets, None, false).trusted(cluster_secrets::Purpose::Cluster);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(trusted.as_bytes()).flatten());
    let verifier =
        WebPkiClientVerifier::builder_with_provider(roots.into(), aws_lc_rs::default_provider().into())
            .build()?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(handle.platform().wall.now_ms()));
    verifier.verify_client_cert(certificate, &[], now).with_context(|| format!("cluster {id}"))?;
    Ok(id)
}

fn named_cluster(certificate: &[u8]) -> Option<ClusterId> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let [name] = Vec::from_iter(parsed.subject().iter_common_name())[..] else { return None };
    Some(ClusterId::new(name.as_str().ok()?.strip_prefix(NAME_PREFIX)?.parse().ok()?))
}
