//! The Prometheus metrics of scheduled backups.

use std::{sync::atomic::AtomicU64, time::Duration};

use prometheus_client::{
    encoding::text::encode_registry,
    metrics::{
        counter::Counter,
        gauge::{ConstGauge, Gauge},
    },
    registry::Registry,
};

/// The metrics of one member's schedule. Clones share the values.
#[derive(Clone, Debug, Default)]
pub(super) struct Metrics {
    pub(super) last_success: Gauge,
    pub(super) last_duration: Gauge<f64, AtomicU64>,
    pub(super) last_size: Gauge<u64, AtomicU64>,
    pub(super) failures: Counter,
}

impl Metrics {
    /// Returns a function that encodes the metrics in the text format, without the `# EOF` marker.
    pub(super) fn encoder(&self, interval: Duration) -> impl Fn() -> String + Send + Sync + use<> {
        let Self { last_success, last_duration, last_size, failures } = self.clone();
        let mut registry = Registry::with_prefix("jeroboam_backup");
        registry.register(
            "interval_seconds",
            "The interval of scheduled backups",
            ConstGauge::new(interval.as_secs_f64()),
        );
        registry.register(
            "last_success_timestamp_seconds",
            "Unix time of this member's newest scheduled backup; 0 if none",
            last_success,
        );
        registry.register(
            "last_duration_seconds",
            "Duration of the last scheduled backup since the start",
            last_duration,
        );
        registry.register("last_size_bytes", "Size of the last scheduled backup since the start", last_size);
        registry.register("failures", "Failed scheduled backups, and failed removals of old ones", failures);
        move || {
            let mut text = String::new();
            // Writing into a String does not fail.
            encode_registry(&mut text, &registry).unwrap_or_default();
            text
        }
    }
}
