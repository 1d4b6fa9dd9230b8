//! Renders the matrix: for each point and fault, the runs that passed, failed or did not reach the point.

use std::{collections::BTreeMap, fmt::Write as _};

use clap::ValueEnum;
use itertools::Itertools;

use super::cell::{BackendKind, Cell, Fault, Outcome};
use crate::{check::coverage::Coverage, report::Summary, report::Table};

/// The sum of some cells.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum {
    well: u64,
    wrong: u64,
    missed: u64,
}

impl Sum {
    fn add(&mut self, outcome: &Outcome) {
        if !outcome.findings.is_empty() {
            self.wrong += 1;
        } else if outcome.reached {
            self.well += 1;
        } else {
            self.missed += 1;
        }
    }

    fn words(self) -> String {
        let mut words = self.well.to_string();
        if self.wrong > 0 {
            write!(words, " / {} FAILED", self.wrong).unwrap_or(());
        }
        if self.missed > 0 {
            write!(words, " / {} not reached", self.missed).unwrap_or(());
        }
        words
    }
}

/// Adds the matrix, its findings and its coverage to the summary.
pub(super) fn judge(cells: &[Cell], outcomes: &[Outcome], summary: &mut Summary) {
    for (cell, outcome) in cells.iter().zip(outcomes) {
        for finding in &outcome.findings {
            summary.finding(format!("{cell}: {finding}"));
        }
    }
    let all = || cells.iter().zip(outcomes);
    let reached = all().filter(|(_, outcome)| outcome.reached).count() as u64;
    let accepted: u64 = outcomes.iter().map(|outcome| outcome.accepted).sum();
    let ended: u64 = outcomes.iter().map(|outcome| outcome.ended).sum();
    let mut table = Table::new(
        "operations by backend",
        &["backend", "cells", "accepted", "ended", "stale calls attempted", "stale effects"],
    );
    for behind in [BackendKind::Plain, BackendKind::Fence, BackendKind::Docker, BackendKind::Nothing] {
        let of: Vec<_> =
            all().filter(|(cell, _)| cell.behind == behind).map(|(_, outcome)| outcome).collect();
        let sum = |of_one: fn(&Outcome) -> u64| of.iter().map(|one| of_one(one)).sum::<u64>();
        let counts = [
            of.len() as u64,
            sum(|one| one.accepted),
            sum(|one| one.ended),
            sum(|one| one.stale),
            sum(|one| one.stale_effective),
        ];
        let words = match behind {
            BackendKind::Plain => "scripted, no fence",
            BackendKind::Fence => "scripted, fence",
            BackendKind::Docker => "Docker Engine (stale calls not visible)",
            BackendKind::Nothing => "no members (certificates)",
        };
        table.row(&[&[words.to_owned()][..], &counts.map(|count| count.to_string())].concat());
    }
    let mut grid =
        Table::new("crash matrix: passed runs", &["point", "panic", "kill -9", "SIGSTOP", "lost reply"]);
    rows(cells, outcomes).iter().for_each(|row| grid.row(row));
    summary.table(grid);
    summary.table(table);
    let coverage = Coverage::default().with("points reached", reached, cells.len() as u64).with(
        "operations finished",
        ended,
        accepted.max(1),
    );
    summary.coverage("matrix", coverage);
}

fn rows(cells: &[Cell], outcomes: &[Outcome]) -> Vec<Vec<String>> {
    let mut sums: BTreeMap<(&str, Fault), Sum> = BTreeMap::new();
    for (cell, outcome) in cells.iter().zip(outcomes) {
        sums.entry((cell.point.name, cell.fault)).or_default().add(outcome);
    }
    let row = |name: &'static str| {
        let faults = Fault::value_variants()
            .iter()
            .map(|fault| sums.get(&(name, *fault)).map_or("-".to_owned(), |sum| sum.words()));
        std::iter::once(name.to_owned()).chain(faults).collect()
    };
    cells.iter().map(|cell| cell.point.name).unique().map(row).collect()
}

/// Renders the matrix as Markdown.
pub(super) fn markdown(cells: &[Cell], outcomes: &[Outcome], seconds: u64, seed: u64) -> String {
    let mut page = format!(
        "# The crash matrix\n\n{} cells in {seconds} s, seed {seed}. In each cell: the number of passed \
         runs.\n\n",
        cells.len()
    );
    page.push_str(
        "| point | panic | kill -9 | SIGSTOP for two leases | lost reply |\n|---|---|---|---|---|\n",
    );
    for row in rows(cells, outcomes) {
        let (name, sums) = row.split_first().map_or(("", &[][..]), |(name, sums)| (name.as_str(), sums));
        page.push_str(&format!("| `{name}` | {} |\n", sums.join(" | ")));
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Verdict, chaos::matrix::point::POINTS};

    fn cells() -> Vec<Cell> {
        let cell =
            |number, fault| Cell { number, point: &POINTS[0], fault, time: 1, behind: BackendKind::Plain };
        vec![cell(0, Fault::Kill), cell(1, Fault::Kill), cell(2, Fault::Stop)]
    }

    fn verdict(outcomes: &[Outcome]) -> Verdict {
        let mut summary = Summary::default();
        judge(&cells(), outcomes, &mut summary);
        summary.verdict()
    }

    #[test]
    fn only_reached_and_healthy_cells_pass() {
        let well = Outcome { tried: true, reached: true, accepted: 2, ended: 2, ..Outcome::default() };
        assert_eq!(verdict(&vec![well.clone(); 3]), Verdict::True);
        let missed = Outcome { reached: false, ..well.clone() };
        assert_eq!(verdict(&[well.clone(), well.clone(), missed]), Verdict::Unknown);
        let open = Outcome { ended: 1, ..well.clone() };
        assert_eq!(verdict(&[well.clone(), well.clone(), open]), Verdict::Unknown);
        let wrong = Outcome { findings: vec!["duplicated".into()], ..well.clone() };
        assert_eq!(verdict(&[well.clone(), wrong.clone(), well.clone()]), Verdict::False);
        let page = markdown(&cells(), &[well.clone(), wrong, well], 7, 1);
        assert!(page.contains("| `api::admission::before` | - | 1 / 1 FAILED | 1 | - |"), "{page}");
    }
}
