//! The resources that a cluster's Kubernetes has created in the cloud, and the services that a cloud may
//! lack.
//!
//! `cluster` is the name by which the cloud controller knows the cluster. It is the UUID, unless
//! magnum-capi-helm has created the cluster.

use model::peer::{Dependent, Dependents};
use openstack_client::{Error, Removal, Session, cinder, octavia};

/// The metadata key in which Cinder CSI records its cluster.
const CSI_CLUSTER: &str = "cinder.csi.openstack.org/cluster";
/// The most volumes that a deletion names.
const MAX_NAMED: usize = 50;
/// The most deletions of volumes that one call requests.
const MAX_DELETIONS: usize = 50;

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

async fn volumes(session: &Session, cluster: &str) -> Result<Vec<cinder::Volume>, Error> {
    Ok(optional(cinder::marked(session, CSI_CLUSTER, cluster).await)?.unwrap_or_default())
}

/// Lists the persistent volumes, and the load balancers of services and ingresses.
pub async fn dependents(session: &Session, cluster: &str) -> Result<Dependents, Error> {
    let balancers = optional(octavia::of_cluster(session, cluster).await)?.unwrap_or_default();
    let volume = |found: cinder::Volume| Dependent { id: found.id, name: found.name.unwrap_or_default() };
    let balancer = |found: octavia::Balancer| Dependent { id: found.id, name: found.name };
    Ok(Dependents {
        volumes: volumes(session, cluster).await?.into_iter().map(volume).collect(),
        load_balancers: balancers.into_iter().map(balancer).collect(),
    })
}

/// Starts deleting the persistent volumes of a cluster whose servers are gone. Returns whether that has ended.
///
/// A volume that is attached then serves one of the user's other servers, and one that Cinder refuses to delete
/// has snapshots. Both stay.
pub async fn delete_volumes(session: &Session, cluster: &str) -> Result<bool, Error> {
    let mut going = 0;
    for volume in volumes(session, cluster).await? {
        let is_going = match volume.status.as_str() {
            "creating" | "detaching" | "deleting" => true,
            "available" | "error" if volume.attachments.is_empty() => {
                cinder::remove(session, &volume.id).await? == Removal::Going
            }
            _ => false,
        };
        going += usize::from(is_going);
        if going == MAX_DELETIONS {
            break;
        }
    }
    Ok(going == 0)
}

/// Names the persistent volumes that have outlived their cluster.
pub async fn describe_volumes(session: &Session, cluster: &str) -> Result<Option<String>, Error> {
    let volumes = volumes(session, cluster).await?;
    let ids = Vec::from_iter(volumes.iter().take(MAX_NAMED).map(|volume| volume.id.as_str())).join(", ");
    let rest = volumes.len().saturating_sub(MAX_NAMED);
    let rest = if rest == 0 {
        String::new()
    } else {
        format!(", and {rest} more with the metadata {CSI_CLUSTER}={cluster}")
    };
    Ok((!volumes.is_empty()).then(|| format!("kept the persistent volumes {ids}{rest}")))
}
