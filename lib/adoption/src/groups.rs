//! Matches Magnum's node groups with the control plane and the MachineDeployments, and those with their
//! Machines.

use serde_json::Value;

use crate::{
    Code, Driver, Evidence, Group, Report,
    json::{agree, label, shown, text, title},
};

const CONTROL_PLANE: &str = "KubeadmControlPlane";
const DEPLOYMENT: &str = "MachineDeployment";

pub(crate) fn check(evidence: &Evidence, driver: Driver, report: &mut Report) {
    let sets = Vec::from_iter(evidence.all(CONTROL_PLANE).chain(evidence.all(DEPLOYMENT)));
    let is_for = |set: &Value, group: &Value| is_for(driver, set, group);
    let has_control_plane =
        evidence.referenced(&evidence.only("Cluster")["spec"]["controlPlaneRef"]).is_some();
    report.require(has_control_plane, Code::Mismatch, || format!("the Cluster has no {CONTROL_PLANE}"));
    for set in &sets {
        let count = evidence.groups.iter().filter(|group| is_for(set, group)).count();
        report.require(count == 1, Code::Mismatch, || {
            format!("the {} belongs to {count} of Magnum's node groups", title(set))
        });
        check_set(evidence, set, report);
    }
    for group in &evidence.groups {
        let name = shown(group, "/name").to_owned();
        let [set] = Vec::from_iter(sets.iter().filter(|set| is_for(set, group)))[..] else {
            report.refuse(
                Code::Mismatch,
                format!("Cluster API lacks a single counterpart of the node group {name}"),
            );
            continue;
        };
        let size = machines(evidence, set).count();
        if group["node_count"] != size {
            report
                .notes
                .push(format!("the size of {name} is {size}, although Magnum shows {}", group["node_count"]));
        }
        if set["kind"] == CONTROL_PLANE {
            report.require(size % 2 == 1, Code::Machine, || {
                format!("the cluster has {size} masters, and needs an odd number")
            });
        }
        report.groups.push(Group { name, size });
    }
    for machine in evidence.all("Machine").filter(|machine| !sets.iter().any(|set| owns(set, machine))) {
        report.refuse(Code::Mismatch, format!("the {} is in no node group", title(machine)));
    }
}

fn is_for(driver: Driver, set: &Value, group: &Value) -> bool {
    match text(group, "/role") {
        Some("master") => set["kind"] == CONTROL_PLANE,
        Some(_) => {
            set["kind"] == DEPLOYMENT && text(group, "/name").is_some_and(|group| driver.deploys(set, group))
        }
        None => false,
    }
}

/// Returns the control plane or the MachineDeployment of one of Magnum's node groups.
pub(crate) fn set_of<'a>(evidence: &'a Evidence, driver: Driver, group: &Value) -> Option<&'a Value> {
    evidence.objects.iter().find(|set| is_for(driver, set, group))
}

fn owns(set: &Value, machine: &Value) -> bool {
    let key = if set["kind"] == CONTROL_PLANE {
        "cluster.x-k8s.io/control-plane-name"
    } else {
        "cluster.x-k8s.io/deployment-name"
    };
    agree(label(machine, key), text(set, "/metadata/name"))
}

pub(crate) fn machines<'a>(evidence: &'a Evidence, set: &'a Value) -> impl Iterator<Item = &'a Value> {
    evidence.all("Machine").filter(move |machine| owns(set, machine))
}

fn check_set(evidence: &Evidence, set: &Value, report: &mut Report) {
    let wanted = &set["spec"]["replicas"];
    let size = machines(evidence, set).count();
    // Kubernetes leaves out a count of zero.
    let updated = set["status"]["updatedReplicas"].as_u64().unwrap_or_default();
    report.require(*wanted == size && *wanted == updated, Code::Busy, || {
        format!(
            "the {} wants {wanted} Machines, and has {size}, of which {updated} are up to date",
            title(set)
        )
    });
    let templates: &[&str] = if set["kind"] == CONTROL_PLANE {
        &["/spec/machineTemplate/infrastructureRef"]
    } else {
        &["/spec/template/spec/infrastructureRef", "/spec/template/spec/bootstrap/configRef"]
    };
    let has_templates = templates
        .iter()
        .all(|pointer| set.pointer(pointer).and_then(|reference| evidence.referenced(reference)).is_some());
    report.require(has_templates, Code::Mismatch, || {
        format!("a template of the {} is missing, or of an unknown kind", title(set))
    });
}
