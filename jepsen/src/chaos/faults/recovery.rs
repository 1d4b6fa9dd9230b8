//! The operator's part after all faults are healed, and the rules for members that exit.
//!
//! A member that has exited is restarted once, as a service manager would. If it exits again after it has
//! lost data, it is removed and a new member joins. Every other member must serve, unless a majority has lost
//! data: see [`quorum_loss`].

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::{
    quorum_loss,
    run::{FaultRun, UNRECORDED},
};
use crate::{
    Error,
    cluster::Joins,
    nemesis::injector::MemberExit,
    rest::{Endpoint, Request, admin, baymodel},
};

/// The limit from the last heal until every member serves or has stopped.
const RECOVERY: Duration = Duration::from_secs(30);
/// The limit for one probe of a member.
const PROBE: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(100);

/// An exit message is clear if it has one of these words, which name a storage problem.
const PROBLEM_WORDS: [&str; 17] = [
    "damage",
    "corrupt",
    "checksum",
    "missing",
    "no such file",
    "not found",
    "lost",
    "truncat",
    "older",
    "behind",
    "restored",
    "empty",
    "wiped",
    "bootstrap",
    "token",
    "space",
    "disk is full",
];

/// Brings the cluster back to its full size with all members serving. Returns whether that succeeded; if not,
/// adds a finding.
pub(super) async fn restore_service(run: &mut FaultRun) -> Result<bool, Error> {
    let stopped = match await_members(run).await? {
        Group::Serving { stopped } => stopped,
        Group::Halted { announcement } => {
            // Taking the fault ends the recursion.
            let Some(fault) = run.majority_fault.take() else { return Ok(false) };
            quorum_loss::recover(run, &fault, &announcement).await?;
            return Box::pin(restore_service(run)).await;
        }
        Group::Late => return Ok(false),
    };
    if let Some(intact) = stopped.iter().find(|member| !run.injector.has_lost_data(member)) {
        run.summary.finding(format!(
            "liveness: {intact} exits again after a restart, although its data was not damaged"
        ));
        return Ok(false);
    }
    if stopped.is_empty() {
        return Ok(true);
    }
    // All removals come first: a stopped voter counts against the quorum of the enlarged cluster.
    for member in &stopped {
        run.harness.cluster.remove(member).await?;
    }
    for member in &stopped {
        let successor = run.add_member(Joins::AsVoter, 0).await?;
        run.summary.note(format!("{member} had stopped and was replaced by {successor}"));
    }
    // Each round replaces members that have lost data by new ones, so the recursion ends.
    Box::pin(restore_service(run)).await
}

/// The state in which the operator finds the group.
enum Group {
    /// All members serve, apart from those that have exited again after a restart.
    Serving { stopped: Vec<String> },
    /// A majority has lost data, and the product says that it cannot go on.
    Halted { announcement: String },
    /// Neither happened in time, which is a finding.
    Late,
}

async fn await_members(run: &mut FaultRun) -> Result<Group, Error> {
    let deadline = Instant::now() + RECOVERY;
    let mut restarted = BTreeSet::new();
    let mut last_served = Instant::now();
    loop {
        run.injector.collect_exits(&mut run.harness.cluster).await?;
        let mut running = Vec::new();
        let mut stopped = Vec::new();
        for member in run.harness.cluster.members() {
            let name = member.endpoint.name.to_string();
            if member.program.unexpected_exit().is_none() && !member.program.is_running() {
                if !restarted.insert(name.clone()) {
                    stopped.push(name);
                    continue;
                }
                member.program.start()?;
            }
            running.push(member.endpoint.clone());
        }
        let key = run.harness.rng.key();
        let failures: Vec<String> = join_all(running.iter().map(|member| probe(member, &key)))
            .await
            .into_iter()
            .filter_map(Result::err)
            .collect();
        if failures.is_empty() {
            return Ok(Group::Serving { stopped });
        }
        if failures.len() < running.len() {
            last_served = Instant::now();
        }
        if run.majority_fault.is_some()
            && let Some(announcement) =
                quorum_loss::announcement(run, &running, &stopped, last_served.elapsed()).await
        {
            return Ok(Group::Halted { announcement });
        }
        if Instant::now() >= deadline {
            let limit = RECOVERY.as_secs();
            let failures = failures.join("; ");
            let console = run.harness.cluster.console();
            let describe =
                async |member: &Endpoint| format!("{}: {}", member.name, console.status(&member.name).await);
            let statuses = join_all(running.iter().map(describe)).await.join("; ");
            run.summary.finding(format!(
                "liveness: {limit} s after the last heal, {failures}; stopped: {stopped:?}; status of \
                 {statuses}"
            ));
            return Ok(Group::Late);
        }
        sleep(POLL).await;
    }
}

/// Succeeds if a member is ready, serves a linearizable read and a write, and can read its whole state.
async fn probe(member: &Endpoint, key: &str) -> Result<(), String> {
    let name = &member.name;
    if !admin::is_ready(member).await {
        return Err(format!("{name} runs but is not ready"));
    }
    let failed = |error: Error| format!("{name} is ready but does not serve: {error}");
    member.ask(&Request::get("/v1/baymodels?limit=1"), PROBE).await.map_err(failed)?;
    // The digest reads every row, so a member finds latent damage now and not in the middle of the final
    // checks.
    timeout(PROBE, admin::replica(member))
        .await
        .map_err(|_| failed(Error::late("its digest", PROBE)))?
        .map_err(failed)?;
    member
        .ask(&baymodel::create(&format!("{UNRECORDED}{name}"), 0, format!("{key}-{name}")), PROBE)
        .await
        .map(drop)
        .map_err(failed)
}

/// Adds a finding for each exit that breaks the rules, and a note for each other one.
pub(super) fn check_exits(run: &mut FaultRun) {
    for exit in run.injector.exits() {
        match objection(exit) {
            Some(objection) => run.summary.finding(format!("{} {objection}: {}", exit.member, exit.message)),
            None => {
                run.summary.note(format!("{} stopped with a clear message: {}", exit.member, exit.message))
            }
        }
    }
}

/// Whether the last line of a log says what is wrong with the member's data.
pub(super) fn names_a_problem(message: &str) -> bool {
    let message = message.to_lowercase();
    PROBLEM_WORDS.iter().any(|word| message.contains(word))
}

fn objection(exit: &MemberExit) -> Option<&'static str> {
    match exit.code {
        Some(1..) if exit.after_wrong_certificate && exit.message.contains("certificate") => None,
        _ if !exit.after_storage_fault => Some("exited although its storage was intact"),
        None => Some("was ended by a signal"),
        Some(0) => Some("exited with status 0"),
        Some(_) if !names_a_problem(&exit.message) => Some("exited without naming the problem"),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_needs_a_cause_a_status_and_a_message() {
        let accepted = |code, message: &str, after_storage_fault| {
            let member = "n1".to_owned();
            let message = message.to_owned();
            objection(&MemberExit {
                member,
                noticed: 0,
                code,
                message,
                after_storage_fault,
                after_wrong_certificate: true,
            })
            .is_none()
        };
        let clear = "jeroboam: the log is damaged";
        assert!(accepted(Some(3), clear, true));
        assert!(!accepted(Some(3), clear, false));
        assert!(accepted(Some(4), "jeroboam: the certificate is that of member 2", false));
        assert!(!accepted(Some(0), clear, true));
        assert!(!accepted(None, clear, true));
        assert!(!accepted(Some(5), "jeroboam: an error occurred", true));
    }
}
