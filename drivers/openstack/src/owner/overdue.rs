//! Judges the nodes whose reports are overdue.

use std::{collections::BTreeMap, time::Duration};

use infrastructure::spec::NodeId;
use openstack_client::{Session, nova};

use super::OwnedCluster;
use crate::{
    base::settings::Settings,
    records::{
        slot::{Boot, Slot},
        state::State,
    },
};
/// Three heartbeats. A node that has redeemed its token may be silent this long, however short the boot
/// timeout is.
const MIN_SILENCE_MS: u64 = 180_000;

/// The most console logs that one call reads.
const MAX_CONSOLE_LOGS: usize = 3;

struct Overdue {
    node: NodeId,
    has_redeemed_token: bool,
}

/// Restarts the nodes' deadlines if `operation` has been interrupted: they may have had no member to report
/// to.
pub(crate) fn excuse_silence(state: &mut State, operation: &str, now_ms: u64) {
    let was_interrupted = state.head.operation == operation
        && state.head.settled_ms.is_some()
        && !state.head.has_settled_within(MIN_SILENCE_MS, now_ms);
    if !was_interrupted {
        return;
    }
    for slot in state.slots.values_mut() {
        if slot.boot == Boot::Waiting && slot.running_ms.is_some() {
            slot.running_ms = Some(now_ms);
        }
    }
}

fn find(state: &State, boot_timeout: Duration, now_ms: u64) -> Vec<Overdue> {
    let mut last_heard_ms = BTreeMap::new();
    for token in state.tokens.values().filter(|token| token.claim.is_some()) {
        last_heard_ms.insert(&token.node, token.heartbeat.as_ref().map_or(0, |heartbeat| heartbeat.at_ms));
    }
    let timeout_ms = u64::try_from(boot_timeout.as_millis()).unwrap_or(u64::MAX);
    let mut overdue = Vec::new();
    for slot in state.slots.values().filter(|slot| slot.boot == Boot::Waiting) {
        let Some(running_ms) = slot.running_ms else { continue };
        let heard_ms = last_heard_ms.get(&slot.id);
        let deadline_ms = match heard_ms {
            Some(heard_ms) => running_ms.max(*heard_ms).saturating_add(timeout_ms.max(MIN_SILENCE_MS)),
            None => running_ms.saturating_add(timeout_ms),
        };
        if now_ms >= deadline_ms {
            overdue.push(Overdue { node: slot.id.clone(), has_redeemed_token: heard_ms.is_some() });
        }
    }
    overdue
}

/// Such a node has failed, unless Kubernetes shows it as ready: a restore of the members loses reports.
pub(crate) async fn judge(owned: &mut OwnedCluster<'_>) {
    let overdue = find(&owned.state, owned.settings.boot_timeout, owned.now_ms);
    if overdue.is_empty() {
        return;
    }
    let known = async { owned.api().await?.nodes().await }.await.unwrap_or_default();
    for (number, overdue) in overdue.iter().enumerate() {
        let Some(slot) = owned.state.slots.get(&overdue.node) else { continue };
        let boot = if known.iter().any(|node| node.is_ready && node.is(slot)) {
            Boot::Up
        } else {
            let console =
                if number < MAX_CONSOLE_LOGS { console_line(&owned.session, slot).await } else { None };
            Boot::Failed(explain(owned, overdue, console))
        };
        if let Some(slot) = owned.state.slots.get_mut(&overdue.node) {
            slot.boot = boot;
        }
    }
    owned.state.synchronize();
}

fn explain(owned: &OwnedCluster<'_>, overdue: &Overdue, console: Option<String>) -> String {
    let console = console.map(|line| format!("; its console log has: {line}")).unwrap_or_default();
    if overdue.has_redeemed_token {
        let step = owned.state.boot_steps().get(&overdue.node).map(|step| format!(", while {step}"));
        return format!("it has stopped reporting during its boot{}{console}", step.unwrap_or_default());
    }
    let Settings { join_url, boot_timeout, .. } = owned.settings;
    format!("it has not reached {join_url} within {} s of its start{console}", boot_timeout.as_secs())
}

/// Returns the join client's last message, or else the last line.
async fn console_line(session: &Session, slot: &Slot) -> Option<String> {
    let log = nova::console_log(session, slot.server.as_ref()?, 100);
    let log = tokio::time::timeout(Duration::from_secs(5), log).await.ok()?.ok()?;
    let own = log.lines().rfind(|line| line.contains("jeroboam: "));
    let line = own.or_else(|| log.lines().rfind(|line| !line.trim().is_empty()))?;
    Some(line.chars().filter(|character| !character.is_control()).take(300).collect())
}
