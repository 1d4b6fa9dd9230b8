//! A member's two runtimes: one thread for Raft, and a worker pool for everything else.
//!
//! A heartbeat must never wait behind a REST request, a driver call or a scan. The Raft thread therefore also
//! raises its priority where the system allows it (as root, or with CAP_SYS_NICE or RLIMIT_NICE).

use std::{io, panic, thread::JoinHandle, time::Duration};

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::sync::CancellationToken;

use crate::{Error, base::config};

/// The maximum number of blocking threads on the main runtime (drivers' file access, DNS, scans).
const BLOCKING: usize = 64;

/// The message of the panic with which Tokio ends a task that polls a timer of a stopped runtime.
const RUNTIME_STOPPED: &str = "A Tokio 1.x context was found, but it is being shutdown.";

/// Both runtimes. They are dropped after all their tasks have stopped.
#[derive(Debug)]
pub(crate) struct Runtimes {
    /// REST, conductor, drivers, commands.
    pub(crate) rest: Runtime,
    /// Raft and nothing else.
    pub(crate) raft: RaftThread,
}

impl Runtimes {
    /// Starts both.
    pub(crate) fn start(config: config::Runtime) -> Result<Self, Error> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let rest = Builder::new_multi_thread()
            .worker_threads(workers(config.workers, cores))
            .max_blocking_threads(BLOCKING)
            .thread_name("rest")
            .enable_all()
            .build()
            .map_err(Error::system("failed to start the async runtime"))?;
        Ok(Self {
            rest,
            raft: RaftThread::start(config.raft_nice)
                .map_err(Error::system("failed to start the Raft thread"))?,
        })
    }

    /// Cancels all tasks, and gives those that block `grace` to finish.
    pub(crate) fn stop(self, grace: Duration) {
        // A shutdown cannot cancel a task inside `raft::platform::blocking`. Tokio does that at the task's
        // next timer, by a panic that would look like a crash in the log.
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if panic.payload_as_str() != Some(RUNTIME_STOPPED) {
                report(panic);
            }
        }));
        self.rest.shutdown_timeout(grace);
        drop(self.raft);
    }
}

/// Leaves a core to Raft. Beyond 16 workers the single Raft thread is the limit, and each worker only adds
/// memory.
fn workers(configured: usize, cores: usize) -> usize {
    if configured == 0 { cores.saturating_sub(1).clamp(1, 16) } else { configured }
}

/// The thread that drives Raft's runtime.
#[derive(Debug)]
pub(crate) struct RaftThread {
    handle: Handle,
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl RaftThread {
    fn start(nice: i32) -> io::Result<Self> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(4)
            .thread_name("raft-blocking")
            .build()?;
        let handle = runtime.handle().clone();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let thread = std::thread::Builder::new().name("raft".to_owned()).spawn(move || {
            set_priority(nice);
            runtime.block_on(stopped.cancelled());
        })?;
        Ok(Self { handle, stop, thread: Some(thread) })
    }

    /// Returns the handle for spawning Raft's tasks.
    pub(crate) const fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for RaftThread {
    fn drop(&mut self) {
        self.stop.cancel();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the Raft thread panicked");
        }
    }
}

/// Sets the nice value of the calling thread only.
fn set_priority(nice: i32) {
    if let Err(error) = rustix::process::setpriority_process(Some(rustix::thread::gettid()), nice) {
        tracing::warn!(
            nice,
            %error,
            "failed to set the Raft thread's priority; raise the limit (LimitNICE= in a systemd unit) or \
             set runtime.raft_nice = 0"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_follow_the_cores_unless_configured() {
        assert_eq!([1, 2, 8, 96].map(|cores| workers(0, cores)), [1, 1, 7, 16]);
        assert_eq!(workers(40, 2), 40);
    }

    #[test]
    fn raft_runs_on_a_thread_of_its_own_that_ends_with_its_owner() {
        let runtimes =
            Runtimes::start(config::Runtime { workers: 1, raft_nice: 0, core_dumps: true }).unwrap();
        let name = async { std::thread::current().name().map(str::to_owned) };
        let raft = runtimes.raft.handle().spawn(name);
        assert_eq!(runtimes.rest.block_on(raft).unwrap().as_deref(), Some("raft"));
        let blocked = runtimes.raft.handle().spawn(std::future::pending::<()>());
        drop(runtimes);
        assert!(blocked.is_finished());
    }

    #[test]
    fn a_scan_that_outlasts_the_runtime_is_cancelled_quietly_and_other_panics_are_reported() {
        let (reports, reported) = std::sync::mpsc::channel();
        let default = panic::take_hook();
        panic::set_hook(Box::new(move |panic| match std::thread::current().name() {
            Some("rest") => drop(reports.send(panic.payload_as_str().map(str::to_owned))),
            _ => default(panic),
        }));
        let runtimes =
            Runtimes::start(config::Runtime { workers: 1, raft_nice: 0, core_dumps: true }).unwrap();
        let (scanning, scans) = std::sync::mpsc::channel();
        let tasks = [false, true].map(|crashes| {
            let _entered = runtimes.rest.enter();
            let scanning = scanning.clone();
            let timer = tokio::time::sleep(Duration::MAX);
            runtimes.rest.spawn(async move {
                raft::platform::blocking(|| {
                    let mut timer = std::pin::pin!(timer);
                    scanning.send(()).unwrap();
                    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
                    // The poll panics once the runtime has stopped.
                    let mut is_running = || {
                        panic::catch_unwind(panic::AssertUnwindSafe(|| timer.as_mut().poll(&mut context)))
                            .is_ok()
                    };
                    while is_running() {
                        std::thread::yield_now();
                    }
                });
                assert!(!crashes, "a bug");
                tokio::time::sleep(Duration::from_secs(1)).await;
            })
        });
        assert_eq!(scans.iter().take(2).count(), 2);
        runtimes.stop(Duration::from_secs(60));
        assert!(tasks.iter().all(tokio::task::JoinHandle::is_finished));
        assert_eq!(reported.try_iter().collect::<Vec<_>>(), [Some("a bug".to_owned())]);
    }
}
