//! The addresses that a member may contact for a user-supplied URL (SSRF protection).
//!
//! Without this, any user who can create a pod could make a member read the cloud's metadata service, which
//! hands out credentials, or a service on the member's own machine. Loopback, link-local and metadata
//! addresses are refused in every notation, unless an operator allows their range. Other private ranges are
//! allowed, because clusters and their users live there.
//!
//! An IPv6 address may embed IPv4 addresses that a host or gateway translates it to ([`embedded_ipv4`]). It
//! is allowed only if all of them are.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use crate::{Error, fail};

/// Cloud metadata addresses outside the link-local range.
const METADATA: [IpNet; 5] = [
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)), 32),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)), 32),
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::new(192, 0, 0, 192)), 32),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfd00, 0x0ec2, 0, 0, 0, 0, 0, 0)), 32),
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(0xfd20, 0x00ce, 0, 0, 0, 0, 0, 0x0254)), 128),
];

/// Parses a range of addresses, such as `10.0.0.0/8` or `::1`.
pub fn parse_range(text: &str) -> Result<IpNet, Error> {
    let (address, bits) = match text.split_once('/') {
        Some((address, bits)) => (address, Some(bits)),
        None => (text, None),
    };
    let Ok(address) = address.parse::<IpAddr>() else {
        return fail(format!("{text:?} is not an IP address or CIDR range"));
    };
    let Some(bits) = bits else { return Ok(address.into()) };
    match bits.parse().map(|bits| IpNet::new(address, bits)) {
        Ok(Ok(range)) => Ok(range),
        _ => fail(format!("{text:?} has an invalid prefix length")),
    }
}

/// The policy for outgoing requests: allows everything but local and metadata addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressPolicy {
    /// Ranges that are allowed despite being local or metadata addresses.
    pub allowed: Vec<IpNet>,
}

impl AddressPolicy {
    /// Whether an address may be contacted.
    pub fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let may = |address| self.allows_explicitly(address) || !is_restricted(address);
        may(address) && embedded_ipv4(address).into_iter().all(|inner| may(IpAddr::V4(inner)))
    }

    /// Whether an operator has allowed this address explicitly.
    pub(crate) fn allows_explicitly(&self, address: IpAddr) -> bool {
        self.allowed.iter().any(|range| range.contains(&address))
    }
}

/// Returns the IPv4 addresses that an IPv6 address may embed.
fn embedded_ipv4(address: IpAddr) -> Vec<Ipv4Addr> {
    let IpAddr::V6(address) = address else { return Vec::new() };
    let bits = address.to_bits();
    // The 32 bits starting at bit `first`.
    let from = |first: u32| Ipv4Addr::from_bits(u32::try_from(bits << first >> 96).unwrap_or_default());
    let mut found = match address.segments() {
        // Translated by a host (`::ffff:0:a.b.c.d`), or by NAT64 under its well-known prefix.
        [0, 0, 0, 0, 0xffff, 0, ..] | [0x64, 0xff9b, 0, 0, 0, 0, ..] => vec![from(96)],
        [0x64, 0xff9b, 1, ..] => nat64_candidates(address),
        // 6to4.
        [0x2002, ..] => vec![from(16)],
        // Teredo: the server, and the client with its bits inverted.
        [0x2001, 0, ..] => vec![from(32), Ipv4Addr::from_bits(!from(96).to_bits())],
        _ => Vec::new(),
    };
    // ISATAP, under any prefix.
    if matches!(address.segments(), [_, _, _, _, 0 | 0x200, 0x5efe, ..]) {
        found.push(from(96));
    }
    found
}

/// Returns the NAT64 translations of an address in `64:ff9b:1::/48` for each prefix length (RFC 6052). Bits
/// 64 to 71 are reserved, and no translation starts with a zero octet.
fn nat64_candidates(address: Ipv6Addr) -> Vec<Ipv4Addr> {
    let [_, _, _, _, _, _, a, b, _, c, d, e, f, g, h, i] = address.octets();
    let found = [[a, b, c, d], [b, c, d, e], [c, d, e, f], [f, g, h, i]];
    found.into_iter().filter(|[first, ..]| *first != 0).map(Ipv4Addr::from).collect()
}

/// Whether an address is loopback, link-local, metadata, or not a unicast destination.
fn is_restricted(address: IpAddr) -> bool {
    let special = address.is_loopback() || address.is_unspecified() || address.is_multicast();
    special
        || METADATA.iter().any(|range| range.contains(&address))
        || match address {
            IpAddr::V4(address) => {
                address.is_link_local() || address.is_broadcast() || address.octets()[0] == 0
            }
            IpAddr::V6(address) => address.is_unicast_link_local() || is_ipv4_compatible(address),
        }
}

/// Whether an address has the deprecated IPv4-compatible form, such as `::127.0.0.1`.
fn is_ipv4_compatible(address: Ipv6Addr) -> bool {
    address.segments()[..6].iter().all(|segment| *segment == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(reach: &AddressPolicy, address: &str) -> bool {
        reach.allows(address.parse().unwrap())
    }

    #[test]
    fn loopback_and_metadata_addresses_are_refused() {
        let reach = AddressPolicy::default();
        for is_restricted in [
            "127.0.0.1",
            "127.9.9.9",
            "0.0.0.0",
            "0.1.2.3",
            "169.254.169.254",
            "169.254.0.1",
            "100.100.100.200",
            "255.255.255.255",
            "224.0.0.1",
            "::1",
            "::",
            "::127.0.0.1",
            "::ffff:127.0.0.1",
            "::ffff:169.254.169.254",
            "64:ff9b::a9fe:a9fe",
            "fe80::1",
            "febf::1",
            "fd00:ec2::254",
            "fd00:ec2::23",
            "fd20:ce::254",
            "168.63.129.16",
            "::ffff:168.63.129.16",
            "ff02::1",
        ] {
            assert!(!allows(&reach, is_restricted), "{is_restricted}");
        }
        for other in [
            "8.8.8.8",
            "10.0.0.1",
            "192.168.1.1",
            "172.17.0.2",
            "2001:db8::1",
            "fd12::1",
            "::ffff:10.0.0.1",
            "168.63.129.17",
        ] {
            assert!(allows(&reach, other), "{other}");
        }
    }

    /// Every way to embed 169.254.169.254 and 8.8.8.8.
    #[test]
    fn embedded_ipv4_is_checked_like_plain_ipv4() {
        let reach = AddressPolicy::default();
        for (metadata, other) in [
            ("::ffff:0:a9fe:a9fe", "::ffff:0:808:808"),
            ("64:ff9b::a9fe:a9fe", "64:ff9b::808:808"),
            ("64:ff9b:1::a9fe:a9fe", "64:ff9b:1::808:808"),
            ("64:ff9b:1:a9fe:a9:fe00::", "64:ff9b:1:808:8:800::"),
            ("64:ff9b:1:a9:fe:a9fe::", "64:ff9b:1:8:8:808::"),
            ("64:ff9b:1:fffe:a9:fea9:fe00:0", "64:ff9b:1:fffe:8:808:800:0"),
            ("2002:a9fe:a9fe::1", "2002:808:808::1"),
            ("2001:0:a9fe:a9fe::f7f7:f7f7", "2001:0:808:808::f7f7:f7f7"),
            ("2001:0:808:808::5601:5601", "2001:0:808:808:8000:1234:f7f7:f7f7"),
            ("2001:db8::5efe:a9fe:a9fe", "2001:db8::5efe:808:808"),
            ("2001:db8::200:5efe:a9fe:a9fe", "2001:db8::200:5efe:808:808"),
            ("2002:808:808::5efe:a9fe:a9fe", "2002:808:808::5efe:808:808"),
        ] {
            assert!(!allows(&reach, metadata), "{metadata}");
            assert!(allows(&reach, other), "{other}");
        }
        let metadata = AddressPolicy { allowed: vec![parse_range("169.254.169.254").unwrap()] };
        assert!(allows(&metadata, "64:ff9b::a9fe:a9fe") && !allows(&metadata, "64:ff9b::7f00:1"));
    }

    #[test]
    fn an_operator_allows_ranges() {
        let reach = AddressPolicy {
            allowed: vec![
                "127.0.0.0/8".parse().unwrap(),
                "fe80::/10".parse().unwrap(),
                parse_range("169.254.1.1").unwrap(),
            ],
        };
        assert!(
            allows(&reach, "127.3.4.5")
                && allows(&reach, "::ffff:127.0.0.1")
                && allows(&reach, "fe80::7")
                && allows(&reach, "169.254.1.1")
        );
        assert!(!allows(&reach, "169.254.1.2") && !allows(&reach, "::1"));
        assert!(allows(&AddressPolicy { allowed: vec!["0.0.0.0/0".parse().unwrap()] }, "169.254.169.254"));
        for bad in ["", "x", "10.0.0.0/33", "::/129", "10.0.0.0/-1", "10.0.0.0/"] {
            assert!(parse_range(bad).is_err(), "{bad}");
        }
        assert_eq!(parse_range("10.0.0.0/8").unwrap().to_string(), "10.0.0.0/8");
    }
}
