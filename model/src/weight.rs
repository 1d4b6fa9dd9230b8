//! Bounds the total size of a cluster's containers and workloads.
//!
//! The entry that starts a cluster's deletion rewrites all of them on every member. Without a bound it could
//! exhaust the memory of all members at once.

use crate::{
    context::{Abort, Context, refuse},
    id::ClusterId,
    outcome::Class,
    record::{Index, index_prefix},
    tables::{Fault, KeyRange, View, Visit},
};

/// The maximum total weight of one cluster's containers and workloads, in bytes.
pub const MAX_CLUSTER_WEIGHT: u64 = 32 << 20;

/// The fixed weight of an object in addition to its spec, in bytes.
const OVERHEAD: u64 = 4096;

/// Returns the weight of an object whose spec has this size.
pub(crate) fn of(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX).saturating_add(OVERHEAD)
}

/// Refuses a change of one object's weight from `before` (0 if it is new) to `now` that would exceed the
/// cluster's bound.
pub(crate) fn ensure_fits(
    context: &Context<'_>,
    cluster: ClusterId,
    now: u64,
    before: u64,
) -> Result<(), Abort> {
    let others = of_cluster(context.tables, cluster)?.saturating_sub(before);
    if others.saturating_add(now) > MAX_CLUSTER_WEIGHT {
        let message = format!(
            "the containers and manifests in cluster {cluster} would have more than {MAX_CLUSTER_WEIGHT} \
             bytes together; delete some first"
        );
        return refuse(Class::Conflict, "cluster-full", message);
    }
    Ok(())
}

/// Sums a cluster's weights from the index rows ([`Record::covered`](crate::record::Record::covered)),
/// without reading the records.
fn of_cluster(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<u64, Fault> {
    let mut sum = 0_u64;
    for index in [Index::ContainerByCluster, Index::WorkloadByCluster] {
        view.scan(KeyRange::prefix(&index_prefix(index, cluster.bytes())), &mut |_, covered| {
            if let Ok(weight) = <[u8; 8]>::try_from(covered) {
                sum = sum.saturating_add(u64::from_be_bytes(weight));
            }
            Visit::Continue
        })?;
    }
    Ok(sum)
}
