//! Kills members or the operator's command at a drawn time within a step.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{
    LIMIT,
    case::Victim,
    run::{Run, failure},
    step::Host,
};
use crate::Error;

/// The time that a step spends on the actions in which a kill matters.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timing {
    commands: Duration,
    members: Duration,
}

impl Timing {
    pub(super) fn divided_by(self, divisor: u32) -> Self {
        Self { commands: self.commands / divisor, members: self.members / divisor }
    }
}

/// The state of one step.
#[derive(Debug, Default)]
pub(super) struct Interrupter {
    pub(super) spent: Timing,
    pub(super) has_killed: bool,
    /// Whether members work on the current action.
    pub(super) involves_members: bool,
    pending: Option<Kill>,
}

#[derive(Clone, Debug)]
enum Kill {
    Command(Duration),
    Members(Duration, Vec<Host>),
}

impl Run<'_> {
    pub(super) async fn schedule_kill(
        &mut self,
        victim: Victim,
        host: Host,
        expected: Timing,
    ) -> Result<(), Error> {
        let percent = u32::try_from(self.harness.rng.fork("kill").between(10, 90)).unwrap_or(0);
        self.interrupter.pending = Some(match victim {
            Victim::Command => Kill::Command(expected.commands * percent / 100),
            _ => Kill::Members(expected.members * percent / 100, self.victims(victim, host).await?),
        });
        Ok(())
    }

    /// Returns hosts rather than members, because the step may put a new member on one.
    pub(super) async fn victims(&self, victim: Victim, host: Host) -> Result<Vec<Host>, Error> {
        let all = self.numbers.keys().copied().chain([host]);
        Ok(match victim {
            Victim::Member => vec![host],
            Victim::Leader => {
                let leader = self.harness.cluster.leader(LIMIT).await?;
                all.filter(|host| self.name(*host) == leader).collect()
            }
            Victim::All => all.collect(),
            Victim::Command => Vec::new(),
        })
    }

    /// Awaits some work of a step, and kills when the time has come. Dropping a command's future kills its
    /// process.
    pub(super) async fn interruptible<T>(
        &mut self,
        is_command: bool,
        work: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let mut work = Box::pin(work);
        let started = Instant::now();
        let Interrupter { spent, involves_members, .. } = self.interrupter;
        let left = match &self.interrupter.pending {
            Some(Kill::Command(at)) if is_command => at.saturating_sub(spent.commands),
            Some(Kill::Members(at, _)) if involves_members => at.saturating_sub(spent.members),
            _ => Duration::MAX,
        };
        let result = match (timeout(left, &mut work).await, self.interrupter.pending.clone()) {
            (Ok(result), _) => result,
            (Err(_), Some(Kill::Members(_, victims))) => {
                // A victim that does not run yet is killed as soon as it does.
                if self.kill_and_restart(&victims).await? {
                    self.interrupter.pending = None;
                    self.interrupter.has_killed = true;
                }
                work.await
            }
            (Err(_), _) => {
                self.interrupter.pending = None;
                self.interrupter.has_killed = true;
                return Err(failure("KILLED the command"));
            }
        };
        self.interrupter.spent.commands += started.elapsed() * u32::from(is_command);
        self.interrupter.spent.members += started.elapsed() * u32::from(involves_members);
        Ok(result)
    }

    /// Waits before the next poll. The pauses grow, so that a long wait costs little.
    pub(super) async fn pause(&mut self, waited: Duration) -> Result<(), Error> {
        self.interruptible(
            false,
            sleep((waited / 4).clamp(Duration::from_millis(20), Duration::from_secs(1))),
        )
        .await
    }

    /// Kills those of the victims that run, and restarts them without waiting for them. Returns whether there
    /// was one.
    pub(super) async fn kill_and_restart(&mut self, victims: &[Host]) -> Result<bool, Error> {
        let mut names = self.running();
        names.retain(|name| victims.iter().any(|host| self.name(*host) == *name));
        if names.is_empty() {
            return Ok(false);
        }
        names.iter().try_for_each(|name| self.harness.cluster.member(name)?.program.send_kill())?;
        self.note(&format!("  KILLED {}", names.join(", ")))?;
        // Sometimes shorter than an election, and sometimes longer.
        sleep(Duration::from_millis(self.harness.rng.fork("downtime").between(0, 600))).await;
        for name in &names {
            let program = &mut self.harness.cluster.member(name)?.program;
            program.kill().await?;
            program.start()?;
        }
        Ok(true)
    }
}
