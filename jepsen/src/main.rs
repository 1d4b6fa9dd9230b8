//! `chaos`: breaks a cluster of real members and judges what their clients saw.
//!
//! Exit status: 0 the verdict is true, 1 it is false, 2 it is unknown (too little was broken, or the harness failed),
//! 77 this machine cannot run the testbed.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use clap::{Parser, Subcommand};
use jepsen::{
    Chance, Error, Verdict,
    chaos::{
        Options, authorities, balancer, calls, churn, clients, cloud, containers, durability, failover, faults, fuzz, hang, kubernetes,
        linearizable, local, matrix, membership, pairs, quick, race, rolling, scale, secrets, stacks, storm, swarm, upgrade, volumes,
    },
    history,
    report::Summary,
    testbed::sandbox,
};
use nix::sys::statvfs::statvfs;
use tokio::signal::unix::{SignalKind, signal};

/// Free bytes that a campaign asks for: the whole ones leave logs, data and histories of up to half of that.
const ROOM: u64 = 4 << 30;
/// The exit status that the test scripts count as a skipped step.
const SKIPPED: u8 = 77;

/// Breaks a cluster of real Jeroboam members and judges what their clients saw.
///
/// Exit status: 0 verdict true, 1 false, 2 unknown, 77 skipped. Histories and logs are kept unless the verdict is true.
#[derive(Debug, Parser)]
#[command(name = "chaos", version)]
struct Cli {
    /// The product's binary [default: beside this one, else $CARGO_TARGET_DIR/debug/jeroboam]
    #[arg(long, alias = "jeroboam", global = true, value_name = "FILE")]
    bin: Option<PathBuf>,
    /// The seed of all chance; printed when none is given
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// Where runs keep histories, logs and data [default: a folder under the system's temporary one]
    #[arg(long, global = true, value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Keep the folder even when the verdict is true
    #[arg(long, global = true)]
    keep: bool,
    /// A key of the product's configuration, such as raft.heartbeat=100ms; may be repeated
    #[arg(long = "set", global = true, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// Show figures without holding them against their targets
    #[arg(long, global = true)]
    no_targets: bool,
    /// The image of the containers; Docker must have it
    #[arg(long, global = true, default_value = "jeroboam/busybox:1")]
    image: String,
    #[command(subcommand)]
    campaign: Campaign,
}

#[derive(Debug, Subcommand)]
enum Campaign {
    /// Kill, stop or pause leaders, followers and owners under a stream of writes; gaps and losses
    Failover {
        /// Runs of each fault
        #[arg(long, default_value_t = 20)]
        runs: u64,
        /// Writes per second through all members
        #[arg(long, default_value_t = 200)]
        rate: u64,
        /// Only this fault; may be repeated
        #[arg(long, value_parser = failover::names())]
        only: Vec<String>,
    },
    /// kill -9 of all members right after a purge; everything acknowledged is there
    Durability {
        /// How often
        #[arg(long, default_value_t = 10)]
        rounds: u64,
        /// Writes per second through all members
        #[arg(long, default_value_t = 200)]
        rate: u64,
        /// Take the power from their disk at the same moment: what was not flushed is gone (needs root and loop devices)
        #[arg(long)]
        power_loss: bool,
    },
    /// Reads, writes and conditional updates of registers under kills; judged by witness and search
    Linearizable {
        /// Operations at least
        #[arg(long, default_value_t = 100_000)]
        ops: u64,
        /// Clients, in groups of eight that share registers
        #[arg(long, default_value_t = 24)]
        clients: usize,
        /// Faults at least
        #[arg(long, default_value_t = 12)]
        faults: u64,
    },
    /// 3 to 5 to 3 voters, learners, a removed leader, a wiped and a lagging member, under writes
    Membership {
        /// Writes per second meanwhile
        #[arg(long, default_value_t = 100)]
        rate: u64,
    },
    /// kill -9 of a bay's owner at random moments of its containers' lives; Docker's listing judges
    Containers {
        /// How often
        #[arg(long, default_value_t = 50)]
        kills: u64,
        /// Clients, each with one container at a time
        #[arg(long, default_value_t = 4)]
        clients: usize,
    },
    /// What containers wrote to their volumes is read again after their bay's owner was killed and another one has taken over
    Volumes {
        /// How often
        #[arg(long, default_value_t = 10)]
        kills: u64,
    },
    /// kill -9 of the owner of most, and of the leader, in the midst of creations; creations against a quota
    Race {
        /// Runs with each victim; the quota is tried a quarter as often
        #[arg(long, default_value_t = 20)]
        runs: u64,
    },
    /// Owners die, sleep, are drained and balanced while bays and containers live and die; the backend's journal judges
    Churn {
        /// Changes of owner in all; half of them behind a backend that fences
        #[arg(long, default_value_t = 2000)]
        changes: u64,
        /// Bays that stay, each with a client that works on its containers
        #[arg(long, default_value_t = 60)]
        bays: usize,
        /// Clients that create and delete further bays
        #[arg(long, default_value_t = 6)]
        clients: usize,
    },
    /// All members are drained, stopped and started again one after the other under load; no operation may fail, repeat or wait long
    Rolling {
        /// How often each member goes
        #[arg(long, default_value_t = 2)]
        rounds: u64,
        /// Bays
        #[arg(long, default_value_t = 12)]
        bays: usize,
        /// Clients of each bay, each with one container at a time
        #[arg(long, default_value_t = 2)]
        clients: usize,
    },
    /// A rolling upgrade from the previous release, a rollback, a second upgrade and its finalization, under load
    Upgrade {
        /// The binary of the previous release; `scripts/build-previous.sh` builds it
        #[arg(long, value_name = "FILE")]
        previous: PathBuf,
    },
    /// A backend that gives no answer for one bay in twenty; the others must be as quick as ever
    Hang {
        /// Bays of one wave
        #[arg(long, default_value_t = 1000)]
        bays: usize,
        /// Rounds of four waves, two with and two without answers, at most
        #[arg(long, default_value_t = 8)]
        rounds: u64,
    },
    /// The health of bays changes ten times as often as in a calm; commits must take no more than twice as long, and nobody be elected
    Storm {
        /// Bays
        #[arg(long, default_value_t = 1000)]
        bays: usize,
        /// Writes per second through all members
        #[arg(long, default_value_t = 100)]
        rate: u64,
        /// Rounds of four spells, two calm and two of storm
        #[arg(long, default_value_t = 3)]
        rounds: u64,
        /// Seconds of one spell
        #[arg(long, default_value_t = 20)]
        spell: u64,
    },
    /// Very many bays on 1, 3, 5 and 3 + 2 members: rates, looks, memory, processor time, lists, and a lost member's share
    Scale {
        /// Bays
        #[arg(long, default_value_t = 10_000)]
        bays: usize,
        /// Only a cluster of so many voters, or voters and learners, such as 3+2; may be repeated
        #[arg(long, value_name = "MEMBERS")]
        only: Vec<scale::Shape>,
    },
    /// Clients that never try again, behind HAProxy as it is delivered, while members are killed
    Balancer {
        /// Members killed
        #[arg(long, default_value_t = 20)]
        kills: u64,
        /// Seconds from one kill to the next
        #[arg(long, default_value_t = 20)]
        pause: u64,
        /// Clients
        #[arg(long, default_value_t = 8)]
        clients: usize,
    },
    /// After any 2xx of a write through HAProxy the next read through any other member shows it, while leaders are killed
    Pairs {
        /// Pairs of a write and what is read after it, at least
        #[arg(long, default_value_t = 50_000)]
        pairs: u64,
        /// Leaders killed at least, every 8 s
        #[arg(long, default_value_t = 20)]
        kills: u64,
        /// Clients
        #[arg(long, default_value_t = 16)]
        clients: usize,
    },
    /// Clients as they were published from 2015 on, behind HAProxy and a real Keystone, while a member is killed every 20 s
    Clients {
        /// Only this client; may be repeated
        #[arg(long, value_parser = clients::names())]
        only: Vec<String>,
        /// Clients that type at the same time
        #[arg(long, default_value_t = 3)]
        together: usize,
    },
    /// Every fault point of the test build with every fault: panic, kill -9, SIGSTOP for two leases, a lost reply; the crash matrix
    Matrix {
        /// The test build [default: jeroboam-faulty beside this one, or in $CARGO_TARGET_DIR/debug]
        #[arg(long, value_name = "FILE")]
        faulty: Option<PathBuf>,
        /// Runs of each point with each fault
        #[arg(long, default_value_t = 10)]
        runs: u64,
        /// Clusters of three members side by side
        #[arg(long, default_value_t = 6)]
        parallel: usize,
        /// Only points whose name begins so; may be repeated
        #[arg(long, value_name = "POINT")]
        only: Vec<String>,
        /// Only these faults
        #[arg(long, value_delimiter = ',', default_value = "panic,kill,stop,lost")]
        faults: Vec<matrix::cell::Fault>,
        /// Only so many cells, chosen by the seed, none that wait a minute for a deadline
        #[arg(long, value_name = "CELLS")]
        sample: Option<usize>,
        /// Leave the real containers out
        #[arg(long)]
        without_docker: bool,
        /// Write the matrix as Markdown [default: matrix.md in the run's folder]
        #[arg(long, value_name = "FILE")]
        markdown: Option<PathBuf>,
    },
    /// A bay's authorities are replaced while its owner is killed in each phase; clients are served by the old or the new one, as the phase promises
    Authorities {
        /// The test build [default: jeroboam-faulty beside this one, or in $CARGO_TARGET_DIR/debug]
        #[arg(long, value_name = "FILE")]
        faulty: Option<PathBuf>,
        /// Rotations for each phase
        #[arg(long, default_value_t = 3)]
        runs: u64,
    },
    /// Clusters as stacks of a scripted cloud are made, resized by named nodes, upgraded, healed and deleted while their owners die
    Stacks {
        /// Clusters
        #[arg(long, default_value_t = 12)]
        clusters: usize,
        /// kill -9 of the owner of most in each phase
        #[arg(long, default_value_t = 3)]
        kills: u64,
    },
    /// What bays that stand still cost their backends: calls per minute and bay, for each backend, and by one member only
    Calls {
        /// Bays of each kind
        #[arg(long, default_value_t = 20)]
        bays: usize,
        /// How long calls are counted; members open what they listen to anew every five minutes
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(2..=60))]
        minutes: u64,
    },
    /// Secrets are planted in the lives of many bays, read while the members' key is replaced, and looked for in all that members have written
    Secrets {
        /// Bays
        #[arg(long, default_value_t = 100)]
        bays: usize,
    },
    /// Requests that schemathesis makes up from the document of the API, as three roles, against all members
    Fuzz {
        /// Requests at least
        #[arg(long, default_value_t = 100_000)]
        requests: u64,
        /// The program; `scripts/fuzz.sh` installs one
        #[arg(long, value_name = "FILE")]
        schemathesis: PathBuf,
    },
    /// Pods, services and controllers on a real Kubernetes while owners die, a node is lost and the API server dies; needs scripts/kubernetes.sh up
    Kubernetes {
        /// kill -9 of the bay's owner in each phase
        #[arg(long, default_value_t = 3)]
        kills: u64,
        /// The kubeconfig that the script has written
        #[arg(long, env = "JEROBOAM_TEST_KUBERNETES", value_name = "FILE")]
        kubeconfig: PathBuf,
        /// What ends and starts parts of the server
        #[arg(long, default_value = "scripts/kubernetes.sh", value_name = "FILE")]
        script: PathBuf,
    },
    /// A swarm of machines on this host, from two to three and back, with containers on each, while its owner and a machine die
    Swarm {
        /// The image of the machines; `scripts/swarm-node.sh` makes it
        #[arg(long, default_value = "jeroboam/swarm-node:1", value_name = "IMAGE")]
        machines: String,
    },
    /// A Kubernetes of machines on this host: pods, another authority, another size, while its owner is killed
    Local {
        /// The image of the machines; `scripts/kubernetes-node.sh` makes it
        #[arg(long, default_value = "jeroboam/kubernetes-node:1", value_name = "IMAGE")]
        machines: String,
    },
    /// Bays on a real OpenStack: the doctor, two projects and what is the other's, bays that cannot be made, lives whose owners die; needs scripts/openstack.sh up
    Cloud {
        /// Only this part; may be repeated
        #[arg(long, value_parser = cloud::names())]
        only: Vec<String>,
        /// Lives of a bay; up to as many again, until its owner was killed at work four times for each
        #[arg(long, default_value_t = 5)]
        lives: u64,
    },
    /// Seeded, overlapping network, disk, clock and process faults, with each member in its own network namespace; needs root
    Faults(faults::SeededPlan),
    /// Scripted scenarios of data loss, full disks, false health and slow failover, on the same testbed; needs root
    Scenarios(faults::ScenarioPlan),
    /// One run of `faults` or `scenarios`, inside its namespaces
    #[command(name = faults::Job::SUBCOMMAND, hide = true)]
    SandboxedRun {
        /// The job as JSON
        job: String,
    },
    /// A short sample of failover, durability, linearizable, membership, race, churn, balancer, pairs, clients, rolling, containers, volumes
    Quick {
        /// Only this sample; may be repeated
        #[arg(long, value_parser = quick::SAMPLES)]
        only: Vec<String>,
        /// Leave the containers out
        #[arg(long)]
        without_docker: bool,
    },
    /// Judge a recorded history of registers (history.jsonl) again
    Judge {
        /// The file
        file: PathBuf,
    },
}

impl Campaign {
    fn uses_testbed(&self) -> bool {
        matches!(self, Self::Faults(_) | Self::Scenarios(_))
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    if cli.campaign.uses_testbed()
        && let Some(reason) = sandbox::missing_prerequisite().await
    {
        println!("SKIPPED: the fault testbed cannot run here: {reason}");
        return SKIPPED.into();
    }
    match run(cli).await {
        Ok(verdict) => verdict.into(),
        Err(error) => {
            eprintln!("chaos: {error}\nverdict: unknown");
            Verdict::Unknown.into()
        }
    }
}

async fn run(cli: Cli) -> Result<Verdict, Error> {
    if let Campaign::Judge { file } = &cli.campaign {
        let mut summary = Summary::default();
        linearizable::judge(&history::load(file)?, &mut summary);
        println!("{summary}");
        return Ok(summary.verdict());
    }
    if let Campaign::SandboxedRun { job } = &cli.campaign {
        let job: faults::Job = serde_json::from_str(job).map_err(|error| Error::Setup(format!("cannot read the job: {error}")))?;
        return job.execute().await;
    }
    let seed = cli.seed.unwrap_or_else(Chance::fresh_seed);
    let binary = cli.bin.clone().map_or_else(|| find("jeroboam"), Ok)?;
    let folder = folder(&cli)?;
    room(&folder)?;
    eprintln!("chaos: seed {seed}, folder {}", folder.display());
    let options = options(&cli, binary, seed, &folder);
    let mut summary = Summary::default();
    let result = tokio::select! {
        result = campaign(&cli.campaign, &options) => result,
        () = told_to_end() => Err(Error::Setup("told to end".to_owned())),
    };
    summary.add("chaos", result);
    println!("{summary}");
    let verdict = summary.verdict();
    if cli.campaign.uses_testbed() {
        // The reports stay. The directories of the runs that passed are removed already.
        return Ok(verdict);
    }
    if verdict == Verdict::True && !cli.keep {
        std::fs::remove_dir_all(&folder).map_err(Error::file("remove", &folder))?;
    } else {
        eprintln!("chaos: histories and logs are in {}; again: chaos --seed {seed} …", folder.display());
    }
    Ok(verdict)
}

/// Resolves on SIGINT or SIGTERM: the members must not outlive the harness.
async fn told_to_end() {
    let Ok(mut terminate) = signal(SignalKind::terminate()) else { return std::future::pending().await };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
}

async fn campaign(campaign: &Campaign, options: &Options) -> Result<Summary, Error> {
    match campaign {
        Campaign::Failover { runs, rate, only } => {
            let calm = Duration::from_millis(1500);
            failover::run(options, &failover::Plan { runs: *runs, rate: *rate, only: only.clone(), calm }).await
        }
        Campaign::Durability { rounds, rate, power_loss } => {
            durability::run(options, durability::Plan { rounds: *rounds, rate: *rate, power_loss: *power_loss }).await
        }
        Campaign::Linearizable { ops, clients, faults } => {
            let plan = linearizable::Plan { operations: *ops, clients: *clients, faults: *faults };
            linearizable::run(options, plan).await
        }
        Campaign::Membership { rate } => membership::run(options, membership::Plan { rate: *rate, short: false }).await,
        Campaign::Containers { kills, clients } => containers::run(options, containers::Plan { kills: *kills, clients: *clients }).await,
        Campaign::Volumes { kills } => volumes::run(options, volumes::Plan { kills: *kills }).await,
        Campaign::Race { runs } => race::run(options, race::Plan { runs: *runs, rounds: runs.div_ceil(4) }).await,
        Campaign::Churn { changes, bays, clients } => {
            churn::run(options, churn::Plan { changes: *changes, bays: *bays, clients: *clients, stale: 100, short: false }).await
        }
        Campaign::Rolling { rounds, bays, clients } => {
            rolling::run(options, rolling::Plan { rounds: *rounds, bays: *bays, clients: *clients, short: false }).await
        }
        Campaign::Upgrade { previous } => upgrade::run(options, previous).await,
        Campaign::Hang { bays, rounds } => hang::run(options, hang::Plan { bays: *bays, rounds: *rounds }).await,
        Campaign::Storm { bays, rate, rounds, spell } => {
            storm::run(options, storm::Plan { bays: *bays, rate: *rate, rounds: *rounds, spell: Duration::from_secs(*spell) }).await
        }
        Campaign::Scale { bays, only } => {
            let shapes = if only.is_empty() { scale::SHAPES.to_vec() } else { only.clone() };
            scale::run(options, &scale::Plan { bays: *bays, shapes }).await
        }
        Campaign::Balancer { kills, pause, clients } => {
            let plan = balancer::Plan { kills: *kills, pause: Duration::from_secs(*pause), clients: *clients };
            balancer::run(options, plan).await
        }
        Campaign::Pairs { pairs, kills, clients } => {
            let plan = pairs::Plan { pairs: *pairs, kills: *kills, pause: Duration::from_secs(8), clients: *clients };
            pairs::run(options, plan).await
        }
        Campaign::Clients { only, together } => {
            let plan = clients::Plan { only: only.clone(), pause: Duration::from_secs(20), together: *together };
            clients::run(options, &clients::Ground::find().map_err(Error::Setup)?, &plan).await
        }
        Campaign::Matrix { .. } => matrix::run(options, crash_matrix(campaign)?).await,
        Campaign::Authorities { faulty, runs } => {
            authorities::run(options, &authorities::Plan { binary: test_build(faulty.as_deref())?, runs: *runs }).await
        }
        Campaign::Stacks { clusters, kills } => stacks::run(options, stacks::Plan { clusters: *clusters, kills: *kills }).await,
        Campaign::Calls { bays, minutes } => calls::run(options, calls::Plan { bays: *bays, minutes: *minutes }).await,
        Campaign::Secrets { bays } => secrets::run(options, secrets::Plan { bays: *bays }).await,
        Campaign::Fuzz { requests, schemathesis } => {
            fuzz::run(options, &fuzz::Plan { requests: *requests, schemathesis: schemathesis.clone() }).await
        }
        Campaign::Kubernetes { kills, kubeconfig, script } => {
            let plan = kubernetes::Plan { kills: *kills, kubeconfig: kubeconfig.clone(), script: script.clone() };
            kubernetes::run(options, &plan).await
        }
        Campaign::Swarm { machines } => swarm::run(options, &swarm::Plan { machines: machines.clone() }).await,
        Campaign::Local { machines } => local::run(options, machines).await,
        Campaign::Cloud { only, lives } => {
            cloud::run(options, &cloud::Ground::find().map_err(Error::Setup)?, &cloud::Plan { only: only.clone(), lives: *lives }).await
        }
        Campaign::Faults(plan) => faults::run_seeds(options, plan).await,
        Campaign::Scenarios(plan) => faults::run_scenarios(options, plan).await,
        Campaign::SandboxedRun { .. } => Err(Error::Setup("a sandboxed run is not a campaign".to_owned())),
        Campaign::Quick { only, without_docker } => Ok(quick::run(options, only, *without_docker).await),
        Campaign::Judge { file } => Err(Error::Setup(format!("{} is judged without a cluster", file.display()))),
    }
}

/// The member with fault points.
fn test_build(named: Option<&Path>) -> Result<PathBuf, Error> {
    named.map_or_else(|| find("jeroboam-faulty"), |path| Ok(path.to_owned()))
}

fn crash_matrix(campaign: &Campaign) -> Result<matrix::Plan, Error> {
    let Campaign::Matrix { faulty, runs, parallel, only, faults, sample, without_docker, markdown } = campaign else {
        return Err(Error::Setup("not the matrix".to_owned()));
    };
    Ok(matrix::Plan {
        binary: test_build(faulty.as_deref())?,
        runs: *runs,
        parallel: *parallel,
        only: only.clone(),
        faults: faults.clone(),
        sample: *sample,
        docker: !without_docker,
        markdown: markdown.clone(),
    })
}

fn options(cli: &Cli, binary: PathBuf, seed: u64, folder: &Path) -> Options {
    let tuning: BTreeMap<String, String> = cli.set.iter().cloned().collect();
    let (targets, image) = (!cli.no_targets, cli.image.clone());
    Options { binary, seed, folder: folder.to_owned(), tuning, targets, keep: cli.keep, image, token: None }
}

/// A full disk in the middle of a campaign would read like a fault of the members.
fn room(folder: &Path) -> Result<(), Error> {
    let disk = statvfs(folder).map_err(|errno| Error::file("look at the disk of", folder)(errno.into()))?;
    let free = disk.blocks_available().saturating_mul(disk.fragment_size());
    if free < ROOM {
        let (folder, free, wanted) = (folder.display(), free >> 20, ROOM >> 20);
        return Err(Error::Setup(format!(
            "the disk of {folder} has {free} MiB free, a campaign needs {wanted}: free some, or name another with --folder"
        )));
    }
    Ok(())
}

fn folder(cli: &Cli) -> Result<PathBuf, Error> {
    if let Some(folder) = &cli.folder {
        std::fs::create_dir_all(folder).map_err(Error::file("make", folder))?;
        // Absolute, because `ip` takes a relative path for the name of a network namespace.
        return std::path::absolute(folder).map_err(Error::file("resolve", folder));
    }
    // Short: the members' control sockets lie below it, and the system allows them 107 bytes.
    let made = tempfile::Builder::new().prefix("chaos-").tempdir();
    made.map(tempfile::TempDir::keep).map_err(Error::file("make", std::env::temp_dir()))
}

fn find(name: &str) -> Result<PathBuf, Error> {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(name));
    let target = std::env::var_os("CARGO_TARGET_DIR").map(|target| PathBuf::from(target).join("debug").join(name));
    [beside, target]
        .into_iter()
        .flatten()
        .find(|path| path.is_file())
        .ok_or_else(|| Error::Setup(format!("no binary {name}; build it, or say where it is (see --help)")))
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
