//! Self-contained HTML reports: one page per run, and an index of runs. `maud` escapes all text.

mod chart;

use std::collections::BTreeMap;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde::{Deserialize, Serialize};

use crate::{
    Verdict,
    check::Operation,
    nemesis::{
        injector::{FaultRecord, MemberExit},
        spec::FaultKind,
    },
};

const STYLE: &str = include_str!("style.css");

/// The result of one run, as its supervisor and the index need it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunResult {
    /// The name of the run, of its directory and of its page.
    pub name: String,
    /// The arguments of `chaos` that repeat the run.
    pub command: String,
    /// The verdict.
    pub verdict: Verdict,
    /// The duration of the run.
    pub seconds: f64,
    /// The number of installed faults of each kind.
    pub installed: BTreeMap<FaultKind, usize>,
    /// The number of times that a bay got another owner.
    pub owner_changes: u64,
    /// Whether the verdict is unknown only because too little happened, so that a repetition may decide it.
    pub lacks_only_coverage: bool,
    /// The acknowledged creates that were lost without a violation.
    pub losses: Losses,
    /// The reasons why the verdict is not true.
    pub problems: Vec<String>,
    /// The checkers' complete output.
    pub details: String,
}

/// Counts of acknowledged creates that a run was permitted to lose, and lost.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Losses {
    /// By the operator's `recover` or restore.
    pub accepted: u64,
    /// By a majority's rollback that no survivor could reveal.
    pub undetectable: u64,
}

/// The events of one run, on the history's clock.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The faults.
    pub faults: Vec<FaultRecord>,
    /// The exits of members.
    pub exits: Vec<MemberExit>,
    /// The clients' operations.
    pub operations: Vec<Operation>,
}

/// The page of one run.
pub fn run_page(result: &RunResult, timeline: &Timeline) -> String {
    let content = html! {
        p { "Verdict: " (verdict(result.verdict)) ". Repeat with " code { "chaos " (result.command) } ". " a href="index.html" { "All runs" } }
        ul { @for problem in &result.problems { li { (problem) } } }
        h2 { "Faults and latency" }
        (chart::render(timeline))
        table {
            tr { th { "fault" } th { "from, s" } th { "to, s" } th { "evidence" } }
            @for fault in &timeline.faults {
                tr {
                    td { (fault.label()) }
                    td { (seconds(fault.began)) }
                    td { (fault.ended.map_or_else(|| "not healed".to_owned(), seconds)) }
                    td { (fault.evidence.as_deref().unwrap_or("none: not counted")) }
                }
            }
        }
        @if !timeline.exits.is_empty() {
            h2 { "Members that exited" }
            table {
                tr { th { "member" } th { "noticed, s" } th { "status" } th { "last line of the log" } }
                @for exit in &timeline.exits {
                    tr {
                        td { (exit.member) }
                        td { (seconds(exit.noticed)) }
                        td { (exit.code.map_or_else(|| "signal".to_owned(), |code| code.to_string())) }
                        td { (exit.message) }
                    }
                }
            }
        }
        h2 { "Checks" }
        pre { (result.details) }
    };
    page(&result.name, &content)
}

/// The page that lists all runs of a campaign.
pub fn index_page(title: &str, results: &[RunResult]) -> String {
    let count = |wanted| results.iter().filter(|result| result.verdict == wanted).count();
    let content = html! {
        p { (count(Verdict::True)) " true, " (count(Verdict::False)) " false, " (count(Verdict::Unknown)) " unknown" }
        table {
            tr { th { "run" } th { "verdict" } th { "seconds" } th { "installed faults" } th { "first problem" } }
            @for result in results {
                tr {
                    td { a href={ (result.name) ".html" } { (result.name) } }
                    td { (verdict(result.verdict)) }
                    td { (format!("{:.0}", result.seconds)) }
                    td { @for (kind, count) in &result.installed { (kind.name()) @if *count > 1 { "×" (count) } " " } }
                    td { @if let Some(problem) = result.problems.first() { (problem) } }
                }
            }
        }
    };
    page(title, &content)
}

fn page(title: &str, content: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head { meta charset="utf-8"; title { (title) } style { (PreEscaped(STYLE)) } }
            body { h1 { (title) } (content) }
        }
    };
    page.into_string()
}

fn verdict(verdict: Verdict) -> Markup {
    html! { strong class={ "verdict-" (verdict) } { (verdict) } }
}

fn seconds(nanos: u64) -> String {
    format!("{:.2}", crate::clock::millis(nanos) / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::spec::FaultSpec;

    const HOSTILE: &str = "<script src=\"x\">&";

    fn result() -> RunResult {
        RunResult {
            name: "seed-7".to_owned(),
            command: HOSTILE.to_owned(),
            verdict: Verdict::False,
            seconds: 20.0,
            installed: BTreeMap::from([(FaultKind::Kill, 2)]),
            owner_changes: 0,
            lacks_only_coverage: false,
            losses: Losses::default(),
            problems: vec![HOSTILE.to_owned()],
            details: HOSTILE.to_owned(),
        }
    }

    #[test]
    fn a_run_page_escapes_all_text_and_loads_nothing() {
        let mut fault = FaultRecord::new(FaultSpec::Kill, &[HOSTILE.to_owned()], 1_000_000_000);
        fault.evidence = Some(HOSTILE.to_owned());
        let exit = MemberExit {
            member: HOSTILE.into(),
            noticed: 5,
            code: Some(3),
            message: HOSTILE.into(),
            after_storage_fault: true,
            after_wrong_certificate: false,
        };
        let page =
            run_page(&result(), &Timeline { faults: vec![fault], exits: vec![exit], operations: Vec::new() });
        assert!(page.contains("<svg") && page.contains("kill on &lt;script src=&quot;x&quot;&gt;&amp;"));
        for forbidden in ["<script", "src=\"", "<link", "url(", "http", "NaN"] {
            assert!(!page.contains(forbidden), "{forbidden}");
        }
    }

    #[test]
    fn the_index_links_each_run() {
        let page = index_page("faults", &[result()]);
        assert!(
            page.contains("<a href=\"seed-7.html\">")
                && page.contains("0 true, 1 false, 0 unknown")
                && page.contains("kill×2")
        );
        assert!(!page.contains("<script"));
    }
}
