//! `make bench`: compares durable creates and linearizable reads with a three-node etcd, in one run on one machine.
//!
//! `scripts/bench.sh lists` measures pages of growing lists (`lists`), and `scripts/bench.sh peer` compares with Magnum (`peer`).
//! `scripts/bench.sh backup` saves and restores a large state (`backup`).
//!
//! Absolute rates vary on a shared machine, so each load runs on both systems back to back, and the table adds their ratio and the CPU time
//! per operation, summed over all server processes. Both systems replicate over mutual TLS, fsync before acknowledging, and are driven by
//! `wrk` over plain HTTP through all three members: Jeroboam's REST API with a token, etcd's JSON gateway without one. A missed goal is
//! reported but does not change the exit status.

mod arguments;
mod backup;
mod etcd;
mod goal;
mod jeroboam;
mod lists;
mod load;
mod peer;
mod table;
mod usage;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use arguments::{Arguments, Benchmark};
use clap::Parser;
use load::{Load, Measured};

/// An error message that ends the run.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Something under load: three servers behind HTTP.
trait Peer {
    /// Returns the system's name in the table.
    fn name(&self) -> &'static str;
    /// Returns the `host:port` of each member.
    fn endpoints(&self) -> Vec<String>;
    /// Process ids of all its servers.
    fn pids(&self) -> Vec<u32>;
    /// Returns the script and arguments that create objects through `member` in run `run`.
    fn create(&self, run: u32, member: usize) -> (PathBuf, Vec<String>);
    /// Returns the script and arguments that read the created objects.
    fn read(&self) -> Result<(PathBuf, Vec<String>)>;
    /// Fetches the final number of objects from a member.
    fn count(&self) -> Result<u64>;
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    // The load scripts are in this crate's directory.
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    match arguments.what {
        None => beside_etcd(arguments, root),
        Some(Benchmark::Lists) => lists::run(arguments.jeroboam.as_deref(), root),
        Some(Benchmark::Backup { objects, members }) => backup::run(arguments.jeroboam.as_deref(), root, objects, members),
        Some(Benchmark::Peer) => peer::run(arguments, root),
    }
}

fn beside_etcd(arguments: &Arguments, root: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    eprintln!("bench: starting three members of Jeroboam and three of etcd, mutual TLS between members on both sides");
    let ours = jeroboam::Cluster::start(arguments.jeroboam.as_deref(), root, directory.path(), jeroboam::Settings::default())?;
    let etcd = etcd::Cluster::start(root, directory.path())?;
    let peers: [&dyn Peer; 2] = [&etcd, &ours];

    let mut rows = Vec::new();
    for (run, &connections) in (0..).zip(&arguments.connections) {
        let cell = Cell { kind: "create", connections, seconds: arguments.seconds };
        rows.push(cell.measure(&peers, |peer, member| Ok(peer.create(run, member)))?);
    }
    for (peer, expected) in peers.iter().zip(table::created(&rows)) {
        let found = peer.count()?;
        eprintln!("bench: {} acknowledged {expected} creates and holds {found} objects", peer.name());
        if found < expected {
            return Err(format!("{} lost {} acknowledged objects", peer.name(), expected - found).into());
        }
    }
    for &connections in arguments.connections.iter().filter(|_| !arguments.only_creates) {
        let cell = Cell { kind: "read", connections, seconds: arguments.seconds };
        rows.push(cell.measure(&peers, |peer, _| peer.read())?);
    }
    println!("{}\n{}", table::markdown(&rows, arguments.seconds), goal::markdown(&rows));
    Ok(())
}

/// One line of the table: the same load on both, one after the other.
struct Cell {
    kind: &'static str,
    connections: u32,
    seconds: u32,
}

impl Cell {
    fn measure(&self, peers: &[&dyn Peer; 2], script: impl Fn(&dyn Peer, usize) -> Result<(PathBuf, Vec<String>)>) -> Result<table::Row> {
        let mut measured: Vec<Measured> = Vec::new();
        for peer in peers {
            eprintln!("bench: {}, {} connections, {} …", self.kind, self.connections, peer.name());
            let scripts = (0..peer.endpoints().len()).map(|member| script(*peer, member)).collect::<Result<Vec<_>>>()?;
            let load = Load { endpoints: peer.endpoints(), scripts, connections: self.connections, seconds: self.seconds };
            measured.push(load.put_on(&peer.pids())?);
        }
        let mut measured = measured.into_iter();
        match (measured.next(), measured.next()) {
            (Some(etcd), Some(ours)) => Ok(table::Row { kind: self.kind, connections: self.connections, etcd, ours }),
            _ => Err("one system was not measured".into()),
        }
    }
}
