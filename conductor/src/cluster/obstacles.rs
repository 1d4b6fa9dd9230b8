//! Fails a step before it touches a node, if the provisioner knows that it could not finish
//! ([`model::cluster::obstacle`]).

use drivers_core::{DesiredCluster, Error};
use model::{
    cluster::obstacle::{self, Obstacle},
    operation::Operation,
};

use super::{decide::ROTATE, nodes::changes_nodes};
use crate::shared::Shared;

/// Asks a cluster's provisioner for its obstacles.
pub(crate) async fn find(shared: &Shared, desired: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
    match shared.registry.provisioner(desired)?.obstacles(desired).await {
        // A read that has timed out leaves no call in doubt.
        Err(Error::Timeout(reason)) => Err(Error::Broken(reason)),
        found => found,
    }
}

/// Fails with the reason of an obstacle that stops this step of `operation`.
pub(crate) async fn check(
    shared: &Shared,
    step: &str,
    operation: &Operation,
    desired: &DesiredCluster,
) -> Result<(), Error> {
    if step != ROTATE && !changes_nodes(step) {
        return Ok(());
    }
    let obstacles = find(shared, desired).await?;
    match obstacle::stopping(&obstacles, operation, &desired.groups) {
        Some(obstacle) => Err(Error::Refused(obstacle.reason.clone())),
        None => Ok(()),
    }
}
