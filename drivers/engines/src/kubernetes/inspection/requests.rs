//! Sums up a pod's requests as the scheduler does.

use model::peer::inspection::Resources;

use crate::kubernetes::{
    quantity,
    schema::{Capacity, ListedPod},
};

/// The fields that [`of_pod`] needs, beside those of its status.
#[rustfmt::skip]
pub(super) const FIELDS: &[&str] = &[
    "spec", "nodeName", "initContainers", "containers", "restartPolicy", "resources", "requests", "overhead",
    "cpu", "memory",
];

/// Reads a list of resources. One that is absent counts as zero.
pub(super) fn amount(Capacity { cpu, memory }: &Capacity) -> Resources {
    Resources {
        millicores: quantity::thousandths(cpu).unwrap_or_default(),
        memory_bytes: quantity::units(memory).unwrap_or_default(),
    }
}

/// Returns what a pod has reserved on its node.
pub(super) fn of_pod(ListedPod { spec, status, .. }: &ListedPod) -> Resources {
    if matches!(status.phase.as_str(), "Succeeded" | "Failed") {
        return Resources::default();
    }
    // Init containers run one by one. A sidecar among them keeps running beside all later containers.
    let mut running = Resources::default();
    let mut peak_of_start = Resources::default();
    for container in &spec.init_containers {
        let with_this = running.plus(amount(&container.resources.requests));
        peak_of_start = peak_of_start.at_least(with_this);
        if container.restart_policy == "Always" {
            running = with_this;
        }
    }
    for container in &spec.containers {
        running = running.plus(amount(&container.resources.requests));
    }
    // The API admits no request of the whole pod that is below that of its containers.
    let whole = amount(&spec.resources.requests);
    running.at_least(peak_of_start).at_least(whole).plus(amount(&spec.overhead))
}

#[test]
fn init_containers_count_by_their_peak_and_sidecars_throughout() {
    use serde_json::json;
    let wants = |cpu: &str| json!({"resources": {"requests": {"cpu": cpu}}});
    let sidecar = json!({"restartPolicy": "Always", "resources": {"requests": {"cpu": "50m"}}});
    for (spec, phase, expected) in [
        (json!({"containers": [wants("100m"), wants("1"), {}]}), "Running", 1100),
        (json!({"containers": [wants("100m")]}), "Failed", 0),
        (
            json!({"initContainers": [wants("300m"), wants("200m")], "containers": [wants("100m")]}),
            "Running",
            300,
        ),
        (json!({"initContainers": [sidecar, wants("300m")], "containers": [wants("100m")]}), "Running", 350),
        (json!({"initContainers": [wants("120m"), sidecar], "containers": [wants("100m")]}), "Pending", 150),
        (json!({"resources": {"requests": {"cpu": "2"}}, "overhead": {"cpu": "10m"}}), "Running", 2010),
    ] {
        let pod = crate::kubernetes::lenient::read(&json!({"spec": spec, "status": {"phase": phase}}));
        assert_eq!(of_pod(&pod).millicores, expected, "{spec}");
    }
}
