//! Checks that a member would start again with its present files, and that it uses what they say.
//!
//! Rehearsing a start is expensive, and may print warnings. So it is repeated only when a file has changed.

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{Condition, RestartScope};
use tokio::{task::spawn_blocking, time::Instant};

use super::kind::{self, Refine as _};
use crate::{
    base::config::Fingerprint,
    server::diagnostics::{Diagnostics, is_reloadable},
};

/// A failed rehearsal is repeated this often, because its cause may be the clock or the group's state.
const RETRY: Duration = Duration::from_secs(30);
/// The most files of a policy directory that are watched.
const MAX_POLICY_FILES: usize = 256;

/// The result of the last rehearsal.
#[derive(Default)]
pub(super) struct Files {
    last: Option<Rehearsal>,
}

struct Rehearsal {
    at: Instant,
    stamps: Vec<Stamp>,
    /// The settings in the files; `None` if a start would refuse them.
    outcome: Option<Fingerprint>,
}

/// A file's state. Each write, rename or change of rights gives another.
#[derive(Debug, PartialEq, Eq)]
enum Stamp {
    Missing,
    /// A pipe, which cannot be read again.
    Stream,
    Stored {
        inode: u64,
        changed: (i64, i64),
    },
}

impl Files {
    pub(super) async fn check(&mut self, diagnostics: &Diagnostics) -> Option<Condition> {
        let named = diagnostics.files();
        let stamps = spawn_blocking(move || stamps(&named)).await.ok()?;
        if stamps.contains(&Stamp::Stream) {
            return None;
        }
        let is_current =
            |last: &Rehearsal| last.stamps == stamps && (last.outcome.is_some() || last.at.elapsed() < RETRY);
        if !self.last.as_ref().is_some_and(is_current) {
            let outcome = diagnostics.rehearse().await.ok();
            self.last = Some(Rehearsal { at: Instant::now(), stamps, outcome });
        }
        match &self.last.as_ref()?.outcome {
            Some(written) => not_applied(&diagnostics.settings().changed(written)),
            // The reason may quote a value, so it stays on the member's host.
            None => Some(kind::NEXT_START.alarm(
                "the configuration, or a file that it names, is missing or invalid, so a restart would fail",
                "run `jeroboam config reload` there to see the reason, and correct the file",
            ).forbidding(RestartScope::Member)),
        }
    }
}

fn not_applied(keys: &[String]) -> Option<Condition> {
    if keys.is_empty() {
        return None;
    }
    let needs_restart = keys.iter().any(|key| !is_reloadable(key));
    let remedy = if needs_restart { "restart the member" } else { "run `jeroboam config reload` there" };
    Some(kind::NOT_APPLIED.warning(format!("a change of {} is not in effect", keys.join(", ")), remedy))
}

fn stamps(named: &[PathBuf]) -> Vec<Stamp> {
    // The policy is a directory, or has one beside it.
    let directories = named.iter().flat_map(|path| [path.clone(), path.with_file_name("policy.d")]);
    let entries = directories.filter_map(|path| path.read_dir().ok()).flatten().flatten();
    let mut inside = Vec::from_iter(entries.take(MAX_POLICY_FILES).map(|entry| entry.path()));
    inside.sort();
    named.iter().chain(&inside).map(|path| stamp(path)).collect()
}

fn stamp(path: &Path) -> Stamp {
    match path.metadata() {
        Ok(found) if found.is_file() || found.is_dir() => {
            Stamp::Stored { inode: found.ino(), changed: (found.ctime(), found.ctime_nsec()) }
        }
        Ok(_) => Stamp::Stream,
        Err(_) => Stamp::Missing,
    }
}
