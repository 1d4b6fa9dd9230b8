//! Processes that outlive the task that starts them.

use std::{fs::File, time::Duration};

use anyhow::{Context, Result, bail, ensure};

use crate::{command::Command, files, wait};

/// A process, known by `NAME.pid`, `NAME.started` and `NAME.log` in a directory.
#[derive(Clone)]
pub(crate) struct Daemon {
    stem: String,
}

impl Daemon {
    pub(crate) fn new(directory: &str, name: &str) -> Self {
        Self { stem: format!("{directory}/{name}") }
    }

    /// All that were started in a directory.
    pub(crate) fn all(directory: &str) -> Vec<Self> {
        files::list(directory)
            .iter()
            .filter_map(|path| Some(Self { stem: path.strip_suffix(".pid")?.to_owned() }))
            .collect()
    }

    pub(crate) fn name(&self) -> &str {
        files::base_name(&self.stem)
    }

    fn file(&self, extension: &str) -> String {
        format!("{}.{extension}", self.stem)
    }

    /// The process ID while it runs. The start time tells the process from a later one with the same ID.
    pub(crate) fn pid(&self) -> Option<u32> {
        let pid = files::read(&self.file("pid")).ok()?.trim().parse().ok()?;
        (start_time(pid)? == files::read(&self.file("started")).ok()?).then_some(pid)
    }

    pub(crate) fn runs(&self) -> bool {
        self.pid().is_some()
    }

    /// Records a process that another program has started.
    pub(crate) fn adopt(&self, pid: u32) -> Result<()> {
        files::write(&self.file("started"), start_time(pid).unwrap_or_else(|| "exited".to_owned()))?;
        files::write(&self.file("pid"), format!("{pid}\n"))
    }

    /// Starts the command in a session of its own, unless the process runs.
    pub(crate) fn start(&self, command: Command) -> Result<&Self> {
        if !self.runs() {
            files::write(&self.file("log"), "")?;
            let log = File::options().append(true).open(self.file("log"))?;
            let mut child = command.through(&["setsid"]).spawn(Some(log.try_clone()?), Some(log))?;
            self.adopt(child.id())?;
            std::thread::spawn(move || child.wait());
        }
        Ok(self)
    }

    /// Repeats the probe until it succeeds. Fails at once if the process exits.
    pub(crate) fn wait(&self, seconds: u64, probe: impl Fn() -> Result<()>) -> Result<()> {
        let ready =
            wait::until(
                "it is ready",
                seconds,
                || if self.runs() { probe().map(|()| true) } else { Ok(false) },
            );
        let log = self.file("log");
        let failed =
            || format!("{} did not start; its log {log} ends:\n{}\n", self.name(), files::tail(&log, 15));
        ensure!(ready.with_context(failed)?, failed());
        Ok(())
    }

    /// Waits for any HTTP response.
    pub(crate) fn wait_for_http(&self, url: &str) -> Result<()> {
        self.wait(300, || responds(url))
    }

    /// Sends SIGTERM, and SIGKILL after 30 s.
    pub(crate) fn stop(&self) -> Result<()> {
        self.end(&["TERM", "KILL"])
    }

    pub(crate) fn kill(&self) -> Result<()> {
        self.end(&["KILL"])
    }

    fn end(&self, signals: &[&str]) -> Result<()> {
        for signal in signals {
            let Some(pid) = self.pid() else { break };
            // The process group, because some have workers. Adopted processes lead none, and some belong to
            // root.
            let kill = |target: &str| cmd!("sh -c 'kill -s $0 -- $1' {signal} {target}");
            let group = format!("-{pid}");
            let process = pid.to_string();
            if !kill(&group).succeeds() && !kill(&process).succeeds() && self.runs() {
                kill(&process).privileged().quietly()?;
            }
            wait::poll(30, Duration::from_millis(100), || Ok((!self.runs()).then_some(())))?;
        }
        if self.runs() {
            bail!("{} did not stop", self.name());
        }
        files::remove(&self.file("pid"))
    }
}

/// Succeeds on any HTTP status.
pub(crate) fn responds(url: &str) -> Result<()> {
    cmd!("curl -sS --noproxy * -o /dev/null --max-time 5 {url}").quietly()
}

/// In clock ticks since the boot. A zombie has none.
fn start_time(pid: u32) -> Option<String> {
    let stat = files::read(&format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    fields.next().filter(|state| *state != "Z")?;
    fields.nth(18).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_starts_once_and_a_reused_pid_is_not_signalled() {
        let (_directory, path) = files::temporary().unwrap();
        let daemon = Daemon::new(&path, "sleeper");
        let stale = Daemon::new(&path, "stale");
        let pid = daemon.start(cmd!("sleep 60")).unwrap().pid().unwrap();
        assert_eq!(daemon.start(cmd!("sleep 60")).unwrap().pid(), Some(pid));
        stale.adopt(pid).unwrap();
        files::write(&stale.file("started"), "1").unwrap();
        stale.kill().unwrap();
        assert!(daemon.runs());
        daemon.stop().unwrap();
        assert!(start_time(pid).is_none() && Daemon::all(&path).is_empty());
    }

    #[test]
    fn a_daemon_that_exits_is_reported_with_its_log() {
        let (_directory, path) = files::temporary().unwrap();
        let daemon = Daemon::new(&path, "broken");
        let error =
            daemon.start(cmd!("echo no such option")).unwrap().wait(600, || bail!("refused")).unwrap_err();
        assert!(error.to_string().contains("no such option"), "{error}");
    }
}
