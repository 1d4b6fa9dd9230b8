//! Renews the certificates in a CA's directory, and the API's certificate of `jeroboam setup` beside it.
//!
//! A CA keeps its key and name, so old and new certificates trust each other, and members can get theirs in
//! any order. A member keeps its key too, so each step replaces one file, and an interrupted run can be
//! repeated.

use std::{
    fs,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use certificates::{CertificateAuthority, Request};
use serde::Serialize;
use x509_parser::{pem::parse_x509_pem, prelude::GeneralName};

use super::{
    CA_CERTIFICATE, CERTIFICATE, KEY, PeerCertificate, Validity, failed, load_ca, read, read_certificates,
    read_key, require_issuer,
};
use crate::{Error, base::private_file};

// The files of the API in the setup's directory, which has the peer CA in `pki`.
/// The certificate of its CA, for tenants.
pub(crate) const API_CA: &str = "api-ca.pem";
/// The same with its key, which no member gets.
pub(crate) const API_CA_KEY: &str = "pki/api-ca.key";
pub(crate) const API_CERTIFICATE: &str = "etc/api.pem";
pub(crate) const NODE_CA: &str = "etc/node-ca.pem";

/// What to renew, and for how long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    pub(crate) now_ms: u64,
    /// The lifetime of a renewed certificate. One with less than half of that left is due.
    pub(crate) valid: Duration,
    /// The lifetime of a renewed CA. One that would end before a new certificate is due.
    pub(crate) ca_valid: Duration,
    /// Renews all, whether they are due or not.
    pub(crate) force: bool,
}

/// One certificate after the run. Field names are part of the `--json` format.
#[derive(Debug, Serialize)]
pub(crate) struct Outcome {
    pub(crate) file: PathBuf,
    /// Its common name.
    pub(crate) name: String,
    /// `None` if the file cannot be read.
    pub(crate) expires: Option<jiff::Timestamp>,
    pub(crate) renewed: bool,
    /// Whether it needs a renewal, and has not got one.
    pub(crate) failed: bool,
    /// The reason for that, or what the operator must do next.
    pub(crate) note: Option<String>,
}

impl Outcome {
    /// Describes the file as it is now.
    fn new(path: &Path, renewed: bool) -> Self {
        let pem = read_certificates(path).unwrap_or_default();
        let expires =
            Validity::of(&pem).and_then(|validity| jiff::Timestamp::from_second(validity.until_s).ok());
        let name = names(path, &pem).unwrap_or_default().0;
        Self { file: path.to_owned(), name, expires, renewed, failed: false, note: None }
    }

    fn failure(path: &Path, reason: impl ToString) -> Self {
        Self { failed: true, note: Some(reason.to_string()), ..Self::new(path, false) }
    }
}

impl Policy {
    fn left(self, validity: Validity) -> Duration {
        let until_s = u64::try_from(validity.until_s).unwrap_or(0);
        Duration::from_secs(until_s.saturating_sub(self.now_ms / 1000))
    }

    fn is_due(self, validity: Validity) -> bool {
        self.force || self.left(validity) < self.valid / 2
    }

    /// Whether a CA would end before a new certificate.
    fn ends_early(self, ca: &CertificateAuthority) -> bool {
        Validity::of(ca.certificate_pem()).is_some_and(|validity| self.left(validity) < self.valid)
    }

    /// Returns the CA with a new certificate, if it is due and can be renewed.
    fn extend(self, path: &Path, ca: &CertificateAuthority) -> Result<Option<CertificateAuthority>, Error> {
        if !self.force && !self.ends_early(ca) {
            return Ok(None);
        }
        ca.extended(self.now_ms, self.ca_valid).map_err(failed(&path.display().to_string()))
    }

    /// Returns the request for a certificate with the names of the one in `pem`.
    fn request(self, path: &Path, pem: &str) -> Result<Request, Error> {
        let (name, names) = names(path, pem)?;
        Ok(Request { name, names, now_ms: self.now_ms, valid: self.valid })
    }
}

/// Renews what is due in `directory`, and describes every certificate.
///
/// # Errors
/// Fails if the peer CA cannot be read or written. The failure of another certificate is an [`Outcome`].
pub(crate) fn renew(directory: &Path, policy: Policy) -> Result<Vec<Outcome>, Error> {
    let path = directory.join(CA_CERTIFICATE);
    let ca = load_ca(directory)?;
    let extended = policy.extend(&path, &ca)?;
    if let Some(new) = &extended {
        // The Ansible role recognizes a site's members by the first certificate that the CA ever had.
        let former = ca.certificate_pem();
        let first = blocks(former).filter(|block| new.is_issuer_of(block).unwrap_or(false)).last();
        replace(&path, &format!("{}{}\n", with_renewed(former, new), first.unwrap_or(former).trim()))?;
    }
    let ca = load_ca(directory)?;
    let mut outcomes = vec![if extended.is_none() && policy.ends_early(&ca) {
        let reason = "another tool has made this CA, and no certificate outlasts it; renew it with that tool, for the \
                      same key and name, and run this again";
        Outcome::failure(&path, reason)
    } else {
        Outcome::new(&path, extended.is_some())
    }];
    // The members need new files then anyway.
    let for_members = Policy { force: policy.force || extended.is_some(), ..policy };
    for member in member_directories(directory) {
        let path = member.join(CERTIFICATE);
        outcomes.push(match renew_member(&member, &ca, for_members) {
            Ok(renewed) => Outcome::new(&path, renewed),
            Err(error) => Outcome::failure(&path, error),
        });
    }
    if let Some(site) = std::path::absolute(directory).ok().as_deref().and_then(Path::parent)
        && directory.ends_with("pki")
        && site.join(API_CERTIFICATE).exists()
    {
        let failure = |error| vec![Outcome::failure(&site.join(API_CERTIFICATE), error)];
        outcomes.extend(renew_api(site, policy).unwrap_or_else(failure));
    }
    Ok(outcomes)
}

/// Returns the directories that `pki member` has made. A name with a dot is a copy, or is unfinished.
fn member_directories(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_member = |entry: &fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        name.starts_with("member-") && !name.contains('.') && entry.path().is_dir()
    };
    let mut members = Vec::from_iter(entries.filter(is_member).map(|entry| entry.path()));
    members.sort();
    members
}

/// Returns whether it has renewed the certificate.
fn renew_member(directory: &Path, ca: &CertificateAuthority, policy: Policy) -> Result<bool, Error> {
    let path = directory.join(CERTIFICATE);
    let pem = read_certificates(&path)?;
    let what = path.display().to_string();
    if !ca.is_issuer_of(&pem).map_err(failed(&what))? {
        let reason = "another CA has issued it; move its directory away, and run `jeroboam pki member` if it is needed";
        return Err(Error::Certificates(reason.to_owned()));
    }
    PeerCertificate::load(directory)?;
    let trusted = directory.join(CA_CERTIFICATE);
    let present = read_certificates(&trusted)?;
    if Validity::of(&present) != Validity::of(ca.certificate_pem()) {
        replace(&trusted, ca.certificate_pem())?;
    }
    let validity = Validity::of_file(&path, &pem)?;
    if !policy.is_due(validity) {
        return Ok(false);
    }
    let key = read_key(&directory.join(KEY))?;
    let issued = ca.renew_backdated(&policy.request(&path, &pem)?, &key).map_err(failed(&what))?;
    require_issuer(ca, &issued.certificate_pem)?;
    // The end of the CA may leave it nothing to gain.
    if Validity::of(&issued.certificate_pem) == Some(validity) && !policy.force {
        return Ok(false);
    }
    replace(&path, &issued.certificate_pem)?;
    Ok(true)
}

fn renew_api(site: &Path, policy: Policy) -> Result<Vec<Outcome>, Error> {
    let path = site.join(API_CERTIFICATE);
    let pem = read_certificates(&path)?;
    let what = path.display().to_string();
    let validity = Validity::of_file(&path, &pem)?;
    let ca_path = site.join(API_CA_KEY);
    let own = ca_path.exists().then(|| load_api_ca(&ca_path)).transpose()?;
    let Some(ca) = own.filter(|ca| ca.is_issuer_of(&pem).unwrap_or(false)) else {
        let is_due = validity.urgency(super::now_s()).is_some();
        let note = "the setup has not issued it; put a new certificate and its key into this file";
        return Ok(vec![if is_due { Outcome::failure(&path, note) } else { Outcome::new(&path, false) }]);
    };
    let extended = policy.extend(&ca_path, &ca)?;
    if let Some(new) = &extended {
        // The file with the key is written last, so that a repeated run still finds the CA due.
        for trusted in [NODE_CA, API_CA].map(|name| site.join(name)).iter().filter(|path| path.exists()) {
            replace(trusted, &with_renewed(&read(trusted)?, new))?;
        }
        replace(&ca_path, &[new.certificate_pem(), new.key().pem()].concat())?;
    }
    let note = "give this file to the tenants before their former copy expires; either copy works until then";
    let shown = Some(site.join(API_CA)).filter(|path| path.exists()).unwrap_or(ca_path);
    let authority = Outcome {
        note: extended.is_some().then(|| note.to_owned()),
        ..Outcome::new(&shown, extended.is_some())
    };
    let is_due = extended.is_some() || policy.is_due(validity);
    if is_due {
        let ca = extended.unwrap_or(ca);
        let issued = ca.issue_server(&policy.request(&path, &pem)?).map_err(failed(&what))?;
        replace(&path, &[&issued.certificate_pem, issued.key.pem()].concat())?;
    }
    Ok(vec![authority, Outcome::new(&path, is_due)])
}

/// Reads a file with a CA's certificate and key.
pub(crate) fn load_api_ca(path: &Path) -> Result<CertificateAuthority, Error> {
    CertificateAuthority::from_pem(&read_certificates(path)?, &read_key(path)?)
        .map_err(failed(&path.display().to_string()))
}

fn blocks(bundle: &str) -> impl Iterator<Item = &str> {
    bundle.split_inclusive("-----END CERTIFICATE-----")
}

/// Returns a file of CAs with `new` in place of its former certificates.
fn with_renewed(bundle: &str, new: &CertificateAuthority) -> String {
    let others = blocks(bundle).filter(|block| !new.is_issuer_of(block).unwrap_or(false));
    let mut text = new.certificate_pem().to_owned();
    text.extend(others.map(str::trim).filter(|block| !block.is_empty()).flat_map(|block| [block, "\n"]));
    text
}

/// Returns a certificate's common name and its alternative names.
fn names(path: &Path, pem: &str) -> Result<(String, Vec<String>), Error> {
    let invalid = |error: &dyn std::fmt::Display| Error::Certificates(format!("{}: {error}", path.display()));
    let (_, block) = parse_x509_pem(pem.as_bytes()).map_err(|error| invalid(&error))?;
    let parsed = block.parse_x509().map_err(|error| invalid(&error))?;
    let common = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    let extension = parsed.subject_alternative_name().map_err(|error| invalid(&error))?;
    let alternatives =
        extension.iter().flat_map(|found| &found.value.general_names).filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            GeneralName::IPAddress(bytes) => address(bytes).map(|address| address.to_string()),
            _ => None,
        });
    Ok((common.unwrap_or_default().to_owned(), alternatives.collect()))
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Keeps the file's owner and mode, because it may be a running member's.
fn replace(path: &Path, text: &str) -> Result<(), Error> {
    private_file::rewrite(path, text).map_err(Error::system(format!("failed to write {}", path.display())))
}
