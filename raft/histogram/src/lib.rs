//! Takes the place of the crate `base2histogram`, through `[patch]` in the workspace's manifest.
//!
//! openraft always fills histograms, but only its feature `runtime-stats` can read them, and we do not enable it. The real crate builds
//! 24 MiB of lookup tables for the first one, which is a third of an idle member's memory. These have no content. The crate has only the
//! items that openraft names without that feature, so enabling it fails to compile instead of reporting zeros.

use std::{fmt, marker::PhantomData};

/// Discards its samples.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates one.
    pub const fn new() -> Self {
        Self(PhantomData)
    }

    /// Does nothing.
    pub const fn record(&mut self, _value: u64) {}

    /// Does nothing.
    pub const fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns the statistics of no samples.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The statistics of a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the real crate's names")]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("not recorded")
    }
}

/// A chart that cannot be displayed.
#[derive(Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates one.
    pub const fn new() -> Self {
        Self
    }

    /// Does nothing.
    #[must_use]
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
