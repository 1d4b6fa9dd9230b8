//! Makes the cloud's own namespace the router of the physical networks, as a data center's would be.

use anyhow::Result;

use crate::machines::OUTSIDE;

/// Each physical network, which is also the name of the gateway's link, and the end of that link for Open
/// vSwitch.
pub(super) const LINKS: [(&str, &str); 2] = [("outside", "uplink"), ("provider", "provider-uplink")];
/// `testcloud/seed.py` gives Neutron the same range.
const PROVIDER_RANGE: &str = "198.51.100.0/24";
const PROVIDER_GATEWAY: &str = "198.51.100.1/24";

pub(super) fn create() -> Result<()> {
    let mut commands = vec![
        // The kernel also sees what the userspace datapath reads from a link, and must not answer for its
        // addresses there.
        cmd!("sysctl -q net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2"),
        cmd!("ip link add provider up type veth peer name provider-uplink"),
        cmd!("ip address add {PROVIDER_GATEWAY} dev provider noprefixroute"),
        // Security groups know the members by one address.
        cmd!("ip route add {PROVIDER_RANGE} dev provider src {OUTSIDE}"),
        // Nothing lies beyond these networks. Saying so at once spares servers the timeouts of DNS and
        // downloads. The kernel reports a missing route only once a second, so forwarded packets get a route
        // and the filter rejects them.
        cmd!("ip route add default dev outside table 1"),
        cmd!("iptables -A FORWARD -d {OUTSIDE}/24,{PROVIDER_RANGE} -j ACCEPT"),
        cmd!("iptables -A FORWARD -j REJECT"),
        cmd!("sysctl -q net.ipv4.icmp_ratelimit=0 net.ipv4.conf.all.send_redirects=0"),
    ];
    for (link, peer) in LINKS {
        let settings = ["forwarding=1", "route_localnet=1", "send_redirects=0"]
            .map(|setting| format!("net.ipv4.conf.{link}.{setting}"));
        commands.extend([
            cmd!("sysctl -q {settings...}"),
            cmd!("ip rule add iif {link} priority 40000 table 1"),
            // The userspace datapath neither completes checksums nor splits large segments.
            cmd!("ethtool --offload {link} tx off"),
            cmd!("ip link set {peer} up"),
        ]);
    }
    commands.into_iter().try_for_each(|command| command.quietly())
}
