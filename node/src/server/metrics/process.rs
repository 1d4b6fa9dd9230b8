//! The standard `process_*` metrics of Prometheus clients, which have no prefix so that generic dashboards
//! find them.

use std::{fmt, fs, time::Duration};

use api::exposition::{Families, Name::Bare};
use nix::sys::{
    resource::{Resource, UsageWho, getrlimit, getrusage},
    time::TimeValLike as _,
};

/// Writes the metrics that the system reveals; without `/proc`, some are missing.
pub(super) fn write(out: &mut Families<'_>, started_ms: u64) -> fmt::Result {
    out.gauge(
        Bare("process_start_time_seconds"),
        "Unix time of the member's start.",
        Duration::from_millis(started_ms).as_secs_f64(),
    )?;
    if let Ok(usage) = getrusage(UsageWho::RUSAGE_SELF) {
        let micros = u64::try_from((usage.user_time() + usage.system_time()).num_microseconds()).unwrap_or(0);
        out.counter(
            Bare("process_cpu_seconds"),
            "User and system CPU time.",
            Duration::from_micros(micros).as_secs_f64(),
        )?;
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let bytes = |name| field(&status, name).map(|kibibytes| kibibytes.saturating_mul(1024));
    // The encoder takes no value beyond i64, and "unlimited" is u64::MAX.
    let max_fds = getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _)| soft.min(i64::MAX.unsigned_abs()));
    let gauges = [
        ("process_resident_memory_bytes", "Resident memory.", bytes("VmRSS:")),
        ("process_virtual_memory_bytes", "Virtual memory.", bytes("VmSize:")),
        ("process_threads", "Operating system threads.", field(&status, "Threads:")),
        ("process_open_fds", "Open file descriptors.", open_fds()),
        ("process_max_fds", "Limit of open file descriptors.", max_fds),
    ];
    for (name, help, value) in gauges {
        if let Some(value) = value {
            out.gauge(Bare(name), help, value)?;
        }
    }
    Ok(())
}

fn field(status: &str, name: &str) -> Option<u64> {
    status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
}

/// Since Linux 6.2, the directory's size is the count, which saves listing thousands of connections.
fn open_fds() -> Option<u64> {
    let size = fs::metadata("/proc/self/fd").ok().map(|directory| directory.len()).filter(|size| *size > 0);
    size.or_else(|| u64::try_from(fs::read_dir("/proc/self/fd").ok()?.count()).ok())
}
