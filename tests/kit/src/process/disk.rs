//! A filesystem in an image file that can simulate a power loss.
//!
//! The kernel still writes back a killed process's unflushed data, so kill -9 cannot reveal a missing fsync.
//! Ext4's shutdown ioctl stops the filesystem without writeback, so unflushed data is gone after the next
//! mount. Needs root and loop devices.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use super::run_tool;
use crate::{Error, Wait};

/// Time limit for the release of an unmounted filesystem.
const RELEASE: Duration = Duration::from_secs(60);
/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`, which writes back neither data nor journal. This
/// crate forbids unsafe code, so Perl, which every Debian has, makes the ioctl.
const SHUTDOWN: &str = r#"open(my $f, "<", $ARGV[0]) or die "open: $!"; my $mode = pack("L", 2); ioctl($f, 0x8004587D, $mode) or die "ioctl: $!";"#;

/// A mounted filesystem. Unmounted when dropped.
#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    mounted: PathBuf,
}

impl Disk {
    /// Creates and mounts an image of `megabytes` in `directory`, with additional options for `mkfs.ext4`.
    ///
    /// # Errors
    /// [`Error::Setup`] if this machine does not allow it.
    pub async fn create(directory: &Path, megabytes: u64, options: &[&str]) -> Result<Self, Error> {
        let disk = Self { image: directory.join("disk.img"), mounted: directory.join("disk") };
        fs::create_dir_all(&disk.mounted).map_err(Error::file("create", &disk.mounted))?;
        let file = fs::File::create(&disk.image).map_err(Error::file("create", &disk.image))?;
        file.set_len(megabytes << 20).map_err(Error::file("resize", &disk.image))?;
        let missing =
            |error: Error| Error::Setup(format!("a disk image needs root, loop devices and ext4: {error}"));
        command("mkfs.ext4", &[options, &["-q", "-F", &text(&disk.image)]].concat())
            .await
            .map_err(missing)?;
        disk.mount().await.map_err(missing)?;
        Ok(disk)
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.mounted
    }

    /// Cuts the power. Nothing more is written, and open files return errors.
    pub async fn cut(&self) -> Result<(), Error> {
        command("perl", &["-e", SHUTDOWN, &text(&self.mounted)]).await
    }

    /// Remounts the filesystem with only the flushed data. All processes with open files must have exited.
    pub async fn restore(&self) -> Result<(), Error> {
        command("umount", &[&text(&self.mounted)]).await?;
        self.let_go().await?;
        self.mount().await
    }

    /// Waits until the filesystem is released. A container that is starting elsewhere on this machine briefly
    /// holds all mounts, and mounting again meanwhile would return the shut-down filesystem.
    async fn let_go(&self) -> Result<(), Error> {
        let released = async || Ok(run_tool("losetup", &["-j", &text(&self.image)]).await?.trim().is_empty());
        Wait::every_ms(50, RELEASE)
            .until(&format!("all processes to release {}", self.mounted.display()), released)
            .await
    }

    async fn mount(&self) -> Result<(), Error> {
        command("mount", &["-o", "loop", &text(&self.image), &text(&self.mounted)]).await
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Lazily: members that are still being ended may have files open.
        let unmounted = std::process::Command::new("umount").arg("-l").arg(&self.mounted).output();
        if let Err(error) = unmounted {
            eprintln!("chaos: failed to unmount {}: {error}", self.mounted.display());
        }
    }
}

async fn command(name: &str, arguments: &[&str]) -> Result<(), Error> {
    run_tool(name, arguments).await.map(drop)
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
