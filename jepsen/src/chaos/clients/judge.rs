//! Builds the result tables of clients and commands.

use std::path::Path;

use super::{
    client::Client,
    commands::Step,
    shell::Ended,
    verdict::{self, comparable, last, otherwise, refused},
};
use crate::{
    Error, files,
    report::{Summary, Table},
};

/// The results of a client's steps, in the baseline run and under kills.
pub(super) struct ClientResults {
    pub(super) client: &'static Client,
    pub(super) steps: Vec<Step>,
    pub(super) healthy: Vec<Ended>,
    pub(super) dying: Vec<Ended>,
}

/// Commands of a client.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    all: u64,
    refused: u64,
    otherwise: u64,
}

/// Reports the results and violations. Also writes the table of all commands and the transcripts to the
/// directory.
pub(super) fn judge(all: &[ClientResults], directory: &Path, summary: &mut Summary) -> Result<(), Error> {
    let columns = ["client", "commands", "done", "refused", "same as baseline", "different", "longest s"];
    let mut short = Table::new(
        "Published clients behind the load balancer while members are killed and restarted in turn",
        &columns,
    );
    let mut long = Table::new("All commands", &["client", "command", "baseline", "under kills"]);
    for told in all {
        let counts = one(told, &mut long, summary);
        files::write(
            &directory.join(told.client.name).join("healthy.txt"),
            &screen(&told.steps, &told.healthy),
        )?;
        files::write(&directory.join(told.client.name).join("dying.txt"), &screen(&told.steps, &told.dying))?;
        let longest = told.dying.iter().map(|ended| ended.took.as_secs()).max().unwrap_or(0);
        let Counts { all, refused, otherwise } = counts;
        short.values(&[
            &told.client.name,
            &all,
            &(all - refused),
            &refused,
            &(all - otherwise),
            &otherwise,
            &longest,
        ]);
    }
    files::write(&directory.join("clients.md"), &long.to_string())?;
    summary.table(long);
    summary.table(short);
    Ok(())
}

/// Formats the transcript of a client's commands.
fn screen(steps: &[Step], all: &[Ended]) -> String {
    let shown = steps.iter().zip(all).map(|(step, ended)| {
        let code = ended.code.map_or_else(|| "none".to_owned(), |code| code.to_string());
        format!("{}\n{}{}[{code}, {} ms]\n\n", step.words(), ended.out, ended.errors, ended.took.as_millis())
    });
    shown.collect()
}

/// Adds the rows of one client.
fn one(told: &ClientResults, table: &mut Table, summary: &mut Summary) -> Counts {
    let mut counts = Counts::default();
    for ((step, healthy), dying) in told.steps.iter().zip(&told.healthy).zip(&told.dying) {
        let words = step.words();
        if let Err(wrong) = verdict::healthy(step, healthy) {
            summary.finding(format!("{}, baseline: {words}: {wrong}", told.client.name));
        }
        let otherwise = otherwise(&comparable(step, healthy), &comparable(step, dying));
        if let Some(otherwise) = &otherwise {
            summary.finding(format!("{}, under kills: {words}: {otherwise}", told.client.name));
        }
        // Wait steps belong to the harness, not to the client.
        if matches!(step, Step::Type(..)) {
            counts.all += 1;
            counts.refused += u64::from(refused(healthy));
            counts.otherwise += u64::from(otherwise.is_some());
            let first =
                if refused(healthy) { format!("refused: {}", last(healthy)) } else { "done".to_owned() };
            let then = otherwise.unwrap_or_else(|| "same".to_owned());
            table.row(&[told.client.name.to_owned(), words, first, then]);
        }
    }
    counts
}
