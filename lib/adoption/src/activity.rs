//! Checks that nothing is under way, and that each controller which writes the cluster can be stopped.

use crate::{
    Code, Facts, Report,
    foreign::{Text, kubernetes::Object, openstack::Stack},
};

/// The annotation of each object that `jeroboam adopt` has paused.
pub const PAUSE_ANNOTATION: &str = "jeroboam.adoption";

const JANITOR: &str = "janitor.capi.stackhpc.com";
const ADDON_PROVIDER: &str = "addons.stackhpc.com";
const CLUSTER_API: &str = "cluster.x-k8s.io";
/// `magnum_host.py` has the same list.
const FAILED_CHANGES: [&str; 3] = ["UPDATE_FAILED", "ROLLBACK_FAILED", "CHECK_FAILED"];

/// Any other finalizer belongs to a controller that acts on a deletion, in ways that we do not know.
fn is_known(finalizer: &str) -> bool {
    let domain = finalizer.split('/').next().unwrap_or_default();
    [JANITOR, ADDON_PROVIDER, CLUSTER_API].contains(&domain) || domain.ends_with(&format!(".{CLUSTER_API}"))
}

fn is_stable(status: &Text) -> bool {
    let status = status.as_str();
    status.ends_with("_COMPLETE") && !status.starts_with("DELETE_")
}

/// A stack keeps running after a failed update, and nothing but its deletion is offered for it.
fn is_at_rest(status: &Text, is_stack: bool) -> bool {
    is_stable(status) || (is_stack && FAILED_CHANGES.contains(&status.as_str()))
}

pub(crate) fn check_magnum(facts: &Facts, is_stack: bool, report: &mut Report) {
    let cluster = &facts.cluster;
    if !is_at_rest(&cluster.status, is_stack) {
        report.refuse(Code::Busy, format!("its status in Magnum is {}", cluster.status));
    }
    if cluster.project_id.get().is_none() {
        report.refuse(Code::Unreadable, "Magnum shows no project for it".to_owned());
    }
    for group in &facts.groups {
        if !is_at_rest(&group.status, is_stack) {
            let reason = format!("the status of the node group {} is {}", group.name, group.status);
            report.refuse(Code::Busy, reason);
        }
    }
}

pub(crate) fn check_stack(facts: &Facts, report: &mut Report) {
    for Stack { id, stack_status } in &facts.stacks {
        let state = format!("the status of the stack {id} is {stack_status}");
        if !is_at_rest(stack_status, true) {
            report.refuse(Code::Busy, state);
        } else if !is_stable(stack_status) {
            report.notes.push(format!("{state}; only Magnum can repeat that change"));
        }
    }
}

pub(crate) fn check_objects(facts: &Facts, report: &mut Report) {
    for object in &facts.objects.all {
        let metadata = &object.metadata;
        let title = object.title();
        if metadata.is_being_deleted() {
            report.refuse(Code::Busy, format!("the {title} is being deleted"));
        }
        let is_paused = object.spec.paused || metadata.annotation("cluster.x-k8s.io/paused").is_some();
        let is_ours = metadata.annotation(PAUSE_ANNOTATION).is_some();
        // Its status may be stale, and another tool may be moving it.
        if is_paused && !is_ours {
            report.refuse(Code::Busy, format!("the {title} is paused"));
        }
        check_finalizers(object, report);
        match object.kind.as_str() {
            "Cluster" | "KubeadmControlPlane" | "MachineDeployment" => {
                let is_seen =
                    metadata.generation.is_some() && object.status.observed_generation == metadata.generation;
                // The pause is itself a change.
                if !is_seen && !is_ours {
                    let reason = format!("Cluster API has not yet acted on the last change of the {title}");
                    report.refuse(Code::Busy, reason);
                }
            }
            "HelmRelease" | "Manifests" => check_addon(facts, object, report),
            "ClusterCNI" => {
                let reason = format!("the {title} manages its pod network, and cannot be paused");
                report.refuse(Code::Controller, reason);
            }
            _ => {}
        }
    }
}

fn check_finalizers(object: &Object, report: &mut Report) {
    let title = object.title();
    for finalizer in &object.metadata.finalizers {
        if !is_known(finalizer) {
            report.refuse(Code::Controller, format!("the {title} has the unknown finalizer {finalizer}"));
        }
        if finalizer == JANITOR {
            report.notes.push(format!(
                "never delete the {title} by hand: its janitor would delete the tenant's volumes and load \
                 balancers"
            ));
        }
    }
}

fn check_addon(facts: &Facts, addon: &Object, report: &mut Report) {
    let title = addon.title();
    let phase = &addon.status.phase;
    if !phase.is("Deployed") {
        report.refuse(Code::Busy, format!("the phase of the {title} is {phase}"));
    }
    if !facts.pausable_kinds.iter().any(|kind| addon.kind.is(kind)) {
        let reason = format!("the {title} cannot be paused, which needs version 0.8 of the add-on provider");
        report.refuse(Code::Controller, reason);
    }
}
