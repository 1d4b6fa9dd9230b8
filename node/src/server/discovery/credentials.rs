//! Certificates that a member signs for itself with the shared peer CA.
//!
//! A member's ID is not known before it joins, so its certificate cannot be issued in advance. The
//! certificates exist only in memory. They last a hundred years, even beyond the CA's own expiry, because a
//! shorter life would protect nothing while every member has the CA's key. They are valid from 1970 on, so a
//! member whose clock is wrong signs the same certificate as any other.

use std::{
    path::{Path, PathBuf},
    sync::OnceLock,
    time::Duration,
};

use certificates::Request;
use model::MemberId;
use raft::{
    PeerTls,
    platform::{OsWallClock, WallClock as _},
};
use uuid::Uuid;

use crate::{
    Error,
    base::certificates::{ca_files, load_ca},
};

/// The name in every certificate of the discovery port. It is no member's name, so the Raft port rejects it.
pub(super) const DISCOVERY_NAME: &str = "discovery.jeroboam.invalid";

const VALID: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The TLS configurations of the discovery port and the Raft port.
pub(super) struct Credentials {
    directory: PathBuf,
    pub(super) discovery: PeerTls,
    /// The certificate's name and the configuration, once the member has an ID.
    member: OnceLock<(String, PeerTls)>,
}

impl Credentials {
    pub(super) fn load(directory: &Path) -> Result<Self, Error> {
        Ok(Self {
            directory: directory.to_owned(),
            discovery: sign(directory, DISCOVERY_NAME)?,
            member: OnceLock::new(),
        })
    }

    pub(super) fn for_member(&self, group: Uuid, member: MemberId) -> Result<PeerTls, Error> {
        let name = raft::tls::certificate_name(group, member);
        let tls = sign(&self.directory, &name)?;
        Ok(self.member.get_or_init(|| (name, tls)).1.clone())
    }

    pub(super) fn files(&self) -> Vec<PathBuf> {
        ca_files(&self.directory)
    }

    /// Signs both certificates again, and returns the step that makes new connections use them.
    pub(super) fn renew(&self) -> Result<impl FnOnce() + use<>, Error> {
        let mut signed = Vec::new();
        if let Some((name, tls)) = self.member.get() {
            signed.push((tls.clone(), sign(&self.directory, name)?));
        }
        signed.push((self.discovery.clone(), sign(&self.directory, DISCOVERY_NAME)?));
        Ok(move || {
            for (tls, new) in &signed {
                tls.replace(new);
            }
        })
    }
}

/// Checks that the CA in `directory` can sign certificates.
///
/// # Errors
/// Fails if a file is missing, or the key is not that of the first certificate.
pub(crate) fn check(directory: &Path) -> Result<(), Error> {
    sign(directory, DISCOVERY_NAME).map(drop)
}

fn sign(directory: &Path, name: &str) -> Result<PeerTls, Error> {
    let failed =
        |error: &dyn std::fmt::Display| Error::Certificates(format!("{}: {error}", directory.display()));
    let ca = load_ca(directory)?.ignoring_expiry();
    let request = Request {
        name: name.to_owned(),
        names: vec![name.to_owned()],
        now_ms: OsWallClock.now_ms(),
        valid: VALID,
    };
    let issued = ca.issue_backdated(&request).map_err(|error| failed(&error))?;
    PeerTls::from_pem(
        ca.certificate_pem().as_bytes(),
        issued.certificate_pem.as_bytes(),
        issued.key.pem().as_bytes(),
    )
    .map_err(|error| failed(&error))
}
