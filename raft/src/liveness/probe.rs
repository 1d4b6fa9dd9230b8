//! Detects a leader whose process has ended, before its lease does.
//!
//! A host refuses connections to a port on which nothing listens. A follower that misses two heartbeats
//! therefore connects to the leader, and a refusal ends that leader's lease for this follower only. A
//! pre-vote still needs a majority, so a firewall that rejects one follower starts no election. A dead host,
//! a partition and a paused process refuse nothing, and wait for the usual timeouts.

use std::{
    io::ErrorKind,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep_until, timeout_at};

use crate::platform::Network;

/// The last refused connection to a leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderProbe(Mutex<Option<Instant>>);

impl LeaderProbe {
    /// Returns the time of a refusal that came after the leader was last heard.
    pub(crate) fn refused_since(&self, heard: Instant) -> Option<Instant> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).filter(|refused| *refused > heard)
    }

    /// Connects to `address`. Returns at once after a refusal, and otherwise after `interval`.
    pub(crate) async fn run(&self, network: &dyn Network, address: &str, interval: Duration) {
        let began = Instant::now();
        let connected =
            timeout_at(began + interval, network.connect(address)).await.map(|connected| connected.map(drop));
        match connected {
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
                *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(began)
            }
            _ => sleep_until(began + interval).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;
    use crate::platform::Tcp;

    #[tokio::test]
    async fn only_a_refusal_after_the_last_heartbeat_counts() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        let heard = Instant::now() - Duration::from_millis(1);
        let probe = LeaderProbe::default();
        probe.run(&Tcp, &address, Duration::from_secs(60)).await;
        assert!(probe.refused_since(heard).is_some());
        let heard_again = Instant::now();
        assert_eq!(probe.refused_since(heard_again), None);

        let _listener = socket.listen(1).unwrap();
        probe.run(&Tcp, &address, Duration::from_millis(20)).await;
        assert_eq!(probe.refused_since(heard_again), None);
    }
}
