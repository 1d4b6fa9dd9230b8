//! Slow disks, hung disks and clock jumps, through the preloaded library `shim.c`.
//!
//! A time namespace cannot move the wall clock, and a frozen filesystem would outlive a killed harness. The
//! library acts on one process only, and counts the calls that it affected. It needs a dynamically linked
//! member; with a static one the counts stay 0.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use crate::{Error, process::run_tool};

const SOURCE: &str = include_str!("shim.c");
const FIELD_BYTES: u64 = 8;
const FIELDS: u64 = 5;

/// The fields of the control file, in the order of `struct control`.
#[derive(Clone, Copy, Debug)]
pub enum ShimField {
    /// Milliseconds added to each fsync.
    SyncDelay,
    /// While not 0, no fsync returns.
    SyncBlocked,
    /// Seconds added to the wall clock.
    ClockOffset,
    /// Counts the fsyncs that were delayed or blocked.
    AffectedSyncs,
    /// Counts the reads of the shifted wall clock.
    ShiftedClockReads,
}

/// The control file of one host. The member maps it, so a change takes effect at once and survives a restart.
#[derive(Debug)]
pub struct ShimControl {
    path: PathBuf,
    file: File,
}

/// Compiles the library in `directory` and returns its path.
pub(crate) async fn compile(directory: &Path) -> Result<PathBuf, Error> {
    let source = directory.join("shim.c");
    let library = directory.join("shim.so");
    fs::write(&source, SOURCE).map_err(Error::file("write", &source))?;
    run_tool(
        "cc",
        &[
            "-shared",
            "-fPIC",
            "-o",
            &library.display().to_string(),
            &source.display().to_string(),
            "-ldl",
            "-lpthread",
        ],
    )
    .await?;
    Ok(library)
}

impl ShimControl {
    pub(crate) fn create(path: PathBuf) -> Result<Self, Error> {
        let file = File::create_new(&path).map_err(Error::file("create", &path))?;
        file.set_len(FIELDS * FIELD_BYTES).map_err(Error::file("resize", &path))?;
        Ok(Self { path, file })
    }

    /// The environment that puts a process under this file's control.
    pub(crate) fn environment(&self, library: &Path) -> Vec<(String, String)> {
        let variables = [("LD_PRELOAD", library), ("CHAOS_SHIM_CONTROL", &self.path)];
        variables.map(|(name, path)| (name.to_owned(), path.display().to_string())).to_vec()
    }

    /// Sets a field.
    pub fn set(&self, field: ShimField, value: i64) -> Result<(), Error> {
        self.file
            .write_all_at(&value.to_ne_bytes(), field as u64 * FIELD_BYTES)
            .map_err(Error::file("write", &self.path))
    }

    /// Returns the value of a counter and resets it.
    pub fn take(&self, counter: ShimField) -> Result<u64, Error> {
        let mut bytes = [0; 8];
        self.file
            .read_exact_at(&mut bytes, counter as u64 * FIELD_BYTES)
            .map_err(Error::file("read", &self.path))?;
        self.set(counter, 0)?;
        Ok(u64::from_ne_bytes(bytes))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{
        process::Command,
        time::{Instant, timeout},
    };

    use super::*;

    #[tokio::test]
    async fn the_library_shifts_the_clock_and_delays_and_blocks_fsync() {
        let directory = tempfile::tempdir().unwrap();
        let library = compile(directory.path()).await.unwrap();
        let control = ShimControl::create(directory.path().join("control")).unwrap();
        let command = |program: &str, argument: &str| {
            let mut command = Command::new(program);
            command
                .arg(argument)
                .current_dir(directory.path())
                .envs(control.environment(&library))
                .kill_on_drop(true);
            command
        };
        let now = async || {
            String::from_utf8(command("date", "+%s").output().await.unwrap().stdout)
                .unwrap()
                .trim()
                .parse::<i64>()
                .unwrap()
        };

        let real = now().await;
        assert_eq!(control.take(ShimField::ShiftedClockReads).unwrap(), 0);
        control.set(ShimField::ClockOffset, -86_400).unwrap();
        assert!((86_000..=86_400).contains(&(real - now().await)));
        assert!(control.take(ShimField::ShiftedClockReads).unwrap() > 0);

        control.set(ShimField::SyncDelay, 200).unwrap();
        let started = Instant::now();
        assert!(command("sync", "shim.c").status().await.unwrap().success());
        assert!(started.elapsed() >= Duration::from_millis(200));
        assert_eq!(control.take(ShimField::AffectedSyncs).unwrap(), 1);

        control.set(ShimField::SyncDelay, 0).unwrap();
        control.set(ShimField::SyncBlocked, 1).unwrap();
        let mut blocked = command("sync", "shim.c").spawn().unwrap();
        assert!(timeout(Duration::from_millis(300), blocked.wait()).await.is_err());
        control.set(ShimField::SyncBlocked, 0).unwrap();
        assert!(timeout(Duration::from_secs(30), blocked.wait()).await.unwrap().unwrap().success());
    }
}
