//! Translates the labels that shape a cluster's cloud resources into stack parameters.

use std::{collections::BTreeMap, fmt, ops::RangeInclusive};

use model::{defaults, network::Cidr};
use serde_json::{Map, Value, json};

use super::server_group::ServerGroup;
use crate::error::Error;

/// The labels of a cluster, template or node group.
pub(super) type Labels = BTreeMap<String, String>;

/// Magnum's label for the networks that may reach the API, and Horizon's name for it.
pub(super) const ALLOWED_CIDRS: [&str; 2] = ["master_lb_allowed_cidrs", "api_master_lb_allowed_cidrs"];
/// Each one becomes a rule of a security group.
const MAX_ALLOWED_CIDRS: usize = 50;

const SERVER_GROUP_POLICIES: [&str; 5] = ["soft-anti-affinity", "anti-affinity", "soft-affinity", "affinity", "none"];
const LB_ALGORITHMS: [&str; 4] = ["ROUND_ROBIN", "LEAST_CONNECTIONS", "SOURCE_IP", OVN_ALGORITHM];
/// The only algorithm of Octavia's OVN provider.
const OVN_ALGORITHM: &str = "SOURCE_IP_PORT";

/// Returns a label's value. An empty one counts as not set, because forms send those.
pub(super) fn get<'a>(labels: &'a Labels, name: &str) -> Option<&'a str> {
    labels.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Returns the error for a label whose value is not as `expected`.
pub(super) fn invalid(name: &str, expected: impl fmt::Display) -> Error {
    Error::Refused(format!("label {name} must be {expected}"))
}

/// Parses a label that is an IPv4 network with a prefix length in `prefixes`.
pub(super) fn cidr(labels: &Labels, name: &str, prefixes: RangeInclusive<u32>) -> Result<Option<Cidr>, Error> {
    let expected = format!("an IPv4 CIDR with a prefix length from {} to {}, such as 10.100.0.0/16", prefixes.start(), prefixes.end());
    let parse = |text| Cidr::parse(text).filter(|cidr| prefixes.contains(&cidr.1)).ok_or_else(|| invalid(name, expected));
    get(labels, name).map(parse).transpose()
}

fn size(labels: &Labels, name: &str) -> Result<u32, Error> {
    get(labels, name).map_or(Ok(0), |text| text.parse().map_err(|_| invalid(name, "a non-negative integer")))
}

fn one_of<'a>(labels: &'a Labels, name: &str, values: &[&str]) -> Result<Option<&'a str>, Error> {
    match get(labels, name) {
        Some(value) if !values.contains(&value) => Err(invalid(name, format_args!("one of {}", values.join(", ")))),
        value => Ok(value),
    }
}

/// Returns the size of a volume in GB, which bare metal nodes cannot have.
fn volume_size(labels: &Labels, name: &str, bare_metal: bool) -> Result<u32, Error> {
    match size(labels, name)? {
        1.. if bare_metal => Err(Error::Refused(format!("bare metal nodes cannot have volumes; omit the label {name}"))),
        size => Ok(size),
    }
}

/// Returns the parameters for the zone, boot volume and server group of a group of `count` nodes.
pub(super) fn placement(labels: &Labels, server_group: ServerGroup, count: u32) -> Result<Map<String, Value>, Error> {
    // Nova allows ten server groups per project, with ten members each. So by default only several masters get one.
    let default_policy = (server_group == ServerGroup::Masters && count > 1).then_some("soft-anti-affinity");
    let policy = one_of(labels, "server_group_policies", &SERVER_GROUP_POLICIES)?.or(default_policy).filter(|policy| *policy != "none");
    let all = [
        ("availability_zone", get(labels, "availability_zone").map(Value::from)),
        ("boot_volume_size", Some(size(labels, "boot_volume_size")?).filter(|size| *size > 0).map(Value::from)),
        ("boot_volume_type", get(labels, "boot_volume_type").map(Value::from)),
        ("server_group_policy", policy.map(Value::from)),
    ];
    Ok(all.into_iter().filter_map(|(name, value)| Some((server_group.key(name), value?))).collect())
}

/// Returns the parameters for a volume that only the masters get.
pub(super) fn etcd_volume(labels: &Labels, bare_metal: bool) -> Result<Map<String, Value>, Error> {
    let size = volume_size(labels, "etcd_volume_size", bare_metal)?;
    let kind = get(labels, "etcd_volume_type").map(|kind| ("etcd_volume_type".to_owned(), json!(kind)));
    Ok(if size == 0 { Map::new() } else { kind.into_iter().chain([("etcd_volume_size".to_owned(), json!(size))]).collect() })
}

/// Returns the networks that may reach the API; none if all may.
pub(super) fn allowed_cidrs(labels: &Labels) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    for (name, text) in ALLOWED_CIDRS.into_iter().filter_map(|name| Some((name, get(labels, name)?))) {
        let cidrs: Option<Vec<Cidr>> = text.split([',', ';', ' ']).filter(|part| !part.is_empty()).map(Cidr::parse).collect();
        let cidrs = cidrs.filter(|cidrs| (1..=MAX_ALLOWED_CIDRS).contains(&cidrs.len()));
        let cidrs = cidrs.ok_or_else(|| invalid(name, format_args!("1 to {MAX_ALLOWED_CIDRS} IPv4 CIDRs, separated by commas")))?;
        all.extend(cidrs.iter().map(Cidr::to_string));
    }
    all.sort();
    all.dedup();
    Ok(all)
}

/// Returns the parameters of the API's load balancer.
pub(super) fn load_balancer(labels: &Labels) -> Result<Map<String, Value>, Error> {
    let provider = get(labels, "octavia_provider");
    let algorithm = match (provider, one_of(labels, "octavia_lb_algorithm", &LB_ALGORITHMS)?) {
        (Some("ovn"), None | Some(OVN_ALGORITHM)) => Some(OVN_ALGORITHM),
        (Some("ovn"), Some(_)) => return Err(invalid("octavia_lb_algorithm", format_args!("{OVN_ALGORITHM} with the provider ovn"))),
        (_, algorithm) => algorithm,
    };
    let boolean = |name| get(labels, name).map(|text| defaults::boolean(text).ok_or_else(|| invalid(name, "true or false"))).transpose();
    let all = [
        ("octavia_provider", provider.map(Value::from)),
        ("octavia_lb_algorithm", algorithm.map(Value::from)),
        ("octavia_lb_healthcheck", boolean("octavia_lb_healthcheck")?.map(Value::from)),
        ("master_lb_floating_ip", boolean("master_lb_floating_ip_enabled")?.map(|on| on.to_string().into())),
    ];
    Ok(all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::heat) fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn only_several_masters_get_a_server_group_by_default() {
        let policy = |pairs: &[(&str, &str)], group: ServerGroup, count| {
            placement(&labels(pairs), group, count).unwrap().remove(&group.key("server_group_policy"))
        };
        assert_eq!(policy(&[], ServerGroup::Masters, 3), Some(json!("soft-anti-affinity")));
        assert_eq!((policy(&[], ServerGroup::Masters, 1), policy(&[], ServerGroup::Minions, 3)), (None, None));
        assert_eq!(policy(&[("server_group_policies", "none")], ServerGroup::Masters, 3), None);
        assert_eq!(policy(&[("server_group_policies", "anti-affinity")], ServerGroup::Additional(4), 1), Some(json!("anti-affinity")));
        assert!(placement(&labels(&[("server_group_policies", "apart")]), ServerGroup::Masters, 1).is_err());
    }

    #[test]
    fn allowed_cidrs_are_merged_and_validated() {
        let both = labels(&[(ALLOWED_CIDRS[0], "192.0.2.0/24, 10.0.0.0/8"), (ALLOWED_CIDRS[1], "10.0.0.0/8")]);
        assert_eq!(allowed_cidrs(&both).unwrap(), ["10.0.0.0/8", "192.0.2.0/24"]);
        // A list that is empty by mistake must not open the API.
        for text in [",", "192.0.2.1", "192.0.2.0/33", "2001:db8::/32", "10.0.0.0/8,all"] {
            assert!(allowed_cidrs(&labels(&[(ALLOWED_CIDRS[0], text)])).is_err(), "{text}");
        }
    }

    #[test]
    fn ovn_gets_its_only_algorithm() {
        let ovn = ("octavia_provider", "ovn");
        assert_eq!(load_balancer(&labels(&[ovn])).unwrap()["octavia_lb_algorithm"], "SOURCE_IP_PORT");
        assert!(load_balancer(&labels(&[ovn, ("octavia_lb_algorithm", "ROUND_ROBIN")])).is_err());
        assert!(load_balancer(&labels(&[])).unwrap().is_empty());
    }
}
