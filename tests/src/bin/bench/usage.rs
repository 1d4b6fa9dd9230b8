//! Reads the CPU time and memory of processes from `/proc`.

use crate::Result;

/// Returns the user and system CPU time of these processes, in microseconds.
pub(crate) fn cpu_us(pids: &[u32]) -> Result<u64> {
    let mut ticks = 0u64;
    for pid in pids {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The command's name may hold spaces: fields are counted from its closing parenthesis.
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        for field in [11, 12] {
            ticks +=
                fields.get(field).and_then(|text| text.parse::<u64>().ok()).ok_or("no CPU times in /proc")?;
        }
    }
    // USER_HZ is 100 on every Linux that Rust runs on.
    Ok(ticks * 10_000)
}

/// Returns the CPU time of each of these processes.
pub(crate) fn cpu_seconds(pids: &[u32]) -> Result<Vec<f64>> {
    pids.iter().map(|pid| Ok(cpu_us(&[*pid])? as f64 / 1e6)).collect()
}

/// Bytes that a process occupies now, and the most that it ever did, or did since [`forget_peak`].
pub(crate) fn resident(pid: u32) -> Result<(u64, u64)> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok()).map(|kib| kib << 10)
    };
    value("VmRSS:").zip(value("VmHWM:")).ok_or_else(|| "no memory in /proc".into())
}

/// Resets a process's peak resident memory.
pub(crate) fn forget_peak(pid: u32) -> Result<()> {
    Ok(std::fs::write(format!("/proc/{pid}/clear_refs"), "5")?)
}

/// Returns the resident memory of these processes, in MiB.
pub(crate) fn resident_mib(pids: &[u32]) -> Result<u64> {
    Ok(pids.iter().map(|pid| Ok(resident(*pid)?.0)).sum::<Result<u64>>()? >> 20)
}
