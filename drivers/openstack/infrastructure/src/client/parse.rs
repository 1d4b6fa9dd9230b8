//! Reads the services' JSON.

use std::collections::BTreeSet;

use serde_json::Value;

use super::MARK_KEY;
use crate::{
    observation::{Claim, Health, Member, ObservedRule, Parts, Permission, Remote, Resource},
    role::Kind,
};

/// The most characters of Nova's reason that are kept; it can contain a whole traceback.
const MAX_REASON: usize = 500;

pub(super) fn text(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

pub(super) fn port_number(value: &Value) -> Option<u16> {
    value.as_u64()?.try_into().ok()
}

/// `None` without an ID. The parts of routers and load balancers need further requests.
pub(super) fn resource(kind: Kind, json: &Value, tag: &str) -> Option<Resource> {
    let mark = match kind {
        Kind::Server | Kind::Volume => &json["metadata"][MARK_KEY],
        Kind::ServerGroup => &json["name"],
        _ => &json["description"],
    };
    let ipv6 = list(&json["fixed_ips"]).filter(|fixed| !is_ipv4(fixed));
    let attached = list(&json["attachments"]).map(|attachment| &attachment["server_id"]);
    let (address, port) = match kind {
        Kind::Subnet => (&json["cidr"], &Value::Null),
        // Neutron adds the addresses of SLAAC subnets unasked, and sorts all as text.
        Kind::Port => (
            list(&json["fixed_ips"]).find(is_ipv4).map_or(&Value::Null, |fixed| &fixed["ip_address"]),
            &json["id"],
        ),
        Kind::FloatingIp => (&json["floating_ip_address"], &json["port_id"]),
        Kind::Balancer => (&json["vip_address"], &json["vip_port_id"]),
        _ => (&Value::Null, &Value::Null),
    };
    let rules = json["security_group_rules"]
        .as_array()
        .map(|rules| rules.iter().filter_map(|json| rule(json, tag)).collect());
    Some(Resource {
        id: text(&json["id"])?,
        mark: text(mark).unwrap_or_default(),
        created_at: text(&json["created_at"]).or_else(|| text(&json["created"])).unwrap_or_default(),
        health: health(kind, json),
        address: text(address),
        ipv6: ipv6.filter_map(|fixed| text(&fixed["subnet_id"]).zip(text(&fixed["ip_address"]))).collect(),
        port: text(port),
        parts: rules.map_or(Parts::None, Parts::Rules),
        name: text(&json["name"]).unwrap_or_default(),
        servers: attached
            .chain(list(&json["members"]))
            .chain([&json["device_id"]])
            .filter_map(text)
            .collect(),
        host: text(&json["hostId"]),
        flavor: text(&json["flavor"]["original_name"]),
        zone: text(&json["OS-EXT-AZ:availability_zone"]),
        image: text(&json["image"]["id"]).or_else(|| text(&json["volume_image_metadata"]["image_id"])),
        is_locked: json["locked"] == true,
        lacks_port_security: json["port_security_enabled"] == false,
        has_routes: list(&json["routes"]).next().is_some(),
        blocks_egress: group_blocks_egress(json),
        security_groups: list(&json["security_groups"]).count(),
        claim: Claim::Unchecked,
    })
}

/// Tests an item of a port's `fixed_ips`.
fn is_ipv4(fixed: &&Value) -> bool {
    fixed["ip_address"].as_str().is_some_and(|address| !address.contains(':'))
}

fn group_blocks_egress(json: &Value) -> bool {
    let lets_out = |rule: &Value| {
        rule["direction"] == "egress"
            && rule["ethertype"] != "IPv6"
            && matches!(rule["protocol"].as_str(), None | Some("tcp" | "6" | "0"))
    };
    json["security_group_rules"].as_array().is_some_and(|rules| !rules.iter().any(lets_out))
}

pub(super) fn router_blocks_egress(json: &Value, interfaces: &[Value]) -> bool {
    // The members may be on another of its subnets.
    let joins_subnets =
        BTreeSet::from_iter(interfaces.iter().filter(is_ipv4).map(|fixed| fixed["subnet_id"].as_str())).len()
            > 1;
    json.get("external_gateway_info").is_some_and(Value::is_null)
        && list(&json["routes"]).next().is_none()
        && !joins_subnets
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A member of a pool, with its address and port.
pub(super) fn member(json: &Value) -> Option<((String, u16), Member)> {
    let health = if json["provisioning_status"] == "ERROR" {
        Health::Failed("is in ERROR".to_owned())
    } else if json["operating_status"] == "ERROR" {
        Health::Busy("fails its health check".to_owned())
    } else {
        Health::Ready
    };
    Some((
        (text(&json["address"])?, port_number(&json["protocol_port"])?),
        Member {
            subnet: text(&json["subnet_id"]),
            health,
            is_disabled: json["admin_state_up"] == false || json["weight"] == 0,
            is_ours: false,
        },
    ))
}

fn health(kind: Kind, json: &Value) -> Health {
    let status = json[if kind == Kind::Balancer { "provisioning_status" } else { "status" }]
        .as_str()
        .unwrap_or("unknown");
    match (kind, status) {
        (Kind::Server, _) if json["OS-EXT-STS:task_state"] == "deleting" => Health::Deleting,
        (Kind::Server | Kind::Balancer, "ACTIVE") => Health::Ready,
        (Kind::Volume, "available" | "reserved" | "attaching" | "in-use" | "detaching" | "backing-up") => {
            Health::Ready
        }
        (Kind::Server | Kind::Balancer, "ERROR") | (Kind::Volume, "error") => {
            Health::Failed(match json["fault"]["message"].as_str() {
                Some(reason) => reason.chars().take(MAX_REASON).collect(),
                None => format!("{} reports the status {status}", kind.service()),
            })
        }
        (Kind::Server, "SOFT_DELETED") => {
            Health::Failed("it was deleted, and can still be restored".to_owned())
        }
        (Kind::Balancer, "PENDING_DELETE") | (Kind::Volume, "deleting") => Health::Deleting,
        // The task tells a wait for the scheduler from one for the network or the image.
        (Kind::Server, "BUILD") => Health::Busy(
            text(&json["OS-EXT-STS:task_state"])
                .map_or_else(|| status.to_owned(), |task| format!("{status} ({task:.40})")),
        ),
        (Kind::Server | Kind::Balancer | Kind::Volume, _) => Health::Busy(status.to_owned()),
        // A port or floating IP is DOWN until its server runs.
        _ => Health::Ready,
    }
}

/// `None` for a rule of a form that no spec has.
fn rule(json: &Value, tag: &str) -> Option<ObservedRule> {
    if json["direction"] != "ingress" || text(&json["remote_address_group_id"]).is_some() {
        return None;
    }
    let is_ipv6 = json["ethertype"] == "IPv6";
    let remote = match text(&json["remote_group_id"]) {
        Some(group) if is_ipv6 => Remote::Ipv6Group(group),
        Some(group) => Remote::Group(group),
        None => Remote::Cidr(
            text(&json["remote_ip_prefix"])
                .unwrap_or_else(|| if is_ipv6 { "::/0" } else { "0.0.0.0/0" }.to_owned()),
        ),
    };
    // Neutron keeps a protocol as it was given, but refuses its other spelling as a duplicate.
    let protocol = match json["protocol"].as_str()? {
        "1" | "58" | "ipv6-icmp" | "icmpv6" => "icmp",
        "vrrp" => "112",
        "6" => "tcp",
        "17" => "udp",
        name => name,
    };
    let first = port_number(&json["port_range_min"]);
    let ports = first.map(|first| (first, port_number(&json["port_range_max"]).unwrap_or(first)));
    Some(ObservedRule {
        id: text(&json["id"])?,
        permission: Permission::new(protocol, ports, remote),
        is_ours: json["description"] == tag,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_that_neutron_calls_duplicates_are_equal() {
        let read = |mut json: Value| {
            json["id"] = json!("r");
            json["direction"] = json!("ingress");
            rule(&json, "").map(|rule| rule.permission)
        };
        let all_tcp = Some(Permission::new("tcp", Some((1, 65535)), Remote::Cidr("0.0.0.0/0".to_owned())));
        assert_eq!(read(json!({"protocol": "6", "ethertype": "IPv4"})), all_tcp);
        assert_eq!(
            read(
                json!({"protocol": "tcp", "port_range_min": 1, "port_range_max": 65535, "remote_ip_prefix": "0.0.0.0/0"})
            ),
            all_tcp
        );
        assert_ne!(read(json!({"protocol": "tcp", "ethertype": "IPv6"})), all_tcp);
        assert_eq!(read(json!({"protocol": "tcp", "remote_address_group_id": "g"})), None);
    }

    #[test]
    fn a_missing_or_new_status_is_not_ready() {
        for kind in [Kind::Server, Kind::Volume, Kind::Balancer] {
            for json in [json!({}), json!({"status": "NEW", "provisioning_status": "NEW"})] {
                assert!(matches!(health(kind, &json), Health::Busy(_)), "{kind:?} {json}");
            }
        }
    }
}
