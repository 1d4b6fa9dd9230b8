//! Sends the requests recorded for Magnum to three members, with tokens of a real Keystone.
//!
//! Magnum's figures (`recorded`) come from another machine with as many cores and are always labelled as
//! recorded; its API is also measured here (`live`). The comparable figures are memory and CPU time per
//! request, summed over all three members. Each load has its own token, which every member must validate.
//! Clusters are created on an in-process scripted engine, and their CPU time counts until the last one is
//! complete.

mod keystone;
mod live;
mod recorded;
mod table;
mod work;

use std::time::Duration;

use jepsen::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script},
};
use keystone::Keystone;
use live::Magnum;
use recorded::{Kind, RECORDED};
use table::Row;

use crate::{
    Peer, Result,
    arguments::Arguments,
    jeroboam::{Cluster, Settings},
    measure, stall, usage,
};

/// Connections in total, over all members.
const CONNECTIONS: [u32; 3] = [1, 16, 64];
/// The duration of a cluster load in seconds, not counting the wait for its operations.
const CLUSTER_SECONDS: u32 = 4;
/// The members idle for this long before their idle memory is measured.
const IDLE: Duration = Duration::from_secs(3);

/// The system under load.
struct Fixture {
    cluster: Cluster,
    keystone: Keystone,
    runtime: tokio::runtime::Runtime,
    /// The duration of each load.
    seconds: u32,
    /// The scripted engine: it outlives the members.
    engine: Backend,
}

/// Starts everything, puts the loads on, prints the table.
pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let keystone = runtime.block_on(Keystone::prepare())?;
    let engine = runtime.block_on(Backend::start(
        Clock::start(),
        RandomSource::seeded(1),
        Script::default(),
        Journal::of_changes(),
    ))?;
    let set = [
        format!("keystone.auth_url={}", keystone.url()),
        "keystone.username=admin".to_owned(),
        format!("keystone.password={}", keystone.password()),
        "keystone.project_name=admin".to_owned(),
        "keystone.user_domain_id=default".to_owned(),
        "keystone.project_domain_id=default".to_owned(),
        format!("drivers.docker.endpoint={}", engine.endpoint()),
        "api.default_quota=1000000".to_owned(),
    ];
    let ports = vec![24711, 24721, 24731];
    eprintln!("bench: starting three members with Keystone at {}", keystone.url());
    let settings =
        Settings { name: "peer".to_owned(), ports, tokens: false, set: set.to_vec(), ..Settings::default() };
    let cluster = Cluster::start(arguments.jeroboam.as_deref(), directory.path(), settings)?;
    let fixture = Fixture { cluster, keystone, runtime, seconds: arguments.seconds, engine };
    std::thread::park_timeout(IDLE);
    let idle = usage::resident_mib(&fixture.cluster.pids())?;
    let mut rows = Vec::new();
    let mut theirs = Vec::new();
    let magnum = Magnum::find();
    // Create templates first, because the reads need them.
    for kind in [Kind::MakeTemplate, Kind::Get, Kind::List, Kind::MakeCluster] {
        for connections in CONNECTIONS {
            eprintln!("bench: {}, {connections} connections …", kind.words());
            rows.push(fixture.load(kind, connections)?);
            if let Some(magnum) = magnum.as_ref().filter(|_| matches!(kind, Kind::Get | Kind::List)) {
                theirs.push(fixture.load_magnum(magnum, kind, connections)?);
            }
        }
    }
    let loaded = usage::resident_mib(&fixture.cluster.pids())?;
    // Last, because its lists cost more in a process that has created templates.
    if let Some(magnum) = &magnum {
        for connections in CONNECTIONS {
            theirs.push(fixture.load_magnum(magnum, Kind::MakeTemplate, connections)?);
        }
    }
    rows.sort_by_key(|row| RECORDED.iter().position(|recorded| recorded.kind == row.kind));
    println!("{}\n{}", table::markdown(&rows, (idle, loaded)), table::goals(&rows, (idle, loaded)));
    println!("{}", live::markdown(&rows, &theirs));
    Ok(())
}

impl Fixture {
    fn load_magnum(&self, magnum: &Magnum, kind: Kind, connections: u32) -> Result<Row> {
        self.measure(std::slice::from_ref(&magnum.endpoint), &[magnum.pid], kind, connections)
    }

    fn load(&self, kind: Kind, connections: u32) -> Result<Row> {
        self.measure(&self.cluster.endpoints(), &self.cluster.pids(), kind, connections)
    }

    fn measure(&self, endpoints: &[String], pids: &[u32], kind: Kind, connections: u32) -> Result<Row> {
        let seconds = if kind == Kind::MakeCluster { CLUSTER_SECONDS } else { self.seconds };
        stall::repeat(|| {
            let members = work::Members::new(endpoints, &self.runtime.block_on(self.keystone.token())?)?;
            let load = measure::load(
                endpoints.to_vec(),
                self.runtime.block_on(work::call(&members, kind))?,
                connections,
                seconds,
            );
            let finish = || match kind {
                Kind::MakeCluster => self
                    .runtime
                    .block_on(members.at_rest(|| self.engine.look(|world, _| world.networks().len()))),
                _ => Ok(()),
            };
            Ok(Row { kind, connections, measured: measure::run(&load, pids, finish)? })
        })
    }
}
