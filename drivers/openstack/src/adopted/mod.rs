//! Clusters that Magnum has created, in the [stages](model::cluster::adoption) of their adoption.
//!
//! `import` builds their records, in which the nodes of Cluster API become slots, and a `rehearsal` renders
//! their next nodes beforehand. `handover` reports on a cluster that is not ours alone, and hands it back.
//! A Heat `stack` is only shown and deleted. Two parts are
//! in lower layers, because all operations need them: `definitions::inherited` gives new nodes the old
//! settings, and `kubernetes::control` keeps two controllers from writing at once.
//!
//! It may read the cloud and the cluster. It changes only Heat's stacks and their Services' load balancers.
//!
//! # Invariants
//! * No call changes the cloud or the cluster unless the stage permits it and, before the commit, Cluster API
//!   is seen to be paused.
//! * A cluster that is handed back loses only the workers that were added here.

pub(crate) mod handover;
pub(crate) mod import;
pub(crate) mod rehearsal;
pub(crate) mod stack;
