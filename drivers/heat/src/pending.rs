//! Describes the unfinished work on a stack for its user, and the foreign ports that block its deletion.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::{DesiredCluster, Error, Pending, Phase};
use model::operation::Kind;
use openstack_client::neutron::{self, Port};

use super::{cloud::if_reachable, project::Project, protection, resource::Resource, stack::Stack};

/// The most IDs in a message.
const MAX_NAMED: usize = 3;

impl Project {
    pub(super) async fn pending(&self, desired: &DesiredCluster, kind: Kind) -> Result<Pending, Error> {
        let stack = self.find_unless_busy(desired).await?;
        let Some(stack) = stack.filter(Stack::is_busy) else {
            return Ok(Pending {
                description: self.outside_the_stack(desired, kind).await?,
                join_token: None,
            });
        };
        let resources = self.resources(&stack).await?;
        let blocked = if stack.phase() == Some(Phase::Deleting) {
            self.blocking_ports(&resources).await?
        } else {
            None
        };
        let join_token = if stack.reuses_join_token() {
            let servers = self.cloud.servers(desired.id, Vec::new()).await?;
            protection::join_token(&stack, &servers)
        } else {
            None
        };
        Ok(Pending { description: blocked.or_else(|| describe(&resources)), join_token })
    }

    /// Describes the deletions that precede an action of the stack.
    async fn outside_the_stack(&self, desired: &DesiredCluster, kind: Kind) -> Result<Option<String>, Error> {
        let servers = self.cloud.named_servers(desired.id).await?.unwrap_or_default();
        let deleting: Vec<_> = servers
            .into_iter()
            .filter(|server| server.task.as_deref() == Some("deleting"))
            .map(|server| server.id)
            .collect();
        if !deleting.is_empty() {
            return Ok(Some(format!("waiting for Nova to delete {}", named("server", &deleting))));
        }
        if kind != Kind::ClusterDelete {
            let replacing = "waiting for Nova to delete the old server; if its hypervisor is dead, Nova \
                             must mark that as down first";
            return Ok((kind == Kind::ClusterHeal).then(|| replacing.to_owned()));
        }
        let api = if desired.spec.master_lb_enabled {
            self.cloud.failed_api_load_balancer(desired.id).await?
        } else {
            None
        };
        let balancers = self.cloud.service_load_balancers(desired.id).await?.into_iter().chain(api);
        let balancers: Vec<_> = balancers
            .map(|balancer| format!("{} in {}", balancer.id, balancer.provisioning_status))
            .collect();
        Ok((!balancers.is_empty())
            .then(|| format!("waiting for Octavia to delete {}", named("load balancer", &balancers))))
    }

    /// Returns the reason of a failed deletion, led by the ports that caused it.
    pub(super) async fn deletion_failure(&self, stack: &Stack) -> String {
        let Ok(resources) = self.resources(stack).await else { return stack.reason() };
        match self.blocking_ports(&resources).await {
            Ok(Some(blocked)) => format!("{blocked} (Heat: {})", stack.reason()),
            Ok(None) | Err(_) => stack.reason(),
        }
    }

    /// Names the ports that use the stack's network or security groups after its own are gone. They may be
    /// the tenant's, so they stay.
    async fn blocking_ports(&self, resources: &[Resource]) -> Result<Option<String>, Error> {
        let left = |kind: &str| -> Vec<String> {
            resources
                .iter()
                .filter(|resource| resource.kind() == kind && resource.status() != "DELETE_COMPLETE")
                .filter_map(|resource| resource.id.clone())
                .filter(|id| !id.is_empty())
                .collect()
        };
        if !left("OS::Neutron::Port").is_empty() || !left("OS::Octavia::LoadBalancer").is_empty() {
            return Ok(None);
        }
        let session = &self.cloud.session;
        let mut ports = Vec::new();
        for network in left("OS::Neutron::Net") {
            let found = if_reachable(neutron::ports_of_network(session, &network).await)?;
            ports.extend(found.unwrap_or_default());
        }
        for group in left("OS::Neutron::SecurityGroup") {
            let found = if_reachable(neutron::ports_of_security_group(session, &group).await)?;
            ports.extend(found.unwrap_or_default());
        }
        Ok(blocked_by(ports, &left("OS::Neutron::Router")))
    }
}

fn blocked_by(mut ports: Vec<Port>, own_routers: &[String]) -> Option<String> {
    // Neutron deletes its DHCP and metadata ports with the network.
    ports.retain(|port| {
        !["network:dhcp", "network:distributed"].contains(&port.device_owner.as_str())
            && !own_routers.contains(&port.device_id)
    });
    let Port { id, device_owner, device_id, .. } = ports.first()?;
    let command = match device_owner.split(':').next() {
        Some("network") => format!("openstack router remove port {device_id} {id}"),
        Some("Octavia") => {
            format!("openstack loadbalancer delete --cascade {}", device_id.trim_start_matches("lb-"))
        }
        Some("compute") => format!("openstack server remove port {device_id} {id}"),
        _ => format!("openstack port delete {id}"),
    };
    let ids: BTreeSet<&String> = ports.iter().map(|port| &port.id).collect();
    let ports = named("port", &ids.into_iter().cloned().collect::<Vec<_>>());
    Some(format!("the cluster's network or security groups are still used by {ports}; run `{command}`"))
}

/// Counts the resources in progress by action and type, and names the servers that have not signalled yet.
fn describe(resources: &[Resource]) -> Option<String> {
    let mut counts: BTreeMap<(String, String), usize> = BTreeMap::new();
    let mut silent = Vec::new();
    let servers: BTreeMap<_, _> = resources
        .iter()
        .filter(|resource| resource.kind() == "OS::Nova::Server")
        .filter_map(|server| Some((server.nested_stack(), server.id.as_ref()?)))
        .collect();
    for resource in resources {
        let Some(action) = resource.status().strip_suffix("_IN_PROGRESS") else { continue };
        match resource.kind() {
            "OS::Heat::WaitCondition" if action == "CREATE" => {
                if let Some(&id) = servers.get(&resource.nested_stack()) {
                    silent.push(id.clone());
                }
            }
            // Groups and nested stacks only wait for their members.
            kind if kind.starts_with("OS::Heat::") || !kind.starts_with("OS::") => {}
            kind => *counts.entry((action.to_lowercase(), kind.to_owned())).or_default() += 1,
        }
    }
    silent.sort();
    let work: Vec<String> =
        counts.into_iter().map(|((action, kind), count)| format!("{action} {count} {kind}")).collect();
    let mut parts = Vec::new();
    if !work.is_empty() {
        parts.push(format!("Heat to {}", work.join(", ")));
    }
    if !silent.is_empty() {
        parts.push(format!("the signal to Heat from {}", named("server", &silent)));
    }
    (!parts.is_empty()).then(|| format!("waiting for {}", parts.join(", and for ")))
}

fn named(noun: &str, ids: &[String]) -> String {
    let shown = ids.iter().take(MAX_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    match ids.len() {
        1 => format!("{noun} {shown}"),
        ..=MAX_NAMED => format!("{noun}s {shown}"),
        count => format!("{noun}s {shown} and {} more", count - MAX_NAMED),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn progress_counts_cloud_resources_and_names_the_servers_that_are_booting() {
        let row = |stack: &str, kind: &str, status: &str| {
            let links = json!([{"rel": "stack", "href": stack}]);
            let row = json!({
                "resource_type": kind,
                "resource_status": status,
                "physical_resource_id": format!("id-{stack}"),
                "links": links,
            });
            serde_json::from_value::<Resource>(row).unwrap()
        };
        let resources = [
            row("top", "OS::Heat::ResourceGroup", "CREATE_IN_PROGRESS"),
            row("group", "node.yaml", "CREATE_IN_PROGRESS"),
            row("a", "OS::Nova::Server", "CREATE_IN_PROGRESS"),
            row("b", "OS::Nova::Server", "CREATE_COMPLETE"),
            row("b", "OS::Heat::WaitCondition", "CREATE_IN_PROGRESS"),
        ];
        assert_eq!(
            describe(&resources).unwrap(),
            "waiting for Heat to create 1 OS::Nova::Server, and for the signal to Heat from server id-b"
        );
        assert_eq!(describe(&resources[..2]), None);
    }

    #[test]
    fn only_foreign_ports_block_a_deletion() {
        let port = |id: &str, owner: &str, device: &str| {
            serde_json::from_value::<Port>(json!({"id": id, "device_owner": owner, "device_id": device}))
                .unwrap()
        };
        let own = vec![port("p1", "network:dhcp", "agent"), port("p2", "network:router_interface", "ours")];
        let blocked = |foreign: &[Port]| blocked_by([&own, foreign].concat(), &["ours".to_owned()]);
        assert_eq!(blocked(&[]), None);
        for (owner, device, command) in [
            ("", "", "port delete p3"),
            ("network:router_interface", "theirs", "router remove port theirs p3"),
            ("Octavia", "lb-7", "loadbalancer delete --cascade 7"),
        ] {
            let twice = [port("p3", owner, device), port("p3", owner, device)];
            assert!(
                blocked(&twice).unwrap().ends_with(&format!("used by port p3; run `openstack {command}`")),
                "{owner}"
            );
        }
    }
}
