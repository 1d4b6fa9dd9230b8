//! Sends the requests recorded for Magnum to three members, with tokens of a real Keystone.
//!
//! Magnum's figures (`recorded`) come from another machine with as many cores and are always labelled as recorded; its API is also measured
//! here (`live`). The comparable figures are memory and CPU time per request, summed over all three members. Each load has its own token,
//! which every member must validate. Clusters are created on an in-process scripted engine, and their CPU time counts until the last one is
//! complete.

mod keystone;
mod live;
mod recorded;
mod table;
mod work;

use std::{path::Path, time::Duration};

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
    usage,
};

/// Connections in total, over all members.
const CONNECTIONS: [u32; 3] = [1, 16, 64];
/// The duration of a cluster load in seconds, not counting the wait for its operations.
const CLUSTER_SECONDS: u32 = 4;
/// Seconds of a load on Magnum, at least: so that the requests which are cut off at its end count for little.
const MAGNUM_SECONDS: u32 = 10;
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
pub(crate) fn run(arguments: &Arguments, root: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let keystone = runtime.block_on(Keystone::prepare())?;
    let engine = runtime.block_on(Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::of_changes()))?;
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
    let settings = Settings { name: "peer".to_owned(), ports, tokens: false, set: set.to_vec(), ..Settings::default() };
    let cluster = Cluster::start(arguments.jeroboam.as_deref(), root, directory.path(), settings)?;
    let fixture = Fixture { cluster, keystone, runtime, seconds: arguments.seconds, engine };
    std::thread::park_timeout(IDLE);
    let idle = usage::resident_mib(&fixture.cluster.pids())?;
    let (mut rows, mut theirs, magnum) = (Vec::new(), Vec::new(), Magnum::find());
    // Create templates first, because the reads need them.
    for kind in [Kind::MakeTemplate, Kind::Get, Kind::List, Kind::MakeCluster] {
        for (run, connections) in CONNECTIONS.into_iter().enumerate() {
            eprintln!("bench: {}, {connections} connections …", kind.words());
            rows.push(fixture.load(kind, run, connections)?);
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
        let endpoints = vec![magnum.endpoint.clone()];
        let api = work::Members::new(&endpoints, &self.runtime.block_on(self.keystone.token())?)?;
        let scripts = self.runtime.block_on(work::scripts(&api, self.cluster.scripts(), kind, 0))?;
        let seconds = self.seconds.max(MAGNUM_SECONDS);
        let measured = crate::load::Load { endpoints, scripts, connections, seconds }.put_on(&[magnum.pid])?;
        // This waits behind the outstanding requests, which must not overlap with the next load.
        self.runtime.block_on(api.ask("/v1/clustertemplates?limit=100", None))?;
        Ok(Row { kind, connections, measured })
    }

    fn load(&self, kind: Kind, run: usize, connections: u32) -> Result<Row> {
        let token = self.runtime.block_on(self.keystone.token())?;
        let members = work::Members::new(&self.cluster.endpoints(), &token)?;
        let scripts = self.runtime.block_on(work::scripts(&members, self.cluster.scripts(), kind, run))?;
        let pids = self.cluster.pids();
        let before = usage::cpu_us(&pids)?;
        let seconds = if kind == Kind::MakeCluster { CLUSTER_SECONDS } else { self.seconds };
        let load = crate::load::Load { endpoints: self.cluster.endpoints(), scripts, connections, seconds };
        let mut measured = load.put_on(&pids)?;
        if kind == Kind::MakeCluster {
            self.runtime.block_on(members.at_rest(|| self.engine.look(|world, _| world.networks().len())))?;
            measured.cpu_us = (usage::cpu_us(&pids)? - before) as f64 / measured.requests.max(1) as f64;
        }
        Ok(Row { kind, connections, measured })
    }
}
