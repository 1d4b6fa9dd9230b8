//! The conductor's metrics: ownership, polls, operations and audit sinks.

use std::fmt;

use api::exposition::{
    self, Families,
    Name::{Bare, Both, New, Renamed},
};
use conductor::{BOUNDS_MS, Counts, SinkCounts};
use model::operation::{StepOutcome, stuck::Stuck};
use prometheus_client::{encoding::NoLabelSet, metrics::MetricType};

/// Encodes a member's conductor metrics in the text format, without the `# EOF` marker.
pub(super) fn encode(member: u64, counts: Counts) -> String {
    let text = exposition::encode(move |out| {
        ownership(out, member, &counts)?;
        reconciliation(out, &counts)?;
        operations(out, &counts)?;
        durations(out, &counts)?;
        sinks(out, &counts)
    });
    // The released `le` labels have three decimals, and the encoder writes the shortest form, which would be
    // another series.
    let bucket = "\noperation_seconds_bucket{le=";
    let bounds = BOUNDS_MS.into_iter().map(seconds);
    bounds.fold(text, |text, bound| {
        text.replace(&format!("{bucket}\"{bound:?}\""), &format!("{bucket}\"{bound:.3}\""))
    })
}

fn ownership(out: &mut Families<'_>, member: u64, counts: &Counts) -> fmt::Result {
    let help = "Clusters that this member owns.";
    out.gauge(New("ownership_owned_clusters"), help, counts.owned)?;
    out.gauges(Bare("ownership_bays"), help, [([("node", member)], counts.owned)])?;
    let unowned = Renamed("ownership_unowned_clusters", "ownership_unowned_bays");
    out.gauge(unowned, "Clusters without an owner; 0 except on the leader.", counts.unowned)?;
    let unassignable = Renamed("ownership_unassignable_clusters", "ownership_stuck_bays");
    out.gauge(unassignable, "Clusters that no member can own; 0 except on the leader.", counts.homeless)?;
    out.gauge(
        Both("ownership_unmet_pins"),
        "Pins that cannot currently be honoured; 0 except on the leader.",
        counts.unmet,
    )?;
    let moves = model::ownership::REASONS
        .map(|reason| ([("reason", reason.word())], counts.moves.get(&reason).copied().unwrap_or(0)));
    out.counters(Both("ownership_moves"), "Cluster assignments made as leader.", moves)?;
    let grants =
        [([("outcome", "granted")], counts.grants), ([("outcome", "refused")], counts.grants_refused)];
    out.counters(
        Renamed("ownership_lease_requests", "ownership_grants"),
        "Lease requests handled as leader.",
        grants,
    )?;
    let expired = Renamed("ownership_lease_expirations", "ownership_lease_lapses");
    out.counter(expired, "Times that this member's lease expired.", counts.lapses)?;
    out.counter(
        Both("ownership_fenced_writes"),
        "Reports rejected because their epoch was stale.",
        counts.fenced,
    )?;
    out.counter(
        Both("ownership_interrupted_calls"),
        "Backend calls cancelled because the lease or ownership ended.",
        counts.interrupted,
    )
}

fn reconciliation(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    let counters = [
        (
            "orphans_removed",
            "conductor_orphans_removed",
            "Orphaned backend resources that were removed.",
            counts.orphans,
        ),
        ("cluster_polls", "conductor_looks", "Full polls of a cluster's status.", counts.looks),
        ("cluster_poll_failures", "conductor_looks_failed", "Full polls that failed.", counts.looks_failed),
        ("status_reports", "conductor_reports", "Log entries that report observed status.", counts.reports),
        (
            "status_reported_clusters",
            "conductor_reported_clusters",
            "Cluster observations in status reports.",
            counts.observations,
        ),
    ];
    for (name, released, help, value) in counters {
        out.counter(Renamed(name, released), help, value)?;
    }
    let expiry = counts.validity.iter().map(|(purpose, left)| ([("kind", purpose.word())], *left));
    let name = Renamed("cluster_ca_expiry_seconds", "certificate_expiry_seconds");
    out.gauges(name, "Seconds until the earliest cluster CA expires; reported by the leader.", expiry)
}

/// The causes of stuck operations, with their labels.
const STUCK: [(Stuck, &str); 5] = [
    (Stuck::Overdue, "overdue"),
    (Stuck::NoOwner, "no_owner"),
    (Stuck::Failing, "failing"),
    (Stuck::Silent, "no_response"),
    (Stuck::Waiting, "not_started"),
];

/// The prefixed families with few label values list all of them, because a series that starts above zero
/// shows no increase.
fn operations(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    out.gauge(
        Both("operations_open"),
        "Open operations of all clusters; reported by the leader.",
        counts.open,
    )?;
    let help = "Stuck operations by cause; reported by the leader.";
    let stuck =
        STUCK.map(|(cause, label)| ([("cause", label)], counts.stuck.get(&cause).copied().unwrap_or(0)));
    out.gauges(New("operations_stuck"), help, stuck)?;
    out.gauges(
        Bare("operations_stuck"),
        help,
        counts.stuck.iter().map(|(why, value)| ([("why", why.words())], *value)),
    )?;
    let help = "Operation steps by outcome.";
    let steps = |outcome: StepOutcome| {
        ([("outcome", outcome.word())], counts.steps.get(&outcome).copied().unwrap_or(0))
    };
    out.counters(
        New("operation_steps"),
        help,
        [StepOutcome::Done, StepOutcome::Failed, StepOutcome::Unknown].map(steps),
    )?;
    out.counters(Bare("conductor_steps"), help, counts.steps.keys().copied().map(steps))?;
    let clusters =
        counts.bays.iter().map(|((status, coe), value)| ([("status", status.word()), ("coe", *coe)], *value));
    out.gauges(Renamed("clusters", "bays"), "Clusters by status and COE; reported by the leader.", clusters)?;
    out.gauge(
        New("cluster_polls_waiting"),
        "Polls that are due and wait for others to end.",
        counts.polls_waiting,
    )?;
    let retries = counts.retries.iter().map(|(step, value)| ([("step", *step)], *value));
    out.counters(Both("operation_step_retries"), "Retried attempts by step.", retries)
}

fn durations(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    let help = "Duration from acceptance to completion of the operations that this member ended.";
    for (name, kind_label) in [(New("operation_duration_seconds"), "kind"), (Bare("operation_seconds"), "op")]
    {
        out.family(name, help, MetricType::Histogram, |family| {
            for ((kind, state), times) in &counts.ended {
                let outcome = state.word().to_lowercase();
                let labels = [(kind_label, kind.word()), ("outcome", outcome.as_str())];
                let bounded = BOUNDS_MS.into_iter().map(seconds).zip(times.within);
                let buckets = separate(bounded.chain([(f64::INFINITY, times.count)]));
                let mut series = family.encode_family(&labels)?;
                series.encode_histogram::<NoLabelSet>(seconds(times.sum_ms), times.count, &buckets, None)?;
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Converts cumulative buckets to those that the encoder takes, each with its own count alone.
fn separate(cumulative: impl Iterator<Item = (f64, u64)>) -> Vec<(f64, u64)> {
    let mut buckets = Vec::new();
    let mut below = 0;
    for (bound, count) in cumulative {
        buckets.push((bound, count.saturating_sub(below)));
        below = count;
    }
    buckets
}

fn seconds(ms: u64) -> f64 {
    std::time::Duration::from_millis(ms).as_secs_f64()
}

/// Only the leader delivers audit records, so only it knows a sink's lag and losses.
fn sinks(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    let samples = |value: fn(&SinkCounts) -> Option<u64>| {
        counts.sinks.iter().filter_map(move |(name, sink)| Some(([("sink", name.as_str())], value(sink)?)))
    };
    out.counters(
        Both("audit_records"),
        "Audit records that this member delivered.",
        samples(|sink| Some(sink.records)),
    )?;
    out.counters(
        Both("audit_failures"),
        "Failed deliveries from this member to a sink.",
        samples(|sink| Some(sink.failures)),
    )?;
    out.gauges(
        Both("audit_lag_events"),
        "Events not yet delivered to a sink; reported by the leader.",
        samples(|sink| sink.lag),
    )?;
    out.gauges(
        Both("audit_lost_events"),
        "Events dropped before delivery to a sink; reported by the leader.",
        samples(|sink| sink.lost),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use conductor::DurationHistogram;
    use model::{
        cluster::Status,
        operation::{Kind, State},
        ownership::Reason,
    };

    use super::*;

    #[test]
    fn every_sample_belongs_to_a_family_of_its_own() {
        let sink = SinkCounts { records: 7, lag: Some(2), ..SinkCounts::default() };
        let mut times = DurationHistogram::default();
        [300, 750].into_iter().for_each(|ms| times.add(ms));
        let counts = Counts {
            sinks: [("file".to_owned(), sink)].into(),
            owned: 3,
            moves: [(Reason::Lost, 2), (Reason::New, 5)].into(),
            stuck: [(Stuck::NoOwner, 1)].into(),
            retries: [("network.create", 4)].into(),
            bays: [((Status::CreateComplete, "swarm-mode"), 3)].into(),
            ended: [((Kind::ClusterCreate, State::Failed), times)].into(),
            ..Counts::default()
        };
        let text = encode(7, counts);
        for sample in [
            "jeroboam_ownership_owned_clusters 3",
            "jeroboam_clusters{status=\"CREATE_COMPLETE\",coe=\"swarm-mode\"} 3",
            "jeroboam_operations_stuck{cause=\"no_owner\"} 1",
            "jeroboam_operations_stuck{cause=\"overdue\"} 0",
            "jeroboam_operation_duration_seconds_bucket{le=\"0.5\",kind=\"cluster.create\",\
             outcome=\"failed\"} 1",
            "operations_stuck{why=\"no owner\"} 1",
            "ownership_bays{node=\"7\"} 3",
            "ownership_moves_total{reason=\"lost\"} 2",
            "ownership_moves_total{reason=\"drain\"} 0",
            "bays{status=\"CREATE_COMPLETE\",coe=\"swarm-mode\"} 3",
            "operation_step_retries_total{step=\"network.create\"} 4",
            "operation_seconds_bucket{le=\"0.250\",op=\"cluster.create\",outcome=\"failed\"} 0",
            "operation_seconds_bucket{le=\"0.500\",op=\"cluster.create\",outcome=\"failed\"} 1",
            "operation_seconds_bucket{le=\"1.000\",op=\"cluster.create\",outcome=\"failed\"} 2",
            "operation_seconds_bucket{le=\"+Inf\",op=\"cluster.create\",outcome=\"failed\"} 2",
        ] {
            assert!(text.lines().any(|line| line == sample), "{sample}: {text}");
        }
        assert!(
            text.contains("operation_seconds_sum{op=\"cluster.create\",outcome=\"failed\"} 1.05\n"),
            "{text}"
        );
        assert!(
            text.contains("audit_records_total{sink=\"file\"} 7\n")
                && text.contains("audit_lag_events{sink=\"file\"} 2\n"),
            "{text}"
        );
        assert!(!text.contains("audit_lost_events{"), "not known here: {text}");
        assert!(!text.contains("# EOF"), "the API appends its own families: {text}");
        let families: BTreeMap<&str, &str> =
            text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
        let helped: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split(' ').next()).collect();
        assert!(
            families.keys().all(|family| helped.iter().filter(|name| *name == family).count() == 1),
            "{text}"
        );
        assert_eq!(families.len(), helped.len(), "each is told once, with its kind: {text}");
        for sample in text.lines().filter(|line| !line.starts_with('#')) {
            let name = sample.split(['{', ' ']).next().unwrap_or_default();
            let known = |(family, kind): (&&str, &&str)| {
                endings(kind).iter().any(|ending| name == format!("{family}{ending}"))
            };
            assert!(families.iter().any(known), "{sample}");
        }
    }

    /// Returns the suffixes of a family's samples.
    fn endings(kind: &str) -> &'static [&'static str] {
        match kind {
            "gauge" => &[""],
            "counter" => &["_total"],
            "histogram" => &["_bucket", "_count", "_sum"],
            _ => &[],
        }
    }
}
