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
    Error, Wait,
    process::{Program, run},
};

/// Time limit for a command.
const COMMAND: Duration = Duration::from_secs(30);

/// Runs a cell in its own directory.
pub(super) async fn inject(
    binary: &Path,
    directory: &Path,
    cell: &Cell,
    outcomes: &Outcomes,
) -> Result<(), Error> {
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
    outcomes.note(cell.number, |outcome| {
        (outcome.tried, outcome.reached, outcome.accepted) = (true, said.contains(&mark), 1)
    });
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
        Ok(shown) if shown.contains("member-7/member.pem") => {
            outcomes.note(cell.number, |outcome| outcome.ended = 1)
        }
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
        resume_after(&mut program, LEASE * 2).await?;
    }
    program
        .wait(COMMAND)
        .await
        .map_err(|_| Error::Setup(format!("{} {}: timed out", binary.display(), arguments.join(" "))))?;
    Ok(program.read_log())
}

/// Resumes a command `pause` after it has stopped itself. An earlier SIGCONT would be lost, and leave it
/// stopped for good.
async fn resume_after(program: &mut Program, pause: Duration) -> Result<(), Error> {
    let has_stopped = async || Ok(program.is_paused() || !program.is_running());
    Wait::every_ms(25, COMMAND).until("the command to reach its fault point", has_stopped).await?;
    tokio::time::sleep(pause).await;
    program.resume_if_running()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_command_ends_if_it_stops_later_than_the_pause_or_never() {
        let directory = tempfile::tempdir().unwrap();
        for script in ["sleep 0.3; kill -STOP $$", "true"] {
            let mut program = Program::new(
                "late",
                Path::new("sh"),
                vec!["-c".into(), script.into()],
                directory.path().join("log"),
            );
            program.start().unwrap();
            resume_after(&mut program, Duration::from_millis(10)).await.unwrap();
            assert!(program.wait(COMMAND).await.unwrap().success(), "{script}");
        }
    }
}
