//! The record of every resource that a cluster has, or may have.
//!
//! ```text
//! Intended ──► Created ──► Ready          Borrowed
//!    │            │          │
//!    ▼            ▼          │
//! Abandoned ──► Condemned ◄──┘
//! ```
//!
//! [`Ledger::apply`] is deterministic, and rejects every other transition. It never drops an entry of a
//! created resource that was not condemned first. A ready resource can also be condemned as *outgoing*, which
//! frees its role for a successor and deletes nothing yet.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    role::{Kind, Role},
    spec::{NodeId, Spec},
};

const MAX_DEFINITE_FAILURES: u32 = 3;

/// The state of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// The create request may have been sent, and its outcome is not known.
    Intended,
    /// The resource exists, and has never been ready.
    Created,
    /// The resource has been ready.
    Ready,
    /// The resource is the user's.
    Borrowed,
    /// The resource did not appear in time. It is deleted if it does.
    Abandoned,
    /// The resource is to be deleted.
    Condemned,
}

impl State {
    /// Whether an entry in this state fills its role.
    pub fn is_live(self) -> bool {
        !matches!(self, Self::Abandoned | Self::Condemned)
    }
}

/// One attempt to create a resource, or a borrowed resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its number in the ledger, which is never reused.
    pub serial: u64,
    /// The resource's job.
    pub role: Role,
    /// The state.
    pub state: State,
    /// The resource's ID; `None` while intended or abandoned.
    pub id: Option<String>,
    /// The serials of the resources that cannot be deleted before this one.
    pub uses: Vec<u64>,
    /// The time of the intent, in milliseconds.
    pub intended_ms: u64,
    /// The time at which the ID was recorded.
    pub recorded_ms: u64,
    /// The time of the last change of state.
    pub changed_ms: u64,
    /// Whether a condemned resource stays in service, and can get its role back. It is no state, so that
    /// earlier releases can read it.
    #[serde(default, rename = "is_held", skip_serializing_if = "std::ops::Not::not")]
    pub is_outgoing: bool,
    /// The error that has left the outcome of its create request open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
}

impl Entry {
    pub(crate) fn new(serial: u64, role: Role, state: State, now_ms: u64) -> Self {
        Self {
            serial,
            role,
            state,
            id: None,
            uses: Vec::new(),
            intended_ms: now_ms,
            recorded_ms: now_ms,
            changed_ms: now_ms,
            is_outgoing: false,
            doubt: None,
        }
    }

    /// Whether its resource is to be deleted.
    pub fn is_leaving(&self) -> bool {
        self.state == State::Condemned && !self.is_outgoing
    }

    /// The text by which the resource is found while its ID is unknown. It has the time, because a restored
    /// backup repeats serials.
    pub fn mark(&self, cluster: &str) -> String {
        mark(cluster, self.serial, self.intended_ms)
    }
}

pub(crate) fn mark(cluster: &str, serial: u64, intended_ms: u64) -> String {
    format!("jeroboam.cluster={cluster} resource={serial}.{intended_ms}")
}

/// The failures of a role since it last had a ready resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// All failed attempts; they determine the backoff.
    pub attempts: u32,
    /// Those that the cloud rejected or failed to build. The others met an outage, and do not count against
    /// the limit.
    pub definite: u32,
    /// The time of the last one.
    pub at_ms: u64,
    /// Its cause.
    pub reason: String,
}

/// A change of the ledger. Entries are named by their serials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Permits one create request for a role without a live entry.
    Intend {
        /// Must be [`Ledger::next_serial`], so that a plan for another state of the ledger is rejected.
        serial: u64,
        /// The role.
        role: Role,
        /// See [`Entry::uses`].
        uses: Vec<u64>,
    },
    /// Gives a role the user's resource with this ID.
    Borrow(Role, String),
    /// Records an ID. An intended entry becomes created, and an abandoned one condemned.
    Record(u64, String),
    /// A created resource has become ready. This also clears its role's failures.
    Confirm(u64),
    /// Gives up an intent.
    Abandon(u64),
    /// Permits the deletion of a resource that the cluster has created.
    Condemn(u64),
    /// Drops an entry whose resource is gone, was never created, or is borrowed.
    Forget(u64),
    /// Drops a condemned entry whose resource a user has claimed, for this reason.
    Keep(u64, String),
    /// Condemns a ready resource, and keeps it in service as [outgoing](Entry::is_outgoing).
    MarkOutgoing(u64),
    /// Permits the deletion of an outgoing resource.
    Release(u64),
    /// Gives an outgoing resource its vacant role back.
    Reinstate(u64),
    /// Sets an intent's [doubt](Entry::doubt).
    Doubt(u64, String),
    /// Records a failed attempt.
    Fail {
        /// The role.
        role: Role,
        /// The cause.
        reason: String,
        /// See [`Failure::definite`].
        definite: bool,
    },
    /// Clears a role's failures, so that it is tried again at once.
    Retry(Role),
}

/// A change does not fit the ledger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the change {0:?} does not fit the cluster's ledger")]
pub struct InvalidChange(pub Change);

/// The entries and failures of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    entries: BTreeMap<u64, Entry>,
    /// The serial of each role's live entry.
    live: BTreeMap<Role, u64>,
    failures: BTreeMap<Role, Failure>,
    next_serial: u64,
}

impl Ledger {
    /// Rebuilds a ledger from its stored parts.
    pub fn restore(entries: Vec<Entry>, failures: BTreeMap<Role, Failure>, next_serial: u64) -> Self {
        let live = entries
            .iter()
            .filter(|entry| entry.state.is_live())
            .map(|entry| (entry.role.clone(), entry.serial))
            .collect();
        Self {
            entries: entries.into_iter().map(|entry| (entry.serial, entry)).collect(),
            live,
            failures,
            next_serial,
        }
    }

    /// Records resources that another tool has created, by the role that each has in `spec`.
    pub fn of_existing(spec: &Spec, resources: BTreeMap<Role, String>) -> Self {
        let serials: BTreeMap<Role, u64> = resources.keys().cloned().zip(0..).collect();
        let mut entries = Vec::new();
        for (serial, (role, id)) in (0..).zip(resources) {
            let is_borrowed = spec.borrowed(&role).is_some();
            let state = if is_borrowed { State::Borrowed } else { State::Ready };
            let mut entry = Entry { id: Some(id), ..Entry::new(serial, role, state, 0) };
            if !is_borrowed {
                let mut needed = spec.prerequisites(&entry.role);
                // Nova deletes a group that has members, so a server does not keep it.
                needed.retain(|role| role.kind() != Kind::ServerGroup);
                entry.uses = needed.iter().filter_map(|role| serials.get(role).copied()).collect();
            }
            entries.push(entry);
        }
        Self::restore(entries, BTreeMap::new(), serials.len() as u64)
    }

    /// Returns the ledger without the entries that another tool takes over. Their resources are then never
    /// touched again.
    #[must_use]
    pub fn without(&self, is_given_away: impl Fn(&Entry) -> bool) -> Self {
        let kept = self.entries().filter(|entry| !is_given_away(entry)).cloned().collect();
        Self::restore(kept, self.failures.clone(), self.next_serial)
    }

    /// All entries, oldest first.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// The entry with this serial.
    pub fn entry(&self, serial: u64) -> Option<&Entry> {
        self.entries.get(&serial)
    }

    /// The entry that fills a role.
    pub fn live(&self, role: &Role) -> Option<&Entry> {
        self.entry(*self.live.get(role)?)
    }

    /// The roles whose last attempt has failed.
    pub fn failures(&self) -> &BTreeMap<Role, Failure> {
        &self.failures
    }

    /// Whether a role has failed so often that it is tried again only after [`Change::Retry`].
    pub fn has_given_up(&self, role: &Role) -> bool {
        self.failures.get(role).is_some_and(|failure| failure.definite >= MAX_DEFINITE_FAILURES)
    }

    /// The serial of the next entry.
    pub fn next_serial(&self) -> u64 {
        self.next_serial
    }

    /// Whether no resource exists or can still appear. Until then, even a deleted cluster needs a pass now
    /// and then.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The changes that give up a node's server, so that the next passes build another.
    ///
    /// The node's other resources go with it: when Nova cleans up a failed or late server, it unbinds that
    /// server's port and volumes, even if another server has them by then. A
    /// [permanent](crate::spec::Node::is_permanent) node loses only its boot volume.
    pub fn retire(&self, node: &NodeId, is_permanent: bool) -> Vec<Change> {
        let mut changes = Vec::new();
        for role in Role::of_node(node) {
            if is_permanent && !matches!(role, Role::Server(_) | Role::BootVolume(_)) {
                continue;
            }
            let Some(entry) = self.live(&role) else { continue };
            changes.push(match entry.state {
                State::Intended => Change::Abandon(entry.serial),
                _ => Change::Condemn(entry.serial),
            });
        }
        changes
    }

    /// The changes that keep a node's resources in service while the next passes build another set.
    pub fn mark_outgoing(&self, node: &NodeId) -> Vec<Change> {
        let mut changes = self.retire(node, false);
        for change in &mut changes {
            if let Change::Condemn(serial) = *change
                && self.entry(serial).is_some_and(|entry| entry.state == State::Ready)
            {
                *change = Change::MarkOutgoing(serial);
            }
        }
        changes
    }

    /// The serials of the resources that an existing resource is built on.
    pub(crate) fn in_use(&self) -> BTreeSet<u64> {
        self.entries()
            .filter(|entry| entry.id.is_some())
            .flat_map(|entry| entry.uses.iter().copied())
            .collect()
    }

    /// Whether a node has resources in service beside those of its successor.
    pub(crate) fn has_outgoing(&self, node: &NodeId) -> bool {
        self.outgoing(node).next().is_some()
    }

    /// The outgoing entries of a node.
    pub fn outgoing<'a>(&'a self, node: &'a NodeId) -> impl Iterator<Item = &'a Entry> {
        self.entries().filter(move |entry| entry.is_outgoing && entry.role.node() == Some(node))
    }

    /// The entry whose resource does a role's job: an outgoing one, or else the live one.
    pub(crate) fn in_service(&self, role: &Role) -> Option<&Entry> {
        self.entries().find(|entry| entry.is_outgoing && entry.role == *role).or_else(|| self.live(role))
    }

    /// Applies all changes, or none.
    pub fn apply(&mut self, now_ms: u64, changes: &[Change]) -> Result<(), InvalidChange> {
        let mut changed = self.clone();
        for change in changes {
            changed.apply_one(now_ms, change)?;
        }
        *self = changed;
        Ok(())
    }

    pub(crate) fn apply_one(&mut self, now_ms: u64, change: &Change) -> Result<(), InvalidChange> {
        self.try_apply(now_ms, change).ok_or_else(|| InvalidChange(change.clone()))
    }

    /// `None` if the change does not fit, which leaves the ledger as it is.
    fn try_apply(&mut self, now_ms: u64, change: &Change) -> Option<()> {
        use State::{Abandoned, Borrowed, Condemned, Created, Intended, Ready};
        match change {
            Change::Intend { serial, role, uses } => {
                if *serial != self.next_serial {
                    return None;
                }
                let entry = self.add(now_ms, role, Intended)?;
                entry.uses.clone_from(uses);
            }
            Change::Borrow(role, id) => {
                let entry = self.add(now_ms, role, Borrowed)?;
                entry.id = Some(id.clone());
            }
            Change::Record(serial, id) => {
                let entry = self.advance(now_ms, *serial, &[(Intended, Created), (Abandoned, Condemned)])?;
                entry.id = Some(id.clone());
                entry.recorded_ms = now_ms;
            }
            Change::Confirm(serial) => {
                let entry = self.advance(now_ms, *serial, &[(Created, Ready)])?;
                let role = entry.role.clone();
                self.failures.remove(&role);
            }
            Change::Abandon(serial) => {
                self.advance(now_ms, *serial, &[(Intended, Abandoned)])?;
            }
            Change::Condemn(serial) => {
                self.advance(now_ms, *serial, &[(Created, Condemned), (Ready, Condemned)])?;
            }
            Change::MarkOutgoing(serial) => {
                let entry = self.advance(now_ms, *serial, &[(Ready, Condemned)])?;
                entry.is_outgoing = true;
            }
            Change::Release(serial) => {
                let entry = self.advance(now_ms, *serial, &[(Condemned, Condemned)])?;
                entry.is_outgoing = false;
            }
            Change::Reinstate(serial) => {
                let entry = self.entries.get_mut(serial)?;
                if !entry.is_outgoing || self.live.contains_key(&entry.role) {
                    return None;
                }
                entry.state = Ready;
                entry.is_outgoing = false;
                entry.changed_ms = now_ms;
                self.live.insert(entry.role.clone(), *serial);
                self.failures.remove(&entry.role);
            }
            Change::Doubt(serial, error) => {
                let entry = self.entries.get_mut(serial)?;
                entry.doubt = Some(error.clone());
            }
            Change::Forget(serial) | Change::Keep(serial, _) => {
                // The transition checks the state, and frees the role.
                let allowed = [Intended, Borrowed, Abandoned, Condemned].map(|state| (state, Condemned));
                self.advance(now_ms, *serial, &allowed)?;
                self.entries.remove(serial);
            }
            Change::Fail { role, reason, definite } => {
                let failure = self.failures.entry(role.clone()).or_default();
                failure.attempts = failure.attempts.saturating_add(1);
                failure.definite = failure.definite.saturating_add(u32::from(*definite));
                failure.at_ms = now_ms;
                failure.reason = reason.clone();
            }
            Change::Retry(role) => {
                self.failures.remove(role);
            }
        }
        Some(())
    }

    fn add(&mut self, now_ms: u64, role: &Role, state: State) -> Option<&mut Entry> {
        if self.live.contains_key(role) {
            return None;
        }
        let serial = self.next_serial;
        let role = role.clone();
        self.next_serial += 1;
        self.live.insert(role.clone(), serial);
        Some(self.entries.entry(serial).or_insert(Entry::new(serial, role, state, now_ms)))
    }

    /// Makes the transition that starts at the entry's state.
    fn advance(&mut self, now_ms: u64, serial: u64, transitions: &[(State, State)]) -> Option<&mut Entry> {
        let entry = self.entries.get_mut(&serial)?;
        let &(from, to) = transitions.iter().find(|(from, _)| *from == entry.state)?;
        if from.is_live() && !to.is_live() {
            self.live.remove(&entry.role);
        }
        entry.state = to;
        entry.changed_ms = now_ms;
        Some(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::{Change::*, *};

    fn intend(serial: u64) -> Change {
        Intend { serial, role: Role::Router, uses: Vec::new() }
    }

    fn after(changes: &[Change]) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.apply(7, changes).unwrap();
        ledger
    }

    #[test]
    fn changes_that_could_leak_or_destroy_are_rejected_with_their_whole_batch() {
        let record = || Record(0, "id".to_owned());
        for (before, change) in [
            (vec![], intend(1)),
            (vec![intend(0)], intend(1)),
            (vec![intend(0)], Condemn(0)),
            (vec![intend(0), record()], record()),
            (vec![intend(0), record()], Forget(0)),
            (vec![intend(0), record(), Confirm(0)], Forget(0)),
            (vec![intend(0), record(), Condemn(0)], Confirm(0)),
            (vec![intend(0), Forget(0)], intend(0)),
            (vec![intend(0), record(), Confirm(0), MarkOutgoing(0), Release(0)], Reinstate(0)),
            (vec![intend(0), record(), Confirm(0), MarkOutgoing(0), intend(1)], Reinstate(0)),
            (vec![Borrow(Role::Network, "id".to_owned())], Condemn(0)),
        ] {
            let mut ledger = after(&before);
            let failure = Fail { role: Role::Subnet, reason: String::new(), definite: true };
            assert_eq!(ledger.apply(8, &[failure, change.clone()]), Err(InvalidChange(change)));
            assert_eq!(ledger, after(&before));
        }
    }

    #[test]
    fn a_late_resource_is_condemned_and_leaves_the_role_to_its_successor() {
        let mut ledger = after(&[intend(0), Abandon(0), intend(1), Record(0, "late".to_owned())]);
        assert_eq!(ledger.entry(0).unwrap().state, State::Condemned);
        ledger.apply(8, &[Forget(0)]).unwrap();
        assert_eq!(ledger.live(&Role::Router).unwrap().mark("c"), "jeroboam.cluster=c resource=1.7");
    }
}
