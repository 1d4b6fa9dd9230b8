//! Reads the labels that shape a cluster's cloud resources.

use std::{collections::BTreeMap, fmt, ops::RangeInclusive};

use model::{defaults, network::Cidr};

use crate::{desired::DesiredCluster, error::Error};

/// The labels of a cluster, template or node group.
pub(crate) type Labels = BTreeMap<String, String>;

/// The `server_type` of bare metal nodes.
pub(crate) const BARE_METAL: &str = "bm";

/// Magnum's label for the networks that may reach the API, and Horizon's name for it.
pub(crate) const ALLOWED_CIDRS: [&str; 2] = ["master_lb_allowed_cidrs", "api_master_lb_allowed_cidrs"];
/// Each one becomes a rule of a security group.
const MAX_ALLOWED_CIDRS: usize = 50;

const SERVER_GROUP_POLICIES: [&str; 5] = ["soft-anti-affinity", "anti-affinity", "soft-affinity", "affinity", "none"];
const LB_ALGORITHMS: [&str; 4] = ["ROUND_ROBIN", "LEAST_CONNECTIONS", "SOURCE_IP", OVN_ALGORITHM];
/// The only algorithm of Octavia's OVN provider.
const OVN_ALGORITHM: &str = "SOURCE_IP_PORT";

/// Returns a label's value. An empty one counts as not set, because forms send those.
pub(crate) fn get<'a>(labels: &'a Labels, name: &str) -> Option<&'a str> {
    labels.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Returns the error for a label whose value is not as `expected`.
pub(crate) fn invalid(name: &str, expected: impl fmt::Display) -> Error {
    Error::Refused(format!("label {name} must be {expected}"))
}

/// Parses a label that is an IPv4 network with a prefix length in `prefixes`.
pub(crate) fn cidr(labels: &Labels, name: &str, prefixes: RangeInclusive<u32>) -> Result<Option<Cidr>, Error> {
    let expected = format!("an IPv4 CIDR with a prefix length from {} to {}, such as 10.100.0.0/16", prefixes.start(), prefixes.end());
    let parse = |text| Cidr::parse(text).filter(|cidr| prefixes.contains(&cidr.1)).ok_or_else(|| invalid(name, expected));
    get(labels, name).map(parse).transpose()
}

/// Parses a label that is true or false.
pub(crate) fn boolean(labels: &Labels, name: &str) -> Result<Option<bool>, Error> {
    get(labels, name).map(|text| defaults::boolean(text).ok_or_else(|| invalid(name, "true or false"))).transpose()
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

/// The zone, boot volume and server group of a node group's servers.
#[derive(Debug)]
pub(crate) struct Placement<'a> {
    pub(crate) zone: Option<&'a str>,
    /// In GB; `None` to boot from the flavor's disk.
    pub(crate) boot_volume_size: Option<u32>,
    pub(crate) boot_volume_type: Option<&'a str>,
    /// The affinity policy; `None` for no server group.
    pub(crate) policy: Option<&'a str>,
}

impl<'a> Placement<'a> {
    pub(crate) fn of(labels: &'a Labels, several_masters: bool) -> Result<Self, Error> {
        // Nova allows ten server groups per project, with ten members each. So by default only several masters get one.
        let default_policy = several_masters.then_some("soft-anti-affinity");
        Ok(Self {
            policy: one_of(labels, "server_group_policies", &SERVER_GROUP_POLICIES)?.or(default_policy).filter(|policy| *policy != "none"),
            zone: get(labels, "availability_zone"),
            boot_volume_size: Some(size(labels, "boot_volume_size")?).filter(|size| *size > 0),
            boot_volume_type: get(labels, "boot_volume_type"),
        })
    }
}

/// Returns the size in GB and the type of a volume that only the masters get.
pub(crate) fn etcd_volume(labels: &Labels, bare_metal: bool) -> Result<Option<(u32, Option<&str>)>, Error> {
    let size = volume_size(labels, "etcd_volume_size", bare_metal)?;
    Ok((size > 0).then(|| (size, get(labels, "etcd_volume_type"))))
}

/// Returns the size in GB of a node's volume for containers, by default the cluster's; 0 for none.
pub(crate) fn docker_volume(desired: &DesiredCluster, own: Option<u32>) -> Result<u32, Error> {
    let size = own.or(desired.spec.docker_volume_size).unwrap_or(0);
    if desired.template.server_type == BARE_METAL && size > 0 {
        return Err(Error::Refused("bare metal nodes cannot have volumes; omit docker_volume_size".to_owned()));
    }
    Ok(size)
}

/// Returns the networks that may reach the API; none if all may.
pub(crate) fn allowed_cidrs(labels: &Labels) -> Result<Vec<String>, Error> {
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

/// The settings of the API's load balancer; `None` where no label has one.
#[derive(Debug)]
pub(crate) struct LoadBalancer<'a> {
    pub(crate) provider: Option<&'a str>,
    pub(crate) algorithm: Option<&'a str>,
    pub(crate) monitor: Option<bool>,
    pub(crate) floating_ip: Option<bool>,
}

impl<'a> LoadBalancer<'a> {
    pub(crate) fn of(labels: &'a Labels) -> Result<Self, Error> {
        let provider = get(labels, "octavia_provider");
        let algorithm = match (provider, one_of(labels, "octavia_lb_algorithm", &LB_ALGORITHMS)?) {
            (Some("ovn"), None | Some(OVN_ALGORITHM)) => Some(OVN_ALGORITHM),
            (Some("ovn"), Some(_)) => return Err(invalid("octavia_lb_algorithm", format_args!("{OVN_ALGORITHM} with the provider ovn"))),
            (_, algorithm) => algorithm,
        };
        Ok(Self {
            provider,
            algorithm,
            monitor: boolean(labels, "octavia_lb_healthcheck")?,
            floating_ip: boolean(labels, "master_lb_floating_ip_enabled")?,
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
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
}
