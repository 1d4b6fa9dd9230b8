//! Asks the other members for their votes and logs. [`repair`](super::repair), [`survey`](super::survey) and
//! [`conflict`](super::conflict) act on the reports.
//!
//! A probe is a pre-vote request, so members of version 0.1 respond to it too.

use std::{collections::BTreeMap, sync::Arc};

use model::MemberId;
use openraft::{
    async_runtime::watch::WatchReceiver,
    raft::{VoteRequest, VoteResponse},
};
use tokio::time::{Instant, timeout_at};

use crate::{
    Error,
    codec::{decode_membership, encode_membership},
    liveness::readiness,
    member_core::MemberCore,
    store::{
        loss::Loss,
        position::{self, Position},
        repair_state::Phase,
    },
    transport::{poll, wire},
    types::{StoredMembership, Types, index_of},
    write::incarnation,
};

/// A peer's response to a probe.
pub(super) struct Report {
    pub(super) position: Position,
    pub(super) details: wire::ProbeDetails,
}

/// The reports by member.
pub(super) type Reports = BTreeMap<u64, Report>;

/// Notes the loss that a prober reports, and returns the details for its response.
pub(crate) fn serve(
    core: &MemberCore,
    from: MemberId,
    loss: wire::LossKind,
) -> Result<wire::ProbeDetails, Error> {
    let shared = &core.shared;
    note_loss(core, from, loss.of(from));
    let metrics = core.raft.metrics().borrow_watched().clone();
    let phase = shared.store.repair.phase();
    let marker = if phase == Phase::Intact {
        None
    } else {
        shared.store.directory().repair().map_err(Error::storage)?
    };
    Ok(wire::ProbeDetails {
        repairing: phase != Phase::Intact,
        incarnation: incarnation::latest(&*shared.store.state.view().map_err(Error::storage)?, from)?,
        matched: index_of(metrics.replication.as_ref().and_then(|matched| matched.get(&from.0)?.as_ref())),
        membership: Some(encode_membership(&metrics.membership_config)),
        committed: position::committed(shared)?.map(Into::into),
        ready: readiness::unready(core).is_none(),
        checking: phase == Phase::Checking,
        no_known_loss: marker.is_none_or(|marker| !marker.certain),
        loss: wire::LossKind::from(shared.store.losses.of(shared.identity.member)).into(),
    })
}

/// Records a member's report, and logs a new loss.
pub(super) fn note_loss(core: &MemberCore, member: MemberId, loss: Option<Loss>) {
    if core.shared.store.losses.report(member, loss)
        && let Some(loss) = loss
    {
        tracing::error!(reporter = %member, "data loss alarm: {loss}");
    }
}

/// Probes the members of the newest membership that it has heard of. This member's own may be as old as its
/// log.
pub(super) struct Prober<'a> {
    core: &'a MemberCore,
    pub(super) membership: Arc<StoredMembership>,
}

impl<'a> Prober<'a> {
    pub(super) async fn new(core: &'a MemberCore) -> Result<Self, Error> {
        let membership = core.raft.with_raft_state(|state| state.membership_state.effective().clone());
        Ok(Self { core, membership: membership.await.map_err(|fatal| Error::Fatal(fatal.to_string()))? })
    }

    /// Collects reports until all members have responded or failed, the deadline passes, or `enough` accepts
    /// a report.
    pub(super) async fn ask(
        &self,
        deadline: Instant,
        mut enough: impl FnMut(u64, &Report) -> bool,
    ) -> Result<Reports, Error> {
        let core = self.core;
        let shared = &self.core.shared;
        let own = Position::read(shared)?;
        let mut request = wire::VoteRequest::from(VoteRequest::<Types>::new(own.vote, own.last));
        request.probe = true;
        request.set_loss(shared.store.losses.of(shared.identity.member).into());
        let mut responses =
            poll::members(core, &self.membership, self.membership.nodes().map(|(id, _)| *id), request);
        let mut reports = Reports::new();
        while let Ok(Some((member, mut response))) = timeout_at(deadline, responses.recv()).await {
            let details = response.probe.take().unwrap_or_default();
            note_loss(core, MemberId(member), details.loss().of(MemberId(member)));
            let response = VoteResponse::<Types>::from(response);
            let report =
                Report { position: Position { vote: response.vote, last: response.last_log_id }, details };
            let done = enough(member, &report);
            reports.insert(member, report);
            if done {
                break;
            }
        }
        Ok(reports)
    }

    /// Collects the reports of all members that can be reached, and passes each to `each` as it arrives.
    /// Begins again if one of them knows a newer membership.
    pub(super) async fn round(&mut self, mut each: impl FnMut(&Report)) -> Result<Reports, Error> {
        loop {
            let never_enough = |_, report: &Report| {
                each(report);
                false
            };
            let deadline = Instant::now() + self.core.shared.settings.rpc_timeout();
            let reports = self.ask(deadline, never_enough).await?;
            let reported = reports
                .values()
                .filter_map(|report| decode_membership(report.details.membership.as_deref()).ok());
            let newest = reported
                .filter(|reported| reported.log_id() > self.membership.log_id())
                .max_by_key(|reported| *reported.log_id());
            match newest {
                Some(newer) => self.membership = Arc::new(newer),
                None => return Ok(reports),
            }
        }
    }
}
