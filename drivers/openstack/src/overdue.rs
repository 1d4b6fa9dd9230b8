//! Judges the nodes whose reports are overdue.

use std::time::Duration;

use infrastructure::spec::NodeId;
use openstack_client::nova;

use super::{state::Boot, step::Step};

/// The most console logs that one call reads.
const MAX_CONSOLE_LOGS: usize = 3;

impl Step<'_> {
    /// Such a node has failed, unless Kubernetes shows it as ready: a restore of the members loses reports.
    pub(super) async fn judge_overdue_nodes(&mut self) {
        let timeout = self.settings.boot_timeout;
        let mut results = Vec::new();
        let overdue = self.state.overdue(timeout, self.now_ms);
        if overdue.is_empty() {
            return;
        }
        let steps = self.state.steps();
        let known = async { self.api().await?.nodes().await }.await.unwrap_or_default();
        for (number, (id, has_joined)) in overdue.into_iter().enumerate() {
            if self
                .state
                .slots
                .get(&id)
                .is_some_and(|slot| known.iter().any(|node| node.is_ready && node.is(slot)))
            {
                results.push((id, Boot::Up));
                continue;
            }
            let console = if number < MAX_CONSOLE_LOGS { self.console(&id).await } else { None };
            let console = console.map(|line| format!("; its console log has: {line}")).unwrap_or_default();
            let step = steps.get(&id).map(|step| format!(", while {step}")).unwrap_or_default();
            let reason = match has_joined {
                true => format!("it has stopped reporting during its boot{step}{console}"),
                false => format!(
                    "it has not reached {} within {} s of its start{console}",
                    self.settings.join_url,
                    timeout.as_secs()
                ),
            };
            results.push((id, Boot::Failed(reason)));
        }
        for (id, boot) in results {
            self.state.slots.entry(id).and_modify(|slot| slot.boot = boot);
        }
        self.state.synchronize();
    }

    /// Returns the join client's last message, or else the last line.
    async fn console(&self, id: &NodeId) -> Option<String> {
        let log = nova::console_log(&self.session, self.state.slots.get(id)?.server.as_ref()?, 100);
        let log = tokio::time::timeout(Duration::from_secs(5), log).await.ok()?.ok()?;
        let line = log
            .lines()
            .rfind(|line| line.contains("jeroboam: "))
            .or_else(|| log.lines().rfind(|line| !line.trim().is_empty()))?;
        Some(line.chars().filter(|character| !character.is_control()).take(300).collect())
    }
}
