//! Bounded waits, and cleanup after an error or a signal.

use std::{
    cell::Cell,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow, ensure};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

static INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

thread_local! {
    static CLEANING_UP: Cell<bool> = const { Cell::new(false) };
}

/// Makes a signal fail every command and wait, so that the task returns through its [`Cleanup`]s.
pub(crate) fn catch_signals() -> Result<()> {
    // Those that the caller ignores, as `nohup` does, stay ignored.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status
        .lines()
        .find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok())
        .unwrap_or(0);
    for signal in [SIGINT, SIGTERM, SIGHUP].into_iter().filter(|signal| ignored & (1 << (signal - 1)) == 0) {
        signal_hook::flag::register(signal, Arc::clone(&INTERRUPTED))?;
    }
    Ok(())
}

pub(crate) fn check_interrupt() -> Result<()> {
    ensure!(CLEANING_UP.get() || !INTERRUPTED.load(Ordering::Relaxed), "interrupted");
    Ok(())
}

/// Repeats `attempt` until it succeeds. After `seconds`, fails with its last error.
pub(crate) fn until<T>(condition: &str, seconds: u64, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let mut last = anyhow!("not tried");
    let found =
        poll(seconds, Duration::from_millis(500), || Ok(attempt().map_err(|error| last = error).ok()))?;
    found.ok_or_else(|| anyhow!("timed out after {seconds} s waiting until {condition}: {last:#}"))
}

/// Polls, less and less often, until `check` returns a value or an error. Returns `None` after `seconds`.
pub(crate) fn poll<T>(
    seconds: u64,
    longest_pause: Duration,
    mut check: impl FnMut() -> Result<Option<T>>,
) -> Result<Option<T>> {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let mut pause = longest_pause / 32;
    loop {
        check_interrupt()?;
        let found = check()?;
        if found.is_some() || Instant::now() > deadline {
            return Ok(found);
        }
        #[expect(clippy::disallowed_methods, reason = "there is no async runtime")]
        std::thread::sleep(pause);
        pause = longest_pause.min(pause * 2);
    }
}

/// Runs `work` to its end even after a signal.
pub(crate) fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    let outer = CLEANING_UP.replace(true);
    let result = work();
    CLEANING_UP.set(outer);
    result
}

/// Undoes something when it is dropped.
#[must_use]
#[derive(Default)]
pub(crate) struct Cleanup<'a>(Option<Box<dyn FnOnce() -> Result<()> + Send + 'a>>);

impl<'a> Cleanup<'a> {
    pub(crate) fn new(undo: impl FnOnce() -> Result<()> + Send + 'a) -> Self {
        Self(Some(Box::new(undo)))
    }

    pub(crate) fn cancel(mut self) {
        self.0 = None;
    }
}

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.0.take().map(uninterrupted) {
            say!("xtask: a cleanup failed: {error:#}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_that_times_out_names_the_condition_and_the_last_error() {
        let error = until("it works", 0, || Err::<(), _>(anyhow!("refused"))).unwrap_err();
        assert_eq!(error.to_string(), "timed out after 0 s waiting until it works: refused");
    }
}
