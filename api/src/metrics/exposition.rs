//! Writes metric families in the OpenMetrics text format, under their current names and the unprefixed names
//! of earlier releases.

use std::fmt;

use prometheus_client::{
    collector::Collector,
    encoding::{
        DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeLabelSet, MetricEncoder, NoLabelSet,
        text::encode_registry,
    },
    metrics::MetricType,
    registry::Registry,
};

/// The names under which a family is served. Counters are named without `_total`.
#[derive(Clone, Copy, Debug)]
pub enum Name {
    /// Served with the prefix `jeroboam_`.
    New(&'static str),
    /// Served with the prefix and, as in earlier releases, without it.
    Both(&'static str),
    /// The first is served with the prefix. The second is the name in earlier releases.
    Renamed(&'static str, &'static str),
    /// Served without the prefix: a standard name, or an earlier one whose successor has other labels or
    /// another unit.
    Bare(&'static str),
}

impl Name {
    pub(crate) fn all(self) -> impl Iterator<Item = String> {
        let (prefixed, bare) = match self {
            Self::New(name) => (Some(name), None),
            Self::Both(name) => (Some(name), Some(name)),
            Self::Renamed(name, released) => (Some(name), Some(released)),
            Self::Bare(name) => (None, Some(name)),
        };
        prefixed.map(|name| format!("jeroboam_{name}")).into_iter().chain(bare.map(str::to_owned))
    }
}

/// Returns the families that `write` produces, without the `# EOF` marker.
pub fn encode(write: impl Fn(&mut Families<'_>) -> fmt::Result + Send + Sync + 'static) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Writer(write)));
    let mut text = String::new();
    // Writing to a string cannot fail.
    encode_registry(&mut text, &registry).unwrap_or_default();
    text
}

struct Writer<F>(F);

impl<F> fmt::Debug for Writer<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl<F: Fn(&mut Families<'_>) -> fmt::Result + Send + Sync + 'static> Collector for Writer<F> {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0(&mut Families(encoder))
    }
}

/// Encodes one family per call. Label values are not escaped, so they must not contain users' text.
#[derive(Debug)]
pub struct Families<'a>(DescriptorEncoder<'a>);

impl Families<'_> {
    /// Writes a family whose samples `write` encodes.
    pub fn family(
        &mut self,
        name: Name,
        help: &str,
        kind: MetricType,
        write: impl Fn(&mut MetricEncoder<'_>) -> fmt::Result,
    ) -> fmt::Result {
        for name in name.all() {
            let mut family = self.0.encode_descriptor(&name, help, None, kind)?;
            write(&mut family)?;
        }
        Ok(())
    }

    /// Writes a counter without labels.
    pub fn counter(&mut self, name: Name, help: &str, value: impl EncodeCounterValue) -> fmt::Result {
        self.family(name, help, MetricType::Counter, |family| {
            family.encode_counter::<NoLabelSet, _, u64>(&value, None)
        })
    }

    /// Writes a gauge without labels.
    pub fn gauge(&mut self, name: Name, help: &str, value: impl EncodeGaugeValue) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, |family| family.encode_gauge(&value))
    }

    /// Writes a counter for each set of labels.
    pub fn counters<L: EncodeLabelSet>(
        &mut self,
        name: Name,
        help: &str,
        samples: impl IntoIterator<Item = (L, u64)>,
    ) -> fmt::Result {
        let samples: Vec<_> = samples.into_iter().collect();
        self.family(name, help, MetricType::Counter, |family| {
            for (labels, value) in &samples {
                family.encode_family(labels)?.encode_counter::<NoLabelSet, _, u64>(value, None)?;
            }
            Ok(())
        })
    }

    /// Writes a gauge for each set of labels.
    pub fn gauges<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: Name,
        help: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        let samples: Vec<_> = samples.into_iter().collect();
        self.family(name, help, MetricType::Gauge, |family| {
            for (labels, value) in &samples {
                family.encode_family(labels)?.encode_gauge(value)?;
            }
            Ok(())
        })
    }
}
