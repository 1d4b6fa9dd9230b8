//! Refuses a new cluster of the driver `openstack` that the cloud is known to be unable to serve.
//!
//! A read that fails or is slow refuses nothing, because the driver meets the same obstacle later and names it.

use futures::{FutureExt as _, future::join_all};
use labels::{API_SERVER_FIXED_IP, API_SERVER_FLOATING_IP, FIXED_SUBNET_IPV6_POOL, Label, OCTAVIA_PROVIDER, PORT_SECURITY};
use model::{
    cluster::resolved::ResolvedIds,
    driver::Subject,
    network::{self, Cidr, ClusterRanges},
};
use openstack_client::{Collection, Session, Target};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::{Service, spec::Facts};
use crate::{
    error::Error,
    rest::{call::Call, decode::fields::shortened},
};

/// Each method returns an obstacle.
struct Survey<'a> {
    session: Session,
    subject: Subject<'a>,
    ids: &'a ResolvedIds,
    ranges: Option<ClusterRanges>,
}

/// # Errors
/// 400 with the first obstacle.
pub(crate) async fn check_cloud(call: &Call<'_>, subject: Subject<'_>, facts: &Facts, ranges: Option<ClusterRanges>) -> Result<(), Error> {
    facts.check_master_image(subject.cluster)?;
    let lookups = call.app.settings.lookups.as_ref().filter(|lookups| lookups.settings.services.contains(&Service::Neutron));
    // Only the clusters of that driver have a version.
    let Some(lookups) = lookups.filter(|_| subject.cluster.created_version > 0) else { return Ok(()) };
    let until = Instant::now() + lookups.settings.wait.min(call.deadline.saturating_duration_since(Instant::now()) / 2);
    let _permit = lookups.permit(until).await?;
    let survey = Survey { session: lookups.session(call.requester(), until).await?, subject, ids: &facts.ids, ranges };
    // This catalog does not describe the driver's cloud.
    if survey.session.lacks(Target::NEUTRON).await {
        return Ok(());
    }
    let of_services = [survey.octavia().boxed(), survey.cinder().boxed()];
    let of_networks = [survey.network().boxed(), survey.subnet().boxed(), survey.ipv6().boxed(), survey.extra_networks().boxed()];
    let checks = of_services.into_iter().chain(of_networks).chain([survey.fixed_ip().boxed(), survey.floating_ip().boxed()]);
    let obstacles = join_all(Vec::from_iter(checks.map(|check| timeout_at(until, check)))).await;
    obstacles.into_iter().flatten().flatten().next().map_or(Ok(()), |obstacle| Err(Error::invalid(obstacle)))
}

impl Survey<'_> {
    fn label(&self, label: Label) -> Option<&str> {
        label.given(&self.subject.cluster.labels).filter(|_| label.applies(self.subject))
    }

    async fn owns(&self, resource: &Value) -> Option<bool> {
        Some(resource["project_id"].as_str()? == self.session.granted().await.ok()?.token.project.as_ref()?.id)
    }

    async fn ipv4_subnets(&self, network: &str) -> Option<Vec<(Value, Cidr)>> {
        let subnets = Collection::SUBNETS.with(&self.session, "network_id", network).await.ok()?;
        Some(subnets.into_iter().filter_map(|subnet| network::parse(subnet["cidr"].as_str()?).map(|range| (subnet, range))).collect())
    }

    /// Returns the candidates for the nodes' subnet in `fixed_network`.
    async fn fixed_subnets(&self) -> Option<Vec<(Value, Cidr)>> {
        let mut subnets = self.ipv4_subnets(self.ids.fixed_network.as_ref()?).await?;
        subnets.retain(|(subnet, _)| self.ids.fixed_subnet.as_ref().is_none_or(|id| subnet["id"] == *id));
        Some(subnets)
    }

    async fn subnet(&self) -> Option<String> {
        let (cluster, subnets) = (self.subject.cluster, self.fixed_subnets().await?);
        let [(subnet, range)] = &subnets[..] else {
            return Some(format!("{} IPv4 subnets of fixed_network match; set fixed_subnet to one of that network", subnets.len()));
        };
        if let Err(overlap) = self.ranges?.check_subnet(*range) {
            return Some(overlap);
        }
        let for_api = self.label(API_SERVER_FLOATING_IP).is_some() || labels::MASTER_LB_FLOATING_IP_ENABLED.is_on(&cluster.labels);
        // Only the owner sees all ports.
        if !((cluster.floating_ip_enabled || (cluster.master_lb_enabled && for_api)) && self.owns(subnet).await?) {
            return None;
        }
        let ports = Collection::PORTS.with(&self.session, "network_id", subnet["network_id"].as_str()?).await.ok()?;
        let has_router = ports.iter().any(|port| port["device_owner"].as_str().is_some_and(|owner| owner.contains("router")));
        (!has_router).then(|| "floating IPs need a router on fixed_network; add one, or do without them".to_owned())
    }

    async fn extra_networks(&self) -> Option<String> {
        let (labels, ranges) = (&self.subject.cluster.labels, self.ranges?);
        let idents = labels::extra_networks(labels).list(labels).ok().filter(|idents| !idents.is_empty())?;
        let of_nodes = match self.subject.cluster.fixed_network {
            Some(_) => self.fixed_subnets().await?.first()?.1,
            None => labels::FIXED_SUBNET_CIDR.cidr(labels).ok()?,
        };
        for ident in idents {
            let (found, name) = (Collection::NETWORKS.named(&self.session, ident).await.ok()?.pop()?, shortened(ident));
            if found["shared"] == false && !self.owns(&found).await? {
                return Some(format!("the extra network {name} belongs to another project, and is not shared"));
            }
            for (_, range) in self.ipv4_subnets(found["id"].as_str()?).await? {
                if let Some(taken) = [of_nodes, ranges.pods.1, ranges.services.1].into_iter().find(|own| network::overlap(*own, range)) {
                    return Some(format!("the subnet {range} of the extra network {name} overlaps the cluster's range {taken}"));
                }
            }
        }
        None
    }

    async fn pool(&self, ident: &str) -> Option<String> {
        let found = Collection::SUBNET_POOLS.named(&self.session, ident).await.ok()?;
        // Neutron sends these numbers as text.
        let length = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok()).unwrap_or(64);
        let fits =
            |pool: &Value| pool["ip_version"] == 6 && (length(&pool["min_prefixlen"])..=length(&pool["max_prefixlen"])).contains(&64);
        let Some(pool) = found.first().filter(|pool| found.len() == 1 && fits(pool)) else {
            return Some(FIXED_SUBNET_IPV6_POOL.invalid("the name or ID of one IPv6 subnet pool that gives a /64").to_string());
        };
        pool["prefixes"].as_array()?.iter().find_map(|range| self.ipv6_overlap(range))
    }

    fn ipv6_overlap(&self, range: &Value) -> Option<String> {
        Some(labels::check_ipv6_ranges(&self.subject.cluster.labels, range.as_str()?.parse().ok()).err()?.to_string())
    }

    async fn octavia(&self) -> Option<String> {
        if !self.subject.cluster.master_lb_enabled || labels::uses_keepalived(self.subject.cluster) {
            return None;
        }
        if self.session.lacks(Target::OCTAVIA).await {
            return Some("master_lb_enabled needs Octavia, which this cloud lacks; set the label master_lb_type=keepalived".to_owned());
        }
        let (wanted, listed) = (self.label(OCTAVIA_PROVIDER)?, Collection::PROVIDERS.list(&self.session, &[]).await.ok()?);
        let names = Vec::from_iter(listed.iter().filter_map(|provider| provider["name"].as_str()));
        (!names.is_empty() && !names.contains(&wanted))
            .then(|| OCTAVIA_PROVIDER.invalid(format_args!("one of this cloud's: {}", names.join(", "))).to_string())
    }

    async fn cinder(&self) -> Option<String> {
        let Subject { cluster, template } = self.subject;
        let sizes = [labels::BOOT_VOLUME_SIZE, labels::ETCD_VOLUME_SIZE].map(|label| (label.name, label.number(&cluster.labels).ok()));
        let of_docker = ("docker_volume_size", cluster.docker_volume_size.filter(|_| template.server_type != "bm"));
        let (name, _) = sizes.into_iter().chain([of_docker]).find(|(_, size)| size.is_some_and(|size| size > 0))?;
        self.session.lacks(Target::CINDER).await.then(|| format!("{name} needs Cinder, which this cloud lacks"))
    }

    /// Neutron's default policy leaves some fields of a port to the network's owner. With `port_security=true`, the user knows better.
    async fn network(&self) -> Option<String> {
        let network = Collection::NETWORKS.show(&self.session, self.ids.fixed_network.as_ref()?, "").await.ok()??;
        let is_own = self.owns(&network).await?;
        let (is_filtered, chosen) = (network["port_security_enabled"] != false, self.label(PORT_SECURITY));
        let (wants_filter, uses_keepalived) =
            (PORT_SECURITY.is_on(&self.subject.cluster.labels), labels::uses_keepalived(self.subject.cluster));
        let problem = match (is_filtered, wants_filter) {
            _ if is_own || (chosen.is_some() && wants_filter) => return None,
            _ if network["shared"] == false => "is not shared; if Neutron's policy permits ports there, set the label port_security=true",
            (false, true) => {
                "has no port security; set the label port_security to false, or to true if Neutron's policy lets you turn it on"
            }
            (true, false) => "only that project can turn port security off; remove the label port_security",
            (true, true) if uses_keepalived => {
                "keepalived needs allowed address pairs; if Neutron's policy permits those, set the label port_security=true"
            }
            _ if uses_keepalived && self.label(API_SERVER_FIXED_IP).is_some() => {
                "only that project can choose a port's address; remove the label api_server_fixed_ip"
            }
            _ => return None,
        };
        Some(format!("fixed_network belongs to another project, and {problem}"))
    }

    async fn fixed_ip(&self) -> Option<String> {
        let (address, network) = (self.label(API_SERVER_FIXED_IP)?, self.ids.fixed_network.as_deref()?);
        let subnet = Collection::SUBNETS.show(&self.session, self.ids.fixed_subnet.as_ref()?, "").await.ok()??;
        let query = [("network_id", network), ("fixed_ips", &format!("ip_address={address}"))];
        let is_taken = subnet["gateway_ip"] == address || !Collection::PORTS.list(&self.session, &query).await.ok()?.is_empty();
        is_taken.then(|| API_SERVER_FIXED_IP.invalid(format_args!("a free address, but {address} is in use")).to_string())
    }

    async fn floating_ip(&self) -> Option<String> {
        // The user's own router may lead to any external network.
        let uses_external = self.subject.cluster.fixed_network.is_none() || self.subject.cluster.floating_ip_enabled;
        let (address, external) = (self.label(API_SERVER_FLOATING_IP)?, self.ids.external_network.as_ref().filter(|_| uses_external)?);
        let found = Collection::FLOATING_IPS.with(&self.session, "floating_ip_address", address).await.ok()?;
        (found.first()?["floating_network_id"].as_str()? != external)
            .then(|| API_SERVER_FLOATING_IP.invalid("an address of the template's external network").to_string())
    }

    async fn ipv6(&self) -> Option<String> {
        if let Some(pool) = self.label(FIXED_SUBNET_IPV6_POOL) {
            return self.pool(pool).await;
        }
        let network = self.ids.fixed_network.as_ref().filter(|_| labels::is_dual_stack(self.subject.cluster))?;
        let mut subnets = Collection::SUBNETS.with(&self.session, "network_id", network).await.ok()?;
        subnets.retain(|subnet| subnet["ip_version"] == 6);
        let [subnet] = &subnets[..] else {
            return Some(format!("dual_stack needs one IPv6 subnet in fixed_network, which has {}", subnets.len()));
        };
        self.ipv6_overlap(&subnet["cidr"])
    }
}
