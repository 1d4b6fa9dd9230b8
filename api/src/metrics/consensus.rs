//! The Raft metrics, read from the member's status at scrape time.

use std::{fmt, time::Duration};

use raft::{Role, Status};

use super::exposition::{
    Families,
    Name::{Bare, Both, New, Renamed},
};

/// A voter that has not responded to the leader for this long counts as down: many heartbeats, and longer
/// than a failover.
const SILENT: Duration = Duration::from_secs(5);

pub(super) fn write(out: &mut Families<'_>, status: &Status) -> fmt::Result {
    gauges(out, status)?;
    counters(out, status)?;
    durations(out, status)?;
    peers(out, status)
}

fn size(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

fn leads(status: &Status) -> bool {
    status.role == Role::Leader && status.leader.is_some()
}

fn gauges(out: &mut Families<'_>, status: &Status) -> fmt::Result {
    let gauges = [
        ("raft_term", "Current Raft term.", status.term),
        ("raft_is_leader", "1 if this member is the Raft leader.", u64::from(leads(status))),
        (
            "raft_has_leader",
            "1 if this member has recently heard from a leader with a quorum.",
            u64::from(status.leader.is_some()),
        ),
        ("raft_ready", "1 if this member can serve requests.", u64::from(status.unready.is_none())),
        (
            "raft_space_alarm",
            "1 if creates are refused because a voter's disk is nearly full.",
            u64::from(status.space_alarm),
        ),
        (
            "raft_data_loss_alarm",
            "1 if a member has found that acknowledged writes were lost.",
            u64::from(!status.losses.is_empty()),
        ),
        (
            "raft_digest_mismatches",
            "Members whose state digest differs from this member's.",
            size(status.diverged.len()),
        ),
        ("raft_digest_compared_index", "Log index of the last state digest comparison.", status.compared),
        ("raft_applied_index", "Index of the last applied entry.", status.applied),
        ("raft_committed_index", "Index of the last entry known to be committed.", status.committed),
        ("raft_last_log_index", "Index of the last log entry.", status.last_log),
        ("raft_flushed_index", "Index of the last applied entry that is durable.", status.flushed),
        ("raft_snapshot_index", "Index of the last entry in the newest snapshot.", status.snapshot),
        ("raft_purged_index", "Index of the last entry purged from the log.", status.purged),
        ("raft_voters", "Voting members.", size(status.voters.len())),
        ("raft_learners", "Non-voting members.", size(status.learners.len())),
        (
            "raft_proposals_inflight",
            "Writes proposed by this member that await their outcome.",
            size(status.pending_writes),
        ),
        ("raft_proposals_inflight_bytes", "Total size of the in-flight writes.", size(status.pending_bytes)),
        ("raft_incarnation", "Number of times this member has started.", status.incarnation),
    ];
    for (name, help, value) in gauges {
        out.gauge(Both(name), help, value)?;
    }
    Ok(())
}

fn counters(out: &mut Families<'_>, status: &Status) -> fmt::Result {
    let counters = status.counters;
    let counters = [
        (Both("raft_flushes"), "Batches of entries that were flushed.", counters.flushes),
        (Both("raft_flushed_entries"), "Entries in the flushed batches.", counters.flushed_entries),
        (Both("raft_applied_entries"), "Entries applied.", counters.applied_entries),
        (Both("raft_read_rounds"), "Read-index rounds.", counters.read_rounds),
        (Both("raft_reads"), "Linearizable reads served.", counters.reads),
        (Renamed("raft_proposals_resent", "raft_resent"), "Commands proposed again.", counters.resent),
    ];
    for (name, help, value) in counters {
        out.counter(name, help, value)?;
    }
    Ok(())
}

fn durations(out: &mut Families<'_>, status: &Status) -> fmt::Result {
    let latency = "Round-trip or fsync latency from which election timeouts are derived.";
    let quorum_age = "Time since a quorum confirmed the leader, or since the last leader contact.";
    for (name, released, help, value) in [
        ("raft_latency_seconds", "raft_latency_milliseconds", latency, status.latency),
        (
            "raft_quorum_age_seconds",
            "raft_quorum_age_milliseconds",
            quorum_age,
            status.quorum_age.unwrap_or_default(),
        ),
    ] {
        out.gauge(New(name), help, value.as_secs_f64())?;
        out.gauge(Bare(released), help, u64::try_from(value.as_millis()).unwrap_or(u64::MAX))?;
    }
    let help = "Total time from submitting a batch of entries until it was flushed.";
    let micros = status.counters.flush_micros;
    out.counter(New("raft_flush_seconds"), help, Duration::from_micros(micros).as_secs_f64())?;
    out.counter(Bare("raft_flush_microseconds"), help, micros)
}

/// Only the leader hears from all members.
fn peers(out: &mut Families<'_>, status: &Status) -> fmt::Result {
    let lag = status.peers.iter().map(|(member, peer)| ([("peer", member.0)], peer.lag));
    out.gauges(
        Both("raft_peer_lag_entries"),
        "Log entries by which a peer lags behind; reported by the leader.",
        lag,
    )?;
    if !leads(status) {
        return Ok(());
    }
    let responds = |member| {
        status.peers.get(member).and_then(|peer| peer.silence).is_some_and(|silence| silence < SILENT)
    };
    let responding =
        status.voters.keys().filter(|member| **member == status.member || responds(*member)).count();
    out.gauge(
        New("raft_voters_responding"),
        "Voters that responded within the last 5 seconds; reported by the leader.",
        size(responding),
    )
}
