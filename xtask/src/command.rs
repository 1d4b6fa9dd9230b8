//! Runs programs, each with a time limit and the project's environment.

use std::{
    env,
    ffi::OsStr,
    fmt,
    fs::File,
    io::{Read, Seek, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{self, Child, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::{files, log, wait};

/// The exit status of a task that lacks something which it cannot install.
pub(crate) const SKIPPED: u8 = 77;

/// Builds a [`Command`]. `{name}` is part of one word whatever it contains, `{names...}` is several, and
/// `'…'` is literal. No shell runs.
macro_rules! cmd {
    ($line:literal) => {
        $crate::command::Command::new(|shell| xshell::cmd!(shell, $line))
    };
}

/// Returns [`Skipped`] with this reason, which names the command that provides the missing thing.
macro_rules! skip {
    ($($reason:tt)*) => { return Err($crate::command::Skipped(format!($($reason)*)).into()) };
}

#[derive(Debug)]
pub(crate) struct Skipped(pub String);

/// A program's non-zero exit status.
#[derive(Debug)]
pub(crate) struct Failed {
    pub status: u8,
    pub message: String,
}

impl fmt::Display for Skipped {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Skipped {}
impl std::error::Error for Failed {}

/// The exit status that stands for a result.
pub(crate) fn status<T>(result: &Result<T>) -> u8 {
    match result {
        Ok(_) => 0,
        Err(error) if error.is::<Skipped>() => SKIPPED,
        Err(error) => error.downcast_ref::<Failed>().map_or(1, |failed| failed.status),
    }
}

/// Environment variables.
pub(crate) type Variables = Vec<(&'static str, String)>;

pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

pub(crate) fn search_path() -> String {
    format!(
        "{}:{}:/usr/sbin:/sbin",
        files::variable("PATH").unwrap_or_else(|| "/usr/bin:/bin".to_owned()),
        files::home(".cargo/bin")
    )
}

pub(crate) fn which(program: &str) -> Option<String> {
    search_path()
        .split(':')
        .map(|directory| format!("{directory}/{program}"))
        .find(|path| files::exists(path))
}

/// This program.
pub(crate) fn xtask() -> String {
    env::current_exe().unwrap_or_default().display().to_string().trim_end_matches(" (deleted)").to_owned()
}

#[must_use]
pub(crate) struct Command {
    inner: process::Command,
    input: Option<Vec<u8>>,
    seconds: u64,
}

impl Command {
    pub(crate) fn new(build: impl FnOnce(&xshell::Shell) -> xshell::Cmd<'_>) -> Self {
        #[expect(
            clippy::expect_used,
            reason = "it only reads the working directory, which `main` has entered"
        )]
        let mut inner =
            process::Command::from(build(&xshell::Shell::new().expect("the checkout was removed")));
        // `cargo run` describes this package in them, and some build scripts run again whenever they change.
        let own = |name: &OsStr| {
            name.to_str()
                .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        };
        for (name, _) in env::vars_os().filter(|(name, _)| own(name)) {
            inner.env_remove(name);
        }
        Self { inner, input: None, seconds: 3600 }.envs(&[
            ("HOME", files::home("")),
            ("PATH", search_path()),
            ("JEROBOAM_CACHE", files::cache("")),
            ("CARGO_TARGET_DIR", files::target("")),
            ("XTASK", xtask()),
            ("PYTHONDONTWRITEBYTECODE", "1".to_owned()),
        ])
    }

    pub(crate) fn args(mut self, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Self {
        self.inner.args(arguments);
        self
    }

    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.inner.env(name, value);
        self
    }

    pub(crate) fn envs(self, variables: &[(&str, String)]) -> Self {
        variables.iter().fold(self, |command, (name, value)| command.env(name, value))
    }

    /// Removes the inherited variables whose names start with one of these.
    pub(crate) fn without(mut self, prefixes: &[&str]) -> Self {
        for (name, _) in env::vars_os()
            .filter(|(name, _)| prefixes.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)))
        {
            self.inner.env_remove(name);
        }
        self
    }

    pub(crate) fn directory(mut self, path: &str) -> Self {
        self.inner.current_dir(path);
        self
    }

    pub(crate) fn input(self, text: impl Into<Vec<u8>>) -> Self {
        Self { input: Some(text.into()), ..self }
    }

    /// Replaces the limit of one hour.
    pub(crate) fn limit(self, seconds: u64) -> Self {
        Self { seconds, ..self }
    }

    /// Runs the program through another one, such as `setsid`.
    pub(crate) fn through(self, launcher: &[&str]) -> Self {
        let Some((program, options)) = launcher.split_first() else { return self };
        let mut outer = process::Command::new(program);
        outer.args(options).arg(self.inner.get_program()).args(self.inner.get_args());
        for (name, value) in self.inner.get_envs() {
            match value {
                Some(value) => outer.env(name, value),
                None => outer.env_remove(name),
            };
        }
        if let Some(directory) = self.inner.get_current_dir() {
            outer.current_dir(directory);
        }
        Self { inner: outer, ..self }
    }

    /// Gives the program only the CPU time that others leave, for up to three hours.
    pub(crate) fn in_idle_time(self) -> Self {
        // A kernel with autogroups divides the time among sessions first, and compares nice values only
        // inside one.
        let script = "{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 \"$@\"";
        self.through(&["setsid", "--wait", "sh", "-c", script, "sh"]).limit(3 * 3600)
    }

    /// Uses sudo unless this is root. The variables that were set on the command are passed on.
    pub(crate) fn privileged(self) -> Self {
        if is_root() {
            return self;
        }
        let set = self
            .inner
            .get_envs()
            .filter_map(|(name, value)| Some(format!("{}={}", name.display(), value?.display())));
        let set: Vec<_> = set.filter(|pair| !pair.starts_with("HOME=")).collect();
        self.through(&["sudo", "env"].into_iter().chain(set.iter().map(String::as_str)).collect::<Vec<_>>())
    }

    /// Sends the output to the current log.
    pub(crate) fn run(self) -> Result<()> {
        self.finish(log::current(), log::current())
    }

    /// Returns the standard output without its last line break. Standard error is shown only after a failure.
    pub(crate) fn read(self) -> Result<String> {
        let mut output = tempfile::tempfile()?;
        let mut errors = tempfile::tempfile()?;
        let result = self.finish(Some(output.try_clone()?), Some(errors.try_clone()?));
        let output = contents(&mut output)?;
        let errors = contents(&mut errors)?;
        match result {
            Ok(()) => Ok(output.strip_suffix('\n').unwrap_or(&output).to_owned()),
            Err(error) => {
                let lines: Vec<_> = output.lines().chain(errors.lines()).collect();
                let message = format!("{error:#}\n{}", lines[lines.len().saturating_sub(20)..].join("\n"))
                    .trim_end()
                    .to_owned();
                // Only the project's own programs mean a skip by this status, and their output is not read.
                let status = Some(status::<()>(&Err(error))).filter(|status| *status != SKIPPED).unwrap_or(1);
                Err(Failed { status, message }.into())
            }
        }
    }

    /// Returns the standard output, and sends standard error to the current log.
    pub(crate) fn read_verbosely(self) -> Result<String> {
        let mut output = tempfile::tempfile()?;
        self.finish(Some(output.try_clone()?), log::current())?;
        contents(&mut output)
    }

    /// Shows the output only after a failure.
    pub(crate) fn quietly(self) -> Result<()> {
        self.read().map(drop)
    }

    pub(crate) fn succeeds(self) -> bool {
        self.read().is_ok()
    }

    /// Replaces this process, so that the program has the terminal and no time limit.
    pub(crate) fn exec(mut self) -> Result<()> {
        Err(self.inner.exec()).with_context(|| format!("failed to start `{self}`"))
    }

    /// Starts the program. `None` keeps this process's own stream.
    pub(crate) fn spawn(&mut self, output: Option<File>, errors: Option<File>) -> Result<Child> {
        wait::check_interrupt()?;
        // Files instead of pipes: they cannot fill up, and a daemon that inherits one holds nobody up.
        let mut input = tempfile::tempfile()?;
        input.write_all(self.input.as_deref().unwrap_or_default())?;
        input.rewind()?;
        let stream = |file: Option<File>| file.map_or_else(Stdio::inherit, Stdio::from);
        self.inner
            .stdin(input)
            .stdout(stream(output))
            .stderr(stream(errors))
            .spawn()
            .with_context(|| format!("failed to start `{self}`"))
    }

    fn finish(mut self, output: Option<File>, errors: Option<File>) -> Result<()> {
        let mut child = self.spawn(output, errors)?;
        let exit = |child: &mut Child, seconds| {
            wait::poll(seconds, Duration::from_millis(30), || Ok(child.try_wait()?))
        };
        match exit(&mut child, self.seconds) {
            Ok(Some(status)) if status.success() => Ok(()),
            Ok(Some(exit)) => {
                let status = exit
                    .code()
                    .or(exit.signal().map(|signal| 128 + signal))
                    .and_then(|code| code.try_into().ok())
                    .unwrap_or(1);
                Err(Failed { status, message: format!("`{self}` failed with {exit}") }.into())
            }
            late => {
                // A program that runs through sudo may refuse our signals; its end is then not awaited.
                if kill_process(Pid::from_child(&child), Signal::TERM).is_ok()
                    && wait::uninterrupted(|| exit(&mut child, 60))?.is_none()
                {
                    child.kill()?;
                }
                late?;
                bail!("`{self}` timed out after {} s", self.seconds)
            }
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = std::iter::once(self.inner.get_program()).chain(self.inner.get_args());
        write!(formatter, "{:.300}", words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" "))
    }
}

fn contents(file: &mut File) -> Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_one_word_through_a_launcher() {
        let text = "a b; $HOME";
        assert_eq!(cmd!("printf '[%s]' {text}").through(&["env"]).read().unwrap(), "[a b; $HOME]");
        assert_eq!(cmd!("cat").input(text).read().unwrap(), text);
    }

    #[test]
    fn a_failure_keeps_its_status_and_its_output() {
        let result = cmd!("sh -c 'echo broken >&2; exit 3'").read();
        assert_eq!(status(&result), 3);
        assert!(result.unwrap_err().to_string().ends_with("\nbroken"));
        assert_eq!(status(&cmd!("sh -c 'kill -9 $$'").read()), 137);
    }

    #[test]
    fn a_program_is_stopped_at_its_limit() {
        assert_eq!(
            cmd!("sleep 1000").limit(0).run().unwrap_err().to_string(),
            "`sleep 1000` timed out after 0 s"
        );
    }
}
