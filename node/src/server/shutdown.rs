//! Graceful shutdown. Each step has a time limit; a step that exceeds it is logged and abandoned.
//!
//! 1. `/readyz` fails, so that load balancers stop sending requests (`stop.readiness_delay`).
//! 2. The listener closes and running requests finish (`stop.requests`).
//! 3. The conductor finishes or parks its steps and releases its clusters while Raft still runs
//!    (`stop.conductor`).
//! 4. The leadership is transferred, Raft stops and the disk is flushed (`stop.transfer` within `stop.raft`).
//!
//! The control socket closes last, so commands work until the end.

use std::{future::Future, time::Duration};

use tokio::time::{Instant, sleep, timeout};

use crate::{base::config, server::boot::Running};

/// The limit for minor tasks, and the slack added to the configured limits.
const GRACE: Duration = Duration::from_secs(2);

/// Stops all components.
pub(crate) async fn stop(running: Running, limits: config::Stop) {
    let started = Instant::now();
    let Running {
        member,
        app,
        conductor,
        serve,
        autoscaler,
        control_socket,
        backups,
        registration,
        discovery,
        reload,
        record_keeper,
        monitor,
        traces,
        ..
    } = running;
    app.stop();
    registration.stop(GRACE).await;
    discovery.stop(GRACE).await;
    autoscaler.stop(GRACE).await;
    monitor.stop(GRACE).await;
    reload.stop(GRACE).await;
    backups.stop(GRACE).await;
    sleep(limits.readiness_delay).await;
    step("requests", limits.requests + GRACE, serve.stop(limits.requests + GRACE)).await;
    let limit = limits.conductor + GRACE;
    step("conductor", limit, conductor.stop(limit)).await;
    step("raft", limits.raft, member.stop()).await;
    record_keeper.stop(GRACE).await;
    traces.stop(GRACE).await;
    control_socket.stop(GRACE).await;
    tracing::info!(
        took_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        "the member has stopped"
    );
}

async fn step(name: &'static str, limit: Duration, work: impl Future<Output = ()>) {
    let started = Instant::now();
    if timeout(limit, work).await.is_err() {
        tracing::warn!(
            step = name,
            limit_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
            "shutdown step timed out; continuing"
        );
    } else {
        tracing::info!(
            step = name,
            took_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
            "stopped"
        );
    }
}
