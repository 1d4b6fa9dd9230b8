//! `chaos`: injects faults into real members and checks what their clients observed.
//!
//! Exit status: 0 if the verdict is true, 1 if it is false, 2 if it is unknown (too little coverage, or a
//! harness error), and 77 if this machine cannot run the testbed.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Parser, Subcommand};
use jepsen::{
    Error, RandomSource, Verdict,
    chaos::{
        Options, authorities, balancer, calls, churn, clients, cloud, containers, durability, failover,
        faults, find_binary, fuzz, hang, kubernetes, linearizable, local, matrix, membership, pairs,
        procedures, quick, race, rolling, scale, secrets, stacks, storm, swarm, upgrade, volumes,
    },
    history,
    report::Summary,
    testbed::{free_bytes, sandbox},
};
use tokio::signal::unix::{SignalKind, signal};

/// Free disk space that a campaign requires, in bytes. A full campaign writes up to half of it as logs, data
/// and histories.
const ROOM: u64 = 4 << 30;
/// The exit status that the task runner counts as a skipped step.
const SKIPPED: u8 = 77;

/// Injects faults into real Jeroboam members and checks what their clients observed.
///
/// Exit status: 0 verdict true, 1 false, 2 unknown, 77 skipped. Histories and logs are kept unless the
/// verdict is true.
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
    Failover(failover::Plan),
    /// Kill all members right after a log purge; no acknowledged write may be lost
    Durability(durability::Plan),
    /// Check that reads, writes and conditional updates stay linearizable while members are killed
    Linearizable(linearizable::Plan),
    /// Change the membership under write load: 3 to 5 to 3 voters, learners, a removed leader, a wiped and a
    /// lagging member
    Membership(membership::Plan),
    /// Follow each procedure of the operator's manual, and kill a member, the leader, all members or the
    /// command at each step
    Procedures(procedures::Plan),
    /// Kill a bay's owner at random points of the container lifecycle; compare the API with Docker
    Containers(containers::Plan),
    /// Check that volume data survives a kill of the bay's owner and the takeover
    Volumes(volumes::Plan),
    /// Kill the busiest owner and the leader during concurrent creates; race creates against a quota
    Race(race::Plan),
    /// Kill, pause, drain and rebalance owners while bays and containers are created and deleted; check the
    /// backend's journal
    Churn(churn::Plan),
    /// Drain and restart each member in turn under load; no operation may fail, repeat or stall
    Rolling(rolling::Plan),
    /// A rolling upgrade from the previous release, a rollback, a second upgrade and its finalization, under
    /// load
    Upgrade {
        /// The binary of the previous release; `cargo xtask build-previous` builds it
        #[arg(long, value_name = "FILE")]
        previous: PathBuf,
    },
    /// Make backend calls hang for one bay in twenty; the other bays must not slow down
    Hang(hang::Plan),
    /// Change bay health at ten times the baseline rate; commit latency may at most double, and no election
    /// may occur
    Storm(storm::Plan),
    /// Measure many bays on 1, 3, 5 and 3+2 members: create rate, polls, memory, CPU time, lists and takeover
    /// time
    Scale(scale::Plan),
    /// Run clients without retries behind the shipped HAProxy configuration while members are killed
    Balancer(balancer::Plan),
    /// Check read-after-write consistency across members, writing through HAProxy while leaders are killed
    Pairs(pairs::Plan),
    /// Run published Magnum clients (2015 onward) behind HAProxy with a real Keystone, killing a member every
    /// 20 s
    Clients(clients::Plan),
    /// Run the crash matrix: every fault point of the test build with panic, kill -9, SIGSTOP for two leases,
    /// and a lost reply
    Matrix(matrix::Plan),
    /// Rotate a bay's CAs, killing its owner in each phase; the old CA must sign until the rotation succeeds,
    /// the new CA afterwards
    Authorities(authorities::Plan),
    /// Create, resize, upgrade, heal and delete clusters on a scripted Heat while their owners are killed
    Stacks(stacks::Plan),
    /// Count backend calls per idle bay and minute for each backend, and check that only the owner calls
    Calls(calls::Plan),
    /// Plant secrets in many bays, read them during a master key rotation, and search all member files for
    /// plaintext
    Secrets(secrets::Plan),
    /// Fuzz all members as three roles, with requests that schemathesis generates from the OpenAPI document
    Fuzz(fuzz::Plan),
    /// Run pods, services and controllers on a real Kubernetes while owners, a node and the API server fail;
    /// needs cargo xtask kubernetes up
    Kubernetes(kubernetes::Plan),
    /// Scale a local Swarm from two nodes to three and back, with containers on each, while its owner and a
    /// node are killed
    Swarm(swarm::Plan),
    /// Run pods, rotate the CA and resize a local Kubernetes while its owner is killed
    Local {
        /// The node image; `cargo xtask node-image kubernetes` builds it
        #[arg(long, default_value = "jeroboam/kubernetes-node:1", value_name = "IMAGE")]
        machines: String,
    },
    /// Test on a real OpenStack: doctor, project isolation, failing creates, and lifecycles under kills;
    /// needs cargo xtask openstack up
    Cloud(cloud::Plan),
    /// Seeded, overlapping network, disk, clock and process faults, with each member in its own network
    /// namespace; needs root
    Faults(faults::SeededPlan),
    /// Scripted scenarios of data loss, full disks, false health and slow failover, on the same testbed;
    /// needs root
    Scenarios(faults::ScenarioPlan),
    /// One run of `faults` or `scenarios`, inside its namespaces
    #[command(name = faults::Job::SUBCOMMAND, hide = true)]
    SandboxedRun {
        /// The job as JSON
        job: String,
    },
    /// A short sample of failover, durability, linearizable, membership, race, churn, balancer, pairs,
    /// clients, rolling, containers, volumes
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

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    let uses_testbed = matches!(cli.campaign, Campaign::Faults(_) | Campaign::Scenarios(_));
    if uses_testbed && let Some(reason) = sandbox::missing_prerequisite().await {
        println!("SKIPPED: the fault testbed cannot run here: {reason}");
        return SKIPPED.into();
    }
    match run(cli, uses_testbed).await {
        Ok(verdict) => verdict.into(),
        Err(error) => {
            eprintln!("chaos: {error}\nverdict: unknown");
            Verdict::Unknown.into()
        }
    }
}

async fn run(cli: Cli, uses_testbed: bool) -> Result<Verdict, Error> {
    if let Campaign::Judge { file } = &cli.campaign {
        let mut summary = Summary::default();
        linearizable::judge(&history::load(file)?, &mut summary);
        println!("{summary}");
        return Ok(summary.verdict());
    }
    if let Campaign::SandboxedRun { job } = &cli.campaign {
        let job: faults::Job = serde_json::from_str(job)
            .map_err(|error| Error::Setup(format!("cannot read the job: {error}")))?;
        return job.execute().await;
    }
    let seed = cli.seed.unwrap_or_else(RandomSource::fresh_seed);
    let binary = find_binary(cli.bin.as_deref(), "jeroboam")?;
    let directory = directory(&cli)?;
    room(&directory)?;
    eprintln!("chaos: seed {seed}, directory {}", directory.display());
    let tuning = cli.set.into_iter().collect();
    let targets = !cli.no_targets;
    let options = Options {
        binary,
        seed,
        directory: directory.clone(),
        tuning,
        targets,
        keep: cli.keep,
        image: cli.image,
        token: None,
        backpressure: None,
    };
    let mut summary = Summary::default();
    let result = tokio::select! {
        result = campaign(&cli.campaign, &options) => result,
        () = shutdown_signal() => Err(Error::Setup("interrupted by a signal".to_owned())),
    };
    summary.add("chaos", result);
    println!("{summary}");
    let verdict = summary.verdict();
    if uses_testbed {
        // The reports stay. The directories of the runs that passed are removed already.
        return Ok(verdict);
    }
    if verdict == Verdict::True && !cli.keep {
        std::fs::remove_dir_all(&directory).map_err(Error::file("remove", &directory))?;
    } else {
        eprintln!(
            "chaos: histories and logs are in {}; repeat with: chaos --seed {seed} …",
            directory.display()
        );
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
        Campaign::Failover(plan) => failover::run(options, plan).await,
        Campaign::Durability(plan) => durability::run(options, *plan).await,
        Campaign::Linearizable(plan) => linearizable::run(options, *plan).await,
        Campaign::Membership(plan) => membership::run(options, *plan).await,
        Campaign::Procedures(plan) => procedures::run(options, plan).await,
        Campaign::Containers(plan) => containers::run(options, *plan).await,
        Campaign::Volumes(plan) => volumes::run(options, *plan).await,
        Campaign::Race(plan) => race::run(options, *plan).await,
        Campaign::Churn(plan) => churn::run(options, *plan).await,
        Campaign::Rolling(plan) => rolling::run(options, *plan).await,
        Campaign::Hang(plan) => hang::run(options, *plan).await,
        Campaign::Storm(plan) => storm::run(options, *plan).await,
        Campaign::Scale(plan) => scale::run(options, plan).await,
        Campaign::Balancer(plan) => balancer::run(options, *plan).await,
        Campaign::Pairs(plan) => pairs::run(options, *plan).await,
        Campaign::Matrix(plan) => matrix::run(options, plan).await,
        Campaign::Authorities(plan) => authorities::run(options, plan).await,
        Campaign::Stacks(plan) => stacks::run(options, *plan).await,
        Campaign::Calls(plan) => calls::run(options, *plan).await,
        Campaign::Secrets(plan) => secrets::run(options, *plan).await,
        Campaign::Fuzz(plan) => fuzz::run(options, plan).await,
        Campaign::Kubernetes(plan) => kubernetes::run(options, plan).await,
        Campaign::Swarm(plan) => swarm::run(options, plan).await,
        Campaign::Upgrade { previous } => upgrade::run(options, previous).await,
        Campaign::Clients(plan) => {
            clients::run(options, &clients::Prerequisites::find().map_err(Error::Setup)?, plan).await
        }
        Campaign::Local { machines } => local::run(options, machines).await,
        Campaign::Cloud(plan) => {
            cloud::run(options, &cloud::Prerequisites::find().map_err(Error::Setup)?, plan).await
        }
        Campaign::Faults(plan) => faults::run_seeds(options, plan).await,
        Campaign::Scenarios(plan) => faults::run_scenarios(options, plan).await,
        Campaign::SandboxedRun { .. } => Err(Error::Setup("a sandboxed run is not a campaign".to_owned())),
        Campaign::Quick { only, without_docker } => Ok(quick::run(options, only, *without_docker).await),
        Campaign::Judge { file } => {
            Err(Error::Setup(format!("{} is checked without starting members", file.display())))
        }
    }
}

/// A full disk in the middle of a campaign would read like a fault of the members.
fn room(directory: &Path) -> Result<(), Error> {
    let free = free_bytes(directory)?;
    if free < ROOM {
        let directory = directory.display();
        let free = free >> 20;
        let wanted = ROOM >> 20;
        return Err(Error::Setup(format!(
            "the disk of {directory} has {free} MiB free, but a campaign needs {wanted}; free some space, \
             or choose another directory with --folder"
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
    // Keep the path short: the members' control sockets are below it, and socket paths are limited to 107
    // bytes.
    let made = tempfile::Builder::new().prefix("chaos-").tempdir();
    made.map(tempfile::TempDir::keep).map_err(Error::file("create", std::env::temp_dir()))
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
