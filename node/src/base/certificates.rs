//! The peer PKI on disk: the CA's directory, and one directory per member, which is copied to its host.
//!
//! ```text
//! PKI/            from `jeroboam pki init`; only discovery needs ca.key on members
//!     ca.pem  ca.key  cluster.id  secrets.key
//! PKI/member-N/   from `jeroboam pki member N`; this is `peer.tls_dir`
//!     ca.pem  member.pem  member.key  cluster.id  secrets.key
//! ```
//! `secrets.key` is not a TLS key but the master key that all members share (see `encryption`). The Raft
//! group's ID is chosen with the CA because it is part of every certificate's name; the first member reads it
//! from `cluster.id`.

mod peer;
pub(crate) mod renewal;
mod validity;

use std::{
    fs,
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use certificates::{CertificateAuthority, Request};
use model::MemberId;
use raft::platform::{OsRandom, OsWallClock, RandomSource as _, WallClock as _};
use secrets::Keyring;
use uuid::Uuid;

pub(crate) use self::{
    peer::PeerCertificate,
    validity::{Validity, ValidityInUse, now_s},
};
use crate::Error;

pub(crate) const CA_CERTIFICATE: &str = "ca.pem";
const CA_KEY: &str = "ca.key";
const CLUSTER: &str = "cluster.id";
pub(crate) const CERTIFICATE: &str = "member.pem";
const KEY: &str = "member.key";
/// The file name of the master key.
pub(crate) const SECRETS: &str = "secrets.key";

/// The files created with a CA, in the order in which they are moved into place.
pub(crate) const CA_FILES: [&str; 4] = [CA_KEY, SECRETS, CA_CERTIFICATE, CLUSTER];

/// The staging directory in which a new CA is written.
const STAGING: &str = ".authority.new";

/// The staging directory's name once it is complete. Its files are then moved into place, by this run or the
/// next.
const STAGED: &str = ".authority";

/// Creates a CA and returns the Raft group's new ID. Running it again completes an interrupted run.
///
/// # Errors
/// Fails if the directory already holds a CA or is not writable.
pub fn init(directory: &Path) -> Result<Uuid, Error> {
    create_directory(directory)?;
    let staging = directory.join(STAGING);
    let staged = directory.join(STAGED);
    if !staged.exists() {
        for name in CA_FILES {
            let path = directory.join(name);
            if path.exists() {
                return Err(already_exists(&path));
            }
        }
        write_ca(&staging)?;
        rename(&staging, &staged)?;
    }
    model::fault_point!("certificate::authority::drafted");
    for name in CA_FILES.into_iter().filter(|name| staged.join(name).exists()) {
        rename(&staged.join(name), &directory.join(name))?;
        model::fault_point!("certificate::authority::placed");
    }
    fs::remove_dir(&staged).map_err(Error::system(format!("directory {}", staged.display())))?;
    cluster_id(directory)?.ok_or_else(|| missing(directory))
}

fn write_ca(staging: &Path) -> Result<(), Error> {
    clear(staging)?;
    create_directory(staging)?;
    let cluster = OsRandom.uuid();
    let ca = CertificateAuthority::new(&format!("Jeroboam cluster {cluster}"), OsWallClock.now_ms())
        .map_err(failed("failed to create the CA"))?;
    write(&staging.join(CA_KEY), ca.key().pem(), 0o600)?;
    create_master_key(&staging.join(SECRETS))?;
    write(&staging.join(CA_CERTIFICATE), ca.certificate_pem(), 0o644)?;
    write(&staging.join(CLUSTER), &format!("{cluster}\n"), 0o644)
}

/// Creates a file with a new master key.
///
/// # Errors
/// Fails if the file exists or cannot be written.
pub fn create_master_key(path: &Path) -> Result<(), Error> {
    let key =
        Keyring::generate().map_err(|error| Error::Certificates(format!("{}: {error}", path.display())))?;
    write(path, key.text().unwrap_or_default(), 0o600)
}

/// The parameters of a member certificate.
#[derive(Clone, Debug)]
pub struct Spec {
    /// The member's number.
    pub member: MemberId,
    /// Additional DNS names and IP addresses.
    pub names: Vec<String>,
    /// The validity period.
    pub valid: Duration,
    /// Overrides the Raft group's ID in the CA's directory (after `jeroboam recover`).
    pub cluster: Option<Uuid>,
}

/// Issues a member certificate and returns its directory.
///
/// # Errors
/// Fails if the CA cannot be read or used, or the member already has a directory.
pub fn issue(directory: &Path, spec: &Spec) -> Result<PathBuf, Error> {
    let ca = load_ca(directory)?;
    let cluster = match spec.cluster {
        Some(cluster) => cluster,
        None => cluster_id(directory)?.ok_or_else(|| missing(directory))?,
    };
    let name = raft::tls::certificate_name(cluster, spec.member);
    let names = std::iter::once(name.clone()).chain(spec.names.iter().cloned()).collect();
    let request = Request { name, names, now_ms: OsWallClock.now_ms(), valid: spec.valid };
    let issued = ca
        .issue_backdated(&request)
        .map_err(failed(&format!("failed to issue a certificate for member {}", spec.member)))?;
    require_issuer(&ca, &issued.certificate_pem)?;
    model::fault_point!("certificate::member::signed");
    let mut target = directory.join(format!("member-{}", spec.member));
    // A recovered member keeps its number in a Raft group with a new ID.
    if cluster_id(&target)?.is_some_and(|existing| existing != cluster) {
        target = directory.join(format!("member-{}-{cluster}", spec.member));
    }
    if fs::read_dir(&target).is_ok_and(|mut files| files.next().is_some()) {
        return Err(already_exists(&target));
    }
    // Write to a staging directory and rename it, so that an interrupted run leaves no partial result.
    let staging = directory.join(format!(".member-{}", spec.member));
    clear(&staging)?;
    create_directory(&staging)?;
    write(&staging.join(KEY), issued.key.pem(), 0o600)?;
    model::fault_point!("certificate::member::key");
    write(&staging.join(CERTIFICATE), &issued.certificate_pem, 0o644)?;
    write(&staging.join(CA_CERTIFICATE), ca.certificate_pem(), 0o644)?;
    write(&staging.join(CLUSTER), &format!("{cluster}\n"), 0o644)?;
    // CA directories from older releases have no master key.
    if directory.join(SECRETS).exists() {
        write(&staging.join(SECRETS), &read(&directory.join(SECRETS))?, 0o600)?;
    }
    rename(&staging, &target)?;
    Ok(target)
}

/// The library that signs keeps only one of several equal attributes in the issuer's name.
fn require_issuer(ca: &CertificateAuthority, issued: &str) -> Result<(), Error> {
    if ca.is_issuer_of(issued).map_err(failed("the new certificate"))? {
        return Ok(());
    }
    let reason = "cannot sign with a CA whose name repeats an attribute, such as DC or OU; issue the certificate with \
                  that CA's own tools, or create a CA with `jeroboam pki init`";
    Err(Error::Certificates(reason.to_owned()))
}

/// Loads the CA. The key must be that of the first certificate in `ca.pem`; further ones are only trusted.
///
/// # Errors
/// Fails if a file is missing or the files do not match.
pub(crate) fn load_ca(directory: &Path) -> Result<CertificateAuthority, Error> {
    let path = directory.join(CA_CERTIFICATE);
    CertificateAuthority::from_pem(&read_certificates(&path)?, &read_key(&directory.join(CA_KEY))?)
        .map_err(failed(&path.display().to_string()))
}

/// Returns the files that [`load_ca`] reads.
pub(crate) fn ca_files(directory: &Path) -> Vec<PathBuf> {
    [CA_CERTIFICATE, CA_KEY].map(|name| directory.join(name)).to_vec()
}

/// Reads the Raft group's ID from a certificate directory; `None` if the file is missing.
///
/// # Errors
/// Fails if the file does not hold a UUID.
pub fn cluster_id(directory: &Path) -> Result<Option<Uuid>, Error> {
    let path = directory.join(CLUSTER);
    if !path.exists() {
        return Ok(None);
    }
    read(&path)?
        .trim()
        .parse()
        .map(Some)
        .map_err(|_| Error::Certificates(format!("{} does not contain a UUID", path.display())))
}

/// Returns the path and PEM text of each readable certificate in a directory.
pub(crate) fn list(directory: &Path) -> Vec<(PathBuf, String)> {
    [CA_CERTIFICATE, CERTIFICATE]
        .iter()
        .map(|name| directory.join(name))
        .filter_map(|path| Some((path.clone(), read_certificates(&path).ok()?)))
        .collect()
}

fn create_directory(directory: &Path) -> Result<(), Error> {
    fs::create_dir_all(directory)
        .map_err(Error::system(format!("failed to create the directory {}", directory.display())))
}

/// Removes the staging directory of an interrupted run.
fn clear(staging: &Path) -> Result<(), Error> {
    match fs::remove_dir_all(staging) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Error::system(format!("failed to remove {}", staging.display()))(error))
        }
        _ => Ok(()),
    }
}

/// Renames a file or directory durably.
fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    let parent = to.parent().unwrap_or(to);
    let renamed = fs::rename(from, to).and_then(|()| fs::File::open(parent)?.sync_all());
    renamed.map_err(|error| Error::Certificates(format!("{}: {error}", to.display())))
}

fn already_exists(path: &Path) -> Error {
    Error::Certificates(format!("{} already exists; nothing was overwritten", path.display()))
}

fn missing(directory: &Path) -> Error {
    Error::Certificates(format!("{} is missing", directory.join(CLUSTER).display()))
}

fn read(path: &Path) -> Result<input::Text, Error> {
    input::read(path).map_err(Error::failed)
}

/// Reads the certificates of a PEM file.
pub(crate) fn read_certificates(path: &Path) -> Result<String, Error> {
    input::read_with(path, input::pem::certificates).map_err(Error::failed)
}

/// Reads the private key of a PEM file.
pub(crate) fn read_key(path: &Path) -> Result<input::Text, Error> {
    input::read_with(path, input::pem::private_key).map_err(Error::failed)
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), Error> {
    let failed = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => already_exists(path),
        _ => Error::Certificates(format!("{}: {error}", path.display())),
    };
    let mut file =
        fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path).map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)
}

fn failed(what: &str) -> impl FnOnce(certificates::Error) -> Error {
    let what = what.to_owned();
    move |error| Error::Certificates(format!("{what}: {error}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn spec(member: u64) -> Spec {
        Spec {
            member: MemberId(member),
            names: vec!["127.0.0.1".into()],
            valid: Duration::from_secs(3600),
            cluster: None,
        }
    }

    #[test]
    fn created_certificates_work_and_are_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let cluster = init(directory.path()).unwrap();
        let target = issue(directory.path(), &spec(3)).unwrap();
        assert_eq!(target, directory.path().join("member-3"));
        PeerCertificate::load(&target).unwrap();
        assert_eq!(cluster_id(&target).unwrap(), Some(cluster));
        for secret in [target.join(KEY), target.join(SECRETS), directory.path().join(SECRETS)] {
            assert_eq!(
                fs::metadata(&secret).unwrap().permissions().mode() & 0o777,
                0o600,
                "{}",
                secret.display()
            );
        }
        let key = |directory: &Path| fs::read_to_string(directory.join(SECRETS)).unwrap();
        assert_eq!(key(&target), key(directory.path()), "all members have the same");
        assert_ne!(
            key(&issue(directory.path(), &spec(4)).unwrap()),
            fs::read_to_string(directory.path().join(CA_KEY)).unwrap()
        );
        assert_eq!(fs::metadata(directory.path().join(CA_KEY)).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(
            init(directory.path())
                .unwrap_err()
                .to_string()
                .ends_with("ca.key already exists; nothing was overwritten")
        );
        assert!(
            issue(directory.path(), &spec(3)).unwrap_err().to_string().contains("nothing was overwritten")
        );
    }

    #[test]
    fn rerun_completes_an_interrupted_creation() {
        let directory = tempfile::tempdir().unwrap();
        // Killed before anything was in place.
        fs::create_dir_all(directory.path().join(STAGING)).unwrap();
        fs::write(directory.path().join(STAGING).join(CA_KEY), "half a key").unwrap();
        let cluster = init(directory.path()).unwrap();
        // Killed between the key and the rest.
        let staged = directory.path().join(STAGED);
        fs::create_dir(&staged).unwrap();
        for name in [CA_CERTIFICATE, CLUSTER] {
            fs::rename(directory.path().join(name), staged.join(name)).unwrap();
        }
        assert_eq!(init(directory.path()).unwrap(), cluster, "the same authority");
        assert!(init(directory.path()).is_err() && !staged.exists());
        // Killed between a member's key and its certificate.
        fs::create_dir_all(directory.path().join(".member-3")).unwrap();
        fs::write(directory.path().join(".member-3").join(KEY), "half a key").unwrap();
        PeerCertificate::load(&issue(directory.path(), &spec(3)).unwrap()).unwrap();
        assert!(!directory.path().join(".member-3").exists());
    }

    #[test]
    fn a_missing_file_is_named() {
        let directory = tempfile::tempdir().unwrap();
        assert!(
            PeerCertificate::load(directory.path()).unwrap_err().to_string().contains("ca.pem: No such file")
        );
        assert!(issue(directory.path(), &spec(1)).unwrap_err().to_string().contains("ca.pem: No such file"));
    }
}
