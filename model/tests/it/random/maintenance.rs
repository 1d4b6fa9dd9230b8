//! Random changes, snapshots, restores and edits of the version catalog.

use model::{
    Command, MemoryTables,
    catalog::fleet::Limits,
    cluster::{self, change::Target},
    command::*,
    id::{ClusterId, SnapshotId},
    nodegroup::{self, NodeGroup},
    operation::Machine,
    snapshot::{self, Contents},
};
use proptest::prelude::*;

use super::{expected, operation, present, some};
use crate::world::id;

/// The clusters that every history starts with.
fn cluster() -> impl Strategy<Value = ClusterId> {
    (1_u128..3).prop_map(id)
}

pub(super) fn commands() -> impl Strategy<Value = Command> {
    let limits = (0_u32..3, 1_u32..3, 0_u32..2).prop_map(|(first_wave, max_wave, max_failures)| Limits {
        first_wave,
        max_wave,
        max_failures,
    });
    prop_oneof![
        4 => (cluster(), present(), operation(), prop_oneof![4 => Just(1), 4 => Just(3), 1 => 0_u32..3], any::<bool>(), 0_u32..3).prop_map(
            |(cluster, expected_revision, operation, master_count, names_group, max_batch_size)| {
                let group = names_group.then(NodeGroup::default);
                let target = Box::new(Target { master_count, group, ..Target::default() });
                Command::ClusterChange(ClusterChange { id: cluster, expected_revision, operation: id(operation), target, max_batch_size, ..ClusterChange::default() })
            }
        ),
        3 => (cluster(), some(), 0..3).prop_map(|(cluster, snapshot, trigger)| Command::SnapshotCreate(SnapshotCreate { cluster, snapshot, trigger })),
        1 => (cluster(), some()).prop_map(|(cluster, snapshot)| Command::SnapshotDelete(SnapshotDelete { cluster, snapshot })),
        5 => (cluster(), some(), present(), prop_oneof![2 => Just(1), 2 => 0..4], proptest::option::weighted(0.9, Just(Contents::default()))).prop_map(
            |(cluster, snapshot, epoch, progress, contents)| {
                Command::SnapshotReport(SnapshotReport { cluster, snapshot, epoch, progress, contents, ..SnapshotReport::default() })
            }
        ),
        3 => (cluster(), expected(), operation(), some()).prop_map(|(cluster, expected_revision, operation, snapshot)| {
            Command::ClusterRestore(ClusterRestore { zone: None, id: cluster, expected_revision, operation: id(operation), snapshot })
        }),
        1 => some().prop_map(|id| Command::ClusterAccess(ClusterAccess { id, role: "viewer".to_owned(), lifetime_s: 60 })),
        2 => (some(), 0..3, proptest::option::of(some())).prop_map(|(template, support, successor)| {
            Command::CatalogSet(CatalogSet { template, support, successor })
        }),
        1 => (some(), expected(), proptest::option::weighted(0.8, limits)).prop_map(|(template, expected_revision, limits)| {
            Command::FleetSet(FleetSet { template, expected_revision, limits, ..FleetSet::default() })
        }),
        1 => (some(), expected(), cluster(), operation()).prop_map(|(template, expected_revision, cluster, operation)| {
            Command::FleetAdvance(FleetAdvance { template, expected_revision, candidates: vec![WaveMember { cluster, operation: id(operation) }] })
        }),
    ]
}

/// Selects one of the cluster's snapshots, and returns its attempts.
fn aim(tables: &MemoryTables, cluster: ClusterId, snapshot: &mut SnapshotId) -> u32 {
    let all = snapshot::of_cluster(tables, cluster).unwrap();
    let Some(found) = all.get(usize::try_from(snapshot.uuid().as_u128()).unwrap() % all.len().max(1)) else {
        return 0;
    };
    *snapshot = found.id;
    found.attempts
}

/// Fills in the values that the API or an owner reads from the state.
pub(super) fn late_bind(tables: &MemoryTables, command: &mut Command) {
    match command {
        Command::SnapshotReport(report) => {
            report.attempts = aim(tables, report.cluster, &mut report.snapshot);
            if report.epoch == 0 {
                report.epoch = model::ownership::query::of(tables, report.cluster)
                    .unwrap()
                    .map_or(0, |ownership| ownership.epoch);
            }
        }
        Command::ClusterRestore(restore) => _ = aim(tables, restore.id, &mut restore.snapshot),
        Command::ClusterChange(change) => {
            let Some(cluster) = cluster::query::by_id(tables, change.id).unwrap() else { return };
            let mut groups = nodegroup::query::of_cluster(tables, cluster.id).unwrap();
            let Target { master_count, group, .. } = *change.target.clone();
            *change.target = Target { master_count, ..Target::of(&cluster, &groups) };
            change.target.spec.flavor_id = Some(format!("f{master_count}"));
            change.target.group =
                group.and(groups.pop()).map(|group| NodeGroup { flavor_id: Some("g".to_owned()), ..group });
            let machine = |node: model::node::Node| {
                Some(Machine {
                    external_id: node.external_id?,
                    name: node.name?,
                    group: node.group?,
                    master: node.master,
                    pinned: false,
                })
            };
            change.nodes = model::node::query::of_cluster(tables, cluster.id)
                .unwrap()
                .into_iter()
                .filter_map(machine)
                .collect();
            if change.expected_revision == 0 {
                change.expected_revision = cluster.revision;
            }
        }
        _ => {}
    }
}
