//! Writes audit records as JSON lines to a local file, rotated by size: `audit.jsonl`, `audit.jsonl.1` (the
//! newest backup), `.2`, ….
//!
//! Records are acknowledged after fsync. A line torn by a crash is terminated before the next write, so it
//! corrupts no other line, and its record is delivered again. Only the current leader writes, to its own
//! file; the full audit log is the union of all members' files, deduplicated by ID.

use std::{
    fs,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use async_trait::async_trait;
use conductor::outbox::{Sink, SinkError};
use model::event::Event;

use super::RecordEncoder;
use crate::base::config::AuditFile;

/// An audit sink that appends to a file.
#[derive(Debug)]
pub(super) struct File {
    settings: AuditFile,
    encoder: RecordEncoder,
    /// Serializes writers: a cancelled delivery may still be writing.
    writing: Arc<Mutex<()>>,
}

impl File {
    pub(super) fn new(settings: AuditFile, encoder: RecordEncoder) -> Self {
        Self { settings, encoder, writing: Arc::default() }
    }
}

#[async_trait]
impl Sink for File {
    fn name(&self) -> &str {
        "file"
    }

    async fn take(&self, events: &[Event]) -> Result<u64, SinkError> {
        let lines = self.encoder.lines(events)?;
        let records = u64::try_from(lines.len()).unwrap_or(u64::MAX);
        if records > 0 {
            let settings = self.settings.clone();
            let writing = Arc::clone(&self.writing);
            let written = tokio::task::spawn_blocking(move || {
                let _alone = writing.lock().unwrap_or_else(PoisonError::into_inner);
                append(&settings, &(lines.join("\n") + "\n"))
            });
            let path = self.settings.path.display();
            let written = written.await.map_err(|error| SinkError(error.to_string()))?;
            written.map_err(|error| SinkError(format!("{path}: {error}")))?;
        }
        Ok(records)
    }
}

fn append(settings: &AuditFile, text: &str) -> io::Result<()> {
    let path = &settings.path;
    let length = fs::metadata(path).map_or(0, |known| known.len());
    let new =
        length.saturating_add(u64::try_from(text.len()).unwrap_or(u64::MAX)) > settings.bytes && length > 0;
    if new {
        rotate(path, settings.keep)?;
    }
    let created = new || length == 0;
    let mut file = fs::OpenOptions::new().create(true).append(true).read(true).mode(0o600).open(path)?;
    if ends_mid_line(&mut file)? {
        file.write_all(b"\n")?;
    }
    file.write_all(text.as_bytes())?;
    file.sync_data()?;
    if created && let Some(directory) = path.parent() {
        // The directory entry must survive a crash too.
        fs::File::open(if directory.as_os_str().is_empty() { Path::new(".") } else { directory })?
            .sync_all()?;
    }
    Ok(())
}

/// Returns whether the last line lacks its newline.
fn ends_mid_line(file: &mut fs::File) -> io::Result<bool> {
    if file.seek(SeekFrom::End(0))? == 0 {
        return Ok(false);
    }
    file.seek(SeekFrom::End(-1))?;
    let mut last = [0];
    file.read_exact(&mut last)?;
    Ok(last != *b"\n")
}

/// Renames the file to `.1`, `.1` to `.2`, and so on, keeping `keep` old files.
fn rotate(path: &Path, keep: u32) -> io::Result<()> {
    let ignore_missing = |result: io::Result<()>| match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    };
    ignore_missing(fs::remove_file(numbered(path, keep)))?;
    for number in (1..keep).rev() {
        ignore_missing(fs::rename(numbered(path, number), numbered(path, number + 1)))?;
    }
    if keep == 0 { fs::remove_file(path) } else { fs::rename(path, numbered(path, 1)) }
}

fn numbered(path: &Path, number: u32) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    PathBuf::from(name)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn sink(directory: &Path, bytes: u64, keep: u32) -> File {
        let settings = AuditFile { path: directory.join("audit.jsonl"), bytes, keep };
        File::new(settings, RecordEncoder { group: Uuid::from_u128(7), publisher: "one".to_owned() })
    }

    fn event(index: u64) -> Event {
        let created = |text: &str| text.to_owned();
        Event {
            index,
            object: created("template"),
            action: created("created"),
            id: created("t"),
            user_id: created("alice"),
            ..Event::default()
        }
    }

    fn lines(path: &Path) -> Vec<String> {
        fs::read_to_string(path).unwrap().lines().map(str::to_owned).collect()
    }

    #[tokio::test]
    async fn records_are_lines_and_a_torn_one_spoils_only_itself() {
        let directory = tempfile::tempdir().unwrap();
        let sink = sink(directory.path(), 1 << 20, 3);
        let steps = Event { object: "operation".to_owned(), action: "step.begun".to_owned(), ..event(2) };
        assert_eq!(sink.take(&[event(1), steps]).await, Ok(1), "what is no record is no line");
        let path = directory.path().join("audit.jsonl");
        let mut file = fs::OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(b"{\"message_id\":\"torn").unwrap();
        assert_eq!(sink.take(&[event(3), event(4)]).await, Ok(2));
        let found = lines(&path);
        assert_eq!(found.len(), 4);
        let whole = found.iter().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        let types: Vec<_> = whole.map(|record| record["event_type"].as_str().unwrap().to_owned()).collect();
        assert_eq!(types, ["magnum.clustertemplate.create"; 3]);
        use std::os::unix::fs::PermissionsExt as _;
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[tokio::test]
    async fn full_file_is_rotated_and_the_oldest_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let sink = sink(directory.path(), 100, 2);
        for index in 1..=5 {
            assert_eq!(sink.take(&[event(index)]).await, Ok(1));
        }
        let mut names: Vec<_> = fs::read_dir(directory.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        assert_eq!(names, ["audit.jsonl", "audit.jsonl.1", "audit.jsonl.2"]);
        for (name, id) in [("audit.jsonl", "5:0"), ("audit.jsonl.1", "4:0"), ("audit.jsonl.2", "3:0")] {
            let found = lines(&directory.path().join(name));
            assert!(found.len() == 1 && found[0].contains(id), "{found:?}");
        }
    }

    #[tokio::test]
    async fn unwritable_path_accepts_no_records() {
        let directory = tempfile::tempdir().unwrap();
        let sink = sink(&directory.path().join("missing"), 100, 2);
        assert!(
            sink.take(&[event(1)])
                .await
                .unwrap_err()
                .to_string()
                .contains("missing/audit.jsonl: No such file")
        );
    }
}
