//! Invariants of snapshots, of hibernation and of the version catalog.

use crate::{
    catalog::CatalogEntry,
    cluster::{Cluster, protection},
    record,
    snapshot::{self, Snapshot, State},
    tables::{Fault, View},
    template::Template,
};

pub(super) fn check(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    for snapshot in record::all::<Snapshot>(view)? {
        if !record::exists::<Cluster>(view, snapshot.cluster.bytes())? {
            violations.push(format!("snapshot {} has outlived its cluster", snapshot.id));
        }
        if snapshot.state() == State::Ready && snapshot.contents.is_none() {
            violations.push(format!("snapshot {} is ready without contents", snapshot.id));
        }
    }
    for cluster in record::all::<Cluster>(view)? {
        let Some(hibernation) = &cluster.hibernation else { continue };
        let is_deleted = protection::is_being_deleted(&cluster);
        if hibernation.stage().has_masters() && cluster.operation.is_none() {
            violations.push(format!("cluster {} runs, and is not awake", cluster.id));
        }
        if let Some(id) = hibernation.snapshot.filter(|_| !is_deleted)
            && snapshot::by_id(view, cluster.id, id)?.is_none_or(|found| found.state() != State::Ready)
        {
            violations.push(format!("cluster {} has lost the snapshot that it wakes from", cluster.id));
        }
    }
    for entry in record::all::<CatalogEntry>(view)? {
        for template in entry.successor.into_iter().chain([entry.template]) {
            if !record::exists::<Template>(view, template.bytes())? {
                violations.push(format!("the catalog names template {template}, which is gone"));
            }
        }
        if let Some(fleet) = &entry.fleet
            && (entry.successor.is_none() || fleet.wave.len() > fleet.limits.max_wave as usize)
        {
            violations.push(format!(
                "the fleet upgrade of template {} has no target, or a wave above its limit",
                entry.template
            ));
        }
    }
    Ok(())
}
