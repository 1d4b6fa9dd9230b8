//! The simulated host of one member.

use std::{
    fs::{self, File},
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

use nix::{errno::Errno, fcntl::posix_fallocate, sys::statvfs::statvfs};

use super::{Network, ShimControl};
use crate::{
    Error,
    cluster::Placement,
    process::{Disk, tool},
};

/// The size of a private disk: large enough that a member does not consider it nearly full. The image is sparse, and filling it
/// allocates blocks without writing them, so it occupies about 20 MiB.
const DISK_MEGABYTES: u64 = 8192;
/// No blocks reserved for root, which the members run as; few inodes and a small journal, to keep the image small.
const MKFS_OPTIONS: [&str; 6] = ["-m", "0", "-N", "4096", "-J", "size=16"];
/// Filling a disk completely asks for this much more than is free, because the member may be deleting files meanwhile.
const OVERSHOOT: u64 = 256 << 20;

/// The filesystem under a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// The filesystem of the run directory.
    Shared,
    /// A loop-mounted ext4 filesystem per host, which can be filled.
    PrivateDisk,
}

/// A network namespace, a data directory and a shim control file.
#[derive(Debug)]
pub struct Host {
    /// Its address on the bridge.
    pub address: Ipv4Addr,
    /// Controls the member's fsync and wall clock.
    pub shim: ShimControl,
    directory: PathBuf,
    disk: Option<Disk>,
}

impl Host {
    pub(super) async fn create(directory: &Path, network: &mut Network, storage: Storage) -> Result<Self, Error> {
        fs::create_dir(directory).map_err(Error::file("create", directory))?;
        let address = network.attach(&directory.join("netns")).await?;
        let disk = match storage {
            Storage::Shared => None,
            Storage::PrivateDisk => Some(Disk::create_with(directory, DISK_MEGABYTES, &MKFS_OPTIONS).await?),
        };
        Ok(Self { address, shim: ShimControl::create(directory.join("shim-control"))?, directory: directory.to_owned(), disk })
    }

    pub(super) fn placement(&self, shim: &Path, memory_cap: Option<u64>) -> Placement {
        let mut launcher = vec![tool("nsenter").display().to_string(), format!("--net={}", self.directory.join("netns").display())];
        if let Some(bytes) = memory_cap {
            // Unlike a cgroup, this limit ends with the process. It is stricter, because it also counts memory that was never touched.
            launcher.extend([tool("prlimit").display().to_string(), format!("--data={bytes}")]);
        }
        Placement { address: self.address, launcher, environment: self.shim.environment(shim), data: self.data() }
    }

    /// The member's data directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.disk.as_ref().map_or(self.directory.as_path(), Disk::path).join("data")
    }

    /// The place for an older copy of the data directory.
    #[must_use]
    pub fn backup(&self) -> PathBuf {
        self.directory.join("backup")
    }

    /// Occupies all but `leave` bytes of the private disk as fault number `id`. Returns the bytes that are free afterwards.
    pub fn fill_disk(&self, id: u16, leave: u64) -> Result<u64, Error> {
        let path = self.filler(id)?;
        let file = File::create_new(&path).map_err(Error::file("create", &path))?;
        let length = if leave == 0 { free_bytes(&path)? + OVERSHOOT } else { free_bytes(&path)?.saturating_sub(leave).max(1) };
        match posix_fallocate(&file, 0, i64::try_from(length).unwrap_or(i64::MAX)) {
            // ext4 keeps the blocks that it allocated before it ran out.
            Ok(()) | Err(Errno::ENOSPC) => free_bytes(&path),
            Err(errno) => Err(Error::file("allocate", &path)(errno.into())),
        }
    }

    /// Releases the space that fault number `id` occupies.
    pub fn release_disk(&self, id: u16) -> Result<(), Error> {
        let path = self.filler(id)?;
        fs::remove_file(&path).map_err(Error::file("remove", &path))
    }

    fn filler(&self, id: u16) -> Result<PathBuf, Error> {
        let disk = self.disk.as_ref().ok_or_else(|| Error::Setup("only a private disk may be filled".to_owned()))?;
        Ok(disk.path().join(format!("filler{id}")))
    }
}

fn free_bytes(path: &Path) -> Result<u64, Error> {
    let disk = statvfs(path).map_err(|errno| Error::file("get the free space of", path)(errno.into()))?;
    Ok(disk.blocks_available().saturating_mul(disk.fragment_size()))
}
