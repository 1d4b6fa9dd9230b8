//! Members in one process, over loopback sockets and real directories, or on simulated links and disks.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod availability;
mod cluster;
mod faults;
mod links;
mod membership;
mod pausable;
mod reads;
mod repair;
mod simulated;
mod snapshots;
mod speed;
mod tls;
mod writes;
