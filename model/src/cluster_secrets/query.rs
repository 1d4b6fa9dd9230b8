//! Queries for cluster secrets. The values stay encrypted.

use crate::{
    cluster_secrets::ClusterSecrets,
    id::ClusterId,
    meta::Meta,
    record::{self, Record},
    tables::{Fault, KeyRange, View, Visit},
};

/// Returns the secrets of a cluster, if it has any.
pub fn of(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Option<ClusterSecrets>, Fault> {
    record::get(view, cluster.bytes())
}

/// Returns the ID of the encryption key that wraps new data keys; empty until the first secret is stored.
pub fn wrapped_by(view: &(impl View + ?Sized)) -> Result<String, Fault> {
    Ok(Meta::read(view)?.wrapped_by)
}

/// Returns the number of the cluster's trustee names that may exist in Keystone.
pub fn trustees(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<u32, Fault> {
    Ok(of(view, cluster)?.map_or(0, |stored| stored.trustees))
}

/// Returns the secrets of up to `limit` (at least 1) clusters after `cluster`, ordered by cluster ID.
pub fn after(
    view: &(impl View + ?Sized),
    cluster: Option<ClusterId>,
    limit: usize,
) -> Result<Vec<ClusterSecrets>, Fault> {
    let mut range = KeyRange::prefix(&[ClusterSecrets::TABLE]);
    if let Some(cluster) = cluster {
        range.start = record::full_key(ClusterSecrets::TABLE, cluster.bytes());
        range.start.push(0);
    }
    let mut all_secrets: Vec<Result<ClusterSecrets, Fault>> = Vec::new();
    view.scan(range, &mut |key, value| {
        all_secrets.push(record::decode(key, value));
        if all_secrets.len() < limit { Visit::Continue } else { Visit::Stop }
    })?;
    all_secrets.into_iter().collect()
}
