//! Enumerates the interruptions of a procedure.

use std::{collections::BTreeSet, fmt};

use super::step::{Action, CA, Host, Procedure, Step};

/// What gets SIGKILL. Members restart with the same command line, and the operator repeats a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    Member,
    Leader,
    All,
    Command,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    During,
    After,
}

/// One run of a procedure.
#[derive(Clone, Copy, Debug)]
pub(super) struct Case<'a> {
    pub(super) procedure: &'a Procedure,
    /// The index of the step, and the kill.
    pub(super) interruption: Option<(usize, Moment, Victim)>,
}

impl fmt::Display for Case<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((index, moment, victim)) = self.interruption else {
            return write!(formatter, "{}/uninterrupted", self.procedure.name);
        };
        let Step { name, host, .. } = self.procedure.steps[index];
        formatter
            .write_str(&format!("{}/{name}-{host}/{moment:?}-{victim:?}", self.procedure.name).to_lowercase())
    }
}

/// Returns every combination of a step, a moment and a victim that exists at that moment.
pub(super) fn interrupted(procedure: &Procedure) -> Vec<Case<'_>> {
    let mut running = procedure.before.iter().fold(BTreeSet::new(), running_after);
    let mut cases = Vec::new();
    for (index, step) in procedure.steps.iter().enumerate() {
        let after = running_after(running.clone(), step);
        let mut add =
            |moment, victim| cases.push(Case { procedure, interruption: Some((index, moment, victim)) });
        if step.actions.iter().any(|action| action.is_command()) {
            add(Moment::During, Victim::Command);
        }
        if step.actions.iter().any(|action| action.involves_members()) {
            victims(&(&running | &after), step.host).for_each(|victim| add(Moment::During, victim));
        }
        if step.host != CA {
            victims(&after, step.host).for_each(|victim| add(Moment::After, victim));
        }
        running = after;
    }
    cases
}

/// A member that runs alone is one victim, not three.
fn victims(running: &BTreeSet<Host>, affected: Host) -> impl Iterator<Item = Victim> {
    let others = running.iter().any(|host| *host != affected);
    let exist = [
        (Victim::Member, running.contains(&affected)),
        (Victim::Leader, others),
        (Victim::All, running.len() > 1),
    ];
    exist.into_iter().filter_map(|(victim, exists)| exists.then_some(victim))
}

fn running_after(mut running: BTreeSet<Host>, step: &Step) -> BTreeSet<Host> {
    for action in step.actions {
        match action {
            Action::Start => running.extend([step.host]),
            Action::Stop | Action::Abandon => running.retain(|host| *host != step.host),
            Action::StopAll => running.clear(),
            _ => {}
        }
    }
    running
}

#[cfg(test)]
mod tests {
    use super::{super::catalog, *};

    #[test]
    fn each_case_has_its_own_name_and_a_victim_that_exists() {
        let names: Vec<_> =
            catalog::all().iter().flat_map(interrupted).map(|case| case.to_string()).collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        let of = |step| names.iter().filter_map(|name| name.strip_prefix(step)).collect::<Vec<_>>().join(" ");
        assert_eq!(
            of("demote/demote-3/"),
            "during-command during-member during-leader during-all after-member after-leader after-all"
        );
        assert_eq!(of("restart/stop-2/"), "during-member during-leader during-all after-leader after-all");
        assert_eq!(of("recover/recover-1/"), "during-command");
    }
}
