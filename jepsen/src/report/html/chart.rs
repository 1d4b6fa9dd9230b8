//! The SVG chart of a run: one bar per fault above a latency plot, on a common time axis.

use maud::{Markup, html};

use super::Timeline;
use crate::{
    check::{Operation, Outcome},
    clock::millis,
    history::Verb,
    nemesis::injector::FaultRecord,
};

const WIDTH: f64 = 1100.0;
/// The space for the labels of faults and latencies.
const LEFT: f64 = 330.0;
const RIGHT: f64 = 20.0;
const ROW: f64 = 18.0;
/// The height of a factor of ten in latency.
const DECADE: f64 = 55.0;
/// The latency axis, from the bottom. The first label stands for 10^-1 ms.
const LATENCIES: [&str; 6] = ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s"];
/// The plot goes one decade beyond the last label; operations without a response are drawn at that top edge.
const DECADES: f64 = 6.0;
/// Fast successful operations are thinned out to about this many points. All others are drawn.
const MAX_FAST_POINTS: usize = 3000;
const FAST_NANOS: u64 = 100_000_000;
const LEGEND: [&str; 4] = ["read", "write", "refused", "unknown"];

struct Axes {
    /// The end of the time axis, in seconds.
    span: f64,
    /// The top edge of the latency plot.
    top: f64,
}

impl Axes {
    fn x(&self, nanos: u64) -> f64 {
        rounded(LEFT + (millis(nanos) / 1e3 / self.span).min(1.0) * (WIDTH - LEFT - RIGHT))
    }

    fn y(&self, latency_nanos: u64) -> f64 {
        rounded(self.bottom() - (millis(latency_nanos).log10() + 1.0).clamp(0.0, DECADES) * DECADE)
    }

    fn bottom(&self) -> f64 {
        self.top + DECADES * DECADE
    }

    /// The times of the vertical grid lines, in seconds.
    fn ticks(&self) -> impl Iterator<Item = u32> {
        let step =
            [1, 2, 5, 10, 30].into_iter().find(|step| self.span / f64::from(*step) <= 15.0).unwrap_or(60);
        (0..).map(move |count| count * step).take_while(|second| f64::from(*second) <= self.span)
    }
}

pub(super) fn render(timeline: &Timeline) -> Markup {
    let fault_times = timeline.faults.iter().map(|fault| fault.ended.unwrap_or(fault.began));
    let other_times =
        timeline.operations.iter().map(|one| one.began).chain(timeline.exits.iter().map(|exit| exit.noticed));
    let span = millis(fault_times.chain(other_times).max().unwrap_or(0)) / 1e3 + 0.5;
    let rows = timeline.faults.len() + timeline.exits.len();
    let axes = Axes { span, top: row_top(rows + 1) };
    html! {
        svg viewBox={ "0 0 " (WIDTH) " " (axes.bottom() + 50.0) } role="img" aria-label="Fault timeline and request latency" {
            (grid(&axes))
            @for (row, fault) in timeline.faults.iter().enumerate() { (fault_bar(&axes, row, fault)) }
            @for (row, exit) in (timeline.faults.len()..).zip(&timeline.exits) {
                (label(row_top(row) + 12.0, &format!("{} exited", exit.member)))
                circle class="exit" cx=(axes.x(exit.noticed)) cy=(row_top(row) + 7.0) r="5" { title { (exit.message) } }
            }
            @for operation in thinned(&timeline.operations) {
                circle class=(class(operation)) cx=(axes.x(operation.began)) cy=(axes.y(latency(operation))) r="1.6" {}
            }
            @for (column, name) in (0_u32..).zip(LEGEND) {
                @let x = LEFT + f64::from(column) * 100.0;
                circle class=(name) cx=(x) cy=(axes.bottom() + 36.0) r="4" {}
                text x=(x + 8.0) y=(axes.bottom() + 40.0) { (name) }
            }
        }
    }
}

fn grid(axes: &Axes) -> Markup {
    html! {
        @for second in axes.ticks() {
            @let x = axes.x(u64::from(second) * 1_000_000_000);
            line class="grid" x1=(x) x2=(x) y1="0" y2=(axes.bottom()) {}
            text x=(x) y=(axes.bottom() + 16.0) text-anchor="middle" { (second) " s" }
        }
        @for (decade, name) in (0_u32..).zip(LATENCIES.into_iter().chain(["no response"])) {
            @let y = axes.bottom() - f64::from(decade) * DECADE;
            line class="grid" x1=(LEFT) x2=(WIDTH - RIGHT) y1=(y) y2=(y) {}
            (label(y + 4.0, name))
        }
    }
}

fn fault_bar(axes: &Axes, row: usize, fault: &FaultRecord) -> Markup {
    let color = match fault.spec.kind() {
        _ if fault.spec.impairment().is_some() => "network",
        kind if kind.loses_data() => "data-loss",
        kind if kind.stops_process() => "process",
        _ => "host",
    };
    let x = axes.x(fault.began);
    let width = rounded(axes.x(fault.ended.unwrap_or(u64::MAX)) - x).max(2.0);
    html! {
        (label(row_top(row) + 12.0, &fault.label()))
        rect class={ (color) @if fault.evidence.is_none() { " no-evidence" } } x=(x) y=(row_top(row)) width=(width) height=(ROW - 4.0) {
            title { (fault.evidence.as_deref().unwrap_or("no evidence")) }
        }
        rect class={ (color) " band" } x=(x) y=(axes.top) width=(width) height=(DECADES * DECADE) {}
    }
}

fn label(y: f64, words: &str) -> Markup {
    html! { text x=(LEFT - 8.0) y=(y) text-anchor="end" { (words) } }
}

fn thinned(operations: &[Operation]) -> impl Iterator<Item = &Operation> {
    let stride = operations.len().div_ceil(MAX_FAST_POINTS).max(1);
    let notable = |one: &Operation| one.outcome != Outcome::Ok || latency(one) > FAST_NANOS;
    operations
        .iter()
        .enumerate()
        .filter(move |(index, one)| index % stride == 0 || notable(one))
        .map(|(_, one)| one)
}

fn latency(operation: &Operation) -> u64 {
    operation.ended.saturating_sub(operation.began)
}

fn class(operation: &Operation) -> &'static str {
    match (operation.outcome, operation.f) {
        (Outcome::Ok, Verb::Read) => "read",
        (Outcome::Ok, _) => "write",
        (Outcome::Fail, _) => "refused",
        (Outcome::Unknown, _) => "unknown",
    }
}

fn row_top(row: usize) -> f64 {
    crate::report::number(row) * ROW
}

fn rounded(coordinate: f64) -> f64 {
    (coordinate * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_lie_on_their_grid_lines_and_inside_the_plot() {
        let axes = Axes { span: 20.0, top: 100.0 };
        assert_eq!([0, 10_000_000_000, u64::MAX].map(|time| axes.x(time)), [LEFT, 705.0, WIDTH - RIGHT]);
        assert_eq!(
            [0, 1_000_000, u64::MAX].map(|latency| axes.y(latency)),
            [axes.bottom(), axes.bottom() - DECADE, axes.top]
        );
        assert_eq!(axes.ticks().last(), Some(20));
    }
}
