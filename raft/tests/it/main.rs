//! Members in one process, over loopback sockets and real directories, or on simulated links and disks.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod availability;
mod cluster;
mod commit_notices;
mod faults;
mod interrupted;
mod links;
mod log_time;
mod loss;
mod membership;
mod pausable;
mod readiness;
mod reads;
mod repair;
mod simulated;
mod snapshots;
mod speed;
mod tls;
mod writes;
