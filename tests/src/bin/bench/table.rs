//! Renders the comparison with etcd as a Markdown table.

use crate::measure::Measured;

/// A kind of load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Create,
    /// Creates with an idempotency key each. etcd has none, and gets plain creates.
    KeyedCreate,
    Read,
}

impl Kind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::KeyedCreate => "create with a key",
            Self::Read => "read",
        }
    }
}

/// The results of one load on both systems.
pub(crate) struct Row {
    pub kind: Kind,
    /// Requests in flight in total.
    pub connections: u32,
    /// etcd's side.
    pub etcd: Measured,
    /// Jeroboam's side.
    pub ours: Measured,
}

impl Row {
    /// Returns Jeroboam's rate as a multiple of etcd's.
    pub(crate) fn ratio(&self) -> f64 {
        self.ours.rate / self.etcd.rate.max(1.0)
    }
}

/// Returns the acknowledged creates of each system, etcd first.
pub(crate) fn created<'a>(rows: impl Iterator<Item = &'a Row>) -> [u64; 2] {
    let creates = rows.filter(|row| row.kind != Kind::Read);
    creates.fold([0, 0], |[etcd, ours], row| [etcd + row.etcd.requests, ours + row.ours.requests])
}

/// Renders the rows as Markdown.
pub(crate) fn markdown(rows: &[Row], seconds: u32, etcd_version: &str) -> String {
    let mut text = format!(
        "Three members each, mutual TLS between members on both sides, {seconds} s per cell, all servers \
         and the load generator on the same {} cores; per cell etcd {etcd_version} over gRPC / \
         Jeroboam.\n\n| load | in flight | rate per s | ratio | p50 ms | p99 ms | CPU µs per op | \
         generator's µs | memory MiB | errors |\n|---|---|---|---|---|---|---|---|---|---|\n",
        std::thread::available_parallelism().map_or(0, usize::from),
    );
    for row in rows {
        let etcd = &row.etcd;
        let ours = &row.ours;
        text.push_str(&format!(
            "| {} | {} | {:.0} / {:.0} | **{:.2}** | {:.2} / {:.2} | {:.1} / {:.1} | {:.0} / {:.0} | {:.0} \
             / {:.0} | {} / {} | {} / {} |\n",
            row.kind.name(),
            row.connections,
            etcd.rate,
            ours.rate,
            row.ratio(),
            etcd.p50,
            ours.p50,
            etcd.p99,
            ours.p99,
            etcd.cpu_us,
            ours.cpu_us,
            etcd.generator_us,
            ours.generator_us,
            etcd.mib,
            ours.mib,
            etcd.errors,
            ours.errors,
        ));
    }
    text
}
