//! Checks that nothing is under way, and that each controller which writes the cluster can be stopped.

use serde_json::Value;

use crate::{
    Code, Evidence, Report, Resource,
    json::{items, shown, text, title},
};

/// The annotation of each object that `jeroboam adopt` has paused.
pub const PAUSE_ANNOTATION: &str = "jeroboam.adoption";

const JANITOR: &str = "janitor.capi.stackhpc.com";
const ADDON_PROVIDER: &str = "addons.stackhpc.com";
const CLUSTER_API: &str = "cluster.x-k8s.io";

/// Any other finalizer belongs to a controller that acts on a deletion, in ways that we do not know.
fn is_known(finalizer: &str) -> bool {
    let domain = finalizer.split('/').next().unwrap_or_default();
    [JANITOR, ADDON_PROVIDER, CLUSTER_API].contains(&domain) || domain.ends_with(&format!(".{CLUSTER_API}"))
}

fn is_stable(status: Option<&str>) -> bool {
    status.is_some_and(|status| status.ends_with("_COMPLETE") && !status.starts_with("DELETE_"))
}

pub(crate) fn check_magnum(evidence: &Evidence, report: &mut Report) {
    let cluster = &evidence.cluster;
    report.require(is_stable(text(cluster, "/status")), Code::Busy, || {
        format!("its status in Magnum is {}", shown(cluster, "/status"))
    });
    report.require(text(cluster, "/project_id").is_some(), Code::Unreadable, || {
        "Magnum shows no project for it".to_owned()
    });
    for group in evidence.groups.iter().filter(|group| !is_stable(text(group, "/status"))) {
        report.refuse(
            Code::Busy,
            format!("the status of the node group {} is {}", shown(group, "/name"), shown(group, "/status")),
        );
    }
}

pub(crate) fn check_stack(evidence: &Evidence, report: &mut Report) {
    for stack in
        evidence.resources(Resource::Stack).iter().filter(|stack| !is_stable(text(stack, "/stack_status")))
    {
        report.refuse(
            Code::Busy,
            format!("the status of the stack {} is {}", shown(stack, "/id"), shown(stack, "/stack_status")),
        );
    }
}

pub(crate) fn check_objects(evidence: &Evidence, report: &mut Report) {
    for object in &evidence.objects {
        let metadata = &object["metadata"];
        let title = title(object);
        report.require(metadata["deletionTimestamp"].is_null(), Code::Busy, || {
            format!("the {title} is being deleted")
        });
        // Its status may be stale, and another tool may be moving it.
        let is_paused = object["spec"]["paused"] == true
            || metadata["annotations"].get("cluster.x-k8s.io/paused").is_some();
        let is_ours = metadata["annotations"].get(PAUSE_ANNOTATION).is_some();
        report.require(!is_paused || is_ours, Code::Busy, || format!("the {title} is paused"));
        for finalizer in
            items(metadata, "/finalizers").iter().map(|finalizer| finalizer.as_str().unwrap_or_default())
        {
            report.require(is_known(finalizer), Code::Controller, || {
                format!("the {title} has the unknown finalizer {finalizer}")
            });
            if finalizer == JANITOR {
                report.notes.push(format!(
                    "never delete the {title} by hand: its janitor would delete the tenant's volumes and \
                     load balancers"
                ));
            }
        }
        match text(object, "/kind") {
            Some("Cluster" | "KubeadmControlPlane" | "MachineDeployment") => {
                let is_seen = metadata["generation"].is_u64()
                    && object["status"]["observedGeneration"] == metadata["generation"];
                // The pause is itself a change.
                report.require(is_seen || is_ours, Code::Busy, || {
                    format!("Cluster API has not yet acted on the last change of the {title}")
                });
            }
            Some("HelmRelease" | "Manifests") => check_addon(evidence, object, report),
            _ => {}
        }
    }
}

fn check_addon(evidence: &Evidence, addon: &Value, report: &mut Report) {
    let phase = shown(addon, "/status/phase");
    report
        .require(phase == "Deployed", Code::Busy, || format!("the phase of the {} is {phase}", title(addon)));
    let mut definitions = evidence.all("CustomResourceDefinition").map(|definition| &definition["spec"]);
    report.require(
        definitions.any(|spec| spec["kind"] == addon["kind"] && spec["can_pause"] == true),
        Code::Controller,
        || format!("the {} cannot be paused, which needs version 0.8 of the add-on provider", title(addon)),
    );
}
