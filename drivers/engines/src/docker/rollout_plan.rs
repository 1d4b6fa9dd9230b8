//! Chooses the next step of a rollout on a single engine. Pure.
//!
//! A successor needs its replica's name and host ports, so the two cannot run together. But it is created
//! first, under another name, so that a missing image or a refused setting stops nothing.

use drivers_core::engine::Rollout;

/// In the order in which replicas are replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Failed,
    Created,
    Starting,
    Ready,
}

/// The facts about one Docker container.
#[derive(Clone, Copy, Debug)]
pub(super) struct Instance {
    pub(super) index: u32,
    pub(super) is_staged: bool,
    /// Whether it has the spec's version.
    pub(super) is_current: bool,
    /// Whether this operation has created it.
    pub(super) is_new: bool,
    pub(super) phase: Phase,
}

/// An action on the replica with an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Create its successor.
    Stage,
    /// Remove a successor that an interrupted operation has left, and undo the replica's stop.
    Unstage,
    /// Stop and remove it.
    Retire,
    /// Give the successor its name.
    Promote,
    Start,
    Wait,
    Fail,
}

/// Returns `None` when the rollout is done.
pub(super) fn next(all: &[Instance], count: u32, rollout: Rollout) -> Option<(Action, u32)> {
    let at = |index| all.iter().find(|one| !one.is_staged && one.index == index);
    if let Some(staged) = all.iter().find(|one| one.is_staged) {
        let action = match at(staged.index) {
            // Even an outdated one, because only it has the volumes that the image declares.
            None => Action::Promote,
            Some(replica) if staged.is_new && !replica.is_new && !rollout.only_heals => Action::Retire,
            Some(_) => Action::Unstage,
        };
        return Some((action, staged.index));
    }
    let wanted = || (0..count).filter_map(at);
    let running = || wanted().filter(|one| rollout.starts && (one.is_current || rollout.only_heals));
    let start = running().find(|one| one.phase == Phase::Created).map(|one| (Action::Start, one.index));
    let create = (0..count).find(|index| at(*index).is_none()).map(|index| (Action::Stage, index));
    if rollout.only_heals {
        return start.or(create);
    }
    let unready = running().filter(|one| (one.is_new || !rollout.is_proven) && one.phase != Phase::Ready);
    let judge = unready.min_by_key(|one| (!one.is_new, one.phase)).map(|one| match one.phase {
        Phase::Failed if one.is_new => (Action::Fail, one.index),
        // An earlier attempt's replica gets another one.
        Phase::Failed => (Action::Stage, one.index),
        _ => (Action::Wait, one.index),
    });
    let replace = wanted()
        .filter(|one| !one.is_current)
        .min_by_key(|one| one.phase)
        .map(|one| (Action::Stage, one.index));
    let remove = all.iter().find(|one| one.index >= count).map(|one| (Action::Retire, one.index));
    // Each replica of an unproven version must be ready before the next is created.
    let create_or_judge = if rollout.is_proven { create.or(judge) } else { judge.or(create) };
    start.or(create_or_judge).or(replace).or(remove)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every state that interrupted operations can leave at one index.
    fn slots(index: u32) -> Vec<Vec<Instance>> {
        let one =
            |is_staged, is_current, phase| Instance { index, is_staged, is_current, is_new: false, phase };
        let phases = [Phase::Failed, Phase::Created, Phase::Starting, Phase::Ready].into_iter();
        let replicas = phases
            .flat_map(|phase| [false, true].map(|is_current| Some(one(false, is_current, phase))))
            .chain([None]);
        let staged = [None, Some(one(true, false, Phase::Created)), Some(one(true, true, Phase::Created))];
        replicas
            .flat_map(|replica| staged.map(|staged| replica.into_iter().chain(staged).collect()))
            .collect()
    }

    /// Runs a rollout whose new replicas reach `result`.
    fn check(mut all: Vec<Instance>, count: u32, result: Phase) {
        let initial = all.clone();
        let ready = |all: &[Instance]| {
            all.iter().filter(|one| one.index < count && one.phase == Phase::Ready).count()
        };
        for _ in 0..40 {
            assert!(ready(&all) >= ready(&initial).min(count as usize - 1), "{initial:?}");
            let Some((action, index)) =
                next(&all, count, Rollout { starts: true, is_proven: false, only_heals: false })
            else {
                return assert!(
                    all.len() == count as usize
                        && ready(&all) == all.len()
                        && all.iter().all(|one| one.is_current)
                );
            };
            let place = all.iter().position(|one| {
                one.index == index && one.is_staged == matches!(action, Action::Unstage | Action::Promote)
            });
            match action {
                Action::Stage => all.push(Instance {
                    index,
                    is_staged: true,
                    is_current: true,
                    is_new: true,
                    phase: Phase::Created,
                }),
                Action::Unstage | Action::Retire => _ = all.remove(place.unwrap()),
                Action::Promote => all[place.unwrap()].is_staged = false,
                Action::Start => all[place.unwrap()].phase = Phase::Starting,
                Action::Wait => all[place.unwrap()].phase = result,
                Action::Fail => {
                    return assert!(
                        result == Phase::Failed && all.iter().filter(|one| one.is_new).count() == 1,
                        "{initial:?}"
                    );
                }
            }
        }
        panic!("no end from {initial:?}");
    }

    #[test]
    fn from_any_state_a_ready_replica_stops_only_while_all_others_are_ready() {
        let states = (0..3).map(slots).reduce(|all, more| {
            all.iter().flat_map(|a| more.iter().map(move |b| [&a[..], b].concat())).collect()
        });
        for state in states.unwrap() {
            for (count, result) in [(3, Phase::Ready), (3, Phase::Failed), (2, Phase::Ready)] {
                check(state.clone(), count, result);
            }
        }
    }
}
