//! The conductor's Prometheus metrics. `api` supplies the rest of `/metrics`.

use std::fmt;

use conductor::{BOUNDS_MS, Counts, SinkCounts};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeGaugeValue, EncodeLabelSet, EncodeMetric as _, NoLabelSet, text::encode_registry},
    metrics::{MetricType, counter::ConstCounter},
    registry::Registry,
};

/// Encodes a member's conductor metrics in the text format, without the `# EOF` marker.
pub(crate) fn conductor(member: u64, counts: &Counts) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Snapshot { member, counts: counts.clone() }));
    let mut text = String::new();
    // Writing into a String does not fail.
    encode_registry(&mut text, &registry).unwrap_or_default();
    // The released `le` labels have three decimals, and the encoder writes the shortest form, which would be another series.
    let bounds = BOUNDS_MS.into_iter().map(seconds);
    bounds.fold(text, |text, bound| text.replace(&format!("{{le=\"{bound:?}\""), &format!("{{le=\"{bound:.3}\"")))
}

/// The conductor's counters at one scrape.
#[derive(Debug)]
struct Snapshot {
    member: u64,
    counts: Counts,
}

impl Collector for Snapshot {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let out = &mut Families(encoder);
        ownership(out, self.member, &self.counts)?;
        reconciliation(out, &self.counts)?;
        operations(out, &self.counts)?;
        durations(out, &self.counts)?;
        sinks(out, &self.counts)
    }
}

/// Encodes one metric family per call. The encoder appends `_total` to the samples of a counter.
struct Families<'a>(DescriptorEncoder<'a>);

impl Families<'_> {
    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        ConstCounter::new(value).encode(self.0.encode_descriptor(name, help, None, MetricType::Counter)?)
    }

    fn gauge(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        self.0.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
    }

    fn counters<L: EncodeLabelSet>(&mut self, name: &str, help: &str, samples: impl IntoIterator<Item = (L, u64)>) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        samples.into_iter().try_for_each(|(labels, value)| ConstCounter::new(value).encode(family.encode_family(&labels)?))
    }

    fn gauges<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        samples.into_iter().try_for_each(|(labels, value)| family.encode_family(&labels)?.encode_gauge(&value))
    }
}

fn ownership(out: &mut Families<'_>, member: u64, counts: &Counts) -> fmt::Result {
    out.gauges("ownership_bays", "Clusters that this member owns.", [([("node", member)], counts.owned)])?;
    out.gauge("ownership_unowned_bays", "Clusters without an owner; 0 except on the leader.", counts.unowned)?;
    out.gauge("ownership_stuck_bays", "Clusters that no member can own; 0 except on the leader.", counts.homeless)?;
    out.gauge("ownership_unmet_pins", "Pins that cannot currently be honoured; 0 except on the leader.", counts.unmet)?;
    let moves = model::ownership::REASONS.map(|reason| ([("reason", reason.word())], counts.moves.get(&reason).copied().unwrap_or(0)));
    out.counters("ownership_moves", "Cluster assignments made as leader.", moves)?;
    let grants = [([("outcome", "granted")], counts.grants), ([("outcome", "refused")], counts.grants_refused)];
    out.counters("ownership_grants", "Lease requests handled as leader.", grants)?;
    out.counter("ownership_lease_lapses", "Times that this member's lease expired.", counts.lapses)?;
    out.counter("ownership_fenced_writes", "Reports rejected because their epoch was stale.", counts.fenced)?;
    out.counter("ownership_interrupted_calls", "Backend calls cancelled because the lease or ownership ended.", counts.interrupted)
}

fn reconciliation(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    out.counter("conductor_orphans_removed", "Orphaned backend resources that were removed.", counts.orphans)?;
    let steps = counts.steps.iter().map(|(outcome, value)| ([("outcome", outcome.word())], *value));
    out.counters("conductor_steps", "Operation steps by outcome.", steps)?;
    out.counter("conductor_looks", "Full polls of a cluster's status.", counts.looks)?;
    out.counter("conductor_looks_failed", "Full polls that failed.", counts.looks_failed)?;
    out.counter("conductor_reports", "Log entries that report observed status.", counts.reports)?;
    out.counter("conductor_reported_clusters", "Cluster observations in status reports.", counts.observations)?;
    let expiry = counts.validity.iter().map(|(purpose, left)| ([("kind", purpose.word())], *left));
    out.gauges("certificate_expiry_seconds", "Seconds until the earliest cluster CA expires; reported by the leader.", expiry)
}

fn operations(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    out.gauge("operations_open", "Open operations of all clusters; reported by the leader.", counts.open)?;
    let stuck = counts.stuck.iter().map(|(why, value)| ([("why", why.words())], *value));
    out.gauges("operations_stuck", "Stuck operations by cause; reported by the leader.", stuck)?;
    let clusters = counts.bays.iter().map(|((status, coe), value)| ([("status", status.word()), ("coe", *coe)], *value));
    out.gauges("bays", "Clusters by status and COE; reported by the leader.", clusters)?;
    let retries = counts.retries.iter().map(|(step, value)| ([("step", *step)], *value));
    out.counters("operation_step_retries", "Retried attempts by step.", retries)
}

fn durations(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    let help = "Duration from acceptance to completion of the operations that this member ended.";
    let mut family = out.0.encode_descriptor("operation_seconds", help, None, MetricType::Histogram)?;
    for ((kind, state), times) in &counts.ended {
        let outcome = state.word().to_lowercase();
        let labels = [("op", kind.word()), ("outcome", outcome.as_str())];
        // Our counts are cumulative; the encoder takes the count of each bucket alone.
        let cumulative = BOUNDS_MS.into_iter().map(seconds).zip(times.within).chain([(f64::INFINITY, times.count)]);
        let mut below = 0;
        let buckets: Vec<_> =
            cumulative.map(|(bound, count)| (bound, count.saturating_sub(std::mem::replace(&mut below, count)))).collect();
        family.encode_family(&labels)?.encode_histogram::<NoLabelSet>(seconds(times.sum_ms), times.count, &buckets, None)?;
    }
    Ok(())
}

fn seconds(ms: u64) -> f64 {
    std::time::Duration::from_millis(ms).as_secs_f64()
}

/// Only the leader delivers audit records, so only it knows a sink's lag and losses.
fn sinks(out: &mut Families<'_>, counts: &Counts) -> fmt::Result {
    let samples = |value: fn(&SinkCounts) -> Option<u64>| {
        counts.sinks.iter().filter_map(move |(name, sink)| Some(([("sink", name.as_str())], value(sink)?)))
    };
    out.counters("audit_records", "Audit records that this member delivered.", samples(|sink| Some(sink.records)))?;
    out.counters("audit_failures", "Failed deliveries from this member to a sink.", samples(|sink| Some(sink.failures)))?;
    out.gauges("audit_lag_events", "Events not yet delivered to a sink; reported by the leader.", samples(|sink| sink.lag))?;
    out.gauges("audit_lost_events", "Events dropped before delivery to a sink; reported by the leader.", samples(|sink| sink.lost))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use conductor::DurationHistogram;
    use model::{
        cluster::Status,
        operation::{Kind, State, stuck::Stuck},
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
        let text = conductor(7, &counts);
        for sample in [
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
        assert!(text.contains("operation_seconds_sum{op=\"cluster.create\",outcome=\"failed\"} 1.05\n"), "{text}");
        assert!(text.contains("audit_records_total{sink=\"file\"} 7\n") && text.contains("audit_lag_events{sink=\"file\"} 2\n"), "{text}");
        assert!(!text.contains("audit_lost_events{"), "not known here: {text}");
        assert!(!text.contains("# EOF"), "the API appends its own families: {text}");
        let families: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
        let helped: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split(' ').next()).collect();
        assert!(families.keys().all(|family| helped.iter().filter(|name| *name == family).count() == 1), "{text}");
        assert_eq!(families.len(), helped.len(), "each is told once, with its kind: {text}");
        for sample in text.lines().filter(|line| !line.starts_with('#')) {
            let name = sample.split(['{', ' ']).next().unwrap_or_default();
            let known = |(family, kind): (&&str, &&str)| endings(kind).iter().any(|ending| name == format!("{family}{ending}"));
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
