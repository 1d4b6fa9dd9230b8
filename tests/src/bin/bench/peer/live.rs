//! Measures Magnum's API on this machine, right after Jeroboam, because CPU time per request varies too much
//! between machines for the goals.
//!
//! Only Magnum's API process and its cheapest load are counted, not its database. Both systems validate
//! templates against the same real Glance, Nova and Neutron, which are not counted either. Cluster creates
//! need a conductor, so they use the recorded figures.

use super::{
    recorded::Recorded,
    table::{Row, word},
};

/// A running Magnum (`cargo xtask openstack up magnum`).
pub(super) struct Magnum {
    /// `host:port`.
    pub(super) endpoint: String,
    pub(super) pid: u32,
}

impl Magnum {
    /// Finds the Magnum named in the environment.
    pub(super) fn find() -> Option<Self> {
        let told = std::env::var("JEROBOAM_TEST_MAGNUM").ok()?;
        let (pid, endpoint) = told.split_once('@')?;
        Some(Self { endpoint: endpoint.to_owned(), pid: pid.parse().ok()? })
    }
}

/// Renders both systems' results as Markdown.
pub(super) fn markdown(ours: &[Row], theirs: &[Row]) -> String {
    if theirs.is_empty() {
        return "SKIPPED: no Magnum is running; `cargo xtask bench peer` starts one\n".to_owned();
    }
    let head = "Magnum 23.0.0 (one API process) in this run; per cell Magnum / Jeroboam. The multiple is of \
                Magnum's cheapest load.\n\n| request | connections | req/s | p50 ms | CPU ms per request | \
                errors | less CPU | goal | |\n|---|---|---|---|---|---|---|---|---|\n";
    [head.to_owned()].into_iter().chain(ours.iter().filter_map(|row| line(row, theirs))).collect()
}

fn line(row: &Row, theirs: &[Row]) -> Option<String> {
    let alike = || theirs.iter().filter(|other| other.kind == row.kind);
    let other = alike().find(|other| other.connections == row.connections)?;
    let multiple = alike().map(Row::cpu_ms).reduce(f64::min)? / row.cpu_ms();
    let goal = Recorded::of(row.kind)?.goal?;
    let both = |digits: usize, figure: fn(&Row) -> f64| {
        format!("{:.digits$} / {:.digits$}", figure(other), figure(row))
    };
    let cells = [
        both(0, |row| row.measured.rate),
        both(2, |row| row.measured.p50),
        both(3, Row::cpu_ms),
        both(0, |row| row.measured.errors as f64),
    ];
    let met = word(multiple >= goal);
    Some(format!(
        "| {} | {} | {} | {multiple:.0} × | {goal} × | {met} |\n",
        row.kind.words(),
        row.connections,
        cells.join(" | ")
    ))
}
