//! Apply as it behaves below cluster version 7.
//!
//! Members of different releases must produce the same bytes until the cluster version is raised, so this code is frozen, including its
//! messages and its known faults. The golden logs in `tests/compat` check it.

pub(crate) mod nodegroup;
pub(crate) mod resize;
