//! The operator's part when a majority has lost data: wait for the product to say so, then run
//! `jeroboam recover`.
//!
//! The operator acts only after a fault on a majority. After any other, a group that asks for `recover` fails
//! the liveness check.

use std::{ops::Range, time::Duration};

use futures::future::join_all;

use super::run::FaultRun;
use crate::{
    Error,
    check::health::{PermittedLoss, Reason},
    cluster::Joins,
    rest::Endpoint,
};

/// The operator gives a group with stopped members this long to elect a leader without them.
const PATIENCE: Duration = Duration::from_secs(4);

/// What the harness knows about a data fault on a majority.
#[derive(Clone, Debug)]
pub(super) struct MajorityFault {
    pub(super) victims: Vec<String>,
    /// The times at which acknowledged writes reached only the victims.
    pub(super) unreplicated: Range<u64>,
    /// The time from which the victims could acknowledge writes that conflict with the survivors' logs.
    pub(super) diverges_from: Option<u64>,
}

/// Returns the product's announcement that the group cannot go on by itself, once every running member makes
/// it.
///
/// `stopped` members have refused to start, and no member has served for `outage`.
pub(super) async fn announcement(
    run: &FaultRun,
    running: &[Endpoint],
    stopped: &[String],
    outage: Duration,
) -> Option<String> {
    let console = run.harness.cluster.console();
    let statuses = join_all(running.iter().map(|member| console.status(&member.name))).await;
    if let Some(alarms) = statuses.iter().map(|status| status.recovery_alarm()).collect::<Option<Vec<_>>>() {
        return alarms.first().map(|alarm| format!("alarm: {alarm}"));
    }
    let lost_quorum = !stopped.is_empty()
        && outage >= PATIENCE
        && statuses.iter().all(|status| status.health() == "cannot write");
    lost_quorum.then(|| format!("{} cannot start, and the others cannot write", stopped.join(" and ")))
}

/// Follows the manual: recovers the copy with a conflict, or else the longest log, and joins new members.
pub(super) async fn recover(
    run: &mut FaultRun,
    fault: &MajorityFault,
    announcement: &str,
) -> Result<(), Error> {
    let cluster = &mut run.harness.cluster;
    cluster.kill_all().await?;
    let names = cluster.names();
    let lengths = join_all(names.iter().map(|name| cluster.last_entry(name))).await;
    let copies =
        names.iter().zip(lengths).filter_map(|(name, last)| Some((cluster.has_conflict(name), last?, name)));
    let (conflict, (_, last_index), chosen) =
        copies.max().ok_or_else(|| Error::Setup("`recover` can read no data directory".to_owned()))?;

    // The last entries of a lagging survivor were never committed, so their indexes say nothing about the
    // victims' writes.
    let now = run.now();
    let kept_index = if fault.victims.contains(chosen) { last_index } else { 0 };
    let accepted = |acknowledged, kept_index| PermittedLoss {
        reason: Reason::Accepted,
        acknowledged,
        kept_index,
        from: now,
    };
    run.permitted_losses.push(accepted(fault.unreplicated.clone(), kept_index));
    run.permitted_losses
        .extend(fault.diverges_from.filter(|_| conflict).map(|since| accepted(since..now, 0)));
    run.summary.note(format!(
        "the operator recovered {chosen} with entries up to {last_index} after this announcement: \
         {announcement}"
    ));
    run.harness.cluster.recover(chosen).await?;
    for _ in 1..names.len() {
        run.add_member(Joins::AsVoter, 0).await?;
    }
    Ok(())
}
