//! Cells without members: a `jeroboam pki` command fails midway and is run again.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use super::{
    cell::{Cell, Fault, Outcomes},
    runner::LEASE,
};
use crate::{
    Error,
    process::{Program, run},
};

/// Time limit for a command.
const COMMAND: Duration = Duration::from_secs(30);

/// Runs a cell in its own directory.
pub(super) async fn inject(binary: &Path, directory: &Path, cell: &Cell, outcomes: &Outcomes) -> Result<(), Error> {
    let directory = directory.join(format!("pki-{}", cell.number));
    let pki = directory.display().to_string();
    let of_member = cell.point.name.starts_with("certificate::member");
    let init = ["pki", "init", "--dir", &pki];
    let member = ["pki", "member", "7", "--dir", &pki];
    if of_member {
        run(binary, &init, COMMAND).await?;
    }
    let arguments: &[&str] = if of_member { &member } else { &init };
    let said = broken(binary, arguments, cell, directory.with_extension("log")).await?;
    let mark = format!("fault point {}: ", cell.point.name);
    outcomes.note(cell.number, |outcome| (outcome.tried, outcome.reached, outcome.accepted) = (true, said.contains(&mark), 1));
    // Repeat the command as an operator would. One that was only paused has already finished.
    if cell.fault != Fault::Stop
        && let Err(error) = run(binary, arguments, COMMAND).await
    {
        outcomes.found(cell.number, format!("the retry failed: {error}"));
    }
    if !of_member && let Err(error) = run(binary, &member, COMMAND).await {
        outcomes.found(cell.number, format!("the CA cannot sign: {error}"));
    }
    match run(binary, &["pki", "show", &pki], COMMAND).await {
        Ok(shown) if shown.contains("member-7/member.pem") => outcomes.note(cell.number, |outcome| outcome.ended = 1),
        other => outcomes.found(cell.number, format!("no member certificate after the retry: {other:?}")),
    }
    Ok(())
}

/// Runs a command that fails at the point, and returns its output.
async fn broken(binary: &Path, arguments: &[&str], cell: &Cell, log: PathBuf) -> Result<String, Error> {
    let program = Program::new("pki", binary, arguments.iter().map(ToString::to_string).collect(), log);
    let mut program = program.with_environment("JEROBOAM_FAULTS", &cell.order());
    program.start()?;
    if cell.fault == Fault::Stop {
        tokio::time::sleep(LEASE * 2).await;
        program.resume()?;
    }
    program.wait(COMMAND).await.map_err(|_| Error::Setup(format!("{} {}: timed out", binary.display(), arguments.join(" "))))?;
    Ok(program.read_log())
}
