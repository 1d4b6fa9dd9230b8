//! The report's sections about the process. They omit the command line and the environment, which may hold
//! secrets.

use std::{fs, path::Path, time::Duration};

use rustix::process::{Resource, getrlimit};
use serde_json::{Map, Value, json};
use tokio::runtime::Handle;

/// The fields of `/proc/PID/status` to report, with their names in the report.
const PROCESS_FIELDS: [(&str, &str); 6] = [
    ("PPid", "parent"),
    ("VmRSS", "resident"),
    ("VmHWM", "resident_peak"),
    ("VmSize", "virtual"),
    ("VmSwap", "swapped"),
    ("Threads", "threads"),
];

pub(super) fn package() -> Value {
    json!({
        "product": "Jeroboam",
        "version": env!("CARGO_PKG_VERSION"),
        "commit": env!("JEROBOAM_BUILD_COMMIT"),
        "supported_cluster_version": model::VERSION,
    })
}

/// Lists the threads. Safe Rust cannot read another thread's stack, so the kernel function in which a thread
/// waits stands in for it.
pub(super) fn threads() -> Value {
    match fs::read_dir("/proc/self/task") {
        Ok(entries) => entries.flatten().filter_map(|entry| thread(&entry.path())).collect(),
        Err(error) => format!("failed to read /proc/self/task: {error}").into(),
    }
}

/// Returns `None` if the thread has just ended.
fn thread(directory: &Path) -> Option<Value> {
    let stat = Stat::parse(&fs::read_to_string(directory.join("stat")).ok()?)?;
    let waits_in = fs::read_to_string(directory.join("wchan")).ok().filter(|function| function != "0");
    Some(json!({
        "id": stat.id,
        "name": stat.name,
        "state": stat.state,
        "cpu_ms": stat.cpu_ms,
        "nice": stat.nice,
        "waits_in": waits_in,
    }))
}

/// Describes the async runtimes, whose tasks correspond to Magnum's green threads.
pub(super) fn tasks(runtimes: &[(&str, Handle)]) -> Value {
    let describe = |(name, runtime): &(&str, Handle)| {
        let metrics = runtime.metrics();
        json!({
            "runtime": name,
            "workers": metrics.num_workers(),
            "tasks": metrics.num_alive_tasks(),
            "queued": metrics.global_queue_depth(),
        })
    };
    runtimes.iter().map(describe).collect()
}

pub(super) fn process(uptime: Duration) -> Value {
    let system = rustix::system::uname();
    let mut section = Map::new();
    let mut put = |name: &str, value: Value| section.insert(name.to_owned(), value);
    put("time", jiff::Timestamp::now().to_string().into());
    put("host", system.nodename().to_string_lossy().into());
    put("kernel", system.release().to_string_lossy().into());
    put("pid", std::process::id().into());
    put("uid", rustix::process::getuid().as_raw().into());
    put("uptime_s", uptime.as_secs().into());
    put(
        "cpu_ms",
        fs::read_to_string("/proc/self/stat")
            .ok()
            .and_then(|text| Stat::parse(&text))
            .map(|stat| stat.cpu_ms)
            .into(),
    );
    put("open_files", fs::read_dir("/proc/self/fd").ok().map(Iterator::count).into());
    put("open_files_limit", getrlimit(Resource::Nofile).current.into());
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    for (field, name) in PROCESS_FIELDS {
        put(
            name,
            status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')).map(str::trim).into(),
        );
    }
    section.into()
}

/// Fields of a `stat` file; see proc_pid_stat(5).
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    id: u32,
    name: String,
    state: String,
    cpu_ms: u64,
    nice: i32,
}

impl Stat {
    /// The length of a clock tick: USER_HZ is 100 on all architectures that Rust supports under Linux.
    const TICK_MS: u64 = 10;

    fn parse(text: &str) -> Option<Self> {
        let (id, rest) = text.split_once(" (")?;
        // The name may contain spaces and parentheses.
        let (name, rest) = rest.rsplit_once(") ")?;
        let field = |number: usize| rest.split(' ').nth(number - 3);
        let ticks = field(14)?.parse::<u64>().ok()? + field(15)?.parse::<u64>().ok()?;
        let state = field(3)?.to_owned();
        let nice = field(19)?.parse().ok()?;
        Some(Self { id: id.parse().ok()?, name: name.to_owned(), state, cpu_ms: ticks * Self::TICK_MS, nice })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_is_parsed_whatever_the_name() {
        let stat = Stat::parse("42 (a) (b) S 1 42 42 0 -1 4194560 90 0 0 0 7 5 0 0 10 -10 9 0 1000 1 2\n");
        assert_eq!(
            stat,
            Some(Stat { id: 42, name: "a) (b".into(), state: "S".into(), cpu_ms: 120, nice: -10 })
        );
        assert_eq!(Stat::parse("42 (a) S 1"), None);
    }
}
