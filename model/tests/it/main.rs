//! Tests of apply, by command and with random histories.
#![expect(clippy::unwrap_used, reason = "tests")]

mod accidents;
mod cluster;
mod cluster_secrets;
mod container;
mod damage;
mod entry;
mod event;
mod federation;
mod fleet;
mod format;
mod golden;
mod group_changes;
mod group_stacks;
mod idempotency;
mod ledger;
mod lists;
mod maintenance;
mod masters;
mod member;
mod message;
mod node;
mod nodegroup;
mod operation;
mod ownership;
mod ports;
mod quota;
mod random;
mod recovery;
mod reseal;
mod rolling;
mod sink;
mod template;
mod trust;
mod workload;
mod world;
