//! Chooses the next owners of a silent member's clusters before its lease has expired, so that they can
//! [poll those meanwhile](crate::reconcile::standby).
//!
//! The choice is only advice. It assigns nothing, and no member relies on it.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    MemberId,
    id::ClusterId,
    ownership::Reason,
    peer::{StandbyRequest, method},
};
use prost::Message;
use tokio::task::JoinSet;

use crate::{
    ownership::{
        cluster_index::ClusterIndex,
        grants::Grants,
        plan::{Candidate, Choice, Goal, LeaseStatus, Move, Plan},
    },
    shared::Shared,
};

/// The leader's current choice.
#[derive(Default)]
pub(crate) struct Successors {
    /// The members that are expected to lose their clusters.
    overdue: BTreeSet<MemberId>,
    /// The members that the successors were chosen from.
    present: Vec<Candidate>,
    chosen: BTreeMap<ClusterId, (MemberId, u64)>,
    requests: JoinSet<()>,
}

impl Successors {
    /// Gives lost clusters to their successors. The planner deals clusters out in turn, so after the smallest change of a load it would
    /// choose another member for most.
    pub(crate) fn prefer(&self, plan: &mut Plan, candidates: &[Candidate]) {
        if self.chosen.is_empty() || self.present != present(candidates, &self.overdue) {
            return;
        }
        for one in plan.assign.iter_mut().filter(|one| may_go_anywhere(one)) {
            (one.to, one.incarnation) = self.chosen.get(&one.cluster).copied().unwrap_or((one.to, one.incarnation));
        }
    }

    /// Chooses again if the members have changed, and tells each its share. `plan` is the current one for `candidates`.
    pub(crate) fn update(&mut self, shared: &Shared, grants: &Grants, clusters: &ClusterIndex, candidates: &[Candidate], plan: &Plan) {
        let large = plan.loads.iter().filter(|load| load.before.clusters >= shared.settings.standby_min);
        let overdue: BTreeSet<MemberId> = large.map(|load| load.candidate.member).filter(|member| grants.is_overdue(*member)).collect();
        if plan.recovers() || (overdue == self.overdue && (overdue.is_empty() || self.present == present(candidates, &overdue))) {
            return;
        }
        let mut assumed = candidates.to_vec();
        assumed.iter_mut().filter(|one| overdue.contains(&one.member)).for_each(|one| one.lease_status = LeaseStatus::Lost);
        let mut moves = clusters.plan(&assumed, Goal::Urgent).assign;
        moves.retain(|one| one.reason == Reason::Lost);
        if !moves.is_empty() {
            tracing::info!(members = ?overdue, clusters = moves.len(), "lease renewals are overdue; requesting standby polls");
        }
        let chosen = moves.iter().filter(|one| may_go_anywhere(one)).map(|one| (one.cluster, (one.to, one.incarnation))).collect();
        *self = Self { present: present(candidates, &overdue), overdue, chosen, requests: JoinSet::new() };
        for member in self.present.iter().map(|candidate| candidate.member) {
            let request = StandbyRequest { clusters: moves.iter().filter(|one| one.to == member).map(|one| one.cluster).collect() };
            let (handle, deadline) = (shared.handle.clone(), shared.deadline());
            self.requests.spawn(async move {
                // Older releases refuse this.
                if let Err(error) = handle.call(member, method::STANDBY, request.encode_to_vec().into(), deadline).await {
                    tracing::debug!(%member, %error, "the request for standby polls failed");
                }
            });
        }
    }
}

fn present(candidates: &[Candidate], overdue: &BTreeSet<MemberId>) -> Vec<Candidate> {
    candidates.iter().filter(|one| one.lease_status == LeaseStatus::Present && !overdue.contains(&one.member)).cloned().collect()
}

/// Whether the members' loads had a say in the move of a lost cluster.
fn may_go_anywhere(one: &Move) -> bool {
    one.reason == Reason::Lost && matches!(one.choice, Choice::Least | Choice::Zone)
}
