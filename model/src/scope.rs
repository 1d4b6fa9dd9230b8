//! Project visibility. An object outside the scope is reported as missing, never as forbidden, so its
//! existence is not revealed.

use crate::command::Actor;

/// The projects whose objects a caller can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    /// All projects.
    All,
    /// One project's objects, and public ones.
    Project(&'a str),
}

impl<'a> Scope<'a> {
    /// Returns the scope of an actor.
    pub fn of(actor: &'a Actor) -> Self {
        if actor.all_projects { Self::All } else { Self::Project(&actor.project_id) }
    }

    /// Returns whether the objects of `project_id` are visible.
    pub fn sees(&self, project_id: &str) -> bool {
        match self {
            Self::All => true,
            Self::Project(own) => *own == project_id,
        }
    }
}
