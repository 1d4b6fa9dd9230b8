//! Checks the cluster's network, and the path from its address to its masters.

use crate::{
    Code, Facts, Report, Resource,
    foreign::cluster_api::{Cluster, OpenStackCluster},
};

pub(crate) fn check(facts: &Facts, cluster: &Cluster, report: &mut Report) {
    let Some(infrastructure) = infrastructure_of(facts, cluster) else {
        return report.refuse(Code::Mismatch, "the Cluster has no OpenStackCluster".to_owned());
    };
    if !infrastructure.status.ready {
        report.refuse(Code::Busy, "the OpenStackCluster is not ready".to_owned());
    }
    check_resources(facts, infrastructure, report);
    let network = &cluster.spec.cluster_network;
    for (name, ranges) in [("pods", &network.pods), ("services", &network.services)] {
        let count = ranges.cidr_blocks.len();
        if count != 1 {
            report
                .refuse(Code::Setting, format!("its {name} have {count} address ranges, and must have one"));
        }
    }
    let in_magnum = &facts.cluster.api_address;
    let address = cluster.api_address();
    if !address.as_ref().is_some_and(|address| in_magnum.is(address)) {
        let address = address.as_deref().unwrap_or("unknown");
        let reason = format!("its address is {in_magnum} in Magnum, and {address} in Cluster API");
        report.refuse(Code::Mismatch, reason);
    }
    check_address(facts, cluster, infrastructure, report);
    check_credentials(facts, infrastructure, report);
}

fn infrastructure_of<'a>(facts: &'a Facts, cluster: &Cluster) -> Option<&'a OpenStackCluster> {
    let reference = cluster.spec.infrastructure_ref.as_ref()?;
    facts.objects.openstack_clusters.iter().find(|found| reference.names("OpenStackCluster", &found.metadata))
}

fn check_resources(facts: &Facts, infrastructure: &OpenStackCluster, report: &mut Report) {
    let shared = infrastructure.shared_resources();
    let count = |kind| shared.iter().filter(|(found, _)| *found == kind).count();
    let mut needed = vec![(Resource::Network, 1), (Resource::Subnet, 1), (Resource::SecurityGroup, 2)];
    if !infrastructure.spec.managed_subnets.is_empty() {
        needed.push((Resource::Router, 1));
    }
    if infrastructure.spec.api_server_load_balancer.enabled {
        needed.push((Resource::Balancer, 1));
    }
    for (kind, least) in needed {
        if count(kind) < least {
            let reason = format!("the status of the OpenStackCluster lacks a {}", kind.word());
            report.refuse(Code::Resource, reason);
        }
    }
    if count(Resource::Subnet) > 1 {
        report.refuse(Code::Setting, "the nodes have several subnets".to_owned());
    }
    for (kind, id) in shared {
        if !facts.exists(kind, id) {
            report.refuse(Code::Resource, format!("the {} {id} does not exist", kind.word()));
        }
    }
}

/// The commit takes the cloud's credentials from the old controllers by deleting one Secret, which no other
/// cluster may need.
fn check_credentials(facts: &Facts, infrastructure: &OpenStackCluster, report: &mut Report) {
    let identity = &infrastructure.spec.identity_ref;
    let secret = &identity.name;
    let backend = facts.cluster.backend_name();
    let is_own = backend.is_some_and(|name| secret.as_str().starts_with(&format!("{name}-")));
    let is_secret = identity.kind.get().is_none_or(|kind| kind == "Secret");
    let servers = facts.objects.of_kind("OpenStackMachine");
    let mut of_servers = servers.filter_map(|server| server.spec.identity_ref.name.get());
    let is_the_only = of_servers.all(|other| secret.is(other));
    if !(is_own && is_secret && is_the_only) {
        let reason = format!("its credentials for the cloud ({secret}) are not in one Secret of its own");
        report.refuse(Code::Setting, reason);
    }
}

fn check_address(facts: &Facts, cluster: &Cluster, infrastructure: &OpenStackCluster, report: &mut Report) {
    let ports = if let Some(balancer) = facts.balancers.first() {
        let status = &balancer.provisioning_status;
        if !status.is("ACTIVE") {
            report.refuse(Code::Resource, format!("the status of its load balancer is {status}"));
        }
        vec![balancer.vip_port_id.as_str()]
    } else {
        report.notes.push("it has no load balancer, so its master cannot be replaced or upgraded".to_owned());
        facts.ports.iter().map(|port| port.id.as_str()).collect()
    };
    if infrastructure.spec.disable_api_server_floating_ip {
        return;
    }
    let host = &cluster.spec.control_plane_endpoint.host;
    let mut addresses = facts.floating_ips.iter().filter(|address| host.is(&address.floating_ip_address));
    let leads_there = addresses.any(|address| ports.iter().any(|port| address.port_id.is(port)));
    if !leads_there {
        report.refuse(Code::Resource, format!("{host} is no floating IP that leads to the cluster's API"));
    }
}
