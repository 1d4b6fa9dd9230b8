//! The [stage](model::cluster::adoption) of a cluster's adoption. A cluster that was created here has none,
//! and permits everything.

use drivers_core::DesiredCluster;
use model::cluster::adoption::{Need, Stage};

pub(crate) fn of(desired: &DesiredCluster) -> Option<Stage> {
    desired.adoption.as_ref().map(|adoption| adoption.stage())
}

pub(crate) fn permits(desired: &DesiredCluster, need: Need) -> bool {
    of(desired).is_none_or(|stage| stage.permits(need))
}
