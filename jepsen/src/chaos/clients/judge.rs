//! The table of clients, commands and results.

use std::path::Path;

use super::{
    client::Client,
    commands::Step,
    shell::Ended,
    verdict::{self, comparable, last, otherwise, refused},
};
use crate::{
    Error,
    report::{Summary, Table},
};

/// How each step of a client ended: on a healthy cluster, and while members died.
pub(super) struct Told {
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

/// Shows everything, and says what is wrong; the table of all commands and what everybody saw on the screen are kept in the folder, too.
pub(super) fn judge(all: &[Told], folder: &Path, summary: &mut Summary) -> Result<(), Error> {
    let columns = ["client", "commands", "done", "refused", "as on a healthy cluster", "otherwise", "longest s"];
    let mut short = Table::new("Clients behind the load balancer while one member after the other is killed and started again", &columns);
    let mut long = Table::new("Every command", &["client", "command", "on a healthy cluster", "while members die"]);
    for told in all {
        let counts = one(told, &mut long, summary);
        keep(&folder.join(told.client.name).join("healthy.txt"), &screen(&told.steps, &told.healthy))?;
        keep(&folder.join(told.client.name).join("dying.txt"), &screen(&told.steps, &told.dying))?;
        let longest = told.dying.iter().map(|ended| ended.took.as_secs()).max().unwrap_or(0);
        let Counts { all, refused, otherwise } = counts;
        let cells = [all, all - refused, refused, all - otherwise, otherwise, longest].map(|count| count.to_string());
        short.row(&[told.client.name.to_owned()].into_iter().chain(cells).collect::<Vec<_>>());
    }
    keep(&folder.join("clients.md"), &long.to_string())?;
    summary.table(long);
    summary.table(short);
    Ok(())
}

fn keep(path: &Path, text: &str) -> Result<(), Error> {
    std::fs::write(path, text).map_err(Error::file("write", path))
}

/// A terminal from the first command to the last.
fn screen(steps: &[Step], all: &[Ended]) -> String {
    let shown = steps.iter().zip(all).map(|(step, ended)| {
        let code = ended.code.map_or_else(|| "none".to_owned(), |code| code.to_string());
        format!("{}\n{}{}[{code}, {} ms]\n\n", step.words(), ended.out, ended.errors, ended.took.as_millis())
    });
    shown.collect()
}

/// The rows of one client.
fn one(told: &Told, table: &mut Table, summary: &mut Summary) -> Counts {
    let mut counts = Counts::default();
    for ((step, healthy), dying) in told.steps.iter().zip(&told.healthy).zip(&told.dying) {
        let words = step.words();
        if let Err(wrong) = verdict::healthy(step, healthy) {
            summary.finding(format!("{}, on a healthy cluster: {words}: {wrong}", told.client.name));
        }
        let otherwise = otherwise(&comparable(step, healthy), &comparable(step, dying));
        if let Some(otherwise) = &otherwise {
            summary.finding(format!("{}, while members die: {words}: {otherwise}", told.client.name));
        }
        // Waiting is the harness's own.
        if matches!(step, Step::Type(..)) {
            counts.all += 1;
            counts.refused += u64::from(refused(healthy));
            counts.otherwise += u64::from(otherwise.is_some());
            let first = if refused(healthy) { format!("refused: {}", last(healthy)) } else { "done".to_owned() };
            let then = otherwise.unwrap_or_else(|| "the same".to_owned());
            table.row(&[told.client.name.to_owned(), words, first, then]);
        }
    }
    counts
}
