//! Refuses settings of the driver `openstack` that the cloud is known to be unable to serve.
//!
//! A read that fails or is slow refuses nothing, because the driver meets the same obstacle later and names
//! it.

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
use tokio::{
    sync::{OnceCell, SemaphorePermit},
    time::{Instant, timeout_at},
};

use super::{
    Service,
    neutron::{self, BalancerProvider, FloatingIp, Network, Subnet, SubnetPool},
};
use crate::{
    error::Error,
    rest::{call::Call, decode::fields::shortened},
};

const POLICY_REMEDY: &str =
    "if Neutron's policy permits more, an operator can turn lookups.default_port_policy off";
const ONLY_OVN: &str = "this cloud's Octavia has only the provider ovn; set the label octavia_provider=ovn";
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
        survey.warn_of_services(call).boxed(),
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

impl<'a> Survey<'a> {
    async fn begin(
        call: &'a Call<'_>,
        Candidate { project, subject, ids, ranges, .. }: Candidate<'a>,
    ) -> Result<Option<Self>, Error> {
        let Some(lookups) = &call.app.settings.lookups else { return Ok(None) };
        if !lookups.settings.check_cloud || !lookups.settings.services.contains(&Service::Neutron) {
            return Ok(None);
        }
        let permit = lookups.permit(lookups.optional_limit(call.requester())).await?;
        let session = lookups.session(call.requester()).await?;
        let until = lookups.optional_limit(call.requester());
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
        let mut limited = Vec::new();
        for check in checks {
            limited.push(timeout_at(self.until, check));
        }
        for result in join_all(limited).await {
            if let Ok(Some(obstacle)) = result {
                return Err(Error::invalid(obstacle));
            }
        }
        Ok(())
    }

    fn label(&self, label: Label) -> Option<&str> {
        if !label.applies(self.subject) {
            return None;
        }
        label.given(&self.subject.cluster.labels)
    }

    /// The driver `openstack` always works in the cluster's project. `tenant_projects` is a setting of
    /// `heat`, which gets no survey.
    fn is_own(&self, project_id: &str) -> bool {
        project_id == self.project
    }

    async fn subnets(&self) -> Option<&Subnets> {
        let network = self.ids.fixed_network.as_ref()?;
        self.subnets.get_or_init(|| Subnets::of(&self.session, network).map(Result::ok)).await.as_ref()
    }

    async fn fixed_subnet(&self) -> Option<Result<Subnet, String>> {
        let subnets = self.subnets().await?;
        match subnets.only_ipv4(self.ids.fixed_subnet.as_deref()) {
            Ok(subnet) => neutron::parse(subnet).map(Ok),
            Err(obstacle) => Some(Err(obstacle)),
        }
    }

    async fn range_of_nodes(&self) -> Option<Cidr> {
        match self.subject.cluster.fixed_network {
            Some(_) => self.fixed_subnet().await?.ok()?.ipv4_range(),
            None => labels::FIXED_SUBNET_CIDR.cidr(&self.subject.cluster.labels).ok(),
        }
    }

    async fn room(&self, nodes: u32) -> Option<String> {
        let cluster = self.subject.cluster;
        let range = self.range_of_nodes().await?;
        let size = match cluster.fixed_network {
            Some(_) => self.fixed_subnet().await?.ok()?.pool_size()?,
            // Without those of the network, the broadcast, the router and DHCP.
            None => (1_u64 << (32 - range.prefix_len())).saturating_sub(4),
        };
        // A chosen address may lie outside the pools.
        let balancer_needs_one = cluster.master_lb_enabled && self.label(API_SERVER_FIXED_IP).is_none();
        let needed = u64::from(nodes) + u64::from(balancer_needs_one);
        if size >= needed {
            return None;
        }
        Some(format!("the nodes' subnet {range} has {size} of the {needed} addresses that the cluster needs"))
    }

    async fn subnet(&self) -> Option<String> {
        let cluster = self.subject.cluster;
        let subnet = match self.fixed_subnet().await? {
            Ok(subnet) => subnet,
            Err(obstacle) => return Some(obstacle),
        };
        if let Err(overlap) = self.ranges?.check_subnet(subnet.ipv4_range()?) {
            return Some(overlap);
        }
        let for_api = self.label(API_SERVER_FLOATING_IP).is_some()
            || labels::MASTER_LB_FLOATING_IP_ENABLED.is_on(&cluster.labels);
        let needs_router = cluster.floating_ip_enabled || (cluster.master_lb_enabled && for_api);
        // Only the owner sees all ports.
        if !needs_router || !self.is_own(subnet.project_id.as_ref()?) {
            return None;
        }
        let network = subnet.network_id.as_deref()?;
        for owner in ROUTER_PORTS {
            let query = [("network_id", network), ("device_owner", owner)];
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
        let subnets = Subnets::of(&self.session, &extra.id).await.ok()?;
        for subnet in subnets.ipv4().filter_map(neutron::parse::<Subnet>) {
            let Some(range) = subnet.ipv4_range() else { continue };
            let taken = own.into_iter().flatten().find(|own| network::overlap(*own, range));
            if let Some(taken) = taken {
                return Some(format!(
                    "the subnet {range} of the extra network {name} overlaps the cluster's range {taken}"
                ));
            }
        }
        None
    }

    async fn pool(&self, ident: &str) -> Option<String> {
        let found = Collection::SUBNET_POOLS.named(&self.session, ident).await.ok()?;
        let pools: Vec<SubnetPool> = neutron::parse_all(&found);
        match pools.as_slice() {
            [pool] if pool.gives_ipv6(64) => {
                pool.prefixes.as_ref()?.iter().find_map(|range| self.ipv6_overlap(range))
            }
            _ => {
                let wanted = "the name or ID of one IPv6 subnet pool that gives a /64";
                Some(FIXED_SUBNET_IPV6_POOL.invalid(wanted).to_string())
            }
        }
    }

    fn ipv6_overlap(&self, range: &str) -> Option<String> {
        let overlap = labels::check_ipv6_ranges(&self.subject.cluster.labels, range.parse().ok()).err()?;
        Some(overlap.to_string())
    }

    async fn octavia(&self) -> Option<String> {
        let cluster = self.subject.cluster;
        if !cluster.master_lb_enabled || labels::uses_keepalived(cluster) {
            return None;
        }
        if self.session.lacks(Target::OCTAVIA).await {
            return Some(
                "master_lb_enabled needs Octavia, which this cloud lacks; set the label \
                 master_lb_type=keepalived"
                    .to_owned(),
            );
        }
        let names = self.providers().await?;
        let Some(wanted) = self.label(OCTAVIA_PROVIDER) else {
            let fits_ovn = self.label(labels::OCTAVIA_LB_ALGORITHM) == Some("SOURCE_IP_PORT");
            return (names == ["ovn"] && !fits_ovn).then(|| ONLY_OVN.to_owned());
        };
        if names.is_empty() || names.iter().any(|name| name == wanted) {
            return None;
        }
        Some(OCTAVIA_PROVIDER.invalid(format_args!("one of this cloud's: {}", names.join(", "))).to_string())
    }

    async fn providers(&self) -> Option<Vec<String>> {
        let listed = Collection::PROVIDERS.list(&self.session, &[]).await.ok()?;
        let providers: Vec<BalancerProvider> = neutron::parse_all(&listed);
        Some(providers.into_iter().filter_map(|provider| provider.name).collect())
    }

    /// Warns if the cloud controller will get no load balancers. The cluster works without them.
    async fn warn_of_services(&self, call: &Call<'_>) -> Option<String> {
        if !labels::CLOUD_PROVIDER_ENABLED.is_on_in(self.subject.cluster) {
            return None;
        }
        let has_choice = self.label(OCTAVIA_PROVIDER).or_else(|| self.label(labels::OCTAVIA_LB_ALGORITHM));
        let refusal = Collection::PROVIDERS.list(&self.session, &[]).await.err();
        if refusal.is_some_and(|error| error.status() == Some(403)) {
            call.warn(
                "Services will get no load balancers, because Octavia refuses your roles; ask for the role \
                 load-balancer_member, and then rotate the cluster's credentials",
            );
        } else if has_choice.is_none() && self.providers().await? == ["ovn"] {
            call.warn(&format!("Services will get no load balancers: {ONLY_OVN}"));
        }
        None
    }

    /// Returns the name of the first setting that gives the nodes a volume.
    fn volume_setting(&self) -> Option<&'static str> {
        let Subject { cluster, template } = self.subject;
        for label in [labels::BOOT_VOLUME_SIZE, labels::ETCD_VOLUME_SIZE] {
            if label.number(&cluster.labels).is_ok_and(|size| size > 0) {
                return Some(label.name);
            }
        }
        let has_docker_volume =
            template.server_type != "bm" && cluster.docker_volume_size.is_some_and(|size| size > 0);
        has_docker_volume.then_some("docker_volume_size")
    }

    async fn cinder(&self) -> Option<String> {
        let name = self.volume_setting()?;
        if !self.session.lacks(Target::CINDER).await {
            return None;
        }
        Some(format!("{name} needs Cinder, which this cloud lacks"))
    }

    /// Neutron's default policy leaves some fields of a port to the network's owner.
    async fn network(&self) -> Option<String> {
        if !self.has_default_policy {
            return None;
        }
        let id = self.ids.fixed_network.as_ref()?;
        let found = Collection::NETWORKS.show(&self.session, id, "").await.ok()??;
        let network: Network = neutron::parse(&found)?;
        if self.is_own(network.project_id.as_ref()?) {
            return None;
        }
        let uses_keepalived = labels::uses_keepalived(self.subject.cluster);
        let has_security = network.has_port_security();
        let wants_security = PORT_SECURITY.is_on(&self.subject.cluster.labels);
        let problem = if network.is_private() {
            "is not shared"
        } else if wants_security && !has_security {
            "has no port security; set the label port_security=false"
        } else if has_security && !wants_security {
            "only that project can turn port security off; remove the label port_security"
        } else if uses_keepalived && has_security {
            "only that project can set the allowed address pairs that keepalived needs"
        } else if uses_keepalived && self.label(API_SERVER_FIXED_IP).is_some() {
            "only that project can choose a port's address; remove the label api_server_fixed_ip"
        } else {
            return None;
        };
        Some(format!("fixed_network belongs to another project, and {problem} ({POLICY_REMEDY})"))
    }

    async fn fixed_ip(&self) -> Option<String> {
        let address = self.label(API_SERVER_FIXED_IP)?;
        let network = self.ids.fixed_network.as_deref()?;
        let subnet = self.fixed_subnet().await?.ok()?;
        let query = [("network_id", network), ("fixed_ips", &format!("ip_address={address}"))];
        let is_taken = subnet.gateway_ip.as_deref() == Some(address)
            || !Collection::PORTS.list(&self.session, &query).await.ok()?.is_empty();
        if !is_taken {
            return None;
        }
        Some(API_SERVER_FIXED_IP.invalid(format_args!("a free address, but {address} is in use")).to_string())
    }

    async fn floating_ip(&self) -> Option<String> {
        let cluster = self.subject.cluster;
        // The user's own router may lead to any external network.
        if cluster.fixed_network.is_some() && !cluster.floating_ip_enabled {
            return None;
        }
        let address = self.label(API_SERVER_FLOATING_IP)?;
        let external = self.ids.external_network.as_ref()?;
        let found =
            Collection::FLOATING_IPS.with(&self.session, "floating_ip_address", address).await.ok()?;
        let floating_ip: FloatingIp = neutron::parse(found.first()?)?;
        if floating_ip.floating_network_id? == *external {
            return None;
        }
        Some(API_SERVER_FLOATING_IP.invalid("an address of the template's external network").to_string())
    }

    async fn ipv6(&self) -> Option<String> {
        if let Some(pool) = self.label(FIXED_SUBNET_IPV6_POOL) {
            return self.pool(pool).await;
        }
        if !labels::is_dual_stack(self.subject.cluster) {
            return None;
        }
        let subnet: Subnet = match self.subnets().await?.only_ipv6() {
            Ok(subnet) => neutron::parse(subnet)?,
            Err(obstacle) => return Some(obstacle),
        };
        self.ipv6_overlap(&subnet.cidr?)
    }
}
