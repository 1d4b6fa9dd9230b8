//! Checks the fsync latency of the data directory. Every write waits until a quorum has synced it.

use std::{
    fs::{File, remove_file},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use super::Finding;

const CHECK: &str = "disk";

/// The number of timed syncs, and the limit on their total time.
const FLUSHES: usize = 200;
const TIME_LIMIT: Duration = Duration::from_secs(3);

/// The highest acceptable median.
const SLOW: Duration = Duration::from_millis(10);

/// Times small synced writes, like those of the Raft log.
pub(super) async fn check(directory: PathBuf) -> Finding {
    let result = tokio::task::spawn_blocking(move || {
        // Before the first start the directory does not exist; its nearest ancestor is usually on the same
        // disk.
        let existing = directory.ancestors().find(|existing| existing.is_dir()).unwrap_or(&directory);
        match flushes(existing) {
            Ok(times) => evaluate(existing, times),
            Err(error) => {
                let cure = format!("create {} and make the member's user its owner", directory.display());
                Finding::fail(CHECK, format!("{}: {error}", existing.display()), cure)
            }
        }
    });
    result.await.unwrap_or_else(|error| Finding::fail(CHECK, error, "run this again"))
}

fn flushes(directory: &Path) -> io::Result<Vec<Duration>> {
    let path = directory.join(format!(".doctor-{}", std::process::id()));
    let mut file = File::options().write(true).create_new(true).open(&path)?;
    // Unlink it now, so that even a crash leaves nothing behind.
    remove_file(&path)?;
    let began = Instant::now();
    let mut times = Vec::new();
    while times.len() < FLUSHES && began.elapsed() < TIME_LIMIT {
        let before = Instant::now();
        file.write_all(&[7; 4096])?;
        file.sync_data()?;
        times.push(before.elapsed());
    }
    Ok(times)
}

fn evaluate(directory: &Path, mut times: Vec<Duration>) -> Finding {
    times.sort_unstable();
    let half = times.get(times.len() / 2).copied().unwrap_or_default();
    let worst = times.last().copied().unwrap_or_default();
    let ms = |time: Duration| time.as_secs_f64() * 1000.0;
    let found = format!(
        "fsync in {} takes {:.1} ms (median), at worst {:.1} ms",
        directory.display(),
        ms(half),
        ms(worst)
    );
    if half <= SLOW {
        return Finding::good(CHECK, found);
    }
    Finding::fail(
        CHECK,
        found,
        format!(
            "use a disk that syncs within {} ms, such as an SSD with power-loss protection; every write \
             waits for fsync",
            SLOW.as_millis()
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::doctor::Verdict;

    #[tokio::test]
    async fn directory_is_timed_and_left_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let finding = check(directory.path().join("not/yet/there")).await;
        assert!(
            finding.found.starts_with(&format!("fsync in {} takes ", directory.path().display())),
            "{finding:?}"
        );
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn median_fsync_time_decides() {
        let ms = Duration::from_millis;
        assert_eq!(
            evaluate(Path::new("/d"), vec![ms(1), ms(900), ms(2)]).found,
            "fsync in /d takes 2.0 ms (median), at worst 900.0 ms"
        );
        assert_eq!(evaluate(Path::new("/d"), vec![ms(1), ms(20), ms(20)]).verdict, Verdict::Fail);
    }
}
