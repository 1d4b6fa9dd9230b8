//! The resources that a cluster's Kubernetes has created in the cloud, and the services that a cloud may
//! lack.
//!
//! `cluster` is the name by which the cloud controller knows the cluster. It is the UUID, unless
//! magnum-capi-helm has created the cluster.

use openstack_client::{Error, Session, cinder, octavia};

/// The metadata key in which Cinder CSI records its cluster.
const CSI_CLUSTER: &str = "cinder.csi.openstack.org/cluster";
/// The most volumes that a deletion names.
const MAX_NAMED: usize = 50;

/// Returns the result of a read, or `None` if the cloud lacks the service or the driver's user may not use
/// it.
pub fn optional<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NoEndpoint { .. } | Error::Refused { status: 403 | 404, .. }) => Ok(None),
        result => result.map(Some),
    }
}

/// Starts deleting the load balancers of services and ingresses, and their floating IPs. Returns whether none
/// is left.
pub async fn delete_load_balancers(session: &Session, cluster: &str) -> Result<bool, Error> {
    let balancers = optional(octavia::of_cluster(session, cluster).await)?.unwrap_or_default();
    for balancer in &balancers {
        octavia::remove_of_cluster(session, cluster, balancer).await?;
    }
    Ok(balancers.is_empty())
}

/// Names the persistent volumes, which outlive their cluster.
pub async fn describe_volumes(session: &Session, cluster: &str) -> Result<Option<String>, Error> {
    let volumes = optional(cinder::marked(session, CSI_CLUSTER, cluster).await)?.unwrap_or_default();
    let ids = Vec::from_iter(volumes.iter().take(MAX_NAMED).map(|volume| volume.id.as_str())).join(", ");
    let rest = volumes.len().saturating_sub(MAX_NAMED);
    let rest = if rest == 0 {
        String::new()
    } else {
        format!(", and {rest} more with the metadata {CSI_CLUSTER}={cluster}")
    };
    Ok((!volumes.is_empty()).then(|| format!("kept the persistent volumes {ids}{rest}")))
}
