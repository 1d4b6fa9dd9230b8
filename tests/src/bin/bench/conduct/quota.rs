//! Limits the CPU time of processes, each in a cgroup of its own. Needs root.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

const ROOT: &str = "/sys/fs/cgroup";

/// The period of the quota in microseconds: the kernel's default, which Kubernetes uses too.
const PERIOD_US: u32 = 100_000;

/// The cgroups of some processes. Dropping it moves the processes out again.
pub(super) struct Quotas {
    root: PathBuf,
    groups: Vec<(PathBuf, u32)>,
}

impl Quotas {
    /// Moves each process to a new cgroup without a limit.
    pub(super) fn new(pids: &[u32]) -> io::Result<Self> {
        let mut quotas =
            Self { root: Path::new(ROOT).join(if is_version_2() { "" } else { "cpu" }), groups: Vec::new() };
        for &pid in pids {
            let group = quotas.root.join(format!("jeroboam-bench-{pid}"));
            fs::create_dir(&group)?;
            quotas.groups.push((group.clone(), pid));
            fs::write(group.join("cgroup.procs"), pid.to_string())?;
        }
        Ok(quotas)
    }

    /// Gives each process this percentage of one core, or lifts the limit.
    pub(super) fn set(&self, percent: Option<u32>) -> io::Result<()> {
        let (file, unlimited) = if is_version_2() { ("cpu.max", "max") } else { ("cpu.cfs_quota_us", "-1") };
        let quota =
            percent.map_or_else(|| unlimited.to_owned(), |percent| (PERIOD_US / 100 * percent).to_string());
        self.groups.iter().try_for_each(|(group, _)| fs::write(group.join(file), &quota))
    }
}

fn is_version_2() -> bool {
    Path::new(ROOT).join("cgroup.controllers").exists()
}

impl Drop for Quotas {
    fn drop(&mut self) {
        for (group, pid) in &self.groups {
            let moved = fs::write(self.root.join("cgroup.procs"), pid.to_string());
            if let Err(error) = fs::remove_dir(group) {
                eprintln!("bench: failed to remove {}: {}", group.display(), moved.err().unwrap_or(error));
            }
        }
    }
}
