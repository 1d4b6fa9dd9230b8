//! What the state does, command by command and at random.
#![expect(clippy::unwrap_used, reason = "tests")]

mod cluster;
mod container;
mod damage;
mod entry;
mod event;
mod federation;
mod format;
mod golden;
mod group_changes;
mod lists;
mod member;
mod node;
mod nodegroup;
mod operation;
mod ownership;
mod quota;
mod random;
mod remember;
mod reseal;
mod rolling;
mod safe;
mod sink;
mod template;
mod trust;
mod ways_on;
mod workload;
mod world;
