//! Decides from the records whether the current operation is done. Pure.

use crate::{
    base::{Verdict, text::summary},
    masters::phase::Phase,
    records::{
        slot::{Boot, Slot},
        state::State,
    },
};
pub(crate) fn of(state: &State) -> Verdict {
    let verdict = match &state.head.objection {
        Some(objection) => Verdict::Working(objection.clone()),
        None => of_nodes(state),
    };
    let Some(cause) = &state.head.abort else {
        return match verdict {
            Verdict::Failed(cause) if state.masters().any(|slot| slot.overlap().is_some()) => {
                Verdict::Failed(format!("{cause}; the present server keeps running"))
            }
            verdict => verdict,
        };
    };
    // The operation has failed, and only waits for its rollback.
    match verdict {
        Verdict::Working(now) => Verdict::Working(format!("going back after a failure ({cause}); {now}")),
        Verdict::Failed(again) if again == *cause => {
            Verdict::Failed(format!("{cause}; going back has failed too"))
        }
        Verdict::Failed(again) => Verdict::Failed(format!("{cause}; going back has failed too: {again}")),
        Verdict::Done => Verdict::Failed(format!("{cause}; the master is back with its earlier settings")),
    }
}

/// A failed node ends the operation only after the others have finished, unless etcd cannot start without it.
fn of_nodes(state: &State) -> Verdict {
    let head = &state.head;
    if head.settled_ms.is_none() {
        let mut waiting = format!("waiting for the cloud: {}", head.pending);
        if !head.problems.is_empty() {
            waiting += &format!("; {}", summary(head.problems.iter().cloned(), "; "));
        }
        return Verdict::Working(waiting);
    }
    let own = Vec::from_iter(state.slots.values().filter(|slot| slot.operation == head.operation));
    let is_hopeless = state.cannot_start_etcd();
    let booting = describe_booting(state, &own);
    if !booting.is_empty() && !is_hopeless {
        return Verdict::Working(format!("waiting for nodes to boot: {booting}"));
    }
    let failures = describe_failures(&own);
    if !failures.is_empty() {
        return Verdict::Failed(failures);
    }
    // The lost founders have new servers, which cannot take their places.
    if is_hopeless && state.pending_founders().is_some() {
        return Verdict::Failed("most masters have lost their servers while they started etcd".to_owned());
    }
    Verdict::Done
}

fn describe_booting(state: &State, slots: &[&Slot]) -> String {
    let steps = state.boot_steps();
    // A prepared successor goes no further in this call.
    let booting =
        slots.iter().filter(|slot| slot.boot == Boot::Waiting && Phase::of(state, slot) != Phase::Prepared);
    let descriptions = booting.map(|slot| match steps.get(&slot.id) {
        Some(step) => format!("{} ({step})", slot.name()),
        None => slot.name(),
    });
    summary(descriptions, ", ")
}

/// Names the nodes that have failed for the same reason together.
fn describe_failures(slots: &[&Slot]) -> String {
    let mut causes: Vec<(&String, Vec<String>)> = Vec::new();
    for slot in slots {
        let Boot::Failed(reason) = &slot.boot else { continue };
        match causes.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(slot.name()),
            None => causes.push((reason, vec![slot.name()])),
        }
    }
    let failures =
        causes.into_iter().map(|(reason, names)| format!("{}: {reason}", summary(names.into_iter(), ", ")));
    summary(failures, "; ")
}
