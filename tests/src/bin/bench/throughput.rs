//! Compares durable creates, linearizable reads and idle memory with a three-node etcd, in one run on one
//! machine.
//!
//! Absolute rates vary on a shared machine, so each load runs on both systems back to back, and the table
//! adds their ratio and the CPU time per operation, summed over all server processes. Both systems replicate
//! over mutual TLS and fsync before acknowledging. The crate `load` drives both through all three members,
//! without TLS: Jeroboam's REST API with a token, etcd's gRPC API without one.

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
/// Each load that has a goal runs this often, and the round with the median ratio counts. The host's speed
/// changes within seconds.
const ROUNDS: usize = 3;
/// Both systems idle this long before their memory is read.
const IDLE: Duration = Duration::from_secs(5);

/// Prints the table and returns the goals.
pub(crate) fn run(arguments: &Arguments) -> Result<Vec<Goal>> {
    let directory = tempfile::tempdir()?;
    eprintln!(
        "bench: starting three members of Jeroboam and three of etcd, mutual TLS between members on both \
         sides"
    );
    let ours = jeroboam::Cluster::start(
        arguments.jeroboam.as_deref(),
        directory.path(),
        jeroboam::Settings::default(),
    )?;
    let etcd = etcd::Cluster::start(&arguments.etcd, directory.path())?;
    let peers: [&dyn Peer; 2] = [&etcd, &ours];
    crate::pause(IDLE);
    let etcd_idle = usage::resident_mib(&etcd.pids())?;
    let ours_idle = usage::resident_mib(&ours.pids())?;

    let plain = arguments.connections.iter().map(|connections| (Kind::Create, *connections));
    let keyed = arguments
        .connections
        .iter()
        .filter(|connections| MANY.contains(connections))
        .map(|many| (Kind::KeyedCreate, *many));
    let mut rounds = plain
        .chain(keyed)
        .map(|load| compare(&peers, load, arguments.seconds))
        .collect::<Result<Vec<_>>>()?;
    for (peer, expected) in peers.iter().zip(table::created(rounds.iter().flatten())) {
        let found = peer.count()?;
        eprintln!("bench: {} acknowledged {expected} creates and holds {found} objects", peer.name());
        if found < expected {
            return Err(format!("{} lost {} acknowledged objects", peer.name(), expected - found).into());
        }
    }
    for &connections in arguments.connections.iter().filter(|_| !arguments.only_creates) {
        rounds.push(compare(&peers, (Kind::Read, connections), arguments.seconds)?);
    }
    let rows = Vec::from_iter(rounds.into_iter().map(median));
    println!(
        "{}\nIdle memory of three members: {etcd_idle} / {ours_idle} MiB.\n",
        table::markdown(&rows, arguments.seconds, &etcd.version()?)
    );
    plot(&rows, Kind::Create, "Durable creates per second").save(arguments, "creates")?;
    plot(&rows, Kind::Read, "Linearizable reads per second").save(arguments, "reads")?;
    let idle =
        Goal::at_most("idle memory of three members", ours_idle as f64 / etcd_idle as f64, 1.5, "× etcd");
    Ok(rows.iter().filter_map(goal).chain([idle]).collect())
}

/// Puts the same load on both systems, in turns.
fn compare(
    [etcd, ours]: &[&dyn Peer; 2],
    (kind, connections): (Kind, u32),
    seconds: u32,
) -> Result<Vec<Row>> {
    let run = |peer: &dyn Peer| {
        eprintln!("bench: {}, {connections} in flight, {} …", kind.name(), peer.name());
        let call = if kind == Kind::Read { peer.read()? } else { peer.create(kind == Kind::KeyedCreate) };
        // A single client uses a follower on both sides, as most do behind a load balancer.
        let mut endpoints = peer.endpoints();
        let pids = peer.pids();
        endpoints.rotate_left(peer.leader()? + 1);
        measure::run(&measure::load(endpoints, call, connections, seconds), &pids, || measure::settle(&pids))
    };
    let rounds =
        if connections == 1 && kind == Kind::Create || MANY.contains(&connections) { ROUNDS } else { 1 };
    (0..rounds)
        .map(|_| stall::repeat(|| Ok(Row { kind, connections, etcd: run(*etcd)?, ours: run(*ours)? })))
        .collect()
}

/// Returns the round with the median ratio, and logs the ratios of all.
fn median(mut rounds: Vec<Row>) -> Row {
    rounds.sort_by(|one, other| one.ratio().total_cmp(&other.ratio()));
    let ratios = Vec::from_iter(rounds.iter().map(Row::ratio));
    let row = rounds.swap_remove(rounds.len() / 2);
    eprintln!(
        "bench: {}, {} in flight: the rounds' ratios are {ratios:.2?}",
        row.kind.name(),
        row.connections
    );
    row
}

fn goal(row @ Row { kind, connections, etcd, ours }: &Row) -> Option<Goal> {
    if (*kind, *connections) == (Kind::Create, 1) {
        return Some(Goal::at_most("one client's create, p50", ours.p50 / etcd.p50, 1.0, "× etcd"));
    }
    let multiple = match kind {
        Kind::Create => 2.0,
        Kind::KeyedCreate => 1.5,
        Kind::Read => 2.5,
    };
    let measure = format!("{}, {connections} in flight", kind.name());
    MANY.contains(connections).then(|| Goal::at_least(measure, row.ratio(), multiple, "× etcd"))
}

fn plot(rows: &[Row], kind: Kind, title: &'static str) -> Plot {
    let rows = || rows.iter().filter(|row| row.kind == kind);
    let points = |side: fn(&Row) -> &Measured| {
        rows().map(|row| (f64::from(row.connections), side(row).rate)).collect()
    };
    Plot {
        title,
        x_label: "requests in flight",
        series: [("Jeroboam", points(|row| &row.ours)), ("etcd", points(|row| &row.etcd))],
    }
}
