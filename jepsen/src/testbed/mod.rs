//! One simulated host per member: a network namespace, a disk, and an fsync and a wall clock that the harness
//! controls.
//!
//! A testbed exists only inside a [`sandbox`]: a process with private network, mount and PID namespaces. The
//! kernel destroys the bridge, the firewall rules, the mounts and the members when that process ends, so
//! there is no cleanup code that could be skipped.
//!
//! Clients and the scripted backend run in the sandbox's own namespace, at [`GATEWAY`]. Network faults apply
//! between members only: a client that can still reach an isolated member is the one that sees stale reads.

mod delay;
mod host;
mod network;
pub mod sandbox;
pub(crate) mod shim;

use std::{
    fs,
    path::{Path, PathBuf},
};

pub use host::{Host, Storage, free_bytes};
pub use network::{GATEWAY, Impairment, Link, Network};
pub use shim::{ShimControl, ShimField};

use crate::{
    Error,
    cluster::{Member, Placement},
};

/// The hosts of one run and the network between them.
#[derive(Debug)]
pub struct Testbed {
    /// The bridge and its fault rules.
    pub network: Network,
    directory: PathBuf,
    storage: Storage,
    memory_cap: Option<u64>,
    shim: PathBuf,
    hosts: Vec<Host>,
}

impl Testbed {
    /// Creates a testbed without hosts in `directory`, which must be an absolute path. Fails outside a
    /// sandbox.
    ///
    /// `memory_cap` limits the heap and the thread stacks of each member, in bytes.
    pub async fn create(directory: &Path, storage: Storage, memory_cap: Option<u64>) -> Result<Self, Error> {
        sandbox::ensure_inside()?;
        fs::create_dir_all(directory).map_err(Error::file("create", directory))?;
        let (network, shim) = tokio::try_join!(Network::create(directory), shim::compile(directory))?;
        Ok(Self { network, directory: directory.to_owned(), storage, memory_cap, shim, hosts: Vec::new() })
    }

    /// Adds a host whose wall clock is `seconds` ahead, and returns how to run a member on it.
    pub async fn add_host(&mut self, seconds: i64) -> Result<Placement, Error> {
        let number = self.hosts.len() + 1;
        let host =
            Host::create(&self.directory.join(format!("host{number}")), &mut self.network, self.storage)
                .await?;
        host.shim.set(ShimField::ClockOffset, seconds)?;
        let placement = host.placement(&self.shim, self.memory_cap);
        self.hosts.push(host);
        Ok(placement)
    }

    /// The host that a member runs on.
    pub fn host_of(&self, member: &Member) -> Result<&Host, Error> {
        let host = self.hosts.iter().find(|host| host.data() == member.data);
        host.ok_or_else(|| Error::Setup(format!("{} does not run on the testbed", member.endpoint.name)))
    }
}
