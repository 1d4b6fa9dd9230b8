//! Members in one process, over real sockets on loopback and real folders, or on simulated links and disks.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod availability;
mod cluster;
mod faults;
mod links;
mod membership;
mod reads;
mod repair;
mod simulated;
mod snapshots;
mod speed;
mod tls;
mod valve;
mod writes;
