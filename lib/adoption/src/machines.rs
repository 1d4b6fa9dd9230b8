//! Checks that each Machine has a running server and a ready Node, and that there is no other Node.

use serde_json::Value;

use crate::{
    Code, Evidence, Report, Resource,
    evidence::server_of,
    json::{agree, name, shown, text},
};

/// Our boot scripts write kubeadm's configuration in the format of 1.31.
const OLDEST_MINOR: u32 = 31;

pub(crate) fn check(evidence: &Evidence, report: &mut Report) {
    let version = report.version.clone().unwrap_or_else(|| "unknown".to_owned());
    report.require(minor(&version) >= Some(OLDEST_MINOR), Code::Version, || {
        format!("its Kubernetes version is {version}, and must be 1.{OLDEST_MINOR} or later")
    });
    let is_node_of = |node: &Value, machine: &Value| {
        agree(text(node, "/name"), text(machine, "/status/nodeRef/name"))
            && agree(text(node, "/provider_id"), text(machine, "/spec/providerID"))
    };
    for machine in evidence.all("Machine") {
        let name = name(machine);
        let phase = shown(machine, "/status/phase");
        report.require(phase == "Running", Code::Machine, || {
            format!("the phase of the Machine {name} is {phase}")
        });
        for (kind, pointer) in
            [("KubeadmConfig", "/spec/bootstrap/configRef"), ("OpenStackMachine", "/spec/infrastructureRef")]
        {
            let part = machine.pointer(pointer).and_then(|reference| evidence.referenced(reference));
            report.require(part.is_some_and(|part| part["kind"] == kind), Code::Machine, || {
                format!("the Machine {name} has no {kind}")
            });
        }
        match server_of(machine) {
            Some(id) => check_server(evidence, &format!("the server {id} of the Machine {name}"), id, report),
            None => report.refuse(Code::Machine, format!("the Machine {name} has no server")),
        }
        match evidence.nodes.iter().find(|node| is_node_of(node, machine)) {
            Some(node) => check_node(node, machine, report),
            None => report.refuse(Code::Machine, format!("the Machine {name} has no Node")),
        }
    }
    for node in
        evidence.nodes.iter().filter(|node| !evidence.all("Machine").any(|machine| is_node_of(node, machine)))
    {
        report.refuse(Code::Machine, format!("the Node {} has no Machine", shown(node, "/name")));
    }
}

fn minor(version: &str) -> Option<u32> {
    version.strip_prefix("v1.")?.split('.').next()?.parse().ok()
}

fn check_node(node: &Value, machine: &Value, report: &mut Report) {
    let name = shown(node, "/name");
    let version = shown(node, "/version");
    let wanted = shown(machine, "/spec/version");
    report.require(node["ready"] == "True", Code::Machine, || format!("the Node {name} is not ready"));
    // The image decides the kubelet's version, and often differs in the patch.
    report.require(minor(version).is_some() && minor(version) == minor(wanted), Code::Mismatch, || {
        format!("the Node {name} runs {version}, but its Machine has {wanted}")
    });
    report.require(minor(version) >= Some(OLDEST_MINOR), Code::Version, || {
        format!("the Node {name} runs {version}")
    });
}

fn check_server(evidence: &Evidence, title: &str, id: &str, report: &mut Report) {
    let Some(server) = evidence.resource(Resource::Server, id) else {
        return report.refuse(Code::Resource, format!("{title} does not exist"));
    };
    let status = text(server, "/OS-EXT-STS:task_state").unwrap_or_else(|| shown(server, "/status"));
    report.require(status == "ACTIVE", Code::Resource, || format!("the status of {title} is {status}"));
    report.require(
        agree(text(server, "/tenant_id"), text(&evidence.cluster, "/project_id")),
        Code::Mismatch,
        || format!("{title} is in the project {}", shown(server, "/tenant_id")),
    );
    if server["locked"] == true {
        report.notes.push(format!("{title} is locked, so it cannot be replaced"));
    }
    // Neutron also knows the ports that were attached by hand.
    let network = text(evidence.only("OpenStackCluster"), "/status/network/id");
    match Vec::from_iter(evidence.resources(Resource::Port).iter().filter(|port| port["device_id"] == id))[..]
    {
        [port] if agree(text(port, "/network_id"), network) => {}
        [] | [_] => report.refuse(Code::Resource, format!("{title} has no port on the cluster's network")),
        ref ports => report.refuse(
            Code::Setting,
            format!("{title} has {} ports, and extra networks cannot be adopted", ports.len()),
        ),
    }
}
