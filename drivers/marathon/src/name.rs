//! App IDs, derived from our IDs and from manifest names.
//!
//! App IDs are unique, and allow lower case, digits, dashes and dots between slashes, so UUIDs and Kubernetes
//! names fit unchanged. All apps of a cluster are in one Marathon group.

use drivers_core::WorkloadName;
use model::{
    id::{ClusterId, ContainerId},
    workload::WorkloadKind,
};

/// The group of all our clusters.
const ROOT: &str = "jeroboam";
/// The subgroup for the apps that run workloads.
const WORK: &str = "run";

/// The name of a cluster's record within its group.
const RECORD: &str = "cluster";

/// Returns the ID of a cluster's group.
pub(super) fn group(cluster: ClusterId) -> String {
    format!("/{ROOT}/{cluster}")
}

/// Returns the ID of a cluster's record.
pub(super) fn cluster(cluster: ClusterId) -> String {
    format!("/{ROOT}/{cluster}/{RECORD}")
}

/// Returns the ID of a container's app.
pub(super) fn container(cluster: ClusterId, id: ContainerId) -> String {
    format!("/{ROOT}/{cluster}/container/{id}")
}

/// Returns the ID of a workload's record.
pub(super) fn record(cluster: ClusterId, name: &WorkloadName) -> String {
    format!("/{ROOT}/{cluster}/{}/{}/{}", word(name.kind), name.namespace, name.name)
}

/// Returns the ID of the app that runs a workload.
pub(super) fn work(cluster: ClusterId, name: &WorkloadName) -> String {
    format!("/{ROOT}/{cluster}/{WORK}/{}/{}/{}", word(name.kind), name.namespace, name.name)
}

/// The inverse of [`record`].
pub(super) fn of_record(app: &str) -> Option<WorkloadName> {
    read(app.strip_prefix('/')?.split('/').skip(2), app)
}

/// The inverse of [`work`].
pub(super) fn of_work(app: &str) -> Option<WorkloadName> {
    let mut parts = app.strip_prefix('/')?.split('/').skip(2);
    if parts.next()? == WORK { read(parts, app) } else { None }
}

fn read<'a>(mut parts: impl Iterator<Item = &'a str>, app: &str) -> Option<WorkloadName> {
    app.strip_prefix('/')?.strip_prefix(ROOT)?.strip_prefix('/')?;
    let kind = parts.next()?;
    let kind = WorkloadKind::ALL.into_iter().find(|known| word(*known) == kind)?;
    let name = WorkloadName { kind, namespace: parts.next()?.to_owned(), name: parts.next()?.to_owned() };
    parts.next().is_none().then_some(name)
}

/// Returns whether `part` is a valid segment of an app ID.
pub(super) fn is_valid(part: &str) -> bool {
    let known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'.';
    let edge =
        |byte: Option<&u8>| byte.is_some_and(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let bytes = part.as_bytes();
    part.len() <= 253 && bytes.iter().copied().all(known) && edge(bytes.first()) && edge(bytes.last())
}

fn word(kind: WorkloadKind) -> &'static str {
    match kind {
        WorkloadKind::Pod => "pod",
        WorkloadKind::Service => "service",
        WorkloadKind::ReplicationController => "rc",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn app_ids_identify_their_workload() {
        for kind in WorkloadKind::ALL {
            let name = WorkloadName { kind, namespace: "default".to_owned(), name: "web.v1-2".to_owned() };
            let record = record(ClusterId::default(), &name);
            let work = work(ClusterId::default(), &name);
            assert_eq!((of_record(&record), of_work(&record)), (Some(name.clone()), None));
            assert_eq!((of_record(&work), of_work(&work)), (None, Some(name)));
        }
        for foreign in [
            container(ClusterId::default(), ContainerId::default()),
            "/web".to_owned(),
            "/jeroboam/c/pod/a/b/c".to_owned(),
        ] {
            assert_eq!((of_record(&foreign), of_work(&foreign)), (None, None), "{foreign}");
        }
    }

    #[test]
    fn names_exclude_characters_marathon_rejects_or_misreads() {
        assert!(is_valid("a") && is_valid("web-1.v2"));
        for bad in ["", "..", "a/b", "A", "a_b", "-a", "a-", ".a", "a?b", "ä"] {
            assert!(!is_valid(bad), "{bad}");
        }
    }
}
