//! `jeroboam secrets`

use std::path::{Path, PathBuf};

use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{table, text},
};
use secrets::{Keyring, Secret};
use serde_json::json;

use super::{Common, lost_key};
use crate::{
    Error,
    base::config::{self, Config},
    server::{
        barbican::BarbicanKeys,
        control::{EncryptionStatus, KeyRow, Reencryption, Request, Rotated},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Secrets {
    /// Show which master keys wrap the clusters' data keys, and which members have them
    Status,
    /// Rewrap all data keys with this member's first master key (first in secrets.key_file, or newest in
    /// Barbican), without downtime
    Rotate {
        /// Rotate even if some members have not confirmed the key; a member that lacks it can no longer
        /// decrypt secrets
        #[arg(long = "force", visible_alias = "unasked")]
        unasked: bool,
    },
    /// Give clusters new data keys and re-encrypt their secrets, without downtime
    #[command(visible_alias = "reseal")]
    Reencrypt {
        /// The cluster's name or ID [default: all clusters]
        #[arg(value_name = "CLUSTER")]
        bay: Option<String>,
    },
    /// Write the master keys of the running local member to their file, after that was deleted or damaged
    ///
    /// Other keys in the file stay. The member's own file is kept as FILE.damaged if it cannot be read; another
    /// such file is refused.
    WriteBack {
        /// Write them to this file, with your own rights instead of the member's
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Give up a master key that is lost for good, and activate a new one
    ///
    /// Start the members without a key first. This lists the clusters whose secrets stay unreadable, and
    /// changes nothing without --yes. It is refused while a member has the key or does not respond.
    Abandon {
        /// The file with the new key, from `jeroboam pki key FILE`
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Accept the loss
        #[arg(long)]
        yes: bool,
    },
    /// Store a new master key in Barbican (secrets.barbican); needs no running member
    Store {
        /// Store the keys in this file instead of a new one
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
    },
}

impl Secrets {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        match self {
            Self::Status => {
                let encryption: EncryptionStatus = common.call(&Request::Secrets)?;
                Ok(output.print(&encryption, &status(&encryption))?)
            }
            Self::Rotate { unasked } => {
                let rotated: Rotated = common.call(&Request::SecretsRotate { unasked: *unasked })?;
                let Rotated { to, data_keys, .. } = &rotated;
                Ok(output.print(
                    &rotated,
                    &format!(
                        "{data_keys} data keys rewrapped; all now use {to}; see: jeroboam secrets status\n"
                    ),
                )?)
            }
            Self::Reencrypt { bay } => {
                let Reencryption { bays, kept } =
                    common.call(&Request::SecretsReseal { bay: bay.clone() })?;
                let mut text = format!("clusters with a new data key: {bays}\n");
                for reason in &kept {
                    text += &format!("{reason}\n");
                }
                output.print(&json!({"reencrypted": bays, "failed": kept}), &text)?;
                if kept.is_empty() {
                    Ok(())
                } else {
                    Err(Error::Refused(format!("clusters that could not be re-encrypted: {}", kept.len())))
                }
            }
            Self::WriteBack { file } => lost_key::write_back(common, file.as_deref(), output),
            Self::Abandon { file, yes } => lost_key::abandon(common, file, *yes, output),
            Self::Store { file } => {
                store(&Config::load(&common.sources(Vec::new())?)?, file.as_deref(), output)
            }
        }
    }
}

/// Uploads the keys in `file` to Barbican, or a new key that never touches a disk.
fn store(config: &Config, file: Option<&Path>, output: Output) -> Result<(), Error> {
    let missing =
        || config::Error("set secrets.barbican to the name of the master keys in Barbican".to_owned());
    let barbican = BarbicanKeys::from_config(config)?.ok_or_else(missing)?;
    let text = match file {
        Some(path) => Secret::new(input::read(path).map_err(Error::failed)?.as_bytes().to_vec()),
        None => Keyring::generate().map_err(Error::failed)?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::system("failed to start the async runtime"))?;
    let stored = runtime.block_on(barbican.store(&text)).map_err(Error::failed)?;
    Ok(output.print(
        &json!({"keys": stored.names()}),
        &format!(
            "Barbican has {}; running members load it within secrets.key_reload, see: jeroboam secrets \
             status\n",
            stored.names().join(" and ")
        ),
    )?)
}

fn numbers(members: &[u64]) -> String {
    members.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

fn status(encryption: &EncryptionStatus) -> String {
    if encryption.keys.is_empty() {
        return "no member has a master key; see: jeroboam pki key\n".to_owned();
    }
    let mut rows = table(&["KEY", "DATA KEYS", "ACTIVE", "MEMBERS"]);
    for row in &encryption.keys {
        let wraps = if row.wraps { "yes" } else { "-" };
        rows.add_row(vec![
            row.key.clone(),
            row.data_keys.to_string(),
            wraps.to_owned(),
            numbers(&row.members),
        ]);
    }
    let mut shown = text(&rows);
    for warning in warnings(encryption) {
        shown += &format!("{warning}\n");
    }
    shown
}

/// Lists the problems that need an operator's attention.
fn warnings(encryption: &EncryptionStatus) -> Vec<String> {
    let mut warnings = Vec::new();
    let needed = |row: &&KeyRow| row.wraps || row.data_keys > 0;
    for row in encryption.keys.iter().filter(needed) {
        let with_keys = encryption.keys.iter().flat_map(|row| &row.members);
        let lacking: std::collections::BTreeSet<u64> =
            with_keys.filter(|member| !row.members.contains(member)).copied().collect();
        warnings.extend(lacking.iter().map(|member| {
            format!("member {member} cannot decrypt data keys wrapped by {}: give it that key", row.key)
        }));
        if !row.wraps {
            warnings.push(format!("{} is still needed; jeroboam secrets rotate replaces it", row.key));
        }
    }
    if !encryption.keyless.is_empty() {
        warnings.push(format!("members without a key: {}", numbers(&encryption.keyless)));
    }
    if !encryption.silent.is_empty() {
        warnings.push(format!("members that did not respond: {}", numbers(&encryption.silent)));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_keys_are_reported() {
        let row = |key: &str, data_keys, wraps, members: &[u64]| KeyRow {
            key: key.to_owned(),
            data_keys,
            wraps,
            members: members.to_vec(),
        };
        let whole = EncryptionStatus {
            keys: vec![row("new", 3, true, &[1, 2]), row("old", 0, false, &[1])],
            ..EncryptionStatus::default()
        };
        assert_eq!(warnings(&whole), [] as [&str; 0]);
        assert!(status(&whole).contains("ACTIVE") && status(&whole).contains("1, 2"), "{}", status(&whole));
        let half = EncryptionStatus {
            keys: vec![row("new", 3, true, &[1, 2]), row("old", 1, false, &[1])],
            silent: vec![3],
            keyless: vec![4],
        };
        assert_eq!(
            warnings(&half),
            [
                "member 2 cannot decrypt data keys wrapped by old: give it that key",
                "old is still needed; jeroboam secrets rotate replaces it",
                "members without a key: 4",
                "members that did not respond: 3",
            ]
        );
        assert!(status(&EncryptionStatus::default()).contains("jeroboam pki key"));
    }
}
