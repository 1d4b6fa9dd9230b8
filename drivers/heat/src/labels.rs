//! Translates the labels that shape a cluster's cloud resources into stack parameters.

use drivers_cloud::resources::{self, LoadBalancer, Placement};
use drivers_core::Error;
use labels::Labels;
use serde_json::{Map, Value, json};

use super::server_group::ServerGroup;

/// Returns the parameters for the zone, boot volume and server group of a group of `count` nodes.
pub(super) fn placement(
    labels: &Labels,
    server_group: ServerGroup,
    count: u32,
) -> Result<Map<String, Value>, Error> {
    let placement = Placement::of(labels, server_group == ServerGroup::Masters && count > 1)?;
    let all = [
        ("availability_zone", placement.zone.map(Value::from)),
        ("boot_volume_size", placement.boot_volume_size.map(Value::from)),
        ("boot_volume_type", placement.boot_volume_type.map(Value::from)),
        ("server_group_policy", placement.policy.map(Value::from)),
    ];
    Ok(all.into_iter().filter_map(|(name, value)| Some((server_group.key(name), value?))).collect())
}

/// Returns the parameters for a volume that only the masters get.
pub(super) fn etcd_volume(labels: &Labels, bare_metal: bool) -> Result<Map<String, Value>, Error> {
    let Some((size, kind)) = resources::etcd_volume(labels, bare_metal)? else { return Ok(Map::new()) };
    let mut parameters = Map::new();
    if let Some(kind) = kind {
        parameters.insert("etcd_volume_type".to_owned(), json!(kind));
    }
    parameters.insert("etcd_volume_size".to_owned(), json!(size));
    Ok(parameters)
}

/// Returns the parameters of the API's load balancer.
pub(super) fn load_balancer(labels: &Labels) -> Result<Map<String, Value>, Error> {
    let balancer = LoadBalancer::of(labels)?;
    let all = [
        ("octavia_provider", balancer.provider.map(Value::from)),
        ("octavia_lb_algorithm", balancer.algorithm.map(Value::from)),
        (
            "octavia_lb_healthcheck",
            labels::OCTAVIA_LB_HEALTHCHECK.given(labels).map(|_| balancer.monitor.into()),
        ),
        ("master_lb_floating_ip", balancer.floating_ip.map(|on| on.to_string().into())),
    ];
    Ok(all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}

#[cfg(test)]
mod tests {
    use drivers_contract::labels;

    use super::*;

    #[test]
    fn only_several_masters_get_a_server_group_by_default() {
        let policy = |pairs: &[(&str, &str)], group: ServerGroup, count| {
            placement(&labels(pairs), group, count).unwrap().remove(&group.key("server_group_policy"))
        };
        assert_eq!(policy(&[], ServerGroup::Masters, 3), Some(json!("soft-anti-affinity")));
        assert_eq!(
            (policy(&[], ServerGroup::Masters, 1), policy(&[], ServerGroup::Minions, 3)),
            (None, None)
        );
        assert_eq!(policy(&[("server_group_policies", "none")], ServerGroup::Masters, 3), None);
        assert_eq!(
            policy(&[("server_group_policies", "anti-affinity")], ServerGroup::Additional(4), 1),
            Some(json!("anti-affinity"))
        );
        assert!(placement(&labels(&[("server_group_policies", "apart")]), ServerGroup::Masters, 1).is_err());
    }

    #[test]
    fn ovn_gets_its_only_algorithm() {
        let ovn = ("octavia_provider", "ovn");
        assert_eq!(load_balancer(&labels(&[ovn])).unwrap()["octavia_lb_algorithm"], "SOURCE_IP_PORT");
        assert!(load_balancer(&labels(&[ovn, ("octavia_lb_algorithm", "ROUND_ROBIN")])).is_err());
        assert!(load_balancer(&labels(&[])).unwrap().is_empty());
    }
}
