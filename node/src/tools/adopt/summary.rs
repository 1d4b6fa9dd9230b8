//! The result of an inspection, as JSON and as text.

use std::collections::BTreeMap;

use adoption::{Report, Verdict};
use serde::Serialize;

use crate::tools::import::printable;

#[derive(Debug, Serialize)]
pub(crate) struct Summary {
    clusters: Vec<Report>,
}

impl Summary {
    pub(crate) fn of(clusters: Vec<Report>) -> Self {
        Self { clusters }
    }

    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        self.clusters.iter().filter(|report| report.verdict == verdict).count()
    }

    pub(crate) fn text(&self) -> String {
        let adoptable = self.count(Verdict::Adoptable);
        let hold_only = self.count(Verdict::HoldOnly);
        let refused = self.count(Verdict::Refused);
        let totals = format!(
            "Clusters: {adoptable} adoptable, {hold_only} hold only, {refused} refused. Nothing was changed."
        );
        self.clusters.iter().flat_map(lines).chain([totals]).map(|line| printable(&line) + "\n").collect()
    }
}

fn lines(report: &Report) -> Vec<String> {
    let Report { uuid, name, project_id, .. } = report;
    let verdict = match report.verdict {
        Verdict::Adoptable => "adoptable",
        Verdict::HoldOnly => "hold only, because it is a Heat stack",
        Verdict::Refused => "refused",
    };
    let details =
        if project_id.is_empty() { String::new() } else { format!(" ({name}) of project {project_id}") };
    let mut lines = vec![format!("cluster {uuid}{details}: {verdict}")];
    for obstacles in report.obstacles.chunk_by(|first, second| first.code == second.code) {
        lines.extend(obstacles.iter().map(|obstacle| format!("  - {}", obstacle.reason)));
        lines.extend(obstacles.first().map(|obstacle| format!("    fix: {}", obstacle.code.remedy())));
    }
    lines.extend(report.notes.iter().map(|note| format!("  note: {note}")));
    lines.extend(intended_differences(report));
    lines
}

/// Lists the differences that are no obstacles, under their explanations.
fn intended_differences(report: &Report) -> Vec<String> {
    let mut by_explanation = BTreeMap::<_, Vec<_>>::new();
    for difference in &report.differences {
        if let Some(explanation) = difference.explanation {
            by_explanation.entry(explanation).or_default().push(format!("    {difference}"));
        }
    }
    let mut lines = Vec::new();
    for (explanation, differences) in by_explanation {
        lines.push(format!("  new nodes: {explanation}"));
        lines.extend(differences);
    }
    lines
}
