//! Scripted scenarios: each reproduces one known failure on three members with the product's default settings.
//!
//! Every scenario ends with the same checks: all members serve again, no create is lost or doubled, and the digests are equal.

mod data_loss;
mod failover;
mod full_disk;
mod health;

use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::run::{FaultRun, RunSettings};
use crate::{
    Error,
    check::coverage::Coverage,
    history::{Draft, Kind, Recorder, Value, Verb},
    nemesis::spec::FaultSpec,
    rest::{Answer, Attempt, Endpoint, baymodel},
    testbed::Storage,
    workload::creates,
};

/// The scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Scenario {
    /// Member 1 loses its data and restarts with --bootstrap
    WipedBootstrap,
    /// The same while it cannot reach the other members
    WipedBootstrapIsolated,
    /// A flipped length bit hides acknowledged entries in the log of the only member that can be elected
    WalBitFlip,
    /// A follower restarts from an older copy of its data directory
    OlderCopy,
    /// All disks fill up, and get space again
    FullDisk,
    /// A follower, then the leader, is cut off from the others
    IsolatedMember,
    /// A follower, then the leader, is the only survivor
    LostQuorum,
    /// The shipped HAProxy configuration routes around a member that is cut off
    BalancerPartition,
    /// Failover without added delay; the median must be at most 0.55 s
    FailoverLocal,
    /// Failover at 40 ms one-way delay
    #[value(name = "failover-40ms")]
    Failover40Ms,
    /// Failover at 100 ms one-way delay
    #[value(name = "failover-100ms")]
    Failover100Ms,
    /// Failover with fsyncs of 200 ms
    FailoverSlowFsync,
}

impl Scenario {
    pub(super) fn settings(self) -> RunSettings {
        RunSettings { members: 3, storage: if self == Self::FullDisk { Storage::PrivateDisk } else { Storage::Shared }, tuning: Vec::new() }
    }

    pub(super) async fn run(self, run: &mut FaultRun) -> Result<(), Error> {
        let millis = Duration::from_millis;
        match self {
            Self::WipedBootstrap => data_loss::wiped_bootstrap(run, false).await,
            Self::WipedBootstrapIsolated => data_loss::wiped_bootstrap(run, true).await,
            Self::WalBitFlip => data_loss::wal_bit_flip(run).await,
            Self::OlderCopy => data_loss::older_copy(run).await,
            Self::FullDisk => full_disk::fill_and_release(run).await,
            Self::IsolatedMember => health::minority(run, health::Cause::Partition).await,
            Self::LostQuorum => health::minority(run, health::Cause::OthersKilled).await,
            Self::BalancerPartition => health::balancer(run).await,
            Self::FailoverLocal => failover::measure(run, None).await,
            Self::Failover40Ms => failover::measure(run, Some(FaultSpec::Delay(millis(40)))).await,
            Self::Failover100Ms => failover::measure(run, Some(FaultSpec::Delay(millis(100)))).await,
            Self::FailoverSlowFsync => failover::measure(run, Some(FaultSpec::SlowDisk(millis(200)))).await,
        }?;
        let recovered = run.recover().await?;
        run.check_creates(recovered, &[]).await?;
        run.check_members(recovered).await?;
        let faults = run.injector.faults();
        let installed = faults.iter().filter(|fault| fault.evidence.is_some()).count() as u64;
        run.summary.coverage("faults", Coverage::default().with("faults installed", installed, faults.len().max(1) as u64));
        Ok(())
    }
}

/// Sends one recorded create to one endpoint, without retries. Returns the outcome and its latency.
async fn create_once(recorder: &Recorder, endpoint: &Endpoint, name: &str, limit: Duration) -> (Attempt, Duration) {
    let begin = Draft::new(Kind::Invoke, recorder.process(), Verb::Create, Value::Text(name.into()));
    recorder.record(begin.clone());
    let started = Instant::now();
    let attempt = endpoint.send(&baymodel::create(name, 0, name.to_owned()), limit).await;
    let answer = match &attempt {
        Attempt::Answered(reply) if reply.status < 300 => Answer::Done(reply.clone()),
        Attempt::Answered(reply) if reply.status < 500 => Answer::Refused(reply.clone()),
        other => Answer::Unknown(describe(other)),
    };
    recorder.record(creates::completed(begin, answer));
    (attempt, started.elapsed())
}

/// The HTTP status of a response.
fn status(attempt: &Attempt) -> Option<u16> {
    if let Attempt::Answered(reply) = attempt { Some(reply.status) } else { None }
}

fn succeeded(attempt: &Attempt) -> bool {
    status(attempt).is_some_and(|status| status < 300)
}

fn describe(attempt: &Attempt) -> String {
    match attempt {
        Attempt::Answered(reply) => format!("{} {}", reply.status, reply.body.to_string().chars().take(300).collect::<String>()),
        Attempt::Unreachable(reason) | Attempt::Lost(reason) => format!("no response ({reason})"),
    }
}
