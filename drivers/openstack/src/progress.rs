//! Records the result of a pass in the slots, and decides from them whether an operation is done. Pure.

use std::{collections::BTreeMap, time::Duration};

use infrastructure::{Entry, Kind, Problem, Report, Role, Stage, gate::Overlap, spec::NodeId};

use super::state::{Boot, Slot, State, Token};

/// After this time, a deletion holds up only the operation that has asked for it, and only if it is that of a
/// server.
const STUCK_AFTER_MS: u64 = 600_000;
/// Three heartbeats. A node that has redeemed its token may be silent this long, however short the boot
/// timeout is.
const MIN_SILENCE_MS: u64 = 180_000;
const MAX_PROBLEMS: usize = 20;
const MAX_NAMED: usize = 3;

/// The state of the current operation.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Holds a description for users.
    Working(String),
    Failed(String),
    Done,
}

/// Joins the first few items, and counts the rest.
pub(super) fn summary(items: impl Iterator<Item = String>, separator: &str) -> String {
    let items = Vec::from_iter(items);
    let (named, rest) = items.split_at(items.len().min(MAX_NAMED));
    if rest.is_empty() {
        named.join(separator)
    } else {
        format!("{}{separator}and {} more", named.join(separator), rest.len())
    }
}

impl State {
    pub(super) fn record(&mut self, report: &Report, needs_all: bool, now_ms: u64) {
        let pending: Vec<_> =
            report.pending.iter().filter(|role| needs_all || self.needs(role, now_ms)).collect();
        let head = &mut self.head;
        head.settled_ms = pending.is_empty().then_some(now_ms);
        head.pending = summary(pending.iter().map(ToString::to_string), ", ");
        head.problems = report.problems.iter().take(MAX_PROBLEMS).map(ToString::to_string).collect();
        keep_known(&mut head.balancer, &report.balancer);
        for (slot, node) in self.slots.iter_mut().filter_map(|(id, slot)| Some((slot, report.nodes.get(id)?)))
        {
            keep_known(&mut slot.addresses, &node.addresses);
            slot.stage = node.stage;
            if node.stage == Stage::Running {
                slot.running_ms.get_or_insert(now_ms);
            }
        }
        self.update_avoided_zones(now_ms);
        if pending.is_empty() {
            self.fail_blocked_nodes(&report.problems);
        }
    }

    /// Whether the operation depends on a role. Upkeep finishes the others.
    fn needs(&self, role: &Role, now_ms: u64) -> bool {
        let is_awaited = |slot: &Slot| slot.boot == Boot::Waiting && slot.operation == self.head.operation;
        let is_being_deleted = |entry: &Entry| {
            let is_own_server = role.kind() == Kind::Server && entry.changed_ms >= self.head.operation_ms;
            entry.is_leaving()
                && entry.role == *role
                && (is_own_server || now_ms < entry.changed_ms.saturating_add(STUCK_AFTER_MS))
        };
        match (role, role.node()) {
            (Role::Balancer | Role::VirtualIp | Role::BalancerAddress, _) => self.masters().any(|slot| {
                slot.operation == self.head.operation && !slot.has_failed() && !self.is_permanent(slot)
            }),
            (_, Some(node)) => {
                self.slots.get(node).is_some_and(is_awaited) || self.ledger.entries().any(is_being_deleted)
            }
            (_, None) => true,
        }
    }

    /// After a settled pass, a node that still lacks a resource will not get it.
    fn fail_blocked_nodes(&mut self, problems: &[Problem]) {
        let has_endpoint = self.endpoint().is_some();
        for slot in self.slots.values_mut().filter(|slot| slot.boot == Boot::Waiting) {
            let is_built = slot.stage == Stage::Running
                && (!slot.machine.node.floating_ip || slot.addresses.floating.is_some());
            if !has_endpoint
                || !(is_built || (slot.hold() == Some(Overlap::Port) && slot.addresses.fixed.is_some()))
            {
                slot.boot = Boot::Failed(cause(&slot.id, problems));
            }
        }
    }

    /// Restarts the nodes' deadlines if `operation` has been interrupted: they may have had no member to
    /// report to.
    pub(super) fn excuse_silence(&mut self, operation: &str, now_ms: u64) {
        if self.head.operation == operation
            && self.head.settled_ms.is_some_and(|last_ms| now_ms.saturating_sub(last_ms) >= MIN_SILENCE_MS)
        {
            let waiting = self.slots.values_mut().filter(|slot| slot.boot == Boot::Waiting);
            waiting.for_each(|slot| slot.running_ms = slot.running_ms.and(Some(now_ms)));
        }
    }

    /// Returns the nodes that are overdue, each with whether it has redeemed its token.
    pub(super) fn overdue(&self, boot_timeout: Duration, now_ms: u64) -> Vec<(NodeId, bool)> {
        let heard = |token: &Token| {
            token.claim.as_ref().map(|_| token.heartbeat.as_ref().map_or(0, |heartbeat| heartbeat.at_ms))
        };
        let heard_ms: BTreeMap<_, _> =
            self.tokens.values().filter_map(|token| Some((&token.node, heard(token)?))).collect();
        let timeout_ms = u64::try_from(boot_timeout.as_millis()).unwrap_or(u64::MAX);
        let overdue = |slot: &Slot| {
            let running_ms = slot.running_ms.filter(|_| slot.boot == Boot::Waiting)?;
            let heard_ms = heard_ms.get(&slot.id);
            let (since_ms, limit_ms) = heard_ms.map_or((running_ms, timeout_ms), |at_ms| {
                (running_ms.max(*at_ms), timeout_ms.max(MIN_SILENCE_MS))
            });
            (now_ms.saturating_sub(since_ms) >= limit_ms).then(|| (slot.id.clone(), heard_ms.is_some()))
        };
        self.slots.values().filter_map(overdue).collect()
    }

    /// Returns the steps that booting nodes have last reported, as phrases.
    pub(super) fn steps(&self) -> BTreeMap<&NodeId, String> {
        let steps =
            self.tokens.values().filter_map(|token| Some((&token.node, &token.heartbeat.as_ref()?.step)));
        steps
            .filter(|(_, step)| !step.is_empty())
            .map(|(node, step)| (node, format!("waiting for {step}")))
            .collect()
    }

    pub(super) fn verdict(&self) -> Verdict {
        match (
            self.head.objection.clone().map_or_else(|| self.judge_nodes(), Verdict::Working),
            &self.head.abort,
        ) {
            (Verdict::Failed(cause), None) if self.masters().any(|slot| slot.hold().is_some()) => {
                Verdict::Failed(format!("{cause}; the present server keeps running"))
            }
            (verdict, None) => verdict,
            (Verdict::Working(now), Some(cause)) => {
                Verdict::Working(format!("going back after a failure ({cause}); {now}"))
            }
            (Verdict::Failed(again), Some(cause)) => {
                Verdict::Failed(format!("{cause}; going back has failed too: {again}"))
            }
            (Verdict::Done, Some(cause)) => {
                Verdict::Failed(format!("{cause}; the master is back with its earlier settings"))
            }
        }
    }

    /// A failed node ends the operation only after the others have finished, unless it is the first master.
    fn judge_nodes(&self) -> Verdict {
        let own = || self.slots.values().filter(|slot| slot.operation == self.head.operation);
        if self.head.settled_ms.is_none() {
            let problems = summary(self.head.problems.iter().cloned(), "; ");
            let problems = if problems.is_empty() { problems } else { format!("; {problems}") };
            return Verdict::Working(format!("waiting for the cloud: {}{problems}", self.head.pending));
        }
        let is_hopeless = self.lacks_etcd() && self.masters().next().is_some_and(Slot::has_failed);
        let steps = self.steps();
        let describe = |slot: &Slot| {
            steps.get(&slot.id).map_or_else(|| slot.name(), |step| format!("{} ({step})", slot.name()))
        };
        let waiting = summary(
            own().filter(|slot| slot.boot == Boot::Waiting && !self.is_prepared(slot)).map(describe),
            ", ",
        );
        if !waiting.is_empty() && !is_hopeless {
            return Verdict::Working(format!("waiting for nodes to boot: {waiting}"));
        }
        let mut causes: Vec<(&String, Vec<String>)> = Vec::new();
        for slot in own() {
            let Boot::Failed(reason) = &slot.boot else { continue };
            match causes.iter_mut().find(|(known, _)| *known == reason) {
                Some((_, names)) => names.push(slot.name()),
                None => causes.push((reason, vec![slot.name()])),
            }
        }
        let failures = causes
            .into_iter()
            .map(|(reason, names)| format!("{}: {reason}", summary(names.into_iter(), ", ")));
        Some(summary(failures, "; "))
            .filter(|failures| !failures.is_empty())
            .map_or(Verdict::Done, Verdict::Failed)
    }
}

/// A pass that could not read an address reports none.
fn keep_known(known: &mut infrastructure::Addresses, seen: &infrastructure::Addresses) {
    known.fixed = seen.fixed.clone().or(known.fixed.take());
    known.ipv6 = seen.ipv6.clone().or(known.ipv6.take());
    known.floating = seen.floating.clone().or(known.floating.take());
}

/// Returns the problem that is closest to a node: its own, its group's, the cluster's, or a master's.
fn cause(node: &NodeId, problems: &[Problem]) -> String {
    let distance = |problem: &&Problem| match (problem.role.as_ref().and_then(Role::node), &problem.group) {
        (Some(other), _) if other == node => 0,
        (None, Some(group)) if *group == node.group => 1,
        (None, None) => 2,
        _ => 3,
    };
    problems
        .iter()
        .min_by_key(distance)
        .map_or_else(|| "its resources could not be created".to_owned(), ToString::to_string)
}
