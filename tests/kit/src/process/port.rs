//! Allocates ports for members.
//!
//! A member that restarts must find its port free. So ports come from below the ephemeral range, and from
//! blocks that no other harness uses while this one runs.

use std::{
    net::TcpListener,
    ops::Range,
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram},
    },
    sync::{Mutex, PoisonError},
};

use crate::Error;

const PORTS: Range<u16> = 20_000..30_000;
const BLOCK: u16 = 50;

/// Returns a free port on 127.0.0.1 that neither this process nor another running harness has been given.
pub fn free_port() -> Result<u16, Error> {
    static ALLOCATOR: Mutex<Allocator> = Mutex::new(Allocator::new());
    let port = ALLOCATOR.lock().unwrap_or_else(PoisonError::into_inner).allocate();
    port.ok_or_else(|| Error::Setup("no free port on 127.0.0.1".to_owned()))
}

struct Allocator {
    /// One abstract socket per block. Like a port, its name belongs to the network namespace, and is released
    /// when the process dies.
    reservations: Vec<UnixDatagram>,
    unused: Range<u16>,
}

impl Allocator {
    const fn new() -> Self {
        Self { reservations: Vec::new(), unused: 0..0 }
    }

    fn allocate(&mut self) -> Option<u16> {
        loop {
            if let Some(port) = self.unused.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()) {
                return Some(port);
            }
            let (first, reservation) =
                PORTS.step_by(BLOCK.into()).find_map(|first| Some((first, reserve(first).ok()?)))?;
            self.reservations.push(reservation);
            self.unused = first..first + BLOCK;
        }
    }
}

fn reserve(first: u16) -> std::io::Result<UnixDatagram> {
    UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("jeroboam-test-ports-{first}"))?)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn two_harnesses_never_share_a_port_on_which_nothing_listens() {
        let mut harnesses = [Allocator::new(), Allocator::new()];
        let ports: BTreeSet<_> = (0..300).map(|turn| harnesses[turn % 2].allocate().unwrap()).collect();
        assert_eq!(ports.len(), 300);
    }
}
