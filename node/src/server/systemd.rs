//! Notifications for a `Type=notify` unit. Without `NOTIFY_SOCKET` they do nothing.

use sd_notify::NotifyState;

/// Reports that the member is listening.
///
/// This does not wait for a quorum: the first member of a restarting Raft group has none until the second one
/// starts.
pub(crate) fn ready() {
    notify(NotifyState::Ready);
}

/// Reports that a graceful shutdown has begun.
pub(crate) fn stopping() {
    notify(NotifyState::Stopping);
}

/// Pings the unit's watchdog, if it has one, for as long as the future is polled.
pub(crate) async fn watchdog() -> ! {
    let Some(timeout) = sd_notify::watchdog_enabled() else { std::future::pending::<!>().await };
    loop {
        notify(NotifyState::Watchdog);
        tokio::time::sleep(timeout / 4).await;
    }
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "failed to notify systemd");
    }
}
