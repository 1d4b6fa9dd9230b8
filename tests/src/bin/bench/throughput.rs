//! Compares durable creates, linearizable reads and idle memory with a three-node etcd, in one run on one machine.
//!
//! Absolute rates vary on a shared machine, so each load runs on both systems back to back, and the table adds their ratio and the CPU time
//! per operation, summed over all server processes. Both systems replicate over mutual TLS and fsync before acknowledging. The crate `load`
//! drives both through all three members, without TLS: Jeroboam's REST API with a token, etcd's gRPC API without one.

use std::time::Duration;

use crate::{
    Peer, Result,
    arguments::Arguments,
    etcd,
    goal::Goal,
    jeroboam,
    measure::{self, Measured},
    plot::Plot,
    stall,
    table::{self, Kind, Row},
    usage,
};

/// The numbers of requests in flight at which the throughput goals apply.
const MANY: [u32; 2] = [64, 256];
/// Both systems idle this long before their memory is read.
const IDLE: Duration = Duration::from_secs(5);

/// Prints the table and returns the goals.
pub(crate) fn run(arguments: &Arguments) -> Result<Vec<Goal>> {
    let directory = tempfile::tempdir()?;
    eprintln!("bench: starting three members of Jeroboam and three of etcd, mutual TLS between members on both sides");
    let ours = jeroboam::Cluster::start(arguments.jeroboam.as_deref(), directory.path(), jeroboam::Settings::default())?;
    let etcd = etcd::Cluster::start(&arguments.etcd, directory.path())?;
    let peers: [&dyn Peer; 2] = [&etcd, &ours];
    crate::pause(IDLE);
    let (etcd_idle, ours_idle) = (usage::resident_mib(&etcd.pids())?, usage::resident_mib(&ours.pids())?);

    let plain = arguments.connections.iter().map(|connections| (Kind::Create, *connections));
    let keyed = arguments.connections.iter().filter(|connections| MANY.contains(connections)).map(|many| (Kind::KeyedCreate, *many));
    let mut rows = plain.chain(keyed).map(|load| compare(&peers, load, arguments.seconds)).collect::<Result<Vec<_>>>()?;
    for (peer, expected) in peers.iter().zip(table::created(&rows)) {
        let found = peer.count()?;
        eprintln!("bench: {} acknowledged {expected} creates and holds {found} objects", peer.name());
        if found < expected {
            return Err(format!("{} lost {} acknowledged objects", peer.name(), expected - found).into());
        }
    }
    for &connections in arguments.connections.iter().filter(|_| !arguments.only_creates) {
        rows.push(compare(&peers, (Kind::Read, connections), arguments.seconds)?);
    }
    println!(
        "{}\nIdle memory of three members: {etcd_idle} / {ours_idle} MiB.\n",
        table::markdown(&rows, arguments.seconds, &etcd.version()?)
    );
    plot(&rows, Kind::Create, "Durable creates per second").save(arguments, "creates")?;
    plot(&rows, Kind::Read, "Linearizable reads per second").save(arguments, "reads")?;
    let idle = Goal::at_most("idle memory of three members", ours_idle as f64 / etcd_idle as f64, 1.5, "× etcd");
    Ok(rows.iter().filter_map(goal).chain([idle]).collect())
}

/// Puts the same load on both systems, one after the other.
fn compare([etcd, ours]: &[&dyn Peer; 2], (kind, connections): (Kind, u32), seconds: u32) -> Result<Row> {
    let run = |peer: &dyn Peer| {
        eprintln!("bench: {}, {connections} in flight, {} …", kind.name(), peer.name());
        let call = if kind == Kind::Read { peer.read()? } else { peer.create(kind == Kind::KeyedCreate) };
        // A single client uses a follower on both sides, as most do behind a load balancer.
        let (mut endpoints, pids) = (peer.endpoints(), peer.pids());
        endpoints.rotate_left(peer.leader()? + 1);
        measure::run(&measure::load(endpoints, call, connections, seconds), &pids, || measure::settle(&pids))
    };
    stall::repeat(|| Ok(Row { kind, connections, etcd: run(*etcd)?, ours: run(*ours)? }))
}

fn goal(Row { kind, connections, etcd, ours }: &Row) -> Option<Goal> {
    if (*kind, *connections) == (Kind::Create, 1) {
        return Some(Goal::at_most("one client's create, p50", ours.p50 / etcd.p50, 1.0, "× etcd"));
    }
    let multiple = match kind {
        Kind::Create => 2.0,
        Kind::KeyedCreate => 1.5,
        Kind::Read => 2.5,
    };
    let measure = format!("{}, {connections} in flight", kind.name());
    MANY.contains(connections).then(|| Goal::at_least(measure, ours.rate / etcd.rate.max(1.0), multiple, "× etcd"))
}

fn plot(rows: &[Row], kind: Kind, title: &'static str) -> Plot {
    let rows = || rows.iter().filter(|row| row.kind == kind);
    let points = |side: fn(&Row) -> &Measured| rows().map(|row| (f64::from(row.connections), side(row).rate)).collect();
    Plot { title, x_label: "requests in flight", series: [("Jeroboam", points(|row| &row.ours)), ("etcd", points(|row| &row.etcd))] }
}
