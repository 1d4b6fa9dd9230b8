//! Keeps a trial's ledger in a file, so that the next trial can delete the resources of one that was killed.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Write as _},
    path::{Path, PathBuf},
};

use infrastructure::{Entry, Ledger};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Refusal;

/// One line of the file. The last complete one counts.
#[derive(Serialize, Deserialize)]
struct Line {
    trial: String,
    entries: Vec<Entry>,
    next_serial: u64,
}

/// The locked file.
#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    file: File,
}

impl Journal {
    pub(super) fn open(path: &Path) -> Result<Self, Refusal> {
        let opened = File::options().read(true).append(true).create(true).open(path);
        let file = opened.map_err(|error| failure(path, &error))?;
        file.try_lock().map_err(|_| Refusal::Busy)?;
        Ok(Self { path: path.to_owned(), file })
    }

    /// Returns the ID and the ledger of the last trial.
    pub(super) fn last(&self) -> Result<Option<(Uuid, Ledger)>, String> {
        let mut last = None;
        for line in BufReader::new(&self.file).split(b'\n') {
            let bytes = line.map_err(|error| failure(&self.path, &error))?;
            // A kill may have cut a line.
            if let Ok(complete) = serde_json::from_slice::<Line>(&bytes) {
                last = Some(complete);
            }
        }
        let Some(line) = last else { return Ok(None) };
        let Ok(id) = line.trial.parse() else { return Ok(None) };
        Ok(Some((id, Ledger::restore(line.entries, BTreeMap::new(), line.next_serial))))
    }

    pub(super) fn append(&self, trial: &str, ledger: &Ledger) -> Result<(), String> {
        let line = Line {
            trial: trial.to_owned(),
            entries: ledger.entries().cloned().collect(),
            next_serial: ledger.next_serial(),
        };
        self.write(&line).map_err(|error| failure(&self.path, &error))
    }

    fn write(&self, line: &Line) -> io::Result<()> {
        // The newline comes first, because a kill may have cut the last line.
        let text = format!("\n{}", serde_json::to_string(line)?);
        (&self.file).write_all(text.as_bytes())?;
        self.file.sync_data()
    }

    pub(super) fn remove(self) -> Result<(), String> {
        fs::remove_file(&self.path).map_err(|error| failure(&self.path, &error))
    }
}

fn failure(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}
