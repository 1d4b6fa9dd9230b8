//! The measurements and their targets.

use clap::ValueEnum;

use super::Shape;
use crate::report::Table;

/// The measured figures, in display order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Figure {
    Accepted,
    Completed,
    ConductCpu,
    CreateCpu,
    CreateEntries,
    CreateCalls,
    Polls,
    Early,
    Late,
    Pollers,
    Memory,
    ListMedian,
    ListP99,
    ListCpu,
    Lost,
    Reowned,
    Entries,
    Listings,
    Twice,
    Even,
    Open,
    GoOn,
    Complete,
}

/// A bound that a figure must not pass.
#[derive(Clone, Copy, Debug)]
enum Goal {
    None,
    AtMost(f64),
    Exactly(f64),
    /// At most this much longer than the lease.
    Lease(f64),
}

impl Figure {
    fn words(self) -> &'static str {
        match self {
            Self::Accepted => "creates accepted per minute",
            Self::Completed => "creates completed per minute",
            Self::ConductCpu => "conductor CPU time per create, including requests, ms",
            Self::CreateCpu => "CPU time per create with Raft and storage, all members, ms",
            Self::CreateEntries => "log entries per create",
            Self::CreateCalls => "backend calls per create",
            Self::Polls => "polls per bay in three intervals (30 to 36 s each)",
            Self::Early => "early polls",
            Self::Late => "bays polled late",
            Self::Pollers => "most members polling one bay",
            Self::Memory => "highest member memory, MiB",
            Self::ListMedian => "list of 1,000 from a follower, median, ms",
            Self::ListP99 => "list of 1,000 from a follower, p99, ms",
            Self::ListCpu => "follower CPU time per list, ms",
            Self::Lost => "kill -9: bays owned by the member",
            Self::Reowned => "time until all have a new owner, s",
            Self::Entries => "log entries for the reassignment",
            Self::Listings => "listings by new owners, per owner change",
            Self::Twice => "bays that a new owner polled twice",
            Self::Even => "time until the restarted member has its share again (rebalance), s",
            Self::Open => "kill -9 during creates: open operations of the member",
            Self::GoOn => "time until the new owners resumed all of them, s",
            Self::Complete => "time until all are complete, s (the backend takes 3 to 5 s)",
        }
    }

    fn goal(self) -> Goal {
        match self {
            Self::ConductCpu | Self::CreateCpu => Goal::AtMost(5.0),
            Self::ListP99 => Goal::AtMost(50.0),
            Self::Early | Self::Late | Self::Twice => Goal::Exactly(0.0),
            Self::Pollers | Self::Listings => Goal::Exactly(1.0),
            Self::Reowned | Self::GoOn => Goal::Lease(2.0),
            _ => Goal::None,
        }
    }
}

impl Goal {
    fn met(self, value: f64, lease: f64) -> bool {
        match self {
            Self::None => true,
            Self::AtMost(most) => value <= most,
            Self::Exactly(wanted) => (value - wanted).abs() < 1e-9,
            Self::Lease(more) => value <= lease + more,
        }
    }

    fn words(self, lease: f64) -> String {
        match self {
            Self::None => String::new(),
            Self::AtMost(most) => format!("<= {most}"),
            Self::Exactly(wanted) => format!("= {wanted}"),
            Self::Lease(more) => format!("<= {}", lease + more),
        }
    }
}

/// The figures of one cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Figures {
    /// The lease duration in seconds, on which some goals depend.
    pub(super) lease: f64,
    values: Vec<(Figure, f64, usize)>,
}

impl Figures {
    /// Records a figure and the number of decimals to show.
    pub(super) fn put(&mut self, figure: Figure, value: f64, decimals: usize) {
        self.values.push((figure, value, decimals));
    }

    fn cell(&self, figure: Figure) -> String {
        let Some(&(_, value, decimals)) = self.values.iter().find(|(other, ..)| *other == figure) else {
            return "-".to_owned();
        };
        let mark = if figure.goal().met(value, self.lease) { "" } else { " MISSED" };
        format!("{value:.decimals$}{mark}")
    }
}

/// Tabulates all figures.
pub(super) fn table(bays: usize, columns: &[(Shape, Figures)]) -> Table {
    let shapes: Vec<String> = columns.iter().map(|(shape, _)| format!("members: {shape}")).collect();
    let mut header = vec!["figure", "goal"];
    header.extend(shapes.iter().map(String::as_str));
    let mut table = Table::new(&format!("{bays} bays"), &header);
    let lease = columns.first().map_or(0.0, |(_, figures)| figures.lease);
    for &figure in Figure::value_variants() {
        let mut row = vec![figure.words().to_owned(), figure.goal().words(lease)];
        row.extend(columns.iter().map(|(_, figures)| figures.cell(figure)));
        table.row(&row);
    }
    table
}

/// Describes the missed goals.
pub(super) fn missed(columns: &[(Shape, Figures)]) -> Vec<String> {
    let mut missed = Vec::new();
    for (shape, figures) in columns {
        for (figure, value, decimals) in figures.values.iter().copied() {
            let goal = figure.goal();
            if !goal.met(value, figures.lease) {
                let goal = goal.words(figures.lease);
                missed.push(format!("members {shape}: {}: {value:.decimals$}, goal {goal}", figure.words()));
            }
        }
    }
    missed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_goals_appear_in_the_table_and_findings() {
        let shape = Shape { voters: 3, learners: 0 };
        let mut figures = Figures { lease: 5.0, ..Figures::default() };
        figures.put(Figure::ConductCpu, 4.99, 2);
        figures.put(Figure::ListP99, 50.5, 1);
        figures.put(Figure::Reowned, 7.0, 2);
        figures.put(Figure::Twice, 1.0, 0);
        let columns = [(shape, figures)];
        let missed = missed(&columns);
        assert_eq!(missed.len(), 2, "{missed:?}");
        assert!(
            missed[0].contains("50.5, goal <= 50") && missed[1].contains("twice: 1, goal = 0"),
            "{missed:?}"
        );
        let shown = table(10, &columns).to_string();
        assert!(
            shown.contains("50.5 MISSED") && shown.contains("<= 7") && !shown.contains("7.00 MISSED"),
            "{shown}"
        );
    }

    #[test]
    fn every_figure_is_shown() {
        for &figure in Figure::value_variants() {
            assert!(!figure.words().is_empty());
        }
        let shown = table(10, &[]).to_string();
        assert!(Figure::value_variants().iter().all(|figure| shown.contains(figure.words())), "{shown}");
    }
}
