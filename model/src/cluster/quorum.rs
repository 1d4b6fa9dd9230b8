//! The one rule that decides whether a master may go. Pure.
//!
//! Take five masters, of which `a` and `b` are dead. etcd still has its quorum, with three of five. `a` may
//! be replaced, but etcd admits no new member while another is down, so `b` must leave it first. `c` may not
//! be replaced until both are: the dead go first.
//!
//! The rule compares etcd's members before a step with those that stay. Each caller supplies the members as
//! it knows them, and the later ones know more:
//!
//! | Caller | Asks before | Takes a master to be down if |
//! |---|---|---|
//! | the API, plans and healing ([`super::master`]) | an operation is accepted | its record says so |
//! | the conductor | it drains a master, and again after | Kubernetes says so |
//! | the driver `openstack` | it gives up a server, and a successor joins | Kubernetes says so |
//! | that driver's gate | it stops a server that runs | Kubernetes or Nova says so |
//!
//! The rule does not cover a single master with a volume. Its successor takes over its member with that
//! volume, so etcd's members do not change.

/// A master that is a member of etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The name of its node.
    pub name: String,
    /// Whether it is known to work.
    pub is_up: bool,
}

/// The members of a cluster's etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// A master that has never joined is left out.
    pub members: Vec<Member>,
    /// Whether a successor can remove other dead members than its predecessor.
    pub removes_dead: bool,
}

/// A step that depends on etcd's members. The master that it names need not be one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MasterStep<'a> {
    /// All masters stay, as when one is added.
    Keep,
    /// This master leaves etcd, and then its server is deleted.
    Remove(&'a str),
    /// This master's server is deleted, and then its successor takes its place in etcd.
    Replace(&'a str),
}

/// The reason why a step must not be taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// etcd cannot change its members.
    NoQuorum {
        /// The members that are up.
        up: usize,
        /// All members.
        members: usize,
    },
    /// This master is down, and has to go before any that works.
    DeadFirst(String),
    /// This master is down too, and would keep the successor out of etcd.
    AlsoDead(String),
    /// The masters that stay are too few to keep etcd running.
    TooFew,
}

impl<'a> MasterStep<'a> {
    fn leaving(self) -> Option<&'a str> {
        match self {
            Self::Keep => None,
            Self::Remove(name) | Self::Replace(name) => Some(name),
        }
    }
}

fn is_majority(part: usize, whole: usize) -> bool {
    part > whole / 2
}

impl Membership {
    /// Whether the master with this name is a member that works.
    pub fn is_up(&self, name: &str) -> bool {
        self.members.iter().any(|member| member.name == name && member.is_up)
    }

    /// Judges one step. Returns the other members that must leave etcd before a successor can join.
    ///
    /// # Errors
    /// Fails with the reason why the step must not be taken.
    pub fn judge(&self, step: MasterStep<'_>) -> Result<Vec<String>, Objection> {
        let others = self.members.iter().filter(|member| Some(member.name.as_str()) != step.leaving());
        let (staying, dead): (Vec<&Member>, Vec<&Member>) = others.partition(|member| member.is_up);
        let members = self.members.len();

        if let Some(first) = dead.first() {
            let Some(leaving) = step.leaving() else {
                return Err(Objection::DeadFirst(first.name.clone()));
            };
            let up = self.members.iter().filter(|member| member.is_up).count();
            if !is_majority(up, members) {
                return Err(Objection::NoQuorum { up, members });
            }
            if self.is_up(leaving) {
                return Err(Objection::DeadFirst(first.name.clone()));
            }
            if !self.removes_dead {
                return Err(Objection::AlsoDead(first.name.clone()));
            }
        }
        match step {
            MasterStep::Keep => Ok(Vec::new()),
            // It leaves while it still runs, so those that stay need no majority of the former members.
            MasterStep::Remove(_) if staying.is_empty() => Err(Objection::TooFew),
            MasterStep::Remove(_) => Ok(Vec::new()),
            // It counts as a member from the deletion of its server until its successor removes it.
            MasterStep::Replace(_) if !is_majority(staying.len(), members) => Err(Objection::TooFew),
            MasterStep::Replace(_) => Ok(dead.into_iter().map(|member| member.name.clone()).collect()),
        }
    }

    /// Judges the steps of one operation in the order of its batches: those of dead masters first.
    ///
    /// # Errors
    /// Fails with the objection to the first step that must not be taken.
    pub fn judge_all(&self, steps: &[MasterStep<'_>]) -> Result<(), Objection> {
        let mut steps = steps.to_vec();
        steps.sort_by_key(|step| step.leaving().is_none_or(|name| self.is_up(name)));
        let mut membership = self.clone();
        for step in steps {
            membership.judge(step)?;
            membership.members.retain(|member| Some(member.name.as_str()) != step.leaving());
            if let MasterStep::Replace(name) = step {
                membership.members.push(Member { name: name.to_owned(), is_up: true });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{MasterStep::*, Objection::*, *};

    /// A capital letter is a master that is up.
    fn of(masters: &str) -> Membership {
        let member = |letter: char| Member {
            name: letter.to_ascii_lowercase().to_string(),
            is_up: letter.is_ascii_uppercase(),
        };
        Membership { members: masters.chars().map(member).collect(), removes_dead: true }
    }

    #[test]
    fn the_dead_go_first() {
        let b = || "b".to_owned();
        for (masters, step, expected) in [
            ("ABC", Replace("a"), Ok(vec![])),
            ("aBC", Replace("a"), Ok(vec![])),
            ("AbC", Replace("a"), Err(DeadFirst(b()))),
            ("abC", Replace("a"), Err(NoQuorum { up: 1, members: 3 })),
            ("abCDE", Replace("a"), Ok(vec![b()])),
            ("abCDE", Remove("a"), Ok(vec![])),
            ("AbCDE", Remove("a"), Err(DeadFirst(b()))),
            ("abcDE", Replace("a"), Err(NoQuorum { up: 2, members: 5 })),
            ("AB", Replace("a"), Err(TooFew)),
            ("AB", Remove("a"), Ok(vec![])),
            ("A", Remove("a"), Err(TooFew)),
            ("A", Replace("z"), Ok(vec![])),
            ("", Replace("z"), Err(TooFew)),
            ("AbC", Keep, Err(DeadFirst(b()))),
        ] {
            assert_eq!(of(masters).judge(step), expected, "{masters} {step:?}");
        }
        assert_eq!(Membership { removes_dead: false, ..of("abCDE") }.judge(Replace("a")), Err(AlsoDead(b())));
        assert_eq!(of("abCDE").judge_all(&[Replace("c"), Replace("a"), Replace("b"), Keep]), Ok(()));
        assert_eq!(of("abCDE").judge_all(&[Replace("a"), Keep]), Err(DeadFirst(b())));
    }

    /// Every state of up to seven masters, against etcd's own conditions for a change of its members.
    #[test]
    fn no_permitted_step_costs_the_quorum_and_every_loss_that_leaves_one_is_repaired() {
        for size in 3..=7_usize {
            for dead_set in 0..1_u32 << size {
                let member = |index: usize| Member {
                    name: format!("{index}"),
                    is_up: dead_set & (1_u32 << index) == 0,
                };
                let before = Membership { members: (0..size).map(member).collect(), removes_dead: true };
                for Member { name, .. } in &before.members {
                    let Ok(removed) = before.judge(Replace(name)) else { continue };
                    let mut members = before.members.clone();
                    members.retain(|member| member.name != *name);
                    let up = members.iter().filter(|member| member.is_up).count();
                    assert!(2 * up > size, "etcd stops with the server of {name}: {before:?}");
                    members.retain(|member| !removed.contains(&member.name));
                    assert_eq!(members.len(), up, "etcd would refuse the successor of {name}: {before:?}");
                }
                let dead = Vec::from_iter(before.members.iter().filter(|member| !member.is_up));
                let repair = Vec::from_iter(dead.iter().map(|member| Replace(&member.name)).chain([Keep]));
                assert_eq!(before.judge_all(&repair).is_ok(), 2 * dead.len() < size, "{before:?}");
            }
        }
    }
}
