//! Puts a load on servers, and measures their resource usage meanwhile.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use load::{Call, Load};

use crate::{Result, usage};

/// Servers are quiet if together they use less than a tenth of a core for this time.
const QUIET: Duration = Duration::from_millis(500);
/// The longest wait for that.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The measurements of a load.
#[derive(Clone, Debug)]
pub(crate) struct Measured {
    /// Successful responses.
    pub requests: u64,
    /// Successful responses per second.
    pub rate: f64,
    /// Failed requests.
    pub errors: u64,
    /// Milliseconds.
    pub p50: f64,
    /// Milliseconds.
    pub p99: f64,
    /// CPU time of all servers per successful response, in microseconds.
    pub cpu_us: f64,
    /// The same for this process.
    pub generator_us: f64,
    /// Resident memory of all servers at the end, MiB.
    pub mib: u64,
}

/// Returns a load whose names differ from those of all earlier ones.
pub(crate) fn load(endpoints: Vec<String>, call: Call, clients: u32, seconds: u32) -> Load {
    static LOADS: AtomicU32 = AtomicU32::new(0);
    let prefix = format!("b{}-{}-", std::process::id(), LOADS.fetch_add(1, Ordering::Relaxed));
    Load { endpoints, call, prefix, clients, duration: Duration::from_secs(seconds.into()) }
}

/// Sends this number of requests, and fails unless all succeed.
pub(crate) fn send(endpoints: Vec<String>, call: Call, clients: u32, requests: u64) -> Result<()> {
    let report = load(endpoints, call, clients, 600).run_at_most(requests)?;
    if report.successes() < requests {
        return Err(format!(
            "only {} of {requests} requests succeeded: {:?}",
            report.successes(),
            report.first_error
        )
        .into());
    }
    Ok(())
}

/// Runs a load on the servers with these process IDs. Their CPU time counts until `finish` returns.
pub(crate) fn run(load: &Load, pids: &[u32], finish: impl FnOnce() -> Result<()>) -> Result<Measured> {
    let generator = [std::process::id()];
    let servers_before = usage::cpu_us(pids)?;
    let generator_before = usage::cpu_us(&generator)?;
    let report = load.run()?;
    let generator_us = usage::cpu_us(&generator)? - generator_before;
    let mib = usage::resident_mib(pids)?;
    let cause = report.first_error.as_deref().unwrap_or("none was sent");
    let (p50, p99) = report
        .percentile(50)
        .zip(report.percentile(99))
        .ok_or_else(|| format!("no request succeeded: {cause}"))?;
    if report.errors > 0 {
        eprintln!("bench: {} requests failed, the first with: {cause}", report.errors);
    }
    finish()?;
    let requests = report.successes();
    Ok(Measured {
        requests,
        rate: requests as f64 / report.elapsed.as_secs_f64(),
        errors: report.errors,
        p50: p50.as_secs_f64() * 1e3,
        p99: p99.as_secs_f64() * 1e3,
        cpu_us: (usage::cpu_us(pids)? - servers_before) as f64 / requests as f64,
        generator_us: generator_us as f64 / requests as f64,
        mib,
    })
}

/// Waits until these servers are quiet, so that the compactions after a load count for it, and do not slow
/// the next one.
pub(crate) fn settle(pids: &[u32]) -> Result<()> {
    let began = Instant::now();
    while began.elapsed() < SETTLE_TIMEOUT {
        let before = usage::cpu_us(pids)?;
        crate::pause(QUIET);
        if Duration::from_micros(usage::cpu_us(pids)? - before) < QUIET / 10 {
            return Ok(());
        }
    }
    eprintln!("bench: the servers are still busy {SETTLE_TIMEOUT:?} after the load");
    Ok(())
}
