//! Keeps connections from using up the file descriptors that the databases need.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::base::config::Config;

/// For the databases (512 files each), snapshots and the drivers' connections.
const RESERVED: usize = 2_048;
/// The connections of a watched Kubernetes cluster without HTTP/2: four watches and the polls.
const PER_WATCH: usize = 5;
/// These many watches count as part of [`RESERVED`].
const RESERVED_WATCHES: usize = 256;

/// Raises the soft limit of open files to the hard one, and lowers the limits of connections until they fit.
pub(crate) fn fit(config: &mut Config) {
    let hard = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: hard, maximum: hard }) {
        tracing::warn!(%error, "failed to raise the limit of open files");
    }
    let Some(mut limit) = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok())
    else {
        return;
    };
    // Autoscalers get at most a quarter.
    if let Some(autoscaler) = &mut config.autoscaler {
        if autoscaler.connections > limit / 4 {
            tracing::warn!(
                limit,
                "the limit of open files allows fewer than autoscaler.connections; raise it \
                     (LimitNOFILE=, ulimit -n)"
            );
            autoscaler.connections = limit / 4;
        }
        limit -= autoscaler.connections;
    }
    let wanted = (config.api.connections, config.raft.max_connections);
    let (api, peers) = share(limit, config.api.connections, config.raft.max_connections);
    if (api, peers) != wanted {
        tracing::warn!(
            limit,
            api,
            peers,
            "the limit of open files allows fewer connections than configured; raise it (LimitNOFILE=, \
             ulimit -n)"
        );
    }
    config.api.connections = api;
    config.raft.max_connections = peers;
    let watches = most_watches(limit.saturating_sub(api + peers));
    if watches < config.conductor.watches {
        tracing::warn!(limit, watches, "the limit of open files allows fewer than conductor.watches");
        config.conductor.watches = watches;
    }
}

/// Watches get the descriptors that clients and peers leave.
fn most_watches(left: usize) -> usize {
    RESERVED_WATCHES + left.saturating_sub(RESERVED) / PER_WATCH
}

/// Returns the numbers of client and peer connections that fit into `limit` descriptors.
fn share(limit: usize, api: usize, peers: usize) -> (usize, usize) {
    let free = limit - RESERVED.min(limit / 2);
    let peers = peers.min(free / 2).max(1);
    (api.min(free.saturating_sub(peers)).max(1), peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_for_the_databases() {
        let shares = [65_536, 8_192, 256].map(|limit| share(limit, 10_000, 1_024));
        assert_eq!(shares, [(10_000, 1_024), (5_120, 1_024), (64, 64)]);
        assert_eq!([65_536 - 11_024, 2_048, 128].map(most_watches), [10_748, 256, 256]);
    }
}
