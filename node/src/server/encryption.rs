//! Loads the master keys and checks that they include the Raft group's active key.
//!
//! The keys come from Barbican if that is configured. Otherwise they come from `secrets.key_file`, the
//! systemd credential or the certificate directory, in that order. A member without any key starts with a
//! warning. A member with only other keys does not start, because it could not exchange secrets with the
//! other members. A member whose state lags may not know the active key yet. Once it does, it raises an
//! alarm, owns no cluster and stops encrypting (`api`); apply rejects anything that it encrypted earlier.

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use futures::FutureExt as _;
use model::cluster_secrets;
use raft::{Consistency, Handle};
use secrets::Keyring;
use tokio::time::Instant;

use crate::{
    Error,
    base::{
        certificates,
        config::{self, Config},
        reload::{MASTER_KEYS, ReloadJob},
    },
    server::barbican::{BarbicanKeys, KeyPoller},
};

/// The variable that names systemd's credentials directory.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// The time for a member to catch up before its keys are judged.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Returns the key file, unless there is none or the keys are in Barbican.
pub(crate) fn file(config: &Config) -> Option<PathBuf> {
    if config.secrets.barbican.is_some() {
        return None;
    }
    config.secrets.key_file.clone().or_else(|| default_file(config))
}

/// Returns the key file in a default location, if one exists.
pub(crate) fn default_file(config: &Config) -> Option<PathBuf> {
    let credentials = std::env::var_os(CREDENTIALS).map(PathBuf::from);
    search(credentials.as_deref(), config.peer.tls_dir.as_deref())
}

/// Loads the keys, if any, with a poller if they are in Barbican.
///
/// # Errors
/// Fails if the file is unreadable or invalid, or Barbican returns no keys.
pub(crate) async fn keys(config: &Config) -> Result<(Option<Keyring>, Option<KeyPoller>), Error> {
    let Some(store) = BarbicanKeys::from_config(config)? else { return Ok((in_file(config)?, None)) };
    let keyring = store.fetch_with_retry().await?;
    Ok((Some(keyring.clone()), Some(KeyPoller::new(store, keyring, config.secrets.key_reload))))
}

fn in_file(config: &Config) -> Result<Option<Keyring>, Error> {
    match file(config) {
        Some(path) => read(&path).inspect(|keyring| log_loaded(&path, keyring)).map(Some),
        None => {
            tracing::warn!(
                "no master key (secrets.key_file): clusters created through this member have no CA, and \
                 requests that need a secret get 503"
            );
            Ok(None)
        }
    }
}

/// Returns the job that reloads the keys when their file changes.
pub(crate) fn reload_job(config: &Config, keyring: Keyring, handle: Handle) -> Option<ReloadJob> {
    let file = file(config)?;
    Some(ReloadJob::new(MASTER_KEYS, vec![file.clone()], config.secrets.key_reload, move || {
        let new = read_replacement(&file, &handle)?;
        let keyring = keyring.clone();
        let file = file.clone();
        Ok(move || {
            if new.names() != keyring.names() {
                log_loaded(&file, &new);
            }
            keyring.replace(&new);
        })
    }))
}

/// Reads a key file for a running member. Call it on a blocking thread.
///
/// # Errors
/// Fails if a start would refuse it.
pub(crate) fn read_replacement(path: &Path, handle: &Handle) -> Result<Keyring, Error> {
    let keyring = read(path)?;
    tokio::runtime::Handle::current().block_on(require_active_key(&keyring, handle))?;
    Ok(keyring)
}

/// Searches the default locations for a key file.
fn search(credentials: Option<&Path>, tls_dir: Option<&Path>) -> Option<PathBuf> {
    [credentials, tls_dir]
        .into_iter()
        .flatten()
        .map(|directory| directory.join(certificates::SECRETS))
        .find(|path| path.exists())
}

/// Reads a key file.
///
/// # Errors
/// Fails if it is unreadable or invalid.
pub(crate) fn read(path: &Path) -> Result<Keyring, Error> {
    let invalid = |reason: &dyn std::fmt::Display| {
        config::Error(format!("secrets.key_file {}: {reason}", path.display()))
    };
    let text = input::read(path).map_err(|error| config::Error(format!("secrets.key_file {error}")))?;
    Ok(Keyring::read(&text).map_err(|error| invalid(&error))?)
}

fn log_loaded(path: &Path, keyring: &Keyring) {
    if is_world_accessible(path).unwrap_or(false) {
        tracing::warn!(
            file = %path.display(),
            "the master key file is accessible to all users of this host; run chmod 600 on it"
        );
    }
    tracing::info!(keys = keyring.names().join(" "), "loaded the master keys");
}

/// Returns whether the file's mode grants any access to other users.
pub(crate) fn is_world_accessible(path: &Path) -> std::io::Result<bool> {
    Ok(std::fs::metadata(path)?.mode() & 0o007 != 0)
}

/// Checks the keys of a starting member. Its state may name a retired key, so only a state that a quorum
/// confirms prevents the start.
///
/// # Errors
/// Fails if the keyring contains only other keys than the Raft group's active one.
pub(crate) async fn check_at_start(keyring: Option<&Keyring>, handle: &Handle) -> Result<(), Error> {
    match compare(keyring, handle, Consistency::Stale).await {
        Some(Err(_)) => compare(keyring, handle, Consistency::Linearizable).await.unwrap_or(Ok(())),
        _ => Ok(()),
    }
}

/// Checks the keys that are to replace a running member's. Without a quorum, the local state decides.
///
/// # Errors
/// As [`check_at_start`].
pub(crate) async fn require_active_key(keyring: &Keyring, handle: &Handle) -> Result<(), Error> {
    match compare(Some(keyring), handle, Consistency::Stale).await {
        Some(Err(local)) => {
            compare(Some(keyring), handle, Consistency::Linearizable).await.unwrap_or(Err(local))
        }
        _ => Ok(()),
    }
}

/// Returns `None` if the state is not available in time.
async fn compare(
    keyring: Option<&Keyring>,
    handle: &Handle,
    consistency: Consistency,
) -> Option<Result<(), Error>> {
    let reading = handle.read(consistency, Instant::now() + CATCH_UP).await.ok()?;
    Some(active_key(&*reading.view).and_then(|key| require_key(keyring, &key)))
}

/// Returns the [`active_key`], unless this member is behind or cannot read its state.
pub(crate) fn current_key(handle: &Handle) -> Option<String> {
    if handle.unready().is_some() {
        return None;
    }
    // A stale read never waits.
    let reading = handle.read(Consistency::Stale, Instant::now()).now_or_never()?.ok()?;
    active_key(&*reading.view).ok()
}

/// Returns the name of the key that encrypts the stored secrets; empty if there are none.
///
/// # Errors
/// Fails if the state cannot be read.
pub(crate) fn active_key(view: &dyn model::View) -> Result<String, Error> {
    cluster_secrets::query::wrapped_by(view).map_err(|fault| Error::Fatal(fault.to_string()))
}

/// Checks that the keyring contains the key named `encrypted`, unless that is empty.
///
/// # Errors
/// Fails if it contains only other keys.
pub(crate) fn require_key(keyring: Option<&Keyring>, encrypted: &str) -> Result<(), Error> {
    match keyring {
        _ if encrypted.is_empty() => Ok(()),
        Some(keyring) if keyring.names().iter().any(|name| name == encrypted) => Ok(()),
        Some(keyring) => {
            let present = keyring.names().join(" and ");
            let reason = format!(
                "this member has only {present}, but the stored secrets are encrypted with the master key \
                 {encrypted}"
            );
            Err(config::Error(format!(
                "[secrets]: {reason}; copy that key from another member, or from its backup. If it is lost, \
                 see `jeroboam secrets abandon --help`"
            ))
            .into())
        }
        None => {
            tracing::warn!(
                key = encrypted,
                "this member has no master key and cannot decrypt secrets; copy the key from another member"
            );
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn systemd_credential_precedes_the_certificate_directory() {
        let credentials = tempfile::tempdir().unwrap();
        let tls = tempfile::tempdir().unwrap();
        let key_in = |directory: &tempfile::TempDir| directory.path().join(certificates::SECRETS);
        let search = || search(Some(credentials.path()), Some(tls.path()));
        assert_eq!(search(), None);
        certificates::create_master_key(&key_in(&tls)).unwrap();
        assert_eq!(search(), Some(key_in(&tls)));
        certificates::create_master_key(&key_in(&credentials)).unwrap();
        assert_eq!(search(), Some(key_in(&credentials)));
        assert!(
            certificates::create_master_key(&key_in(&tls))
                .unwrap_err()
                .to_string()
                .contains("nothing was overwritten")
        );
    }

    #[test]
    fn a_file_that_holds_no_key_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("k");
        assert!(read(&path).unwrap_err().to_string().contains("k: No such file"));
        fs::write(&path, "nonsense").unwrap();
        let told = read(&path).unwrap_err().to_string();
        assert!(told.contains("k: invalid encryption key") && !told.contains("nonsense"), "{told}");
        certificates::create_master_key(&directory.path().join("good")).unwrap();
        assert_eq!(
            read(&directory.path().join("good")).unwrap().name(),
            read(&directory.path().join("good")).unwrap().name()
        );
    }
}
