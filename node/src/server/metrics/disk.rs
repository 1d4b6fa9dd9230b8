//! The metrics of the data directory: fsyncs of the log, and free space.

use std::fmt;

use api::exposition::{Families, Name::New};
use prometheus_client::{encoding::NoLabelSet, metrics::MetricType};
use raft::DiskStatus;
use storage::Counters;

pub(super) fn write(out: &mut Families<'_>, status: &DiskStatus) -> fmt::Result {
    let log = status.log;
    let slower = log.syncs.saturating_sub(log.sync_buckets.iter().sum());
    let buckets: Vec<_> =
        Counters::SYNC_BOUNDS.into_iter().zip(log.sync_buckets).chain([(f64::INFINITY, slower)]).collect();
    out.family(
        New("log_fsync_duration_seconds"),
        "Duration of the fsyncs of the Raft log.",
        MetricType::Histogram,
        |family| family.encode_histogram::<NoLabelSet>(log.sync_seconds, log.syncs, &buckets, None),
    )?;
    out.counter(New("log_written_bytes"), "Keys and values written to the Raft log.", log.bytes)?;
    out.gauge(New("log_queued_bytes"), "Writes to the Raft log that wait for the disk.", log.queued_bytes)?;
    out.gauge(New("disk_low"), "1 if this member's disk raises the space alarm.", u64::from(status.low))?;
    let Some((space, reserve)) = status.space else { return Ok(()) };
    out.gauge(New("disk_size_bytes"), "Size of the data directory's file system.", space.total)?;
    out.gauge(
        New("disk_available_bytes"),
        "Free space in the data directory's file system.",
        space.available,
    )?;
    out.gauge(New("disk_reserve_bytes"), "Free space below which the space alarm is raised.", reserve)
}
