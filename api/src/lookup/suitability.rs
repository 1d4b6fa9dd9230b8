//! Refuses a new cluster of the driver `openstack` that the cloud is known to be unable to serve.
//!
//! A read that fails or is slow refuses nothing, because the driver meets the same obstacle later and names it.

use labels::{API_SERVER_FIXED_IP, API_SERVER_FLOATING_IP, FIXED_SUBNET_IPV6_POOL, Label, OCTAVIA_PROVIDER, PORT_SECURITY};
use model::{cluster::resolved::ResolvedIds, driver::Subject};
use openstack_client::{Collection, Session, Target};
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
}

/// # Errors
/// 400 with the first obstacle.
pub(crate) async fn check_cloud(call: &Call<'_>, subject: Subject<'_>, facts: &Facts) -> Result<(), Error> {
    facts.check_master_image(subject.cluster)?;
    let lookups = call.app.settings.lookups.as_ref().filter(|lookups| lookups.settings.services.contains(&Service::Neutron));
    // Only the clusters of that driver have a version.
    let Some(lookups) = lookups.filter(|_| subject.cluster.created_version > 0) else { return Ok(()) };
    let until = Instant::now() + lookups.settings.wait.min(call.deadline.saturating_duration_since(Instant::now()) / 2);
    let _permit = lookups.permit(until).await?;
    let survey = Survey { session: lookups.session(call.requester(), until).await?, subject, ids: &facts.ids };
    // This catalog does not describe the driver's cloud.
    if survey.session.lacks(Target::NEUTRON).await {
        return Ok(());
    }
    let found = timeout_at(until, async {
        tokio::join!(survey.octavia(), survey.cinder(), survey.network(), survey.fixed_ip(), survey.floating_ip(), survey.ipv6())
    });
    let obstacles: [Option<String>; 6] = Box::pin(found).await.unwrap_or_default().into();
    obstacles.into_iter().flatten().next().map_or(Ok(()), |obstacle| Err(Error::invalid(obstacle)))
}

impl Survey<'_> {
    fn label(&self, label: Label) -> Option<&str> {
        label.given(&self.subject.cluster.labels).filter(|_| label.applies(self.subject))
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
        let granted = self.session.granted().await.ok()?;
        let (is_filtered, chosen) = (network["port_security_enabled"] != false, self.label(PORT_SECURITY));
        let (wants_filter, uses_keepalived) =
            (PORT_SECURITY.is_on(&self.subject.cluster.labels), labels::uses_keepalived(self.subject.cluster));
        let problem = match (is_filtered, wants_filter) {
            _ if network["project_id"].as_str()? == granted.token.project.as_ref()?.id || (chosen.is_some() && wants_filter) => {
                return None;
            }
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
            let found = Collection::SUBNET_POOLS.named(&self.session, pool).await.ok()?;
            let expected = format!("the name or ID of one IPv6 subnet pool, not {:?}", shortened(pool));
            return (!matches!(&found[..], [pool] if pool["ip_version"] == 6))
                .then(|| FIXED_SUBNET_IPV6_POOL.invalid(expected).to_string());
        }
        let network = self.ids.fixed_network.as_ref().filter(|_| labels::is_dual_stack(self.subject.cluster))?;
        let mut subnets = Collection::SUBNETS.with(&self.session, "network_id", network).await.ok()?;
        subnets.retain(|subnet| subnet["ip_version"] == 6);
        let [subnet] = &subnets[..] else {
            return Some(format!("dual_stack needs one IPv6 subnet in fixed_network, which has {}", subnets.len()));
        };
        Some(labels::check_ipv6_ranges(&self.subject.cluster.labels, subnet["cidr"].as_str()?.parse().ok()).err()?.to_string())
    }
}
