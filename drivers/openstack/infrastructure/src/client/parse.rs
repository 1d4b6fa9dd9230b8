//! Turns the services' responses into observations.

use std::collections::{BTreeMap, BTreeSet};

use super::{MARK_KEY, wire};
use crate::{
    observation::{Claim, Family, Health, Member, ObservedRule, Parts, Permission, Remote, Resource},
    role::Kind,
};

/// The most characters of Nova's reason that are kept; it can contain a whole traceback.
const MAX_REASON: usize = 500;

/// `None` without an ID. The parts of routers and load balancers need further requests.
pub(super) fn resource(kind: Kind, found: &wire::Resource, tag: &str) -> Option<Resource> {
    let id = found.id.non_empty()?;
    let port = match kind {
        Kind::Port => Some(id.clone()),
        Kind::FloatingIp => found.port_id.non_empty(),
        Kind::Balancer => found.vip_port_id.non_empty(),
        _ => None,
    };
    let parts = match found.security_group_rules.get() {
        Some(rules) => Parts::Rules(rules.iter().filter_map(|found| rule(found, tag)).collect()),
        None => Parts::None,
    };
    Some(Resource {
        id,
        mark: mark(kind, found).unwrap_or_default(),
        created_at: found.created_at.non_empty().or_else(|| found.created.non_empty()).unwrap_or_default(),
        health: health(kind, found),
        address: address(kind, found),
        ipv6: ipv6_addresses(found),
        port,
        parts,
        name: found.name.non_empty().unwrap_or_default(),
        servers: servers(found),
        host: found.host_id.non_empty(),
        flavor: found.flavor.original_name.non_empty(),
        zone: found.zone.non_empty(),
        image: found.image.id.non_empty().or_else(|| found.volume_image_metadata.image_id.non_empty()),
        is_locked: found.locked.value() == Some(true),
        lacks_port_security: found.port_security_enabled.value() == Some(false),
        has_routes: !found.routes.items().is_empty(),
        blocks_egress: group_blocks_egress(found),
        open_egress: found.security_group_rules.items().iter().filter_map(|rule| open_egress(rule)).collect(),
        lacks_gateway: found.lacks_gateway,
        is_disabled: found.admin_state_up.value() == Some(false),
        security_groups: found
            .security_groups
            .get()
            .map(|groups| groups.iter().filter_map(wire::Text::non_empty).collect()),
        lacks_address_pairs: found.allowed_address_pairs.get().is_some_and(Vec::is_empty),
        claim: Claim::Unchecked,
    })
}

fn mark(kind: Kind, found: &wire::Resource) -> Option<String> {
    match kind {
        Kind::Server | Kind::Volume => found.metadata.get()?.get(MARK_KEY)?.non_empty(),
        Kind::ServerGroup => found.name.non_empty(),
        _ => found.description.non_empty(),
    }
}

fn address(kind: Kind, found: &wire::Resource) -> Option<String> {
    match kind {
        Kind::Subnet => found.cidr.non_empty(),
        Kind::Port => {
            // Neutron adds the addresses of SLAAC subnets unasked, and sorts all as text.
            let fixed = found.fixed_ips.items().iter().find(|fixed| fixed.is_ipv4())?;
            fixed.ip_address.non_empty()
        }
        Kind::FloatingIp => found.floating_ip_address.non_empty(),
        Kind::Balancer => found.vip_address.non_empty(),
        _ => None,
    }
}

fn ipv6_addresses(port: &wire::Resource) -> BTreeMap<String, String> {
    let mut by_subnet = BTreeMap::new();
    for fixed in port.fixed_ips.items() {
        if !fixed.is_ipv4()
            && let Some(subnet) = fixed.subnet_id.non_empty()
            && let Some(address) = fixed.ip_address.non_empty()
        {
            by_subnet.insert(subnet, address);
        }
    }
    by_subnet
}

fn servers(found: &wire::Resource) -> Vec<String> {
    let of_volume = found.attachments.items().iter().map(|attachment| &attachment.server_id);
    let of_group = found.members.items();
    let of_port = [&found.device_id];
    of_volume.chain(of_group).chain(of_port).filter_map(wire::Text::non_empty).collect()
}

fn group_blocks_egress(group: &wire::Resource) -> bool {
    let Some(rules) = group.security_group_rules.get() else { return false };
    !rules.iter().any(|rule| lets_tcp_out(rule))
}

fn open_egress(rule: &wire::Rule) -> Option<Family> {
    let is_open = rule.direction.is("egress")
        && matches!(rule.protocol.as_str(), None | Some("0"))
        && matches!(rule.remote_ip_prefix.as_str(), None | Some("0.0.0.0/0" | "::/0"))
        && rule.remote_group_id.non_empty().is_none()
        && rule.remote_address_group_id.non_empty().is_none();
    is_open.then_some(if rule.ethertype.is("IPv6") { Family::Ipv6 } else { Family::Ipv4 })
}

fn lets_tcp_out(rule: &wire::Rule) -> bool {
    let covers_tcp = matches!(rule.protocol.as_str(), None | Some("tcp" | "6" | "0"));
    rule.direction.is("egress") && !rule.ethertype.is("IPv6") && covers_tcp
}

/// Returns the subnets of a router's interfaces.
pub(super) fn router_subnets(interfaces: &[wire::Resource]) -> BTreeSet<String> {
    let addresses = interfaces.iter().flat_map(|port| port.fixed_ips.items());
    addresses.filter_map(|fixed| fixed.subnet_id.non_empty()).collect()
}

pub(super) fn router_blocks_egress(router: &wire::Resource, interfaces: &[wire::Resource]) -> bool {
    let addresses = interfaces.iter().flat_map(|port| port.fixed_ips.items());
    let ipv4_subnets: BTreeSet<_> =
        addresses.filter(|fixed| fixed.is_ipv4()).map(|fixed| fixed.subnet_id.as_str()).collect();
    // The members may be on another of its subnets.
    let joins_subnets = ipv4_subnets.len() > 1;
    router.lacks_gateway && router.routes.items().is_empty() && !joins_subnets
}

/// Returns the members of a pool by their addresses and ports.
pub(super) fn members(found: &[wire::Member]) -> BTreeMap<(String, u16), Member> {
    let mut members = BTreeMap::new();
    for member in found {
        let Some(address) = member.address.non_empty() else { continue };
        let Some(port) = member.protocol_port.value() else { continue };
        let health = if member.provisioning_status.is("ERROR") {
            Health::Failed("is in ERROR".to_owned())
        } else if member.operating_status.is("ERROR") {
            Health::Busy("fails its health check".to_owned())
        } else {
            Health::Ready
        };
        let is_disabled = member.admin_state_up.value() == Some(false) || member.weight.value() == Some(0);
        let subnet = member.subnet_id.non_empty();
        let is_unmonitored = member.operating_status.is("NO_MONITOR");
        members
            .insert((address, port), Member { subnet, health, is_disabled, is_unmonitored, is_ours: false });
    }
    members
}

fn health(kind: Kind, found: &wire::Resource) -> Health {
    let status = if kind == Kind::Balancer { &found.provisioning_status } else { &found.status };
    let status = status.as_str().unwrap_or("unknown");
    match (kind, status) {
        (Kind::Server, _) if found.task_state.is("deleting") => Health::Deleting,
        (Kind::Server | Kind::Balancer, "ACTIVE") => Health::Ready,
        (Kind::Volume, "available" | "reserved" | "attaching" | "in-use" | "detaching" | "backing-up") => {
            Health::Ready
        }
        (Kind::Server | Kind::Balancer, "ERROR") | (Kind::Volume, "error") => {
            let reason = match found.fault.message.as_str() {
                Some(reason) => reason.chars().take(MAX_REASON).collect(),
                None => format!("{} reports the status {status}", kind.service()),
            };
            Health::Failed(reason)
        }
        (Kind::Server, "SOFT_DELETED") => {
            Health::Failed("it was deleted, and can still be restored".to_owned())
        }
        (Kind::Balancer, "PENDING_DELETE") | (Kind::Volume, "deleting") => Health::Deleting,
        // The task tells a wait for the scheduler from one for the network or the image.
        (Kind::Server, "BUILD") => match found.task_state.non_empty() {
            Some(task) => Health::Busy(format!("{status} ({task:.40})")),
            None => Health::Busy(status.to_owned()),
        },
        (Kind::Server | Kind::Balancer | Kind::Volume, _) => Health::Busy(status.to_owned()),
        // A port or floating IP is DOWN until its server runs.
        _ => Health::Ready,
    }
}

/// `None` for a rule of a form that no spec has.
fn rule(found: &wire::Rule, tag: &str) -> Option<ObservedRule> {
    if !found.direction.is("ingress") || found.remote_address_group_id.non_empty().is_some() {
        return None;
    }
    let is_ipv6 = found.ethertype.is("IPv6");
    let remote = match found.remote_group_id.non_empty() {
        Some(group) if is_ipv6 => Remote::Ipv6Group(group),
        Some(group) => Remote::Group(group),
        None => {
            let everyone = if is_ipv6 { "::/0" } else { "0.0.0.0/0" };
            Remote::Cidr(found.remote_ip_prefix.non_empty().unwrap_or_else(|| everyone.to_owned()))
        }
    };
    // Neutron keeps a protocol as it was given, but refuses its other spelling as a duplicate.
    let protocol = match found.protocol.as_str()? {
        "1" | "58" | "ipv6-icmp" | "icmpv6" => "icmp",
        "vrrp" => "112",
        "6" => "tcp",
        "17" => "udp",
        name => name,
    };
    let last = found.port_range_max.value();
    let ports = found.port_range_min.value().map(|first| (first, last.unwrap_or(first)));
    Some(ObservedRule {
        id: found.id.non_empty()?,
        permission: Permission::new(protocol, ports, remote),
        is_ours: found.description.is(tag),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn rules_that_neutron_calls_duplicates_are_equal() {
        let read = |mut json: Value| {
            json["id"] = json!("r");
            json["direction"] = json!("ingress");
            rule(&wire::read(&json), "").map(|rule| rule.permission)
        };
        let all_tcp = Some(Permission::new("tcp", Some((1, 65535)), Remote::Cidr("0.0.0.0/0".to_owned())));
        assert_eq!(read(json!({"protocol": "6", "ethertype": "IPv4"})), all_tcp);
        let spelled_out = json!({
            "protocol": "tcp",
            "port_range_min": 1,
            "port_range_max": 65535,
            "remote_ip_prefix": "0.0.0.0/0",
        });
        assert_eq!(read(spelled_out), all_tcp);
        assert_ne!(read(json!({"protocol": "tcp", "ethertype": "IPv6"})), all_tcp);
        assert_eq!(read(json!({"protocol": "tcp", "remote_address_group_id": "g"})), None);
    }

    #[test]
    fn an_odd_field_costs_neither_the_resource_nor_its_other_fields() {
        let fields = "name description created created_at fault hostId flavor image locked members \
                      attachments volume_image_metadata cidr network_id fixed_ips device_id device_owner \
                      port_security_enabled security_groups security_group_rules floating_ip_address port_id \
                      routes external_gateway_info provisioning_status vip_address vip_port_id \
                      OS-EXT-STS:task_state OS-EXT-AZ:availability_zone";
        for odd in [json!(null), json!(""), json!(-1.5), json!(["x", null, [7]]), json!({"id": 7})] {
            let mut json = json!({"id": "s", "status": "ACTIVE", "metadata": {MARK_KEY: "m", "other": odd}});
            for field in fields.split(' ') {
                json[field] = odd.clone();
            }
            let server = resource(Kind::Server, &wire::read(&json), "").unwrap();
            assert_eq!((server.mark.as_str(), server.health, server.image), ("m", Health::Ready, None));
        }
    }

    #[test]
    fn only_a_null_gateway_blocks_egress() {
        let blocks = |json: Value| router_blocks_egress(&wire::read(&json), &[]);
        assert!(blocks(json!({"external_gateway_info": null})));
        assert!(!blocks(json!({"external_gateway_info": {}})));
        assert!(!blocks(json!({})));
    }

    #[test]
    fn a_missing_or_new_status_is_not_ready() {
        for kind in [Kind::Server, Kind::Volume, Kind::Balancer] {
            for json in [json!({}), json!({"status": "NEW", "provisioning_status": "NEW"})] {
                assert!(matches!(health(kind, &wire::read(&json)), Health::Busy(_)), "{kind:?} {json}");
            }
        }
    }
}
