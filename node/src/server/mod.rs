//! A running member: its start, its upkeep and its end.
//!
//! It imports [`crate::base`] and `listeners`, and never the tools.
//!
//! * `run` is the main function. It prepares the process (`telemetry`, `core_dumps`, `open_files`, `runtime`,
//!   `signals`, `systemd`), then [`boot`] starts the `components`, and `shutdown` stops them.
//! * `membership` restarts, creates or joins the Raft group; `discovery` does so from DNS names, without
//!   tokens. `registration` then enters the member in the log.
//! * `encryption` and `barbican` load the master keys, and `identity` builds authentication. `development`
//!   checks the backend of `--dev`.
//! * `audit`, `backup`, `metrics` and `conditions` serve the operator unasked. `diagnostics` writes reports and
//!   reloads the configuration.
//! * [`control`] answers the operator's commands, and [`peer_router`] the other members. They are here, not
//!   among the listeners, because they answer from the modules above.
//!
//! Invariants:
//! * Raft has its own runtime and thread; nothing else is spawned there.
//! * `shutdown` stops what `boot` started, in reverse order and with a time limit per step; no task outlives
//!   its runtime.

mod audit;
pub(crate) mod backup;
pub(crate) mod barbican;
pub mod boot;
pub(crate) mod components;
pub(crate) mod conditions;
pub mod control;
mod core_dumps;
pub(crate) mod development;
pub(crate) mod diagnostics;
pub(crate) mod discovery;
pub(crate) mod encryption;
pub(crate) mod identity;
pub(crate) mod membership;
mod metrics;
mod open_files;
pub mod peer_router;
mod registration;
pub(crate) mod run;
mod runtime;
mod shutdown;
mod signals;
mod systemd;
mod telemetry;
mod trustees;
