//! Failure detection: the election and heartbeat timers, their adaptive timeouts, and readiness.

pub(crate) mod contact;
pub(crate) mod election;
pub(crate) mod heartbeat;
pub(crate) mod leadership;
pub(crate) mod probe;
pub(crate) mod readiness;
pub(crate) mod state;
pub(crate) mod timing;
pub(crate) mod uplink;
