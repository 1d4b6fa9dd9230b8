//! Refuses settings of the driver `openstack` that the cloud is known to be unable to serve.
//!
//! A read that fails or is slow refuses nothing, because the driver meets the same obstacle later and names
//! it.

use std::net::Ipv4Addr;

use futures::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use labels::{
    API_SERVER_FIXED_IP, API_SERVER_FLOATING_IP, FIXED_SUBNET_IPV6_POOL, Label, OCTAVIA_PROVIDER,
    PORT_SECURITY,
};
use model::{
    cluster::resolved::ResolvedIds,
    driver::Subject,
    network::{self, Cidr, ClusterRanges},
};
use openstack_client::{Collection, Session, Subnets, Target};
use serde_json::Value;
use tokio::{
    sync::{OnceCell, SemaphorePermit},
    time::{Instant, timeout_at},
};

use super::Service;
use crate::{
    error::Error,
    rest::{call::Call, decode::fields::shortened},
};

const POLICY_REMEDY: &str =
    "if Neutron's policy permits more, an operator can turn lookups.default_port_policy off";
const ROUTER_PORTS: [&str; 3] = [
    "network:router_interface",
    "network:router_interface_distributed",
    "network:ha_router_replicated_interface",
];

/// A cluster as it would be after the request.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub(crate) driver: &'a str,
    /// The cluster's, which need not be an administrator's own.
    pub(crate) project: &'a str,
    pub(crate) subject: Subject<'a>,
    pub(crate) ids: Option<&'a ResolvedIds>,
    pub(crate) ranges: Option<ClusterRanges>,
}

/// A network that a label names as `ident`.
pub(super) struct ExtraNetwork {
    pub(super) ident: String,
    pub(super) id: String,
    /// Its project, unless it is shared.
    pub(super) private_to: Option<String>,
}

/// A method that returns a text returns an obstacle.
struct Survey<'a> {
    session: Session,
    project: &'a str,
    subject: Subject<'a>,
    ids: ResolvedIds,
    ranges: Option<ClusterRanges>,
    has_default_policy: bool,
    /// Those of `fixed_network`.
    subnets: OnceCell<Option<Subnets>>,
    until: Instant,
    _permit: SemaphorePermit<'a>,
}

/// Checks a new cluster with this many nodes, masters included.
///
/// # Errors
/// 400 with the first obstacle.
pub(super) async fn check_cloud(
    call: &Call<'_>,
    candidate: Candidate<'_>,
    extra: &[ExtraNetwork],
    nodes: u32,
) -> Result<(), Error> {
    // Only the clusters of that driver have a label version.
    if candidate.subject.cluster.label_version == 0 {
        return Ok(());
    }
    let Some(survey) = Survey::begin(call, candidate).await? else { return Ok(()) };
    let mut checks = survey.extra_networks(extra);
    checks.extend([
        survey.octavia().boxed(),
        survey.cinder().boxed(),
        survey.network().boxed(),
        survey.subnet().boxed(),
    ]);
    checks.extend([
        survey.room(nodes).boxed(),
        survey.ipv6().boxed(),
        survey.fixed_ip().boxed(),
        survey.floating_ip().boxed(),
    ]);
    survey.verdict(checks).await
}

/// # Errors
/// 400 if the cluster's workers could not use one of these networks.
pub(super) async fn check_extra_networks(
    call: &Call<'_>,
    candidate: Candidate<'_>,
    extra: &[ExtraNetwork],
) -> Result<(), Error> {
    if extra.is_empty() {
        return Ok(());
    }
    let Some(survey) = Survey::begin(call, candidate).await? else { return Ok(()) };
    survey.verdict(survey.extra_networks(extra)).await
}

fn range_of(subnet: &Value) -> Option<Cidr> {
    network::parse(subnet["cidr"].as_str()?)
}

/// Counts the addresses that Neutron hands out, free or not.
fn pool_size(subnet: &Value) -> Option<u64> {
    let number = |address: &Value| Some(u64::from(address.as_str()?.parse::<Ipv4Addr>().ok()?.to_bits()));
    subnet["allocation_pools"]
        .as_array()?
        .iter()
        .map(|pool| (number(&pool["end"])? + 1).checked_sub(number(&pool["start"])?))
        .sum()
}

impl<'a> Survey<'a> {
    async fn begin(
        call: &'a Call<'_>,
        Candidate { project, subject, ids, ranges, .. }: Candidate<'a>,
    ) -> Result<Option<Self>, Error> {
        let is_on = |settings: &super::Settings| {
            settings.check_cloud && settings.services.contains(&Service::Neutron)
        };
        let Some(lookups) = call.app.settings.lookups.as_ref().filter(|lookups| is_on(&lookups.settings))
        else {
            return Ok(None);
        };
        let until = Instant::now()
            + lookups.settings.wait.min(call.deadline.saturating_duration_since(Instant::now()) / 2);
        let permit = lookups.permit(until).await?;
        let session = lookups.session(call.requester(), until).await?;
        // This catalog does not describe the driver's cloud.
        if session.lacks(Target::NEUTRON).await {
            return Ok(None);
        }
        let ids = ids.cloned().unwrap_or_default();
        let has_default_policy = lookups.settings.default_port_policy;
        Ok(Some(Self {
            session,
            project,
            subject,
            ids,
            ranges,
            has_default_policy,
            subnets: OnceCell::new(),
            until,
            _permit: permit,
        }))
    }

    async fn verdict(&self, checks: Vec<BoxFuture<'_, Option<String>>>) -> Result<(), Error> {
        let obstacles =
            join_all(Vec::from_iter(checks.into_iter().map(|check| timeout_at(self.until, check)))).await;
        obstacles
            .into_iter()
            .flatten()
            .flatten()
            .next()
            .map_or(Ok(()), |obstacle| Err(Error::invalid(obstacle)))
    }

    fn label(&self, label: Label) -> Option<&str> {
        label.given(&self.subject.cluster.labels).filter(|_| label.applies(self.subject))
    }

    /// The driver `openstack` always works in the cluster's project. `tenant_projects` is a setting of
    /// `heat`, which gets no survey.
    fn owns(&self, resource: &Value) -> Option<bool> {
        Some(resource["project_id"].as_str()? == self.project)
    }

    async fn subnets(&self) -> Option<&Subnets> {
        let network = self.ids.fixed_network.as_ref()?;
        self.subnets.get_or_init(|| Subnets::of(&self.session, network).map(Result::ok)).await.as_ref()
    }

    async fn fixed_subnet(&self) -> Option<Result<&Value, String>> {
        Some(self.subnets().await?.only_ipv4(self.ids.fixed_subnet.as_deref()))
    }

    async fn range_of_nodes(&self) -> Option<Cidr> {
        match self.subject.cluster.fixed_network {
            Some(_) => range_of(self.fixed_subnet().await?.ok()?),
            None => labels::FIXED_SUBNET_CIDR.cidr(&self.subject.cluster.labels).ok(),
        }
    }

    async fn room(&self, nodes: u32) -> Option<String> {
        let cluster = self.subject.cluster;
        let range = self.range_of_nodes().await?;
        let size = match cluster.fixed_network {
            Some(_) => pool_size(self.fixed_subnet().await?.ok()?)?,
            // Without those of the network, the broadcast, the router and DHCP.
            None => (1_u64 << (32 - range.prefix_len())).saturating_sub(4),
        };
        // A chosen address may lie outside the pools.
        let needed = u64::from(nodes)
            + u64::from(cluster.master_lb_enabled && self.label(API_SERVER_FIXED_IP).is_none());
        (size < needed).then(|| {
            format!("the nodes' subnet {range} has {size} of the {needed} addresses that the cluster needs")
        })
    }

    async fn subnet(&self) -> Option<String> {
        let (cluster, subnet) = match self.fixed_subnet().await? {
            Ok(subnet) => (self.subject.cluster, subnet),
            Err(obstacle) => return Some(obstacle),
        };
        if let Err(overlap) = self.ranges?.check_subnet(range_of(subnet)?) {
            return Some(overlap);
        }
        let for_api = self.label(API_SERVER_FLOATING_IP).is_some()
            || labels::MASTER_LB_FLOATING_IP_ENABLED.is_on(&cluster.labels);
        // Only the owner sees all ports.
        if !((cluster.floating_ip_enabled || (cluster.master_lb_enabled && for_api)) && self.owns(subnet)?) {
            return None;
        }
        for owner in ROUTER_PORTS {
            let query = [("network_id", subnet["network_id"].as_str()?), ("device_owner", owner)];
            if !Collection::PORTS.list(&self.session, &query).await.ok()?.is_empty() {
                return None;
            }
        }
        Some("floating IPs need a router on fixed_network; add one, or do without them".to_owned())
    }

    fn extra_networks<'s>(&'s self, extra: &'s [ExtraNetwork]) -> Vec<BoxFuture<'s, Option<String>>> {
        Vec::from_iter(extra.iter().map(|network| self.extra_network(network).boxed()))
    }

    async fn extra_network(&self, extra: &ExtraNetwork) -> Option<String> {
        let name = shortened(&extra.ident);
        if self.has_default_policy && extra.private_to.as_deref().is_some_and(|owner| owner != self.project) {
            return Some(format!(
                "the extra network {name} belongs to another project, and is not shared ({POLICY_REMEDY})"
            ));
        }
        let own = [self.range_of_nodes().await, Some(self.ranges?.pods.1), Some(self.ranges?.services.1)];
        Subnets::of(&self.session, &extra.id).await.ok()?.ipv4().filter_map(range_of).find_map(|range| {
            let taken = own.into_iter().flatten().find(|own| network::overlap(*own, range))?;
            Some(format!(
                "the subnet {range} of the extra network {name} overlaps the cluster's range {taken}"
            ))
        })
    }

    async fn pool(&self, ident: &str) -> Option<String> {
        let found = Collection::SUBNET_POOLS.named(&self.session, ident).await.ok()?;
        // Neutron sends these numbers as text.
        let length = |value: &Value| value.as_u64().or_else(|| value.as_str()?.parse().ok()).unwrap_or(64);
        let fits = |pool: &Value| {
            pool["ip_version"] == 6
                && (length(&pool["min_prefixlen"])..=length(&pool["max_prefixlen"])).contains(&64)
        };
        let Some(pool) = found.first().filter(|pool| found.len() == 1 && fits(pool)) else {
            return Some(
                FIXED_SUBNET_IPV6_POOL
                    .invalid("the name or ID of one IPv6 subnet pool that gives a /64")
                    .to_string(),
            );
        };
        pool["prefixes"].as_array()?.iter().find_map(|range| self.ipv6_overlap(range))
    }

    fn ipv6_overlap(&self, range: &Value) -> Option<String> {
        Some(
            labels::check_ipv6_ranges(&self.subject.cluster.labels, range.as_str()?.parse().ok())
                .err()?
                .to_string(),
        )
    }

    async fn octavia(&self) -> Option<String> {
        if !self.subject.cluster.master_lb_enabled || labels::uses_keepalived(self.subject.cluster) {
            return None;
        }
        if self.session.lacks(Target::OCTAVIA).await {
            return Some(
                "master_lb_enabled needs Octavia, which this cloud lacks; set the label \
                 master_lb_type=keepalived"
                    .to_owned(),
            );
        }
        let wanted = self.label(OCTAVIA_PROVIDER)?;
        let listed = Collection::PROVIDERS.list(&self.session, &[]).await.ok()?;
        let names = Vec::from_iter(listed.iter().filter_map(|provider| provider["name"].as_str()));
        (!names.is_empty() && !names.contains(&wanted)).then(|| {
            OCTAVIA_PROVIDER.invalid(format_args!("one of this cloud's: {}", names.join(", "))).to_string()
        })
    }

    async fn cinder(&self) -> Option<String> {
        let Subject { cluster, template } = self.subject;
        let sizes = [labels::BOOT_VOLUME_SIZE, labels::ETCD_VOLUME_SIZE]
            .map(|label| (label.name, label.number(&cluster.labels).ok()));
        let of_docker =
            ("docker_volume_size", cluster.docker_volume_size.filter(|_| template.server_type != "bm"));
        let (name, _) =
            sizes.into_iter().chain([of_docker]).find(|(_, size)| size.is_some_and(|size| size > 0))?;
        self.session
            .lacks(Target::CINDER)
            .await
            .then(|| format!("{name} needs Cinder, which this cloud lacks"))
    }

    /// Neutron's default policy leaves some fields of a port to the network's owner.
    async fn network(&self) -> Option<String> {
        let id = self.ids.fixed_network.as_ref().filter(|_| self.has_default_policy)?;
        let network = Collection::NETWORKS.show(&self.session, id, "").await.ok()??;
        let is_own = self.owns(&network)?;
        let uses_keepalived = labels::uses_keepalived(self.subject.cluster);
        let problem = match (
            network["port_security_enabled"] != false,
            PORT_SECURITY.is_on(&self.subject.cluster.labels),
        ) {
            _ if is_own => return None,
            _ if network["shared"] == false => "is not shared",
            (false, true) => "has no port security; set the label port_security=false",
            (true, false) => "only that project can turn port security off; remove the label port_security",
            (true, true) if uses_keepalived => {
                "only that project can set the allowed address pairs that keepalived needs"
            }
            _ if uses_keepalived && self.label(API_SERVER_FIXED_IP).is_some() => {
                "only that project can choose a port's address; remove the label api_server_fixed_ip"
            }
            _ => return None,
        };
        Some(format!("fixed_network belongs to another project, and {problem} ({POLICY_REMEDY})"))
    }

    async fn fixed_ip(&self) -> Option<String> {
        let address = self.label(API_SERVER_FIXED_IP)?;
        let network = self.ids.fixed_network.as_deref()?;
        let subnet = self.fixed_subnet().await?.ok()?;
        let query = [("network_id", network), ("fixed_ips", &format!("ip_address={address}"))];
        let is_taken = subnet["gateway_ip"] == address
            || !Collection::PORTS.list(&self.session, &query).await.ok()?.is_empty();
        is_taken.then(|| {
            API_SERVER_FIXED_IP.invalid(format_args!("a free address, but {address} is in use")).to_string()
        })
    }

    async fn floating_ip(&self) -> Option<String> {
        // The user's own router may lead to any external network.
        let uses_external =
            self.subject.cluster.fixed_network.is_none() || self.subject.cluster.floating_ip_enabled;
        let address = self.label(API_SERVER_FLOATING_IP)?;
        let external = self.ids.external_network.as_ref().filter(|_| uses_external)?;
        let found =
            Collection::FLOATING_IPS.with(&self.session, "floating_ip_address", address).await.ok()?;
        (found.first()?["floating_network_id"].as_str()? != external).then(|| {
            API_SERVER_FLOATING_IP.invalid("an address of the template's external network").to_string()
        })
    }

    async fn ipv6(&self) -> Option<String> {
        if let Some(pool) = self.label(FIXED_SUBNET_IPV6_POOL) {
            return self.pool(pool).await;
        }
        let subnets = self.subnets().await.filter(|_| labels::is_dual_stack(self.subject.cluster))?;
        subnets.only_ipv6().map_or_else(Some, |subnet| self.ipv6_overlap(&subnet["cidr"]))
    }
}
