//! The signals that a member handles.

use std::{io, sync::Arc, thread::JoinHandle};

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::{Error, server::diagnostics::Diagnostics};

/// SIGTERM and SIGINT stop a member.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(crate) fn new() -> Result<Self, Error> {
        let listen = |kind| signal(kind).map_err(Error::system("signals"));
        Ok(Self { terminate: listen(SignalKind::terminate())?, interrupt: listen(SignalKind::interrupt())? })
    }

    /// Waits for a signal that stops the member, and returns its name. Cancel safe.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// Handles SIGHUP, SIGUSR1 and SIGUSR2 until it is dropped.
///
/// It has a thread and a runtime of its own, because a report is needed most when the others are stuck.
pub(crate) struct SignalThread {
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl SignalThread {
    pub(crate) fn start(diagnostics: Arc<Diagnostics>) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(4)
            .thread_name("reload")
            .build()?;
        let (hangup, user1, user2) = {
            let _entered = runtime.enter();
            (
                signal(SignalKind::hangup())?,
                signal(SignalKind::user_defined1())?,
                signal(SignalKind::user_defined2())?,
            )
        };
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let thread = std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
            runtime.block_on(stopped.run_until_cancelled(futures::future::join3(
                // The reload logs its own result.
                on(hangup, async || drop(diagnostics.reload().await)),
                // Log rotation tools send it, and it would kill the process by default.
                on(user1, async || tracing::warn!(signal = "SIGUSR1", "signal ignored")),
                on(user2, async || diagnostics.dump().await),
            )));
            // A read of a configuration file may hang.
            runtime.shutdown_background();
        })?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for SignalThread {
    fn drop(&mut self) {
        self.stop.cancel();
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the signal thread panicked");
        }
    }
}

/// Runs `handler` after each signal. Signals that arrive meanwhile cause one more run.
async fn on(mut signal: Signal, handler: impl AsyncFn()) {
    while signal.recv().await.is_some() {
        handler().await;
    }
}
