//! The part of a change that gives running workers other node labels and taints. It needs no cloud.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error, Mark, Progress};

use crate::{
    base::settings::Settings,
    definitions::{definition, inherited_group},
    kubernetes::{api::Api, node_labels},
    owner::commits::Owner,
    records::{groups, state::State},
};

const POLL: Duration = Duration::from_millis(250);

/// Makes one call. The records come first, so that upkeep finishes what a failed change has begun, and the
/// change that undoes it finds the workers.
pub(crate) async fn run(
    settings: &Settings,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Progress<()>, Error> {
    let owner = Owner::load(desired, mark.epoch, settings).await?;
    let mut state = owner.state();
    record(&mut state, desired)?;
    let state = owner.save(state, None).await?;
    if !node_labels::has_work(&state) {
        return Ok(Progress::Done(()));
    }
    let api = Api::new(settings, desired, &state).await?;
    let is_done = node_labels::reconcile(&api, &state).await?;
    Ok(if is_done { Progress::Done(()) } else { Progress::Working { poll_after: POLL } })
}

fn record(state: &mut State, desired: &DesiredCluster) -> Result<(), Error> {
    for group in &desired.groups {
        let wanted = Some(definition::of(desired, group));
        let registered = inherited_group::as_registered(state.require_config()?, group);
        for machine in state.slots.values_mut().map(|slot| &mut slot.machine) {
            let differs = machine.group == group.name && machine.definition != wanted;
            if differs && definition::can_be_relabelled(desired, group, machine) {
                machine.relabelled = Some(groups::registration(&registered)?);
                machine.definition.clone_from(&wanted);
            }
        }
    }
    Ok(())
}
