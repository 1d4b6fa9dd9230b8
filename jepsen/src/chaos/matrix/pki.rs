//! Cells without members: a `jeroboam pki` command fails midway and is run again.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use tokio::{process::Command, time::timeout};

use super::{
    cell::{Cell, Fault, Outcomes},
    runner::LEASE,
};
use crate::{Error, process::run};

/// Time limit for a command.
const COMMAND: Duration = Duration::from_secs(30);

/// Runs a cell in its own directory.
pub(super) async fn inject(binary: &Path, directory: &Path, cell: &Cell, outcomes: &Outcomes) -> Result<(), Error> {
    let directory: PathBuf = directory.join(format!("pki-{}", cell.number));
    let pki = directory.display().to_string();
    let of_member = cell.point.name.starts_with("certificate::member");
    let init = ["pki", "init", "--dir", &pki];
    let member = ["pki", "member", "7", "--dir", &pki];
    if of_member {
        run(binary, &init, COMMAND).await?;
    }
    let arguments: &[&str] = if of_member { &member } else { &init };
    let said = broken(binary, arguments, cell).await?;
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
async fn broken(binary: &Path, arguments: &[&str], cell: &Cell) -> Result<String, Error> {
    let program = || format!("{} {}", binary.display(), arguments.join(" "));
    let failed = |reason: String| Error::Program { program: program(), reason };
    let mut command = Command::new(binary);
    command.args(arguments).env("JEROBOAM_FAULTS", cell.order()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let child = command.kill_on_drop(true).spawn().map_err(|error| failed(error.to_string()))?;
    let id = child.id().and_then(|id| i32::try_from(id).ok()).map(nix::unistd::Pid::from_raw);
    if cell.fault == Fault::Stop {
        tokio::time::sleep(LEASE * 2).await;
        if let Some(id) = id {
            nix::sys::signal::kill(id, nix::sys::signal::Signal::SIGCONT).map_err(|error| failed(error.to_string()))?;
        }
    }
    let output = timeout(COMMAND, child.wait_with_output()).await.map_err(|_| failed("timed out".to_owned()))?;
    let output = output.map_err(|error| failed(error.to_string()))?;
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}
