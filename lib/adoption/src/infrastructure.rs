//! Checks the cluster's network, and the path from its address to its masters.

use serde_json::Value;

use crate::{
    Code, Evidence, Report, Resource,
    json::{agree, items, shown, text},
};

pub(crate) fn check(evidence: &Evidence, report: &mut Report) {
    let Some(cluster) = evidence.referenced(&evidence.only("Cluster")["spec"]["infrastructureRef"]) else {
        return report.refuse(Code::Mismatch, "the Cluster has no OpenStackCluster".to_owned());
    };
    report.require(cluster["status"]["ready"] == true, Code::Busy, || {
        "the OpenStackCluster is not ready".to_owned()
    });
    let shared = evidence.shared_resources();
    let count = |kind| shared.iter().filter(|(found, _)| *found == kind).count();
    let has_router = !items(cluster, "/spec/managedSubnets").is_empty();
    let has_balancer = cluster["spec"]["apiServerLoadBalancer"]["enabled"] == true;
    let needed = [(Resource::Network, 1), (Resource::Subnet, 1), (Resource::SecurityGroup, 2)];
    for (kind, needed) in needed
        .into_iter()
        .chain([(Resource::Router, has_router.into()), (Resource::Balancer, has_balancer.into())])
    {
        report.require(count(kind) >= needed, Code::Resource, || {
            format!("the status of the OpenStackCluster lacks a {}", word(kind))
        });
    }
    report
        .require(count(Resource::Subnet) <= 1, Code::Setting, || "the nodes have several subnets".to_owned());
    for (kind, id) in shared.iter().filter(|(kind, id)| evidence.resource(*kind, id).is_none()) {
        report.refuse(Code::Resource, format!("the {} {id} does not exist", word(*kind)));
    }
    for range in ["pods", "services"] {
        let count =
            items(evidence.only("Cluster"), &format!("/spec/clusterNetwork/{range}/cidrBlocks")).len();
        report.require(count == 1, Code::Setting, || {
            format!("its {range} have {count} address ranges, and must have one")
        });
    }
    let address = evidence.api_address();
    report.require(
        agree(address.as_deref(), text(&evidence.cluster, "/api_address")),
        Code::Mismatch,
        || {
            let address = address.as_deref().unwrap_or("unknown");
            format!(
                "its address is {} in Magnum, and {address} in Cluster API",
                shown(&evidence.cluster, "/api_address")
            )
        },
    );
    check_address(evidence, cluster, report);
    check_credentials(evidence, cluster, report);
}

/// The commit takes the cloud's credentials from the old controllers by deleting one Secret, which no other
/// cluster may need.
fn check_credentials(evidence: &Evidence, cluster: &Value, report: &mut Report) {
    let secret = shown(cluster, "/spec/identityRef/name");
    let is_own = evidence.backend_name().is_some_and(|name| secret.starts_with(&format!("{name}-")));
    let mut of_servers =
        evidence.all("OpenStackMachine").filter_map(|machine| text(machine, "/spec/identityRef/name"));
    let is_secret = text(cluster, "/spec/identityRef/type").is_none_or(|kind| kind == "Secret");
    report.require(is_own && is_secret && of_servers.all(|other| other == secret), Code::Setting, || {
        format!("its credentials for the cloud ({secret}) are not in one Secret of its own")
    });
}

fn check_address(evidence: &Evidence, cluster: &Value, report: &mut Report) {
    let balancer = evidence.resources(Resource::Balancer).first();
    let ports = match balancer {
        Some(balancer) => {
            let status = shown(balancer, "/provisioning_status");
            report.require(status == "ACTIVE", Code::Resource, || {
                format!("the status of its load balancer is {status}")
            });
            vec![text(balancer, "/vip_port_id")]
        }
        None => {
            report
                .notes
                .push("it has no load balancer, so its master cannot be replaced or upgraded".to_owned());
            evidence.resources(Resource::Port).iter().map(|port| text(port, "/id")).collect()
        }
    };
    if cluster["spec"]["disableAPIServerFloatingIP"] != true {
        let host = shown(evidence.only("Cluster"), "/spec/controlPlaneEndpoint/host");
        let mut addresses = evidence
            .resources(Resource::FloatingIp)
            .iter()
            .filter(|address| address["floating_ip_address"] == host);
        let leads_there =
            addresses.any(|address| ports.iter().any(|port| agree(*port, text(address, "/port_id"))));
        report.require(leads_there, Code::Resource, || {
            format!("{host} is no floating IP that leads to the cluster's API")
        });
    }
}

fn word(kind: Resource) -> &'static str {
    match kind {
        Resource::Stack => "stack",
        Resource::Server => "server",
        Resource::Port => "port",
        Resource::Network => "network",
        Resource::Subnet => "subnet",
        Resource::Router => "router",
        Resource::SecurityGroup => "security group",
        Resource::Balancer => "load balancer",
        Resource::FloatingIp => "floating IP",
        Resource::ServerGroup => "server group",
    }
}
