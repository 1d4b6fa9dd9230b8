//! Addresses of the engines on a swarm's other nodes.

use std::net::{IpAddr, SocketAddr};

use http::uri::Authority;
use manifest::AddressPolicy;

/// Returns the Docker address of another node, with the manager's scheme and port. The tenant controls the
/// manager that reports `host`, so it must be an IP address, and may be a loopback address only if the
/// manager's is.
pub(super) fn node_endpoint(manager: &str, host: &str) -> Option<String> {
    let (scheme, authority) =
        manager.split_once("://").filter(|(scheme, _)| matches!(*scheme, "tcp" | "http" | "https"))?;
    let port = authority.parse::<Authority>().ok()?.port_u16()?;
    let host: IpAddr = host.parse().ok()?;
    let both_loopback =
        host.is_loopback() && authority.parse::<SocketAddr>().is_ok_and(|manager| manager.ip().is_loopback());
    (both_loopback || AddressPolicy::default().allows(host))
        .then(|| format!("{scheme}://{}", SocketAddr::new(host, port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_address_uses_the_managers_scheme_and_port() {
        assert_eq!(node_endpoint("tcp://10.0.0.1:2375", "10.0.0.2").as_deref(), Some("tcp://10.0.0.2:2375"));
        assert_eq!(node_endpoint("http://host:80", "fd00::2").as_deref(), Some("http://[fd00::2]:80"));
        assert_eq!(
            node_endpoint("https://10.0.0.1:2376", "10.0.0.2").as_deref(),
            Some("https://10.0.0.2:2376")
        );
        for (manager, host) in [("unix:///run/docker.sock", "10.0.0.2"), ("tcp://10.0.0.1:2375", "")] {
            assert_eq!(node_endpoint(manager, host), None);
        }
    }

    #[test]
    fn a_manager_cannot_redirect_the_member_to_its_own_host() {
        for host in ["127.0.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "169.254.169.254", "localhost"] {
            assert_eq!(node_endpoint("tcp://10.0.0.1:2375", host), None, "{host}");
        }
        assert_eq!(node_endpoint("tcp://127.0.0.1:1", "127.0.0.2").as_deref(), Some("tcp://127.0.0.2:1"));
    }
}
