//! One child process: start, signals, restart and log.

use std::{
    collections::BTreeMap,
    fs::{File, OpenOptions},
    io::Write,
    path::{Path, PathBuf},
    process::{ExitStatus, Output, Stdio},
    sync::Arc,
    time::Duration,
};

use nix::{
    sys::signal::{self, Signal},
    unistd::Pid,
};
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use crate::Error;

/// Linux counts processor time for user programs in hundredths of a second, on every architecture.
const TICK_MS: u64 = 10;

/// A program that can be started again and again with the same arguments.
#[derive(Debug)]
pub struct Program {
    name: Arc<str>,
    launcher: Vec<String>,
    binary: PathBuf,
    arguments: Vec<String>,
    /// `None` hides an inherited variable.
    environment: BTreeMap<String, Option<String>>,
    log: PathBuf,
    /// A separate file for standard output.
    stdout: Option<PathBuf>,
    child: Option<Child>,
    starts: u32,
}

impl Program {
    /// Prepares a process without starting it. Its output is appended to `log`.
    pub fn new(name: &str, binary: &Path, arguments: Vec<String>, log: PathBuf) -> Self {
        let launcher = Vec::new();
        let environment = BTreeMap::new();
        Self {
            name: name.into(),
            launcher,
            binary: binary.to_owned(),
            arguments,
            environment,
            log,
            stdout: None,
            child: None,
            starts: 0,
        }
    }

    /// Starts the program through a command prefix from now on. The prefix must `exec` the program, so that
    /// signals reach it.
    pub fn set_launcher(&mut self, launcher: Vec<String>) {
        self.launcher = launcher;
    }

    /// Logs to other files from the next start on, with standard output apart from standard error.
    pub fn set_logs(&mut self, stdout: PathBuf, stderr: PathBuf) {
        self.stdout = Some(stdout);
        self.log = stderr;
    }

    /// Adds an environment variable for the next start.
    #[must_use]
    pub fn with_environment(mut self, name: &str, value: &str) -> Self {
        self.set_environment(name, Some(value));
        self
    }

    /// Sets an environment variable for the next start, or removes it, even if this process has it.
    pub fn set_environment(&mut self, name: &str, value: Option<&str>) {
        self.environment.insert(name.to_owned(), value.map(str::to_owned));
    }

    /// Runs another binary from the next start on.
    pub fn set_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    /// Uses other arguments from the next start on.
    pub fn set_arguments(&mut self, arguments: Vec<String>) {
        self.arguments = arguments;
    }

    /// Returns the process ID, unless the process has been reaped.
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().and_then(Child::id)
    }

    /// Lets the process outlive this one.
    pub fn detach(&mut self) {
        #[expect(clippy::mem_forget, reason = "dropping the child would kill it")]
        std::mem::forget(self.child.take());
    }

    /// Returns the name used in messages.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// Returns the path of the binary.
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// Returns the path of the log file.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Starts it; a running one is left alone.
    pub fn start(&mut self) -> Result<(), Error> {
        if self.is_running() {
            return Ok(());
        }
        self.starts += 1;
        let mut errors = append(&self.log)?;
        writeln!(errors, "--- start {} of {}", self.starts, self.name)
            .map_err(Error::file("write", &self.log))?;
        let out = append(self.stdout.as_ref().unwrap_or(&self.log))?;
        let mut command = Command::new(self.launcher.first().map_or(self.binary.as_path(), Path::new));
        if let Some((_, options)) = self.launcher.split_first() {
            command.args(options).arg(&self.binary);
        }
        for (name, value) in &self.environment {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        let child = command
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(errors)
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| self.failed(error.to_string()))?;
        self.child = Some(child);
        Ok(())
    }

    fn failed(&self, reason: String) -> Error {
        Error::Program { program: format!("{} ({})", self.name, self.binary.display()), reason }
    }

    /// Returns whether the process has started and not exited. A process stopped by SIGSTOP counts as
    /// running.
    pub fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Returns the exit status if the process exited without a signal from the harness.
    pub fn unexpected_exit(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().ok().flatten())
    }

    /// Returns the error for an exit that should not have happened.
    pub fn ended(&self, status: ExitStatus) -> Error {
        Error::Ended { member: self.name.to_string(), status: status.to_string(), last: self.last_line() }
    }

    /// Returns whether the process is stopped by a signal.
    pub fn is_paused(&self) -> bool {
        self.proc("stat").is_ok_and(|stat| fields(&stat).next() == Some("T"))
    }

    /// Returns the CPU time since the process started.
    pub fn cpu(&self) -> Result<Duration, Error> {
        Ok(spent(&self.proc("stat")?))
    }

    /// Returns the CPU time of the current threads with this name.
    pub fn cpu_of_threads(&self, name: &str) -> Result<Duration, Error> {
        let directory = self.directory("task")?;
        let threads = std::fs::read_dir(&directory).map_err(Error::file("read", directory))?.flatten();
        // A thread that exits meanwhile has no file any more.
        let stats = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
        Ok(stats.filter(|stat| stat.contains(&format!("({name})"))).map(|stat| spent(&stat)).sum())
    }

    /// Returns the resident memory in bytes.
    pub fn resident_bytes(&self) -> Result<u64, Error> {
        self.memory("VmRSS:")
    }

    /// Returns the highest resident memory since the process started, in bytes.
    pub fn peak_resident_bytes(&self) -> Result<u64, Error> {
        self.memory("VmHWM:")
    }

    fn memory(&self, field: &str) -> Result<u64, Error> {
        let text = self.proc("status")?;
        let line = text.lines().find_map(|line| line.strip_prefix(field));
        let kib = line
            .and_then(|line| line.split_whitespace().next())
            .and_then(|number| number.parse::<u64>().ok());
        kib.map(|kib| kib << 10).ok_or_else(|| self.failed("has no memory figure in /proc".to_owned()))
    }

    fn proc(&self, file: &str) -> Result<String, Error> {
        let path = self.directory(file)?;
        std::fs::read_to_string(&path).map_err(Error::file("read", path))
    }

    /// Returns the path of the process's `/proc` entry with this name.
    fn directory(&self, name: &str) -> Result<PathBuf, Error> {
        let id = self.id().ok_or_else(|| self.failed("is not running".to_owned()))?;
        Ok(PathBuf::from(format!("/proc/{id}/{name}")))
    }

    /// Returns the log, or an empty string.
    pub fn read_log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Returns the last line of the log, or an empty string.
    pub fn last_line(&self) -> String {
        self.read_log().lines().next_back().unwrap_or_default().to_owned()
    }

    /// Sends SIGKILL and reaps the process.
    pub async fn kill(&mut self) -> Result<(), Error> {
        let Some(child) = self.child.as_mut() else { return Ok(()) };
        let killed = child.kill().await;
        self.child = None;
        killed.map_err(|error| self.failed(error.to_string()))
    }

    /// Sends SIGKILL without waiting, so that several processes can be killed at once. Follow with
    /// [`Program::kill`].
    pub fn send_kill(&mut self) -> Result<(), Error> {
        self.signal(Signal::SIGKILL)
    }

    /// Sends SIGTERM without waiting.
    pub fn ask_to_stop(&mut self) -> Result<(), Error> {
        self.signal(Signal::SIGTERM)
    }

    /// Waits for the exit after [`Program::ask_to_stop`]. At the time limit, kills the process and fails.
    pub async fn wait(&mut self, limit: Duration) -> Result<ExitStatus, Error> {
        let Some(child) = self.child.as_mut() else {
            return Err(self.failed("is not running".to_owned()));
        };
        match timeout(limit, child.wait()).await {
            Ok(ended) => {
                self.child = None;
                ended.map_err(|error| self.failed(error.to_string()))
            }
            Err(_) => {
                self.kill().await?;
                Err(Error::late(format!("{} to exit after SIGTERM", self.name), limit))
            }
        }
    }

    /// Sends SIGTERM and waits for the exit.
    pub async fn stop(&mut self, limit: Duration) -> Result<ExitStatus, Error> {
        self.ask_to_stop()?;
        self.wait(limit).await
    }

    /// Sends SIGSTOP.
    pub fn pause(&mut self) -> Result<(), Error> {
        self.signal(Signal::SIGSTOP)
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self) -> Result<(), Error> {
        self.signal(Signal::SIGCONT)
    }

    /// Sends SIGCONT unless the process has exited.
    pub fn resume_if_running(&mut self) -> Result<(), Error> {
        if self.is_running() { self.resume() } else { Ok(()) }
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Result<(), Error> {
        let id = self.id().and_then(|id| i32::try_from(id).ok());
        let Some(id) = id else { return Err(self.failed(format!("no process for {signal}"))) };
        signal::kill(Pid::from_raw(id), signal).map_err(|error| self.failed(format!("{signal}: {error}")))
    }
}

fn append(path: &Path) -> Result<File, Error> {
    OpenOptions::new().create(true).append(true).open(path).map_err(Error::file("open", path))
}

/// Runs a program and returns its standard output. Fails on a non-zero exit status.
pub async fn run(binary: &Path, arguments: &[&str], limit: Duration) -> Result<String, Error> {
    let mut command = std::process::Command::new(binary);
    command.args(arguments);
    stdout(command, limit).await
}

/// Like [`run`], for a prepared command.
pub async fn stdout(command: std::process::Command, limit: Duration) -> Result<String, Error> {
    let program = describe(&command);
    let output = output(command, limit).await?;
    let out = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        return Ok(out.into_owned());
    }
    Err(Error::Program { program, reason: format!("{}: {}{}", output.status, errors.trim(), out.trim()) })
}

/// Runs a command, whatever its exit status. At the time limit, kills it and fails.
pub async fn output(command: std::process::Command, limit: Duration) -> Result<Output, Error> {
    let program = describe(&command);
    let reason =
        match timeout(limit, Command::from(command).stdin(Stdio::null()).kill_on_drop(true).output()).await {
            Ok(Ok(output)) => return Ok(output),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {} s", limit.as_secs()),
        };
    Err(Error::Program { program, reason })
}

fn describe(command: &std::process::Command) -> String {
    command
        .get_args()
        .fold(command.get_program().display().to_string(), |line, word| format!("{line} {}", word.display()))
}

/// Returns the fields of a `stat` file from the third on. They follow the parenthesized name, which may
/// contain anything.
fn fields(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit_once(')').map(|(_, rest)| rest.split_whitespace()).into_iter().flatten()
}

/// Returns the CPU time in a `stat` file: fields 14 and 15, in ticks.
fn spent(stat: &str) -> Duration {
    let ticks: u64 = fields(stat).skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks.saturating_mul(TICK_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A signal takes its time.
    async fn comes(program: &Program, still: bool) -> bool {
        crate::Wait::every_ms(5, Duration::from_secs(5))
            .holds(async || Ok(program.is_paused() == still))
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn a_program_is_killed_paused_and_started_again() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("log");
        let mut sleeper = Program::new("s", Path::new("sleep"), vec!["60".into()], log.clone());
        sleeper.start().unwrap();
        assert!(sleeper.is_running());
        assert!(sleeper.resident_bytes().unwrap() > 0 && sleeper.cpu().unwrap() < Duration::from_secs(5));
        assert!(!sleeper.is_paused());
        sleeper.pause().unwrap();
        assert!(sleeper.is_running() && comes(&sleeper, true).await);
        sleeper.resume_if_running().unwrap();
        assert!(comes(&sleeper, false).await);
        sleeper.kill().await.unwrap();
        assert!(!sleeper.is_running() && !sleeper.is_paused());
        assert!(sleeper.pause().is_err() && sleeper.resume_if_running().is_ok());
        sleeper.start().unwrap();
        sleeper.ask_to_stop().unwrap();
        assert!(!sleeper.wait(Duration::from_secs(10)).await.unwrap().success());
        let log = std::fs::read_to_string(log).unwrap();
        assert_eq!(log.lines().count(), 2);
    }

    #[tokio::test]
    async fn a_failing_command_says_why() {
        let error = run(Path::new("sh"), &["-c", "echo no >&2; exit 3"], Duration::from_secs(10));
        let error = error.await.unwrap_err().to_string();
        assert!(error.contains("no") && error.contains('3'), "{error}");
    }
}
