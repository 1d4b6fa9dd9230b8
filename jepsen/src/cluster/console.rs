//! CLI commands against one member, for tasks that run beside the owner of the [`Cluster`](super::Cluster).

use std::{fmt, path::PathBuf, time::Duration};

use testkit::Cli;

use super::COMMAND;
use crate::Error;

/// Without a quorum, a member first waits for a linearizable read to fail.
const STATUS: Duration = Duration::from_secs(15);

/// Runs commands through the members' control sockets.
#[derive(Clone, Debug)]
pub struct Console {
    pub(super) binary: PathBuf,
    pub(super) directory: PathBuf,
}

/// The text that `jeroboam status` printed.
#[derive(Clone, Debug, Default)]
pub struct StatusText(String);

impl fmt::Display for StatusText {
    /// The health and the alarms, on one line.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if self.0.is_empty() { "no report" } else { self.health() })?;
        self.0
            .lines()
            .filter(|line| line.starts_with("alarm: "))
            .try_for_each(|alarm| write!(formatter, " ({alarm})"))
    }
}

impl StatusText {
    /// Returns the end of the first line: `healthy`, `alarm`, `cannot write`, … Empty if the member gave no
    /// report.
    pub fn health(&self) -> &str {
        self.0.lines().next().and_then(|line| line.split_once(": ")).map_or("", |(_, health)| health)
    }

    /// Returns the alarm that tells the operator to run `jeroboam recover`, if there is one.
    pub fn recovery_alarm(&self) -> Option<&str> {
        self.0
            .lines()
            .filter_map(|line| line.strip_prefix("alarm: "))
            .find(|alarm| alarm.contains("`jeroboam recover`"))
    }
}

impl Console {
    pub(super) fn cli(&self, member: &str) -> Cli {
        Cli::new(&self.binary).with("--config", &self.directory.join(member).join("config.toml"))
    }

    /// Runs a command and returns its output. Fails on a non-zero exit status.
    pub async fn tell(&self, member: &str, arguments: &[&str]) -> Result<String, Error> {
        self.cli(member).run(arguments, COMMAND).await
    }

    /// Runs `jeroboam status`, which prints its report even when it exits with 1.
    pub async fn status(&self, member: &str) -> StatusText {
        let output = self.cli(member).output(&["status"], STATUS).await;
        StatusText(
            output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_health_and_the_alarm_are_read_from_the_text() {
        let healthy = StatusText("Raft group 8a: healthy\nmember 1 leads term 1\n".to_owned());
        assert_eq!((healthy.health(), healthy.recovery_alarm()), ("healthy", None));
        let alarmed = StatusText(
            "Raft group 8a: alarm\nno leader\nalarm: low space\nalarm: run `jeroboam recover`\n".to_owned(),
        );
        assert_eq!((alarmed.health(), alarmed.recovery_alarm()), ("alarm", Some("run `jeroboam recover`")));
        assert_eq!(StatusText::default().health(), "");
    }
}
