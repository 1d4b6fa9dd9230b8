//! The requests that were once recorded of Magnum, sent to three members with tokens of a real Keystone.
//!
//! Magnum's figures are recorded ones (`recorded`), said to be so wherever they stand, of a machine with as many cores; its API is run here, too (`live`).
//! What can be compared in spite of that is the processor time of a request, here of all three members together, and memory. Every load has a
//! token of its own, which each member has to have validated. Clusters are made on a scripted engine that lives in this process; their
//! processor time counts until the last of them is complete, what is done for them after the answer included.

mod keystone;
mod live;
mod recorded;
mod table;
mod work;

use std::{path::Path, time::Duration};

use jepsen::{
    Chance, Clock,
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
/// Seconds of a load of clusters: what it leaves behind is waited for.
const CLUSTER_SECONDS: u32 = 4;
/// Seconds of a load on Magnum, at least: so that the requests which are cut off at its end count for little.
const MAGNUM_SECONDS: u32 = 10;
/// How long members stand still before their memory is taken as that of idle ones.
const IDLE: Duration = Duration::from_secs(3);

/// What the loads are put on.
struct Ground {
    cluster: Cluster,
    keystone: Keystone,
    runtime: tokio::runtime::Runtime,
    /// How long each load is put on.
    seconds: u32,
    /// The scripted engine: it outlives the members.
    engine: Backend,
}

/// Starts everything, puts the loads on, prints the table.
pub(crate) fn run(arguments: &Arguments, root: &Path) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let keystone = runtime.block_on(Keystone::prepare())?;
    let engine = runtime.block_on(Backend::start(Clock::start(), Chance::seeded(1), Script::default(), Journal::of_changes()))?;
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
    eprintln!("bench: starting three members that ask Keystone at {}", keystone.url());
    let settings = Settings { name: "peer".to_owned(), ports, tokens: false, set: set.to_vec() };
    let cluster = Cluster::start(arguments.jeroboam.as_deref(), root, folder.path(), settings)?;
    let ground = Ground { cluster, keystone, runtime, seconds: arguments.seconds, engine };
    std::thread::park_timeout(IDLE);
    let idle = usage::resident_mib(&ground.cluster.pids())?;
    let (mut rows, mut theirs, magnum) = (Vec::new(), Vec::new(), Magnum::find());
    // Templates first: the reads are of them.
    for kind in [Kind::MakeTemplate, Kind::Get, Kind::List, Kind::MakeCluster] {
        for (run, connections) in CONNECTIONS.into_iter().enumerate() {
            eprintln!("bench: {}, {connections} connections …", kind.words());
            rows.push(ground.load(kind, run, connections)?);
            if let Some(magnum) = magnum.as_ref().filter(|_| matches!(kind, Kind::Get | Kind::List)) {
                theirs.push(ground.load_magnum(magnum, kind, connections)?);
            }
        }
    }
    let loaded = usage::resident_mib(&ground.cluster.pids())?;
    // Last, because its lists are dearer in a process that has made templates.
    if let Some(magnum) = &magnum {
        for connections in CONNECTIONS {
            theirs.push(ground.load_magnum(magnum, Kind::MakeTemplate, connections)?);
        }
    }
    rows.sort_by_key(|row| RECORDED.iter().position(|recorded| recorded.kind == row.kind));
    println!("{}\n{}", table::markdown(&rows, (idle, loaded)), table::goals(&rows, (idle, loaded)));
    println!("{}", live::markdown(&rows, &theirs));
    Ok(())
}

impl Ground {
    fn load_magnum(&self, magnum: &Magnum, kind: Kind, connections: u32) -> Result<Row> {
        let endpoints = vec![magnum.endpoint.clone()];
        let api = work::Members::new(&endpoints, &self.runtime.block_on(self.keystone.token())?)?;
        let scripts = self.runtime.block_on(work::scripts(&api, self.cluster.scripts(), kind, 0))?;
        let seconds = self.seconds.max(MAGNUM_SECONDS);
        let measured = crate::load::Load { endpoints, scripts, connections, seconds }.put_on(&[magnum.pid])?;
        // Behind all that it has still to answer, which must not run beside the next load.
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
