//! Computes and explains a plan on request, from the latest state, without executing it.

use std::sync::Arc;

use model::{
    MemberId,
    peer::plan::{PlanNote, PlanRequest, PlanResponse, PlannedLoad, PlannedMove, Question},
};

use crate::{
    error::TaskError,
    ownership::{
        cache::StateCache,
        candidates::{self, prefer_members_with_key},
        grants::Grants,
        plan::{Goal, LeaseStatus, MemberLoad, Move, Plan, plan},
    },
    shared::Shared,
};

/// Most stuck clusters, and most unmet pins, in a response.
const REMARKS: usize = 1000;

/// The reason why there is no plan.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PreviewError {
    #[error("member {0} not found")]
    UnknownMember(MemberId),
    #[error(transparent)]
    Unreadable(#[from] TaskError),
}

/// Returns the plan for the scenario in `request`.
pub(crate) async fn plan_for(
    shared: &Arc<Shared>,
    grants: &Grants,
    request: &PlanRequest,
) -> Result<PlanResponse, PreviewError> {
    let mut cache = read(shared).await?;
    let mut candidates =
        candidates::of(&cache.members, grants, shared.member(), shared.settings.leader_weight);
    let about = MemberId(request.member);
    let asked = candidates.iter_mut().find(|candidate| candidate.member == about);
    let goal = match (request.question(), asked) {
        (Question::Now, _) => Goal::Bounded,
        (Question::Even, _) => Goal::Even,
        (_, None) => return Err(PreviewError::UnknownMember(about)),
        (Question::Without, Some(member)) => {
            member.lease_status = LeaseStatus::Lost;
            Goal::Urgent
        }
        (Question::Drained, Some(member)) => {
            member.draining = true;
            Goal::Requested
        }
    };
    let active_key = shared.active_key().await?;
    prefer_members_with_key(&mut candidates, &cache.members, &active_key);
    let patience = shared.settings.lease + shared.settings.margin;
    let plan = raft::platform::blocking(|| plan(&candidates, cache.entries(patience).all(), goal));
    Ok(to_response(&plan, usize::try_from(request.limit).unwrap_or(usize::MAX)))
}

async fn read(shared: &Arc<Shared>) -> Result<StateCache, TaskError> {
    let mut cache = StateCache::default();
    cache.reload(&*shared.fresh_view().await?)?;
    Ok(cache)
}

fn to_response(plan: &Plan, limit: usize) -> PlanResponse {
    let assignments = plan.assign.iter().map(|one| to_planned_move(one, false));
    let handovers = plan.handover.iter().map(|one| to_planned_move(one, true));
    let moves = assignments.chain(handovers);
    let stuck = plan.stuck.iter().take(REMARKS);
    let unmet = plan.unmet.iter().take(REMARKS);
    PlanResponse {
        text: format!("{plan:.limit$}"),
        moves: moves.take(limit).collect(),
        total: u64::try_from(plan.assign.len() + plan.handover.len()).unwrap_or(u64::MAX),
        seats: plan.loads.iter().map(load).collect(),
        stuck: stuck
            .map(|one| PlanNote { cluster: one.cluster, name: one.name.clone(), why: one.why() })
            .collect(),
        unmet: unmet
            .map(|one| PlanNote {
                cluster: one.cluster,
                name: one.name.clone(),
                why: one.ineligible.of(one.pin),
            })
            .collect(),
    }
}

fn to_planned_move(one: &Move, handover: bool) -> PlannedMove {
    PlannedMove {
        cluster: one.cluster,
        name: one.name.clone(),
        from: one.from.map_or(0, |from| from.0),
        to: one.to.0,
        reason: one.reason.into(),
        why: one.why(),
        handover,
    }
}

fn load(load: &MemberLoad) -> PlannedLoad {
    PlannedLoad {
        member: load.candidate.member.0,
        zone: load.candidate.zone.clone(),
        weight: load.weight(),
        state: load.state().to_owned(),
        clusters_before: load.before.clusters,
        clusters_after: load.after.clusters,
        work_before: load.before.work,
        work_after: load.after.work,
    }
}
