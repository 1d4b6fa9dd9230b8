//! The `openstack` provisioner: Kubernetes on servers that it creates in Nova itself, in the tenant's
//! project.
//!
//! The cluster's [ledger](drivers_core::ledger) has all state: a *slot* for each intended node, an entry for
//! each cloud resource, and the digests of the join tokens. One call of an operation edits the slots, commits
//! them, and lets the crate `infrastructure` make one pass over the resources that they imply. The conductor
//! repeats the call until every new node has booted or failed. A poll makes no call to the cloud: Kubernetes
//! tells whether a node is alive.
//!
//! # Layers
//! Each directory imports only those above it in this table, and adds no methods to their types. Its head
//! says what it may touch. `tests/it/layers.rs` reads the table and checks the imports.
//!
//! | Directory | Job |
//! |---|---|
//! | `base` | settings, the store for snapshots, and errors |
//! | `records` | the stored formats, and the queries and edits that need nothing else |
//! | `definitions` | from fields and labels to the nodes and resources that a cluster should have |
//! | `kubernetes` | calls to a cluster's API |
//! | `snapshots` | etcd's data on its way to the store and back |
//! | `boot` | a node's user data, script and files |
//! | `owner` | one call's access to a cluster: commits, passes, and the check for outdated records |
//! | `masters` | the replacement, removal and restore of masters |
//! | `rotation` | the rotation of the CA, and the errands that use its channel |
//! | `plans` | which nodes a request would change, for the API and the autoscaler |
//! | `adopted` | clusters that Magnum has created |
//! | `operations` | one call of an operation |
//! | `upkeep` | repairs, and the causes of outages |
//! | `trial` | the server of `jeroboam doctor --trial` |
//! | `driver` | the traits that the conductor and the API call |
//!
//! # Invariants
//! * Only the first master of a cluster in which no master has ever booted starts an empty etcd.
//! * The port, floating IP and volume of a single master are deleted only with the cluster, or its volume by
//!   a restore. A floating IP that it has lost is given up on request.
//! * A worker that has booted is removed only if the conductor names it, or its group has too many.
//! * A node that has failed ends only the operations that wait for it.

mod adopted;
mod base;
mod boot;
mod definitions;
mod driver;
mod kubernetes;
mod masters;
mod operations;
mod owner;
mod plans;
mod records;
mod rotation;
mod snapshots;
pub mod trial;
mod upkeep;

pub use infrastructure::Listener;

pub use self::{
    adopted::rehearsal::rehearse,
    base::{MAX_NODES, NAME, settings::Settings, store::Store},
    driver::{build, capabilities::OpenStackCapabilities, with_transport},
    plans::scaling,
};
