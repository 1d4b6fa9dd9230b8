//! The keys with which this member seals secrets: where they are found, and whether the one that the cluster uses is among them.
//!
//! They are in Barbican where the configuration says so (`barbican`). Otherwise they are in the file that `secrets.key_file` names, in the service
//! manager's credential, or beside the certificate, in this order; a member without any such file starts all the same and says so. One that has
//! only others than the cluster's does not start, because it could neither read what the others sealed nor seal what they can read. A member that
//! has just joined may not have learned yet which key that is: then it seals nothing once it has (`api`), and the log refuses what it sealed
//! before (`model::safe`).

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use model::safe;
use raft::{Consistency, Handle};
use secrets::Keeper;
use tokio::time::Instant;

use crate::{
    Error,
    barbican::{Shelf, Watch},
    certificates,
    config::{self, Config},
    renew::Renewal,
};

/// Where the service manager puts credentials.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// The file with the keys, if they are in one.
pub(crate) fn file(config: &Config) -> Option<PathBuf> {
    if config.secrets.barbican.is_some() {
        return None;
    }
    config.secrets.key_file.clone().or_else(|| unnamed(config))
}

/// A file with keys that no setting names.
pub(crate) fn unnamed(config: &Config) -> Option<PathBuf> {
    let credentials = std::env::var_os(CREDENTIALS).map(PathBuf::from);
    found(credentials.as_deref(), config.peer.tls_dir.as_deref())
}

/// The keys, if this member has any; and where they are in Barbican, what looks whether others are there.
///
/// # Errors
/// A file that cannot be read, or holds something else; a Barbican that gives none.
pub(crate) async fn keys(config: &Config) -> Result<(Option<Keeper>, Option<Watch>), Error> {
    let Some(shelf) = Shelf::of(config)? else { return Ok((in_file(config)?, None)) };
    let keeper = shelf.wait().await?;
    Ok((Some(keeper.clone()), Some(Watch::new(shelf, keeper, config.secrets.key_reload))))
}

fn in_file(config: &Config) -> Result<Option<Keeper>, Error> {
    match file(config) {
        Some(path) => read(&path).map(Some),
        None => {
            tracing::warn!(
                "there is no secrets.key_file: bays made through this member have no authority, and it answers 503 to what needs a secret"
            );
            Ok(None)
        }
    }
}

/// Takes the keys anew when their file changes.
pub(crate) fn renewal(config: &Config, keeper: Keeper) -> Option<Renewal> {
    let file = file(config)?;
    let files = vec![file.clone()];
    let take = move || read(&file).map(|new| keeper.replace(&new));
    Some(Renewal { what: "keys for secrets", files, every: config.secrets.key_reload, take: Box::new(take) })
}

/// The file where nobody names it.
fn found(credentials: Option<&Path>, tls_dir: Option<&Path>) -> Option<PathBuf> {
    [credentials, tls_dir].into_iter().flatten().map(|folder| folder.join(certificates::SECRETS)).find(|path| path.exists())
}

/// Reads a file of keys.
///
/// # Errors
/// One that cannot be read, or holds something else.
pub(crate) fn read(path: &Path) -> Result<Keeper, Error> {
    let wrong = |reason: &dyn std::fmt::Display| config::Error(format!("secrets.key_file {}: {reason}", path.display()));
    let text = input::read(path).map_err(|error| config::Error(format!("secrets.key_file {error}")))?;
    if exposed(path).map_err(|error| wrong(&error))? {
        tracing::warn!(file = %path.display(), "everybody on this machine can read the key for secrets; take that right away");
    }
    let keeper = Keeper::read(&text).map_err(|error| wrong(&error))?;
    tracing::info!(keys = keeper.names().join(" "), "secrets are sealed");
    Ok(keeper)
}

/// Whether everybody on this machine may read a file.
pub(crate) fn exposed(path: &Path) -> std::io::Result<bool> {
    Ok(std::fs::metadata(path)?.mode() & 0o007 != 0)
}

/// Looks whether the key that the cluster uses is there.
///
/// # Errors
/// If there are only others.
pub(crate) async fn fits(keeper: Option<&Keeper>, handle: &Handle) -> Result<(), Error> {
    // What this member knows already; it may lag, and what it does not know yet the log looks at.
    let Ok(reading) = handle.read(Consistency::Stale, Instant::now()).await else { return Ok(()) };
    let sealed = safe::query::wrapped_by(&*reading.view).map_err(|fault| Error::Fatal(fault.to_string()))?;
    match keeper {
        _ if sealed.is_empty() => Ok(()),
        Some(keeper) if keeper.names().contains(&sealed) => Ok(()),
        Some(keeper) => {
            let present = keeper.names().join(" and ");
            let reason = format!("it holds only {present}, and the secrets of this cluster are sealed with the key {sealed}");
            Err(config::Error(format!("[secrets]: {reason}; give this member the key that the others have")).into())
        }
        None => {
            tracing::warn!(key = sealed, "this member cannot open the secrets of this cluster; give it the key that the others have");
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_credential_goes_before_the_folder_of_the_certificate() {
        let (credentials, tls) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let of = |folder: &tempfile::TempDir| folder.path().join(certificates::SECRETS);
        let found = || found(Some(credentials.path()), Some(tls.path()));
        assert_eq!(found(), None);
        certificates::secrets_key(&of(&tls)).unwrap();
        assert_eq!(found(), Some(of(&tls)));
        certificates::secrets_key(&of(&credentials)).unwrap();
        assert_eq!(found(), Some(of(&credentials)));
        assert!(certificates::secrets_key(&of(&tls)).unwrap_err().to_string().contains("nothing was overwritten"));
    }

    #[test]
    fn a_file_that_holds_no_key_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("k");
        assert!(read(&path).unwrap_err().to_string().contains("k: No such file"));
        fs::write(&path, "nonsense").unwrap();
        let told = read(&path).unwrap_err().to_string();
        assert!(told.contains("k: this is no key for secrets") && !told.contains("nonsense"), "{told}");
        certificates::secrets_key(&folder.path().join("good")).unwrap();
        assert_eq!(read(&folder.path().join("good")).unwrap().name(), read(&folder.path().join("good")).unwrap().name());
    }
}
