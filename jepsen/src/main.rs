//! `chaos`: injects faults into real members and checks what their clients observed.
//!
//! Exit status: 0 if the verdict is true, 1 if it is false, 2 if it is unknown (too little coverage, or a harness error), and 77 if this
//! machine cannot run the testbed.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use clap::{Parser, Subcommand};
use jepsen::{
    Error, RandomSource, Verdict,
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

/// Free disk space that a campaign requires, in bytes. A full campaign writes up to half of it as logs, data and histories.
const ROOM: u64 = 4 << 30;
/// The exit status that the task runner counts as a skipped step.
const SKIPPED: u8 = 77;

/// Injects faults into real Jeroboam members and checks what their clients observed.
///
/// Exit status: 0 verdict true, 1 false, 2 unknown, 77 skipped. Histories and logs are kept unless the verdict is true.
#[derive(Debug, Parser)]
#[command(name = "chaos", version)]
struct Cli {
    /// The jeroboam binary [default: next to this one, else $CARGO_TARGET_DIR/debug/jeroboam]
    #[arg(long, alias = "jeroboam", global = true, value_name = "FILE")]
    bin: Option<PathBuf>,
    /// The random seed [default: chosen at random and printed]
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// The directory for histories, logs and data [default: a new temporary directory]
    #[arg(long = "folder", global = true, value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Keep the directory even when the verdict is true
    #[arg(long, global = true)]
    keep: bool,
    /// Set a jeroboam config key, such as raft.heartbeat=100ms; may be repeated
    #[arg(long = "set", global = true, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// Report measurements without comparing them with their targets
    #[arg(long, global = true)]
    no_targets: bool,
    /// The container image; must be present in Docker
    #[arg(long, global = true, default_value = "jeroboam/busybox:1")]
    image: String,
    #[command(subcommand)]
    campaign: Campaign,
}

#[derive(Debug, Subcommand)]
enum Campaign {
    /// Kill, stop or pause leaders, followers and owners under write load; measure downtime and lost writes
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
    /// Kill all members right after a log purge; no acknowledged write may be lost
    Durability {
        /// Number of rounds
        #[arg(long, default_value_t = 10)]
        rounds: u64,
        /// Writes per second through all members
        #[arg(long, default_value_t = 200)]
        rate: u64,
        /// Also simulate a power loss, which discards unflushed writes (needs root and loop devices)
        #[arg(long)]
        power_loss: bool,
    },
    /// Check that reads, writes and conditional updates stay linearizable while members are killed
    Linearizable {
        /// Minimum number of operations
        #[arg(long, default_value_t = 100_000)]
        ops: u64,
        /// Clients, in groups of eight that share registers
        #[arg(long, default_value_t = 24)]
        clients: usize,
        /// Minimum number of faults
        #[arg(long, default_value_t = 12)]
        faults: u64,
    },
    /// Change the membership under write load: 3 to 5 to 3 voters, learners, a removed leader, a wiped and a lagging member
    Membership {
        /// Writes per second
        #[arg(long, default_value_t = 100)]
        rate: u64,
    },
    /// Kill a bay's owner at random points of the container lifecycle; compare the API with Docker
    Containers {
        /// Number of kills
        #[arg(long, default_value_t = 50)]
        kills: u64,
        /// Clients, each with one container at a time
        #[arg(long, default_value_t = 4)]
        clients: usize,
    },
    /// Check that volume data survives a kill of the bay's owner and the takeover
    Volumes {
        /// Number of kills
        #[arg(long, default_value_t = 10)]
        kills: u64,
    },
    /// Kill the busiest owner and the leader during concurrent creates; race creates against a quota
    Race {
        /// Runs per victim; the quota race runs a quarter as often
        #[arg(long, default_value_t = 20)]
        runs: u64,
    },
    /// Kill, pause, drain and rebalance owners while bays and containers are created and deleted; check the backend's journal
    Churn {
        /// Total number of owner changes; half of them run against a fencing backend
        #[arg(long, default_value_t = 2000)]
        changes: u64,
        /// Long-lived bays, each with a client that works on its containers
        #[arg(long, default_value_t = 60)]
        bays: usize,
        /// Clients that create and delete further bays
        #[arg(long, default_value_t = 6)]
        clients: usize,
    },
    /// Drain and restart each member in turn under load; no operation may fail, repeat or stall
    Rolling {
        /// Restarts per member
        #[arg(long, default_value_t = 2)]
        rounds: u64,
        /// Number of bays
        #[arg(long, default_value_t = 12)]
        bays: usize,
        /// Clients per bay, each with one container at a time
        #[arg(long, default_value_t = 2)]
        clients: usize,
    },
    /// A rolling upgrade from the previous release, a rollback, a second upgrade and its finalization, under load
    Upgrade {
        /// The binary of the previous release; `cargo xtask build-previous` builds it
        #[arg(long, value_name = "FILE")]
        previous: PathBuf,
    },
    /// Make backend calls hang for one bay in twenty; the other bays must not slow down
    Hang {
        /// Bays per wave
        #[arg(long, default_value_t = 1000)]
        bays: usize,
        /// Maximum number of rounds; each has two waves with hanging calls and two without
        #[arg(long, default_value_t = 8)]
        rounds: u64,
    },
    /// Change bay health at ten times the baseline rate; commit latency may at most double, and no election may occur
    Storm {
        /// Number of bays
        #[arg(long, default_value_t = 1000)]
        bays: usize,
        /// Writes per second through all members
        #[arg(long, default_value_t = 100)]
        rate: u64,
        /// Number of rounds; each has two calm periods and two storm periods
        #[arg(long, default_value_t = 3)]
        rounds: u64,
        /// Length of one period, in seconds
        #[arg(long, default_value_t = 20)]
        spell: u64,
    },
    /// Measure many bays on 1, 3, 5 and 3+2 members: create rate, polls, memory, CPU time, lists and takeover time
    Scale {
        /// Number of bays
        #[arg(long, default_value_t = 10_000)]
        bays: usize,
        /// Only this group size: voters, or voters+learners such as 3+2; may be repeated
        #[arg(long, value_name = "MEMBERS")]
        only: Vec<scale::Shape>,
    },
    /// Run clients without retries behind the shipped HAProxy configuration while members are killed
    Balancer {
        /// Number of kills
        #[arg(long, default_value_t = 20)]
        kills: u64,
        /// Seconds between kills
        #[arg(long, default_value_t = 20)]
        pause: u64,
        /// Number of clients
        #[arg(long, default_value_t = 8)]
        clients: usize,
    },
    /// Check read-after-write consistency across members, writing through HAProxy while leaders are killed
    Pairs {
        /// Minimum number of write-read pairs
        #[arg(long, default_value_t = 50_000)]
        pairs: u64,
        /// Minimum number of leader kills, one every 8 s
        #[arg(long, default_value_t = 20)]
        kills: u64,
        /// Number of clients
        #[arg(long, default_value_t = 16)]
        clients: usize,
    },
    /// Run published Magnum clients (2015 onward) behind HAProxy with a real Keystone, killing a member every 20 s
    Clients {
        /// Only this client; may be repeated
        #[arg(long, value_parser = clients::names())]
        only: Vec<String>,
        /// Clients to run concurrently
        #[arg(long, default_value_t = 3)]
        together: usize,
    },
    /// Run the crash matrix: every fault point of the test build with panic, kill -9, SIGSTOP for two leases, and a lost reply
    Matrix {
        /// The test build [default: jeroboam-faulty next to this one, or in $CARGO_TARGET_DIR/debug]
        #[arg(long, value_name = "FILE")]
        faulty: Option<PathBuf>,
        /// Runs of each point with each fault
        #[arg(long, default_value_t = 10)]
        runs: u64,
        /// Three-member Raft groups to run in parallel
        #[arg(long, default_value_t = 6)]
        parallel: usize,
        /// Only fault points with this prefix; may be repeated
        #[arg(long, value_name = "POINT")]
        only: Vec<String>,
        /// Only these faults
        #[arg(long, value_delimiter = ',', default_value = "panic,kill,stop,lost")]
        faults: Vec<matrix::cell::Fault>,
        /// Run only this many cells, chosen by the seed; excludes cells that wait a minute for a deadline
        #[arg(long, value_name = "CELLS")]
        sample: Option<usize>,
        /// Skip the cells that need real containers
        #[arg(long)]
        without_docker: bool,
        /// Write the matrix as Markdown [default: matrix.md in the run's directory]
        #[arg(long, value_name = "FILE")]
        markdown: Option<PathBuf>,
    },
    /// Rotate a bay's CAs, killing its owner in each phase; the old CA must sign until the rotation succeeds, the new CA afterwards
    Authorities {
        /// The test build [default: jeroboam-faulty next to this one, or in $CARGO_TARGET_DIR/debug]
        #[arg(long, value_name = "FILE")]
        faulty: Option<PathBuf>,
        /// Rotations per phase
        #[arg(long, default_value_t = 3)]
        runs: u64,
    },
    /// Create, resize, upgrade, heal and delete clusters on a scripted Heat while their owners are killed
    Stacks {
        /// Number of clusters
        #[arg(long, default_value_t = 12)]
        clusters: usize,
        /// Kills of the busiest owner per phase
        #[arg(long, default_value_t = 3)]
        kills: u64,
    },
    /// Count backend calls per idle bay and minute for each backend, and check that only the owner calls
    Calls {
        /// Bays of each kind
        #[arg(long, default_value_t = 20)]
        bays: usize,
        /// Minutes to count for; members reopen their watches every five minutes
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(2..=60))]
        minutes: u64,
    },
    /// Plant secrets in many bays, read them during a master key rotation, and search all member files for plaintext
    Secrets {
        /// Number of bays
        #[arg(long, default_value_t = 100)]
        bays: usize,
    },
    /// Fuzz all members as three roles, with requests that schemathesis generates from the OpenAPI document
    Fuzz {
        /// Minimum number of requests
        #[arg(long, default_value_t = 100_000)]
        requests: u64,
        /// The schemathesis executable; `cargo xtask fuzz` installs it
        #[arg(long, value_name = "FILE")]
        schemathesis: PathBuf,
    },
    /// Run pods, services and controllers on a real Kubernetes while owners, a node and the API server fail; needs cargo xtask kubernetes up
    Kubernetes {
        /// Kills of the bay's owner per phase
        #[arg(long, default_value_t = 3)]
        kills: u64,
        /// The kubeconfig of that Kubernetes
        #[arg(long, env = "JEROBOAM_TEST_KUBERNETES", value_name = "FILE")]
        kubeconfig: PathBuf,
        /// The task runner, which stops and starts Kubernetes components
        #[arg(long, env = "XTASK", value_name = "FILE")]
        xtask: PathBuf,
    },
    /// Scale a local Swarm from two nodes to three and back, with containers on each, while its owner and a node are killed
    Swarm {
        /// The node image; `cargo xtask node-image swarm` builds it
        #[arg(long, default_value = "jeroboam/swarm-node:1", value_name = "IMAGE")]
        machines: String,
    },
    /// Run pods, rotate the CA and resize a local Kubernetes while its owner is killed
    Local {
        /// The node image; `cargo xtask node-image kubernetes` builds it
        #[arg(long, default_value = "jeroboam/kubernetes-node:1", value_name = "IMAGE")]
        machines: String,
    },
    /// Test on a real OpenStack: doctor, project isolation, failing creates, and lifecycles under kills; needs cargo xtask openstack up
    Cloud {
        /// Only this part; may be repeated
        #[arg(long, value_parser = cloud::names())]
        only: Vec<String>,
        /// Bay lifecycles; up to twice as many run, until there were four mid-operation kills per requested lifecycle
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
        /// Skip the samples that need Docker
        #[arg(long)]
        without_docker: bool,
    },
    /// Check a recorded register history again
    Judge {
        /// The history.jsonl of a run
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
    let seed = cli.seed.unwrap_or_else(RandomSource::fresh_seed);
    let binary = cli.bin.clone().map_or_else(|| find("jeroboam"), Ok)?;
    let directory = directory(&cli)?;
    room(&directory)?;
    eprintln!("chaos: seed {seed}, directory {}", directory.display());
    let options = options(&cli, binary, seed, &directory);
    let mut summary = Summary::default();
    let result = tokio::select! {
        result = campaign(&cli.campaign, &options) => result,
        () = shutdown_signal() => Err(Error::Setup("interrupted by a signal".to_owned())),
    };
    summary.add("chaos", result);
    println!("{summary}");
    let verdict = summary.verdict();
    if cli.campaign.uses_testbed() {
        // The reports stay. The directories of the runs that passed are removed already.
        return Ok(verdict);
    }
    if verdict == Verdict::True && !cli.keep {
        std::fs::remove_dir_all(&directory).map_err(Error::file("remove", &directory))?;
    } else {
        eprintln!("chaos: histories and logs are in {}; repeat with: chaos --seed {seed} …", directory.display());
    }
    Ok(verdict)
}

/// Resolves on SIGINT or SIGTERM: the members must not outlive the harness.
async fn shutdown_signal() {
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
            clients::run(options, &clients::Prerequisites::find().map_err(Error::Setup)?, &plan).await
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
        Campaign::Kubernetes { kills, kubeconfig, xtask } => {
            let plan = kubernetes::Plan { kills: *kills, kubeconfig: kubeconfig.clone(), xtask: xtask.clone() };
            kubernetes::run(options, &plan).await
        }
        Campaign::Swarm { machines } => swarm::run(options, &swarm::Plan { machines: machines.clone() }).await,
        Campaign::Local { machines } => local::run(options, machines).await,
        Campaign::Cloud { only, lives } => {
            cloud::run(options, &cloud::Prerequisites::find().map_err(Error::Setup)?, &cloud::Plan { only: only.clone(), lives: *lives })
                .await
        }
        Campaign::Faults(plan) => faults::run_seeds(options, plan).await,
        Campaign::Scenarios(plan) => faults::run_scenarios(options, plan).await,
        Campaign::SandboxedRun { .. } => Err(Error::Setup("a sandboxed run is not a campaign".to_owned())),
        Campaign::Quick { only, without_docker } => Ok(quick::run(options, only, *without_docker).await),
        Campaign::Judge { file } => Err(Error::Setup(format!("{} is checked without starting members", file.display()))),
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

fn options(cli: &Cli, binary: PathBuf, seed: u64, directory: &Path) -> Options {
    let tuning: BTreeMap<String, String> = cli.set.iter().cloned().collect();
    let (targets, image) = (!cli.no_targets, cli.image.clone());
    Options { binary, seed, directory: directory.to_owned(), tuning, targets, keep: cli.keep, image, token: None }
}

/// A full disk in the middle of a campaign would read like a fault of the members.
fn room(directory: &Path) -> Result<(), Error> {
    let disk = statvfs(directory).map_err(|errno| Error::file("get the free space of", directory)(errno.into()))?;
    let free = disk.blocks_available().saturating_mul(disk.fragment_size());
    if free < ROOM {
        let (directory, free, wanted) = (directory.display(), free >> 20, ROOM >> 20);
        return Err(Error::Setup(format!(
            "the disk of {directory} has {free} MiB free, but a campaign needs {wanted}; free some space, or choose another directory with --folder"
        )));
    }
    Ok(())
}

fn directory(cli: &Cli) -> Result<PathBuf, Error> {
    if let Some(directory) = &cli.directory {
        std::fs::create_dir_all(directory).map_err(Error::file("create", directory))?;
        // Absolute, because `ip` takes a relative path for the name of a network namespace.
        return std::path::absolute(directory).map_err(Error::file("resolve", directory));
    }
    // Keep the path short: the members' control sockets are below it, and socket paths are limited to 107 bytes.
    let made = tempfile::Builder::new().prefix("chaos-").tempdir();
    made.map(tempfile::TempDir::keep).map_err(Error::file("create", std::env::temp_dir()))
}

fn find(name: &str) -> Result<PathBuf, Error> {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(name));
    let target = std::env::var_os("CARGO_TARGET_DIR").map(|target| PathBuf::from(target).join("debug").join(name));
    [beside, target]
        .into_iter()
        .flatten()
        .find(|path| path.is_file())
        .ok_or_else(|| Error::Setup(format!("binary {name} not found; build it, or pass its path (see --help)")))
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
