//! Renders the configuration with which the masters pass the API's virtual IP between them.
//!
//! The address is with a master whose API server is ready, or else with one whose API server responds. The
//! checks only change priorities, so a check that fails on all masters takes no API down. Among equals, the
//! one that has it keeps it.
//!
//! VRRP goes by multicast, because a master's peers get new addresses while it runs.

use std::net::Ipv4Addr;

use infrastructure::Addresses;

use crate::records::{config::Config, slot::Slot};

/// Returns the multicast group and the router ID, which differ for any two addresses of a /18. The groups are
/// link-local, so IGMP snooping does not drop them, and are not that of VRRP itself, which a provider
/// network's routers may use.
fn channel(address: Ipv4Addr) -> (String, u32) {
    let bits = address.to_bits();
    let group = format!("224.0.0.{}", 160 + bits / 255 % 80);
    let router = 1 + bits % 255;
    (group, router)
}

/// The boot script replaces `INTERFACE`.
pub(super) fn configuration(config: &Config, slot: &Slot, endpoint: &Addresses) -> Option<String> {
    if !config.uses_keepalived() {
        return None;
    }
    let address: Ipv4Addr = endpoint.fixed.as_ref()?.parse().ok()?;
    let (group, router) = channel(address);
    let own = slot.addresses.fixed.as_ref()?;
    let port = config.api_port;
    let check = |name: &str, options: &str, path: &str| {
        format!(
            r#"vrrp_script {name} {{
    script "curl -sk -m 4 -o /dev/null {options} https://{own}:{port}/{path}"
    interval 5
    fall 2
    weight 50
    init_fail
}}"#
        )
    };
    let responds = check("responds", "", "livez/ping");
    let is_ready =
        check("is_ready", "--fail --cert /etc/jeroboam/admin.crt --key /etc/jeroboam/admin.key", "readyz");
    Some(format!(
        "global_defs {{
    script_user root
    enable_script_security
    vrrp_mcast_group4 {group}
    vrrp_garp_master_refresh 20
}}
{responds}
{is_ready}
vrrp_instance api {{
    state BACKUP
    interface INTERFACE
    mcast_src_ip {own}
    virtual_router_id {router}
    priority 100
    virtual_ipaddress {{
        {address}/32
    }}
    track_script {{
        responds
        is_ready
    }}
}}"
    ))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_clusters_of_one_network_do_not_hear_each_other() {
        let subnet = model::network::parse("10.7.64.0/18").unwrap();
        assert_eq!(BTreeSet::from_iter(subnet.hosts().map(channel)).len(), subnet.hosts().count());
    }
}
