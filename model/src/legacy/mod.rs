//! Apply as it behaves at older cluster versions. Each module names the gate that replaces it.
//!
//! Members of different releases must produce the same bytes until the cluster version is raised, so this
//! code must keep its behaviour, including its messages and its known faults. The golden logs in
//! `tests/compat` check it.

pub(crate) mod key;
pub(crate) mod master;
pub(crate) mod message;
pub(crate) mod nodegroup;
pub(crate) mod resize;
