//! Limits the connections per source, so that one client cannot take them all. As for rate limits, an IPv6
//! /64 is one source ([`api::grouped`]).
//!
//! The map has at most one entry per open connection, so it is bounded.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
};

/// Counts the open connections of each source.
#[derive(Debug, Default)]
pub(crate) struct SourceLimit {
    counts: Mutex<HashMap<IpAddr, usize>>,
}

/// One connection's share of its source's limit, released on drop.
#[derive(Debug)]
pub(crate) struct SourcePermit {
    sources: Arc<SourceLimit>,
    address: Option<IpAddr>,
}

/// Extracts the IP address from a connection's remote address.
pub(crate) fn address(from: &str) -> Option<IpAddr> {
    from.parse::<SocketAddr>().ok().map(|socket| socket.ip().to_canonical())
}

impl SourceLimit {
    /// Returns a permit unless the source already holds `limit`. Connections without a known address are not
    /// counted.
    pub(crate) fn try_acquire(
        self: &Arc<Self>,
        address: Option<IpAddr>,
        limit: usize,
    ) -> Option<SourcePermit> {
        let address = address.map(api::grouped);
        if let Some(address) = address {
            let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
            let count = counts.entry(address).or_default();
            if *count >= limit {
                return None;
            }
            *count += 1;
        }
        Some(SourcePermit { sources: Arc::clone(self), address })
    }
}

impl Drop for SourcePermit {
    fn drop(&mut self) {
        let Some(address) = self.address else { return };
        let mut counts = self.sources.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = counts.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_source_has_its_own_permits() {
        let sources = Arc::new(SourceLimit::default());
        let one = address("192.0.2.1:7");
        let other = address("[2001:db8::1]:7");
        let first = sources.try_acquire(one, 2).unwrap();
        let second = sources.try_acquire(one, 2).unwrap();
        assert!(sources.try_acquire(one, 2).is_none());
        let third = sources.try_acquire(other, 2).unwrap();
        drop(first);
        let again = sources.try_acquire(one, 2).unwrap();
        drop((second, third, again));
        assert!(sources.counts.lock().unwrap().is_empty());
    }

    #[test]
    fn ipv6_network_counts_as_one_source() {
        let sources = Arc::new(SourceLimit::default());
        let _first = sources.try_acquire(address("[2001:db8:1:2::1]:7"), 1).unwrap();
        assert!(sources.try_acquire(address("[2001:db8:1:2:ffff::9]:8"), 1).is_none());
        let _second = sources.try_acquire(address("[2001:db8:1:3::1]:7"), 1).unwrap();
        let _third = sources.try_acquire(address("[::ffff:192.0.2.1]:7"), 1).unwrap();
        assert!(sources.try_acquire(address("192.0.2.1:7"), 1).is_none());
        assert!(sources.try_acquire(address("192.0.2.2:7"), 1).is_some());
    }

    #[test]
    fn non_ip_source_is_not_counted() {
        assert_eq!(address("somewhere"), None);
        let sources = Arc::new(SourceLimit::default());
        let permits: Vec<_> = (0..9).map(|_| sources.try_acquire(None, 1).unwrap()).collect();
        drop(permits);
    }
}
