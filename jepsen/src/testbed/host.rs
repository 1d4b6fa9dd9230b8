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
    cluster::{PEER_PORT, Placement},
    process::{Disk, run_tool, tool},
};

/// The size of a private disk: large enough that a member does not consider it nearly full. The image is
/// sparse, and filling it allocates blocks without writing them, so it occupies about 20 MiB.
const DISK_MEGABYTES: u64 = 8192;
/// No blocks reserved for root, which the members run as; few inodes and a small journal, to keep the image
/// small.
const MKFS_OPTIONS: [&str; 6] = ["-m", "0", "-N", "4096", "-J", "size=16"];
/// Filling a disk completely asks for this much more than is free, because the member may be deleting files
/// meanwhile.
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
    pub(super) async fn create(
        directory: &Path,
        network: &mut Network,
        storage: Storage,
    ) -> Result<Self, Error> {
        fs::create_dir(directory).map_err(Error::file("create", directory))?;
        let address = network.attach(&directory.join("netns")).await?;
        let disk = match storage {
            Storage::Shared => None,
            Storage::PrivateDisk => Some(Disk::create(directory, DISK_MEGABYTES, &MKFS_OPTIONS).await?),
        };
        Ok(Self {
            address,
            shim: ShimControl::create(directory.join("shim-control"))?,
            directory: directory.to_owned(),
            disk,
        })
    }

    pub(super) fn placement(&self, shim: &Path, memory_cap: Option<u64>) -> Placement {
        let mut launcher = vec![tool("nsenter").display().to_string(), self.namespace_option()];
        if let Some(bytes) = memory_cap {
            // Unlike a cgroup, this limit ends with the process. It is stricter, because it also counts
            // memory that was never touched.
            launcher.extend([tool("prlimit").display().to_string(), format!("--data={bytes}")]);
        }
        Placement {
            address: self.address,
            ports: [9511, PEER_PORT],
            launcher,
            environment: self.shim.environment(shim),
            data: self.data(),
        }
    }

    fn namespace_option(&self) -> String {
        format!("--net={}", self.directory.join("netns").display())
    }

    /// Destroys the TCP connections to `peer`, as a power loss would. Returns the bytes that they had not
    /// delivered.
    ///
    /// The kernel keeps retransmitting for a killed process, so its last messages can otherwise arrive after
    /// a partition has ended.
    pub async fn destroy_connections(&self, peer: Ipv4Addr) -> Result<u64, Error> {
        let namespace = self.namespace_option();
        let ss = tool("ss").display().to_string();
        let peer = peer.to_string();
        let destroyed = run_tool("nsenter", &[&namespace, &ss, "-KHtn", "dst", &peer]).await?;
        // `ss` succeeds even if the kernel cannot destroy sockets.
        if undelivered_bytes(&run_tool("nsenter", &[&namespace, &ss, "-Htn", "dst", &peer]).await?) > 0 {
            return Err(Error::Setup(format!(
                "the connections to {peer} survived `ss -K`; the kernel needs CONFIG_INET_DIAG_DESTROY"
            )));
        }
        Ok(undelivered_bytes(&destroyed))
    }

    /// The member's data directory.
    pub fn data(&self) -> PathBuf {
        self.disk.as_ref().map_or(self.directory.as_path(), Disk::path).join("data")
    }

    /// The place for an older copy of the data directory.
    pub fn backup(&self) -> PathBuf {
        self.directory.join("backup")
    }

    /// Occupies all but `leave` bytes of the private disk as fault number `id`. Returns the bytes that are
    /// free afterwards.
    pub fn fill_disk(&self, id: u16, leave: u64) -> Result<u64, Error> {
        let path = self.filler(id)?;
        let file = File::create_new(&path).map_err(Error::file("create", &path))?;
        let length = if leave == 0 {
            free_bytes(&path)? + OVERSHOOT
        } else {
            free_bytes(&path)?.saturating_sub(leave).max(1)
        };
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
        let disk =
            self.disk.as_ref().ok_or_else(|| Error::Setup("only a private disk may be filled".to_owned()))?;
        Ok(disk.path().join(format!("filler{id}")))
    }
}

/// Returns the free space of a path's filesystem.
pub fn free_bytes(path: &Path) -> Result<u64, Error> {
    let disk = statvfs(path).map_err(|errno| Error::file("get the free space of", path)(errno.into()))?;
    Ok(disk.blocks_available().saturating_mul(disk.fragment_size()))
}

/// The sum of the column `Send-Q` of `ss -Htn`.
fn undelivered_bytes(listing: &str) -> u64 {
    listing.lines().filter_map(|line| line.split_whitespace().nth(2)?.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_send_queues_count_as_undelivered() {
        let listing = "FIN-WAIT-1 0  5121 10.77.0.1:40312 10.77.0.3:9512\nLAST-ACK   17 1    10.77.0.1:9512  \
             10.77.0.3:51144\n";
        assert_eq!((undelivered_bytes(listing), undelivered_bytes("")), (5122, 0));
    }
}
