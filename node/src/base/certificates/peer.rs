//! A member's certificate from `peer.tls_dir`, with the checks that a start, a reload and `jeroboam doctor`
//! share.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use model::MemberId;
use raft::PeerTls;
use rustls::{
    RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    pki_types::{CertificateDer, UnixTime, pem::PemObject as _},
    server::{ParsedCertificate, WebPkiClientVerifier},
};
use uuid::Uuid;
use x509_parser::{parse_x509_certificate, prelude::GeneralName};

use super::{
    CA_CERTIFICATE, CERTIFICATE, CLUSTER, KEY, cluster_id, read_certificates, read_key,
    validity::{Validity, ValidityInUse, now_s},
};
use crate::{
    Error,
    base::reload::{PEER_CERTIFICATES, ReloadJob},
};

/// A certificate that matches its key and is signed by a CA in `ca.pem`.
#[derive(Debug)]
pub(crate) struct PeerCertificate {
    pub(crate) tls: PeerTls,
    /// The contents of `cluster.id`, if the file exists.
    pub(crate) cluster_id: Option<Uuid>,
    directory: PathBuf,
    /// The Raft group and the member in its name.
    holder: Option<(Uuid, MemberId)>,
    validity: Validity,
}

impl PeerCertificate {
    /// Loads a member's directory.
    ///
    /// # Errors
    /// Fails if a file is missing, or the files do not belong together.
    pub(crate) fn load(directory: &Path) -> Result<Self, Error> {
        let ca_path = directory.join(CA_CERTIFICATE);
        let path = directory.join(CERTIFICATE);
        let ca = read_certificates(&ca_path)?;
        let chain = read_certificates(&path)?;
        let tls =
            PeerTls::from_pem(ca.as_bytes(), chain.as_bytes(), read_key(&directory.join(KEY))?.as_bytes())
                .map_err(|error| Error::Certificates(format!("{}: {error}", directory.display())))?;
        let validity = Validity::of_file(&path, &chain)?;
        let chain = parse(&chain);
        // The period has a check of its own, so the chain is verified at a time within it.
        verify(parse(&ca), &chain, now_s().min(validity.until_s).max(validity.from_s)).map_err(|error| {
            let path = path.display();
            let ca = ca_path.display();
            Error::Certificates(format!(
                "the certificate {path} cannot be verified with {ca} ({error}); install files of the same CA"
            ))
        })?;
        let holder = chain.first().and_then(holder);
        Ok(Self {
            tls,
            cluster_id: cluster_id(directory)?,
            directory: directory.to_owned(),
            holder,
            validity,
        })
    }

    /// Returns the Raft group that the directory was made for.
    pub(crate) fn group(&self) -> Option<Uuid> {
        self.cluster_id.or(self.holder.map(|(group, _)| group))
    }

    /// Checks that peers would accept the certificate from this member. `context` says why that member is
    /// expected.
    ///
    /// # Errors
    /// Fails if it is for another member or Raft group.
    pub(crate) fn require_holder(&self, group: Uuid, member: MemberId, context: &str) -> Result<(), Error> {
        let path = self.directory.join(CERTIFICATE);
        let path = path.display();
        let problem = if self.tls.is_issued_to(group, member) {
            match self.cluster_id {
                Some(other) if other != group => {
                    format!("{} names Raft group {other}", self.directory.join(CLUSTER).display())
                }
                _ => return Ok(()),
            }
        } else if let Some((other, number)) = self.holder {
            format!("the certificate {path} is for member {number} of Raft group {other}")
        } else {
            format!("the certificate {path} names no member")
        };
        let flag = if self.group() == Some(group) { String::new() } else { format!(" --cluster {group}") };
        Err(Error::Certificates(format!(
            "{context} member {member} of Raft group {group}, but {problem}; install the files from \
             `jeroboam pki member {member}{flag}`"
        )))
    }

    /// Checks the certificate of a member that has data.
    ///
    /// # Errors
    /// As [`Self::require_holder`].
    pub(crate) fn require_own(&self, group: Uuid, member: MemberId) -> Result<(), Error> {
        self.require_holder(group, member, "this is")
    }

    /// Returns the job that replaces this certificate when its files change.
    pub(crate) fn into_reload_job(self, group: Uuid, member: MemberId, interval: Duration) -> ReloadJob {
        let Self { tls, directory, validity, .. } = self;
        let files = [CA_CERTIFICATE, CERTIFICATE, KEY, CLUSTER].map(|name| directory.join(name)).to_vec();
        let path = directory.join(CERTIFICATE);
        let in_use = Arc::new(ValidityInUse::new(&path, validity));
        ReloadJob::new(PEER_CERTIFICATES, files, interval, move || {
            let new = Self::load(&directory)?;
            new.require_own(group, member)?;
            in_use.check_replacement(&path, new.validity)?;
            let tls = tls.clone();
            let in_use = in_use.clone();
            Ok(move || {
                tls.replace(&new.tls);
                in_use.set(new.validity);
            })
        })
    }
}

fn parse(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect()
}

/// Verifies a chain as peers do, both for a server and for a client.
fn verify(
    ca: Vec<CertificateDer<'static>>,
    chain: &[CertificateDer<'static>],
    at_s: i64,
) -> Result<(), Box<dyn std::error::Error>> {
    let (leaf, intermediates) = chain.split_first().ok_or("there is no certificate")?;
    let at = UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(at_s)?));
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(ca);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let algorithms = provider.signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(leaf)?,
        &roots,
        intermediates,
        at,
        algorithms,
    )?;
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build()?.verify_client_cert(
        leaf,
        intermediates,
        at,
    )?;
    Ok(())
}

/// The inverse of [`raft::tls::certificate_name`].
fn holder(certificate: &CertificateDer<'_>) -> Option<(Uuid, MemberId)> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    parsed.subject_alternative_name().ok()??.value.general_names.iter().find_map(|name| {
        let GeneralName::DNSName(name) = name else { return None };
        let (member, group) = name.strip_prefix("member-")?.split_once('.')?;
        Some((group.parse().ok()?, MemberId(member.parse().ok()?)))
    })
}
