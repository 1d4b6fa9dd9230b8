//! The addresses and ports that a member shares with the containers on its host.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::Config;

impl Config {
    /// Returns the address on which such containers publish their ports. By default they are reachable where
    /// the API is, and no further.
    pub(crate) fn publish_address(&self) -> Option<IpAddr> {
        let is_remote = self.drivers.local.as_ref().is_some_and(|endpoint| !endpoint.starts_with("unix://"));
        let specific = |address: &String| {
            Some(address.parse::<SocketAddr>().ok()?.ip()).filter(|ip| !ip.is_unspecified())
        };
        // `api.advertise` may be a load balancer.
        let own = || specific(&self.api.listen).unwrap_or(Ipv4Addr::LOCALHOST.into());
        self.publish_address.or_else(|| (!is_remote).then(own))
    }

    /// Returns the ports of all listeners.
    pub(crate) fn own_ports(&self) -> Vec<u16> {
        let optional = [
            self.autoscaler.as_ref().map(|settings| &settings.listen),
            self.discovery.as_ref().map(|settings| &settings.listen),
        ];
        let addresses =
            [&self.api.listen, &self.peer.listen].into_iter().chain(optional.into_iter().flatten());
        addresses.filter_map(|address| address.rsplit(':').next()?.parse().ok()).collect()
    }
}
