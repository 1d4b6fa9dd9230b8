//! The edits of a hibernation and of a wake-up.

use drivers_core::{Error, limit};
use model::snapshot::Snapshot;

use super::workers;
use crate::{
    definitions::machines,
    kubernetes::admission,
    masters::{
        hibernation,
        replace::{self, Half},
    },
    owner::OwnedCluster,
    records::{groups, state::State},
};

/// One of the calls of [`drivers_core::Hibernation`].
#[derive(Clone, Copy)]
pub(crate) enum Part<'a> {
    Prepare { has_store: bool },
    Stop { has_snapshot: bool },
    Start(Option<&'a Snapshot>),
    Join,
}

/// Returns whether the edit has a further part that must wait for nodes.
pub(super) async fn apply(owned: &mut OwnedCluster<'_>, part: Part<'_>) -> Result<bool, Error> {
    match part {
        Part::Prepare { has_store } => {
            check_definitions(owned).await?;
            hibernation::check(owned, has_store).await?;
            if owned.settings.exempts_new_nodes {
                // Upkeep ends the exemption, which it does only after an operation that has been recorded.
                owned.save().await?;
                admission::HIBERNATION.apply(&owned.api().await?, limit::LOOK).await?;
            }
        }
        Part::Stop { has_snapshot } => {
            if owned.state.head.sleep.is_none() {
                hibernation::check(owned, has_snapshot).await?;
            }
            owned.state.remove_workers(|_| true);
            hibernation::stop(owned)?;
        }
        Part::Start(snapshot) => {
            hibernation::start(owned, snapshot).await?;
            workers::grow(owned).await?;
        }
        Part::Join => {
            let is_incomplete =
                replace::selected(owned, State::has_failed_earlier, None, Half::Finish).await?;
            workers::grow(owned).await?;
            return Ok(is_incomplete);
        }
    }
    Ok(false)
}

/// Fails if the image or the flavor of a group with nodes is gone, or no longer fits.
async fn check_definitions(owned: &OwnedCluster<'_>) -> Result<(), Error> {
    let OwnedCluster { session, state, desired, .. } = owned;
    for group in desired.groups.iter().filter(|group| groups::size(group) > 0) {
        let image = groups::image_of(desired, group);
        match machines::machine(session, state.require_config()?, &[], desired, group, image).await {
            Err(Error::Refused(reason)) => {
                return Err(Error::Refused(format!(
                    "cannot hibernate, because the cluster could not wake: {reason}"
                )));
            }
            defined => drop(defined?),
        }
    }
    Ok(())
}
