//! `jeroboam apply` and `jeroboam export`
//!
//! The same code passes over the file twice: first it collects the requests for a dry run, and then it sends
//! them.

mod check;
mod cluster;
mod container;
mod diff;
mod export;
mod format;
mod habits;
mod nodegroup;
mod pass;
mod project;
mod read;
#[cfg(test)]
mod schema;
mod target;
mod template;
mod variables;
mod volumes;
mod write;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use serde_json::json;

pub(super) use self::export::Export;
use self::{
    pass::Pass,
    read::{Entry, Mistake},
    variables::Variables,
};
use super::{Connection, confirm::Consent, file_or_stdin};
use crate::{Error, Selection, api::printable, parse_duration, table::print};

#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// The file, in YAML or JSON; - reads standard input
    #[arg(long, short)]
    file: PathBuf,
    /// Change nothing; check the file and show the differences
    #[arg(long)]
    plan: bool,
    /// In the file's clusters, delete the containers and the non-default node groups that it does not list
    #[arg(long)]
    prune: bool,
    /// Stop if one change takes longer; that change continues
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    connection: Connection,
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        note!("jeroboam: warning: {warning}");
    }
}

impl Apply {
    fn read(&self) -> Result<Entry, Error> {
        let text = input::read(file_or_stdin(&self.file)).map_err(Error::unreadable)?;
        let mut file = read::file(&text).map_err(|mistakes| self.refusal(mistakes))?;
        let mut variables = Variables {
            directory: self.file.parent().unwrap_or(Path::new("")),
            expands: file.value["version"] == format::WHOLE,
            mistakes: Vec::new(),
            warnings: Vec::new(),
        };
        variables.fill(&mut file);
        warn(&self.locate(variables.warnings));
        if variables.mistakes.is_empty() { Ok(file) } else { Err(self.refusal(variables.mistakes)) }
    }

    pub(super) fn run(&self, selection: &dyn Selection) -> Result<(), Error> {
        let file = self.read()?;
        let client = self.connection.open(selection)?;
        let plan = Pass::run(&client, self, &file, None)?;
        if !client.output.json {
            print(&String::from_iter(plan.diff.iter().map(|line| printable(line) + "\n")))?;
        }
        if !plan.mistakes.is_empty() {
            return Err(self.refusal(plan.mistakes));
        }
        let is_applied = !self.plan && !plan.diff.is_empty();
        let mut problems = plan.problems.clone();
        let mut kept = plan.kept.clone();
        if is_applied {
            if !plan.deletions.is_empty() {
                let subjects = Vec::from_iter(plan.deletions.values().map(|subject| printable(subject)));
                self.confirm(&subjects.join("; "))?;
            }
            Pass::run(&client, self, &file, Some(&plan))?;
            let after = Pass::run(&client, self, &file, None)?;
            problems = [after.problems, after.mistakes].concat();
            let differs = |line| Mistake { line: 1, cause: format!("still differs: {line}") };
            problems.extend(after.diff.into_iter().map(differs));
            kept = after.kept;
        }
        let kept = self.locate(kept);
        warn(&kept);
        // A project may have several files, so only a plan tells of these.
        let unlisted = self.locate(plan.unlisted.clone());
        if self.plan {
            warn(&unlisted);
        }
        // A plan may be the repair, so it must not fail for the present state.
        let has_failed = !problems.is_empty() && !self.plan;
        let summary = if has_failed {
            ""
        } else if is_applied {
            "The changes are applied.\n"
        } else if plan.diff.is_empty() {
            "There is nothing to change.\n"
        } else {
            "Nothing was changed.\n"
        };
        let problems = self.locate(problems);
        let kept = [kept, unlisted].concat();
        let result = json!({"diff": plan.diff, "applied": is_applied, "problems": problems, "kept": kept});
        client.output.print(&result, summary)?;
        if has_failed {
            return Err(Error::Refused(problems.join("\n")));
        }
        warn(&problems);
        Ok(())
    }

    fn confirm(&self, subjects: &str) -> Result<(), Error> {
        use std::io::IsTerminal as _;
        if !self.consent.yes && self.file.as_os_str() == "-" && std::io::stderr().is_terminal() {
            return Err(Error::Usage(
                "standard input has the file, so it cannot confirm the deletions; add --yes".to_owned(),
            ));
        }
        self.consent.ask(&format!("Delete {subjects}?"))
    }

    fn locate(&self, mut mistakes: Vec<Mistake>) -> Vec<String> {
        mistakes.sort();
        mistakes.dedup();
        mistakes
            .iter()
            .map(|Mistake { line, cause }| printable(&format!("{}:{line}: {cause}", self.file.display())))
            .collect()
    }

    fn refusal(&self, mistakes: Vec<Mistake>) -> Error {
        Error::Usage(self.locate(mistakes).join("\n") + "\nNothing was changed.")
    }
}
