//! Keeps a member that has just started from electing a leader without entries that a reachable member holds.
//!
//! A disk that was reverted to a snapshot shows no trace of that, so [`repair`](super::repair) may never
//! begin. Raft then lets this member and a lagging one elect each other. Therefore every member, from its
//! start until it has caught up with a leader, asks all others for their logs, and supports only candidates
//! whose log reaches what they report.
//!
//! Every rightful leader has all committed entries, so that limit costs no availability. A longer log that is
//! not known to be committed only delays other candidates, because its holder may be unable to win.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::time::{Instant, sleep};

use crate::{
    Error,
    member_core::MemberCore,
    quorum::majority,
    shared::Shared,
    store::{
        loss::Loss,
        position::Position,
        probe::{Prober, Report, Reports, note_loss},
        repair_state::Phase,
    },
    types::{LogId, StoredMembership},
};

#[derive(Debug, Default)]
struct Findings {
    /// Every member has responded or failed once.
    asked_all: bool,
    /// Every voter has responded in one round.
    heard_all: bool,
    /// This member has caught up with a leader that has a quorum.
    current: bool,
    /// The highest entry that a member has reported as committed.
    committed: Option<LogId>,
    /// The longest log of a voter in the last round, and the time until which that voter gets to win.
    longest: Option<(LogId, Instant)>,
}

/// The results of the survey so far.
#[derive(Debug, Default)]
pub(crate) struct Survey(Mutex<Findings>);

impl Survey {
    /// Whether the member may have forgotten terms that only a voter remembers that it has not heard.
    pub(crate) fn may_have_used_terms(&self) -> bool {
        !self.findings().heard_all
    }

    fn findings(&self) -> MutexGuard<'_, Findings> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether this member may vote for a candidate with this last entry, or be that candidate.
pub(crate) fn allows_vote(shared: &Shared, candidate: Option<LogId>) -> bool {
    let current = is_current(shared);
    let findings = shared.store.survey.findings();
    let preferred = findings.longest.filter(|(_, until)| Instant::now() < *until).map(|(last, _)| last);
    candidate >= findings.committed && (current || findings.asked_all && candidate >= preferred)
}

fn is_current(shared: &Shared) -> bool {
    let fresh = shared
        .liveness
        .quorum
        .age(shared.read.progress.applied())
        .is_some_and(|age| age < shared.liveness.timing.outage());
    let mut findings = shared.store.survey.findings();
    findings.current |= fresh;
    findings.current
}

/// Surveys the members until this one has caught up.
pub(crate) async fn run(core: Arc<MemberCore>) {
    if let Err(error) = survey(&core).await
        && core.ensure_running().is_ok()
    {
        core.shared.fail(&format!("the other members could not be asked for their logs: {error}"));
    }
}

async fn survey(core: &MemberCore) -> Result<(), Error> {
    let shared = &core.shared;
    let own = shared.identity.member;
    let survey = &shared.store.survey;
    let mut prober = Prober::new(core).await?;
    loop {
        // An entry that is committed during the round may be newer than the logs that were reported before
        // it.
        let committed = survey.findings().committed;
        let note = |report: &Report| {
            let mut findings = survey.findings();
            findings.committed = findings.committed.max(report.details.committed.map(Into::into));
        };
        let reports = prober.round(note).await?;
        conclude(shared, &prober.membership, &reports);
        if is_current(shared) || shared.store.repair.phase() == Phase::Conflict {
            return Ok(());
        }
        let mut lacking: BTreeSet<u64> = reports
            .iter()
            .filter(|(_, report)| report.position.last < committed)
            .map(|(id, _)| *id)
            .collect();
        if Position::read(shared)?.last < committed {
            lacking.insert(own.0);
        }
        let some_voter_has_it = prober
            .membership
            .voter_ids()
            .any(|voter| (voter == own.0 || reports.contains_key(&voter)) && !lacking.contains(&voter));
        let quorum_lacks_it = !lacking.is_empty() && majority(prober.membership.get_joint_config(), &lacking);
        if quorum_lacks_it && !some_voter_has_it {
            note_loss(core, own, Some(Loss::Quorum));
        }
        sleep(shared.settings.election_min).await;
    }
}

fn conclude(shared: &Shared, membership: &StoredMembership, reports: &Reports) {
    let voters: Vec<_> = membership
        .voter_ids()
        .filter(|voter| *voter != shared.identity.member.0)
        .map(|voter| reports.get(&voter))
        .collect();
    let longest = voters.iter().flatten().filter_map(|report| report.position.last).max();
    let until = Instant::now() + shared.liveness.timing.outage() * 2;
    let mut findings = shared.store.survey.findings();
    findings.asked_all = true;
    findings.heard_all |= voters.iter().all(Option::is_some);
    if findings.longest.map(|(last, _)| last) != longest {
        findings.longest = longest.map(|last| (last, until));
    }
}
