//! The main function of `jeroboam server`.

use std::{sync::Arc, time::Duration};

use raft::platform::{Executor, OsRandom, OsWallClock, Platform, Tcp};

use crate::{
    Error,
    base::config::Config,
    server::{
        boot, core_dumps,
        diagnostics::Diagnostics,
        open_files,
        runtime::Runtimes,
        shutdown,
        signals::{SignalThread, Signals},
        systemd, telemetry,
    },
};

/// The time that blocking tasks get to finish after shutdown.
const BLOCKING_GRACE: Duration = Duration::from_millis(500);

/// Runs a member until a signal or a fatal error. `listening` is called once its ports are open.
///
/// # Errors
/// Fails unless the member shut down gracefully.
pub(crate) fn run(mut config: Config, listening: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
    if !config.runtime.core_dumps {
        core_dumps::forbid()?;
    }
    let log_filter = telemetry::start(&config.log)?;
    open_files::fit(&mut config);
    // Huge pages add about 45 MiB to a member and make it no faster. The allocator asks for none, but a host
    // may give them unasked.
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "failed to disable transparent huge pages");
    }
    let runtimes = Runtimes::start(config.runtime)?;
    let platform = Platform {
        rng: Arc::new(OsRandom),
        wall: Arc::new(OsWallClock),
        network: Arc::new(Tcp),
        raft: Executor::new(runtimes.raft.handle().clone()),
        rest: Executor::new(runtimes.rest.handle().clone()),
    };
    let watched = vec![("rest", runtimes.rest.handle().clone()), ("raft", runtimes.raft.handle().clone())];
    let diagnostics = Arc::new(Diagnostics::new(&config, log_filter, watched));
    let signal_thread = SignalThread::start(diagnostics.clone())
        .map_err(Error::system("failed to start the signal thread"))?;
    let ended = runtimes.rest.block_on(run_until_stopped(config, platform, &diagnostics, listening));
    drop((signal_thread, diagnostics));
    if let Err(error @ Error::Fatal(_)) = &ended {
        tracing::error!(%error, "exiting after a fatal error");
    }
    runtimes.stop(BLOCKING_GRACE);
    ended
}

async fn run_until_stopped(
    config: Config,
    platform: Platform,
    diagnostics: &Arc<Diagnostics>,
    listening: impl FnOnce() -> Result<(), Error>,
) -> Result<(), Error> {
    let mut signals = Signals::new()?;
    let limits = config.stop;
    let running = tokio::select! {
        running = boot::boot(config, platform, diagnostics) => running?,
        name = signals.next() => {
            tracing::info!(signal = name, "stopped during startup");
            return Ok(());
        }
    };
    systemd::ready();
    listening()?;
    tokio::select! {
        name = signals.next() => tracing::info!(signal = name, "stopping"),
        reason = running.fatal() => return Err(Error::Fatal(reason)),
        never = systemd::watchdog() => match never {},
    }
    systemd::stopping();
    tokio::select! {
        () = shutdown::stop(running, limits) => Ok(()),
        name = signals.next() => {
            tracing::warn!(signal = name, "second signal received; exiting immediately");
            let reason = "a second signal interrupted the shutdown; no acknowledged write is lost";
            Err(Error::Fatal(reason.to_owned()))
        }
    }
}
