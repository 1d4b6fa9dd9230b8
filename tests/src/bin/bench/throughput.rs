//! Compares durable creates, linearizable reads and idle memory with a three-node etcd, in one run on one machine.
//!
//! Absolute rates vary on a shared machine, so each load runs on both systems back to back, and the table adds their ratio and the CPU time
//! per operation, summed over all server processes. Both systems replicate over mutual TLS, fsync before acknowledging, and are driven by
//! `wrk` over plain HTTP through all three members: Jeroboam's REST API with a token, etcd's JSON gateway without one.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use crate::{
    Peer, Result,
    arguments::Arguments,
    etcd,
    goal::Goal,
    jeroboam,
    load::{Load, Measured},
    plot::Plot,
    table::{self, Kind, Row},
    usage,
};

/// The connection counts at which the throughput goals apply.
const MANY: [u32; 2] = [64, 256];
/// Both systems idle this long before their memory is read.
const IDLE: Duration = Duration::from_secs(5);

/// Prints the table and returns the goals.
pub(crate) fn run(arguments: &Arguments, root: &Path) -> Result<Vec<Goal>> {
    let directory = tempfile::tempdir()?;
    eprintln!("bench: starting three members of Jeroboam and three of etcd, mutual TLS between members on both sides");
    let ours = jeroboam::Cluster::start(arguments.jeroboam.as_deref(), root, directory.path(), jeroboam::Settings::default())?;
    let etcd = etcd::Cluster::start(root, directory.path())?;
    let peers: [&dyn Peer; 2] = [&etcd, &ours];
    crate::pause(IDLE);
    let (etcd_idle, ours_idle) = (usage::resident_mib(&etcd.pids())?, usage::resident_mib(&ours.pids())?);

    let plain = arguments.connections.iter().map(|connections| (Kind::Create, *connections));
    let keyed = arguments.connections.iter().filter(|connections| MANY.contains(connections)).map(|many| (Kind::KeyedCreate, *many));
    let mut rows = Vec::new();
    for (run, (kind, connections)) in (0..).zip(plain.chain(keyed)) {
        let script = |peer: &dyn Peer, member| Ok(peer.create(run, member, kind == Kind::KeyedCreate));
        rows.push(measure(&peers, (kind, connections), arguments.seconds, script)?);
    }
    for (peer, expected) in peers.iter().zip(table::created(&rows)) {
        let found = peer.count()?;
        eprintln!("bench: {} acknowledged {expected} creates and holds {found} objects", peer.name());
        if found < expected {
            return Err(format!("{} lost {} acknowledged objects", peer.name(), expected - found).into());
        }
    }
    for &connections in arguments.connections.iter().filter(|_| !arguments.only_creates) {
        rows.push(measure(&peers, (Kind::Read, connections), arguments.seconds, |peer, _| peer.read())?);
    }
    println!("{}\nIdle memory of three members: {etcd_idle} / {ours_idle} MiB.\n", table::markdown(&rows, arguments.seconds));
    plot(&rows, Kind::Create, "Durable creates per second").save(arguments, "creates")?;
    plot(&rows, Kind::Read, "Linearizable reads per second").save(arguments, "reads")?;
    let idle = Goal::at_most("idle memory of three members", ours_idle as f64 / etcd_idle as f64, 1.5, "× etcd");
    Ok(rows.iter().filter_map(goal).chain([idle]).collect())
}

/// Puts the same load on both systems, one after the other.
fn measure(
    [etcd, ours]: &[&dyn Peer; 2],
    (kind, connections): (Kind, u32),
    seconds: u32,
    script: impl Fn(&dyn Peer, usize) -> Result<(PathBuf, Vec<String>)>,
) -> Result<Row> {
    let load = |peer: &dyn Peer| {
        eprintln!("bench: {}, {connections} connections, {} …", kind.name(), peer.name());
        let scripts = (0..peer.endpoints().len()).map(|member| script(peer, member)).collect::<Result<Vec<_>>>()?;
        Load { endpoints: peer.endpoints(), scripts, connections, seconds }.put_on(&peer.pids())
    };
    Ok(Row { kind, connections, etcd: load(*etcd)?, ours: load(*ours)? })
}

fn goal(Row { kind, connections, etcd, ours }: &Row) -> Option<Goal> {
    if (*kind, *connections) == (Kind::Create, 1) {
        return Some(Goal::at_most("one client's create, p50", ours.p50 / etcd.p50, 0.8, "× etcd"));
    }
    let multiple = match kind {
        Kind::Create => 3.0,
        Kind::KeyedCreate => 2.5,
        Kind::Read => 5.0,
    };
    let measure = format!("{} at {connections} connections", kind.name());
    MANY.contains(connections).then(|| Goal::at_least(measure, ours.rate / etcd.rate.max(1.0), multiple, "× etcd"))
}

fn plot(rows: &[Row], kind: Kind, title: &'static str) -> Plot {
    let rows = || rows.iter().filter(|row| row.kind == kind);
    let points = |side: fn(&Row) -> &Measured| rows().map(|row| (f64::from(row.connections), side(row).rate)).collect();
    Plot { title, x_label: "connections", series: [("Jeroboam", points(|row| &row.ours)), ("etcd", points(|row| &row.etcd))] }
}
