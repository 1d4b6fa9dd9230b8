//! The conditions: everything that stops a member, or will stop it, unless an operator acts.
//!
//! There is one list. `jeroboam status`, `jeroboam doctor`, the metrics, the log and the console all show it.
//!
//! A member reports its own conditions (`own`). They come from its `certificates`, `files`, `directories`,
//! `services` and `configuration`. From the reports of all members, `group` derives the conditions that no
//! member can see alone. `monitor` repeats the checks, and feeds the `log` and the `metrics`. `kind` has the
//! names. `fitness` withdraws the drivers that only this member cannot use.
//!
//! Invariants:
//! * A report never waits for a disk or a service. The checks that do run in the background.
//! * No condition changes more than that, and no remedy destroys the last copy of something.
//! * A member that does not respond is never taken for one without a problem.

pub(crate) mod certificates;
pub(crate) mod configuration;
mod directories;
mod files;
mod fitness;
pub(crate) mod group;
pub(crate) mod kind;
mod log;
mod metrics;
mod monitor;
mod own;
mod peers;
mod services;

pub(crate) use self::{
    monitor::Monitor,
    own::{Conditions, Sources},
    peers::{METHOD, Statuses, query_members},
};
