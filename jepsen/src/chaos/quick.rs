//! Short samples of some campaigns, for `make test` and `make test-full`.
//!
//! The samples run the same code with small counts and enforce all invariants. Measurements are shown but not
//! compared with their targets, because three runs on a busy machine give no reliable median. For the same
//! reason, their writes slow down if the machine cannot keep up.

use std::time::Duration;

use super::{
    Options, balancer, churn, clients, containers, durability, failover, linearizable, membership, pairs,
    race, rolling, volumes,
};
use crate::{Error, report::Summary};

/// So few that a quarter of a core serves them within the shortest time limit of an attempt.
const BACKPRESSURE: usize = 12;

/// The names of the samples, in the order in which they run.
pub const SAMPLES: [&str; 14] = [
    "kill-leader",
    "term-leader",
    "durability",
    "power-loss",
    "linearizable",
    "membership",
    "race",
    "churn",
    "balancer",
    "pairs",
    "clients",
    "rolling",
    "containers",
    "volumes",
];

/// Runs the samples named in `only`, or all; `without_docker` skips those with real containers.
pub async fn run(options: &Options, only: &[String], without_docker: bool) -> Summary {
    let options = Options { targets: false, backpressure: Some(BACKPRESSURE), ..options.clone() };
    let mut summary = Summary::default();
    for name in SAMPLES.into_iter().filter(|name| only.is_empty() || only.iter().any(|wanted| wanted == name))
    {
        let result = match name {
            "containers" | "volumes" if without_docker => Ok(skipped(name, "--without-docker")),
            _ => sample(&options, name).await,
        };
        summary.add(name, result);
    }
    summary
}

async fn sample(options: &Options, name: &str) -> Result<Summary, Error> {
    let failover =
        |runs| failover::Plan { runs, rate: 100, only: vec![name.to_owned()], calm: Duration::from_secs(1) };
    let durability = |power_loss| durability::Plan { rounds: 2, rate: 200, power_loss };
    let pause = Duration::from_secs(6);
    match name {
        "kill-leader" => failover::run(options, &failover(3)).await,
        "term-leader" => failover::run(options, &failover(2)).await,
        "durability" => durability::run(options, durability(false)).await,
        "power-loss" => match durability::run(options, durability(true)).await {
            Err(Error::Setup(reason)) => Ok(skipped(name, &reason)),
            result => result,
        },
        "linearizable" => {
            linearizable::run(options, linearizable::Plan { operations: 5_000, clients: 16, faults: 4 }).await
        }
        "membership" => membership::run(options, membership::Plan { rate: 100, short: true }).await,
        "race" => race::run(options, race::Plan { runs: 1 }).await,
        "churn" => {
            churn::run(options, churn::Plan { changes: 80, bays: 60, clients: 3, stale: 1, short: true })
                .await
        }
        "balancer" => balancer::run(options, balancer::Plan { kills: 2, pause, clients: 4 }).await,
        "pairs" => pairs::run(options, pairs::Plan { pairs: 2_000, kills: 2, pause, clients: 8 }).await,
        "clients" => published_clients(options).await,
        "rolling" => {
            rolling::run(options, rolling::Plan { rounds: 1, bays: 6, clients: 2, short: true }).await
        }
        "containers" => containers::run(options, containers::Plan { kills: 2, clients: 3 }).await,
        "volumes" => volumes::run(options, volumes::Plan { kills: 1 }).await,
        _ => Err(Error::Setup(format!("unknown sample {name}"))),
    }
}

async fn published_clients(options: &Options) -> Result<Summary, Error> {
    let only = vec!["magnum-2.17.0".to_owned(), "openstack-5.0.0".to_owned()];
    match clients::Prerequisites::find() {
        Ok(prerequisites) => {
            clients::run(
                options,
                &prerequisites,
                &clients::Plan { only, pause: Duration::from_secs(10), together: 2 },
            )
            .await
        }
        Err(missing) => Ok(skipped("clients", &missing)),
    }
}

/// The test scripts count and show the lines that contain `SKIPPED`.
fn skipped(name: &str, reason: &str) -> Summary {
    let mut summary = Summary::default();
    summary.note(format!("SKIPPED: the chaos sample {name}: {reason}"));
    summary
}
