//! Checks that each Machine has a running server and a ready Node, and that there is no other Node.

use crate::{
    Code, Facts, Report,
    foreign::{cluster_api::Machine, kubernetes::Node, only},
};

/// Our boot scripts write kubeadm's configuration in the format of 1.31.
const OLDEST_MINOR: u32 = 31;

pub(crate) fn check(facts: &Facts, report: &mut Report) {
    let version = report.version.as_deref().unwrap_or("unknown");
    if minor(version) < Some(OLDEST_MINOR) {
        let reason = format!("its Kubernetes version is {version}, and must be 1.{OLDEST_MINOR} or later");
        report.refuse(Code::Version, reason);
    }
    let machines = &facts.objects.machines;
    for machine in machines {
        check_machine(facts, machine, report);
    }
    for node in &facts.nodes {
        if !machines.iter().any(|machine| is_node_of(node, machine)) {
            report.refuse(Code::Machine, format!("the Node {} has no Machine", node.name));
        }
    }
}

fn is_node_of(node: &Node, machine: &Machine) -> bool {
    let has_its_server = node.provider_id.as_ref().is_some_and(|id| machine.spec.provider_id.is(id));
    has_its_server && machine.node() == Some(&node.name)
}

fn minor(version: &str) -> Option<u32> {
    version.strip_prefix("v1.")?.split('.').next()?.parse().ok()
}

fn check_machine(facts: &Facts, machine: &Machine, report: &mut Report) {
    let name = &machine.metadata.name;
    let phase = &machine.status.phase;
    if !phase.is("Running") {
        report.refuse(Code::Machine, format!("the phase of the Machine {name} is {phase}"));
    }
    let parts = [
        ("KubeadmConfig", machine.spec.bootstrap.config_ref.as_ref()),
        ("OpenStackMachine", Some(&machine.spec.infrastructure_ref)),
    ];
    for (kind, reference) in parts {
        let exists =
            reference.is_some_and(|reference| reference.kind == kind && facts.objects.has(reference));
        if !exists {
            report.refuse(Code::Machine, format!("the Machine {name} has no {kind}"));
        }
    }
    match machine.server() {
        Some(id) => check_server(facts, &format!("the server {id} of the Machine {name}"), id, report),
        None => report.refuse(Code::Machine, format!("the Machine {name} has no server")),
    }
    match facts.nodes.iter().find(|node| is_node_of(node, machine)) {
        Some(node) => check_node(node, machine, report),
        None => report.refuse(Code::Machine, format!("the Machine {name} has no Node")),
    }
}

fn check_node(node: &Node, machine: &Machine, report: &mut Report) {
    let name = &node.name;
    let version = node.version.as_deref().unwrap_or("unknown");
    let wanted = &machine.spec.version;
    if !node.is_ready() {
        report.refuse(Code::Machine, format!("the Node {name} is not ready"));
    }
    // The image decides the kubelet's version, and often differs in the patch.
    let running = minor(version);
    if running.is_none() || running != minor(wanted.as_str()) {
        report
            .refuse(Code::Mismatch, format!("the Node {name} runs {version}, but its Machine has {wanted}"));
    }
    if running < Some(OLDEST_MINOR) {
        report.refuse(Code::Version, format!("the Node {name} runs {version}"));
    }
}

fn check_server(facts: &Facts, title: &str, id: &str, report: &mut Report) {
    let Some(server) = facts.server(id) else {
        return report.refuse(Code::Resource, format!("{title} does not exist"));
    };
    let status = if server.task_state.get().is_some() { &server.task_state } else { &server.status };
    if !status.is("ACTIVE") {
        report.refuse(Code::Resource, format!("the status of {title} is {status}"));
    }
    if !server.tenant_id.is(facts.cluster.project_id.as_str()) {
        report.refuse(Code::Mismatch, format!("{title} is in the project {}", server.tenant_id));
    }
    if server.locked {
        report.notes.push(format!("{title} is locked, so it cannot be replaced"));
    }
    let network = only(&facts.objects.openstack_clusters).map(|cluster| &cluster.status.network.id);
    // Neutron also knows the ports that were attached by hand.
    match facts.ports_of(id).as_slice() {
        [port] if network.is_some_and(|network| network.is(&port.network_id)) => {}
        [] | [_] => report.refuse(Code::Resource, format!("{title} has no port on the cluster's network")),
        ports => {
            let reason = format!("{title} has {} ports, and extra networks cannot be adopted", ports.len());
            report.refuse(Code::Setting, reason);
        }
    }
}
