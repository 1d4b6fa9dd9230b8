//! `jeroboam secrets`

use std::path::{Path, PathBuf};

use clap::Subcommand;
use secrets::{Keeper, Secret};

use super::{
    Common,
    table::{say, table, text},
};
use crate::{
    Error,
    barbican::Shelf,
    config::{self, Config},
    control::{KeyRow, Renewed, Request, Rotated, Sealing},
};

#[derive(Debug, Subcommand)]
pub(super) enum Secrets {
    /// Show which keys wrap the data keys of bays, and which members have them
    Status {
        /// As JSON
        #[arg(long)]
        json: bool,
    },
    /// Wrap all data keys by the first key of the member asked (in secrets.key_file, or the newest in Barbican), while everything goes on
    Rotate {
        /// Also if members do not say that they have the key: those that lack it open no secret any more
        #[arg(long)]
        unasked: bool,
    },
    /// Give bays new data keys and seal their secrets under these, while everything goes on
    Reseal {
        /// The bay's id or name; all bays if not said
        bay: Option<String>,
    },
    /// Store a new key in Barbican, where members take it from (secrets.barbican); none need run
    Store {
        /// Store the keys in this file instead of a new one
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
    },
}

impl Secrets {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        match self {
            Self::Status { json } => {
                let sealing: Sealing = common.ask(&Request::Secrets)?;
                say(&if *json { serde_json::json!(sealing).to_string() + "\n" } else { status(&sealing) })
            }
            Self::Rotate { unasked } => {
                let Rotated { to, data_keys, .. } = common.ask(&Request::SecretsRotate { unasked: *unasked })?;
                say(&format!("{data_keys} data keys are wrapped anew, all by {to} now; see: jeroboam secrets status\n"))
            }
            Self::Reseal { bay } => {
                let Renewed { bays, kept } = common.ask(&Request::SecretsReseal { bay: bay.clone() })?;
                say(&format!("bays with a new data key: {bays}\n"))?;
                kept.iter().try_for_each(|reason| say(&format!("{reason}\n")))?;
                if kept.is_empty() { Ok(()) } else { Err(Error::Refused(format!("bays that keep their data key: {}", kept.len()))) }
            }
            Self::Store { file } => store(&Config::load(&common.sources(Vec::new())?)?, file.as_deref()),
        }
    }
}

/// Brings keys to Barbican; a new one was on no disk before.
fn store(config: &Config, file: Option<&Path>) -> Result<(), Error> {
    let missing = || config::Error("secrets.barbican must say what the keys are called in Barbican".to_owned());
    let shelf = Shelf::of(config)?.ok_or_else(missing)?;
    let text = match file {
        Some(path) => Secret::new(input::read(path).map_err(|error| Error::Keys(error.to_string()))?.as_bytes().to_vec()),
        None => Keeper::generate().map_err(|error| Error::Keys(error.to_string()))?,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::system("threads"))?;
    let stored = runtime.block_on(shelf.store(&text)).map_err(|trouble| Error::Keys(trouble.to_string()))?;
    say(&format!("Barbican has {}; running members take it soon, see: jeroboam secrets status\n", stored.names().join(" and ")))
}

fn numbers(members: &[u64]) -> String {
    members.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

fn status(sealing: &Sealing) -> String {
    if sealing.keys.is_empty() {
        return "no member has a key for secrets; see: jeroboam pki key\n".to_owned();
    }
    let mut rows = table(&["KEY", "DATA KEYS", "OF NEW BAYS", "MEMBERS"]);
    for row in &sealing.keys {
        let wraps = if row.wraps { "yes" } else { "-" };
        rows.add_row(vec![row.key.clone(), row.data_keys.to_string(), wraps.to_owned(), numbers(&row.members)]);
    }
    let mut shown = text(&rows);
    for remark in remarks(sealing) {
        shown += &format!("{remark}\n");
    }
    shown
}

/// What somebody has to do.
fn remarks(sealing: &Sealing) -> Vec<String> {
    let mut remarks = Vec::new();
    let needed = |row: &&KeyRow| row.wraps || row.data_keys > 0;
    for row in sealing.keys.iter().filter(needed) {
        let with_keys = sealing.keys.iter().flat_map(|row| &row.members);
        let lacking: std::collections::BTreeSet<u64> = with_keys.filter(|member| !row.members.contains(member)).copied().collect();
        remarks.extend(lacking.iter().map(|member| format!("member {member} cannot open what {} has wrapped: give it that key", row.key)));
        if !row.wraps {
            remarks.push(format!("{} is still needed; jeroboam secrets rotate replaces it", row.key));
        }
    }
    if !sealing.keyless.is_empty() {
        remarks.push(format!("without a key: {}", numbers(&sealing.keyless)));
    }
    if !sealing.silent.is_empty() {
        remarks.push(format!("without an answer: {}", numbers(&sealing.silent)));
    }
    remarks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_said() {
        let row =
            |key: &str, data_keys, wraps, members: &[u64]| KeyRow { key: key.to_owned(), data_keys, wraps, members: members.to_vec() };
        let whole = Sealing { keys: vec![row("new", 3, true, &[1, 2]), row("old", 0, false, &[1])], ..Sealing::default() };
        assert_eq!(remarks(&whole), [] as [&str; 0]);
        assert!(status(&whole).contains("OF NEW BAYS") && status(&whole).contains("1, 2"), "{}", status(&whole));
        let half = Sealing { keys: vec![row("new", 3, true, &[1, 2]), row("old", 1, false, &[1])], silent: vec![3], keyless: vec![4] };
        assert_eq!(
            remarks(&half),
            [
                "member 2 cannot open what old has wrapped: give it that key",
                "old is still needed; jeroboam secrets rotate replaces it",
                "without a key: 4",
                "without an answer: 3",
            ]
        );
        assert!(status(&Sealing::default()).contains("jeroboam pki key"));
    }
}
