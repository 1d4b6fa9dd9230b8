//! Checks that the master keys are available and not world-readable.

use super::Finding;
use crate::{
    base::config::Config,
    server::{
        barbican::{BarbicanKeys, KeyError, key_store},
        encryption,
    },
};

const CHECK: &str = "secrets";

/// What the member's data and its process say about the keys.
#[derive(Default)]
pub(super) struct Known {
    /// The name of the key that its data needs. It is empty if there is none, and `None` if that is unknown.
    pub(super) active: Option<String>,
    /// The names of the keys that the running member has.
    pub(super) in_memory: Vec<String>,
}

impl Known {
    /// Returns the remedy for a file that lacks the key. It never leads to a restart that loses the last copy.
    fn remedy(&self) -> &'static str {
        match self.active.as_deref() {
            _ if !self.in_memory.is_empty() => {
                "do not restart this member: it has the key only in memory. Run `jeroboam secrets write-back`"
            }
            Some("") => {
                "set secrets.key_file to the other members' key, and restart; if none has one, jeroboam pki key \
                 FILE creates one"
            }
            _ => {
                "copy the key file from another member or from its backup, and restart no other member before that; \
                 on one that runs, `jeroboam secrets write-back` restores the file"
            }
        }
    }
}

/// Checks the keys that the member would load.
pub(super) async fn check(config: &Config, known: &Known) -> Finding {
    match BarbicanKeys::from_config(config) {
        Ok(Some(store)) => in_barbican(config, &store, known).await,
        Ok(None) => in_file(config, known),
        Err(error) => Finding::fail(CHECK, error, "set keystone.cafile to a PEM file of CA certificates"),
    }
}

/// Checks the store for cluster CA keys, if it is Barbican.
pub(super) async fn store(config: &Config) -> Option<Finding> {
    const CHECK: &str = "certificate store";
    // The `keystone` check reports a session that cannot be created.
    let store = key_store(config).ok()??;
    Some(match store.references("jeroboam-doctor").await.map_err(KeyError::from) {
        Ok(_) => Finding::good(CHECK, "the [keystone] user can list secrets in Barbican"),
        Err(error) => Finding::fail(CHECK, error.problem, error.fix),
    })
}

async fn in_barbican(config: &Config, store: &BarbicanKeys, known: &Known) -> Finding {
    let active_key = known.active.as_deref();
    let keyring = match store.keys().await {
        Ok(keyring) => keyring,
        Err(error) if known.in_memory.is_empty() => return Finding::fail(CHECK, error.problem, error.fix),
        Err(error) => {
            let keep = "do not restart this member, whose key `jeroboam secrets write-back FILE` saves";
            return Finding::fail(CHECK, error.problem, format!("{keep}; {}", error.fix));
        }
    };
    if let Err(error) = encryption::require_key(Some(&keyring), active_key.unwrap_or_default()) {
        return Finding::fail(CHECK, error, "upload that key with `jeroboam secrets store FILE`");
    }
    let found = format!("Barbican holds {}", keyring.names().join(" and "));
    match encryption::default_file(config) {
        None => compared(found, active_key),
        Some(file) => {
            let file = file.display();
            Finding::note(
                CHECK,
                format!("{found}, and {file} is unused"),
                format!("delete {file}, so that no key is stored on this host"),
            )
        }
    }
}

fn in_file(config: &Config, known: &Known) -> Finding {
    let active_key = known.active.as_deref();
    let Some(file) = encryption::file(config) else {
        let found = if known.in_memory.is_empty() {
            "there is no master key: clusters created through this member have no CA"
        } else {
            "there is no file with the running member's master key"
        };
        return Finding::fail(CHECK, found, known.remedy());
    };
    let usable = encryption::read(&file).and_then(|keyring| {
        encryption::require_key(Some(&keyring), active_key.unwrap_or_default())?;
        Ok(keyring)
    });
    let keyring = match usable {
        Ok(keyring) => keyring,
        Err(error) => return Finding::fail(CHECK, error, known.remedy()),
    };
    if encryption::is_world_accessible(&file).unwrap_or(true) {
        return Finding::fail(
            CHECK,
            format!("{} is accessible to all users of this host", file.display()),
            format!("chmod 600 {}", file.display()),
        );
    }
    compared(format!("{} holds {}", file.display(), keyring.names().join(" and ")), active_key)
}

fn compared(found: String, active_key: Option<&str>) -> Finding {
    match active_key {
        Some(_) => Finding::good(CHECK, found),
        None => Finding::note(
            CHECK,
            format!("{found}, which was not compared with the active key"),
            "repeat this once there is a quorum",
        ),
    }
}
