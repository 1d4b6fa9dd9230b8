//! Writes a report as oslo.reports does: to standard error, or to a file named after the service and the
//! time.

use std::{
    fs::OpenOptions,
    io::{self, ErrorKind, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// The number of reports that can be written to a directory within one second.
const PER_SECOND: u32 = 100;

/// Writes the report into `directory`. Without one, or if that fails, it goes to standard error: the disk may
/// be the problem.
pub(super) fn write(report: &str, directory: Option<&Path>) {
    if let Some(directory) = directory {
        match write_file(report, directory, jiff::Timestamp::now()) {
            Ok(path) => return tracing::info!(file = %path.display(), "wrote a Guru Meditation Report"),
            Err(error) => {
                tracing::warn!(
                    directory = %directory.display(),
                    %error,
                    "failed to write to log.report_dir; using standard error"
                )
            }
        }
    }
    // If standard error is closed, there is nowhere to report that.
    let _closed = io::stderr().lock().write_all(report.as_bytes());
}

fn write_file(report: &str, directory: &Path, now: jiff::Timestamp) -> io::Result<PathBuf> {
    let name = format!("jeroboam_gurumeditation_{}", now.strftime("%Y%m%d%H%M%S"));
    for number in 0..PER_SECOND {
        let path = directory.join(if number == 0 { name.clone() } else { format!("{name}.{number}") });
        match OpenOptions::new().write(true).create_new(true).mode(0o640).open(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            opened => {
                opened?.write_all(report.as_bytes())?;
                return Ok(path);
            }
        }
    }
    Err(ErrorKind::AlreadyExists.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_of_the_same_second_do_not_overwrite_each_other() {
        let directory = tempfile::tempdir().unwrap();
        let now = "2026-03-04T05:06:07Z".parse().unwrap();
        for (report, name) in [
            ("one", "jeroboam_gurumeditation_20260304050607"),
            ("two", "jeroboam_gurumeditation_20260304050607.1"),
        ] {
            let path = write_file(report, directory.path(), now).unwrap();
            assert_eq!(
                (std::fs::read_to_string(&path).unwrap().as_str(), path),
                (report, directory.path().join(name))
            );
        }
        assert!(write_file("three", &directory.path().join("missing"), now).is_err());
    }
}
