//! Compares each entry with the cloud and the spec.

use std::collections::{BTreeMap, BTreeSet};

use super::Planner;
use crate::{
    ledger::{Change, Entry, InvalidChange, State},
    observation::{Health, Presence},
    role::{Kind, Role},
    spec::{Spec, Tier},
};

/// An intent whose resource has not appeared after this time is given up. That is safe at any time; a shorter
/// one only wastes resources.
const ABANDON_AFTER_MS: u64 = 15_000;
/// The same if the request was sent and has no clear result. It doubles with each attempt, so that even a
/// very slow cloud gets its time.
const SLOW_CREATE_MS: u64 = 60_000;
const MAX_DOUBLINGS: u32 = 3;
/// The time after its intent within which a create request normally takes effect. The deletion of a cluster
/// waits for it.
const LATE_CALL_MS: u64 = 75_000;
/// An abandoned intent is remembered this long, for a request that a paused owner or a stalled service has
/// delayed.
const TOMBSTONE_MS: u64 = 3_600_000;
/// A resource that is not ready after this time has failed. Bare-metal servers and large images take tens of
/// minutes.
const BUILD_TIMEOUT_MS: u64 = 3_600_000;
/// From this time on, users are told of a resource that is not ready.
const SLOW_BUILD_MS: u64 = 300_000;
/// Further entries wait for the next pass, so that a commit fits into one log entry.
const MAX_CHANGES: usize = 1000;

impl Planner<'_> {
    /// Looks for the resources whose IDs are unknown.
    pub(super) fn resolve_intents(&mut self, cluster: &str) -> Result<(), InvalidChange> {
        let by_mark = self.unrecorded_ids();
        for Entry { serial, .. } in self.entries(&[State::Intended, State::Abandoned]) {
            // Giving up a server may have abandoned this intent meanwhile.
            let Some(entry) = self.ledger.entry(serial).cloned() else { continue };
            match by_mark.get(&(entry.role.kind(), entry.mark(cluster))) {
                Some(id) => self.change(Change::Record(serial, id.clone()))?,
                None if entry.state == State::Intended => self.review_intent(&entry)?,
                None => self.review_abandoned(&entry)?,
            }
        }
        Ok(())
    }

    /// The IDs of the observed resources that no entry has, by their kinds and marks.
    fn unrecorded_ids(&self) -> BTreeMap<(Kind, String), String> {
        let recorded: BTreeSet<_> = self.ledger.entries().filter_map(|entry| entry.id.as_ref()).collect();
        let mut by_mark = BTreeMap::new();
        for (&kind, listing) in &self.observation.listings {
            let mut unrecorded = Vec::from_iter(listing.present.values());
            unrecorded.retain(|resource| !recorded.contains(&resource.id));
            // Of several with one mark, the oldest is the original.
            unrecorded.sort_by_key(|resource| (&resource.created_at, &resource.id));
            for resource in unrecorded {
                by_mark.entry((kind, resource.mark.clone())).or_insert_with(|| resource.id.clone());
            }
        }
        by_mark
    }

    /// Whether the search for an entry's resource has succeeded.
    fn was_searched(&self, entry: &Entry) -> bool {
        self.observation.listings.contains_key(&entry.role.kind())
    }

    /// Handles an intent whose resource has not appeared.
    fn review_intent(&mut self, entry: &Entry) -> Result<(), InvalidChange> {
        if self.was_searched(entry) && self.age_ms(entry.intended_ms) >= self.patience_ms(entry) {
            self.change(Change::Abandon(entry.serial))?;
            let cause = entry.doubt.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
            let reason = format!("the outcome of the create request is unknown{cause}");
            self.fail(&entry.role, reason, false)?;
        }
        self.wait(&entry.role);
        Ok(())
    }

    /// Handles an abandoned intent whose resource has not appeared.
    fn review_abandoned(&mut self, entry: &Entry) -> Result<(), InvalidChange> {
        let age_ms = self.age_ms(entry.intended_ms);
        let was_searched = self.was_searched(entry);
        if was_searched && age_ms >= TOMBSTONE_MS {
            return self.change(Change::Forget(entry.serial));
        }
        let may_appear = age_ms < LATE_CALL_MS || !was_searched;
        let deletes_cluster = self.spec.is_none();
        if deletes_cluster && may_appear {
            self.wait(&entry.role);
        }
        Ok(())
    }

    fn patience_ms(&self, entry: &Entry) -> u64 {
        let attempts = self.ledger.failures().get(&entry.role).map_or(0, |failure| failure.attempts);
        if entry.doubt.is_some() { SLOW_CREATE_MS << attempts.min(MAX_DOUBLINGS) } else { ABANDON_AFTER_MS }
    }

    /// Confirms, condemns or reports the resources that fill a role.
    pub(super) fn review_resources(&mut self) -> Result<(), InvalidChange> {
        let in_use = self.ledger.in_use();
        for Entry { serial, .. } in self.entries(&[State::Created, State::Ready, State::Borrowed]) {
            // The failure of a server may have condemned this one meanwhile.
            let Some(entry) = self.ledger.entry(serial).filter(|entry| entry.state.is_live()).cloned() else {
                continue;
            };
            let is_wanted = self.wants(&entry.role);
            if entry.state == State::Borrowed && !is_wanted {
                self.change(Change::Forget(serial))?;
            } else if self.changes.len() >= MAX_CHANGES {
                self.wait(&entry.role);
            } else if !is_wanted {
                self.change(Change::Condemn(serial))?;
            } else if entry.state == State::Created {
                self.review_new(&entry)?;
            } else {
                self.review_ready(&entry, in_use.contains(&serial))?;
            }
        }
        let obsolete: Vec<_> =
            self.ledger.failures().keys().filter(|role| !self.wants(role)).cloned().collect();
        for role in obsolete {
            self.change(Change::Retry(role))?;
        }
        Ok(())
    }

    fn wants(&self, role: &Role) -> bool {
        self.spec.is_some_and(|spec| spec.wants(role))
    }

    fn review_new(&mut self, entry: &Entry) -> Result<(), InvalidChange> {
        let health = match self.presence(entry) {
            Presence::Present(resource) => &resource.health,
            Presence::Absent => &Health::Deleting,
            Presence::Unknown => {
                self.wait(&entry.role);
                return Ok(());
            }
        };
        let age_ms = self.age_ms(entry.recorded_ms);
        let reason = match health {
            Health::Ready => return self.change(Change::Confirm(entry.serial)),
            Health::Failed(reason) => reason.clone(),
            Health::Deleting => "it was deleted before it was ready".to_owned(),
            Health::Busy(status) if age_ms >= BUILD_TIMEOUT_MS => {
                format!("its status was still {status} after {} minutes", BUILD_TIMEOUT_MS / 60_000)
            }
            Health::Busy(status) => {
                if age_ms >= SLOW_BUILD_MS {
                    let minutes = SLOW_BUILD_MS / 60_000;
                    let message = format!("its status is still {status} after more than {minutes} minutes");
                    self.problem(&entry.role, message);
                }
                self.wait(&entry.role);
                return Ok(());
            }
        };
        self.change(Change::Condemn(entry.serial))?;
        self.fail(&entry.role, reason, true)
    }

    fn review_ready(&mut self, entry: &Entry, is_used: bool) -> Result<(), InvalidChange> {
        let role = &entry.role;
        match self.presence(entry) {
            Presence::Present(resource) => match &resource.health {
                Health::Ready => {}
                // Each change of its members passes through such a status. The others' can last for ever, as
                // a stopped server's does.
                Health::Busy(_) if role.kind() == Kind::Balancer => self.wait(role),
                Health::Busy(status) => self.problem(role, format!("its status is {status}")),
                Health::Deleting => self.problem(role, "it is being deleted".to_owned()),
                Health::Failed(reason) => self.problem(role, reason.clone()),
            },
            Presence::Absent if entry.state == State::Ready && self.is_replaceable(role, is_used) => {
                self.change(Change::Condemn(entry.serial))?;
            }
            Presence::Absent => {
                self.problem(role, format!("{} does not exist", entry.id.as_deref().unwrap_or_default()))
            }
            Presence::Unknown => self.wait(role),
        }
        Ok(())
    }

    /// Whether a new resource can stand in for one that has disappeared. Certificates and kubeconfigs name
    /// the API's address.
    fn is_replaceable(&self, role: &Role, is_used: bool) -> bool {
        match role {
            Role::Server(_) | Role::BalancerAddress => false,
            Role::Balancer | Role::VirtualIp => self.spec.is_some_and(|spec| spec.balancer_address.is_some()),
            Role::Address(node) => self.spec.is_some_and(|spec| {
                spec.balancer.is_some() || spec.nodes.get(node).is_some_and(|node| node.tier == Tier::Workers)
            }),
            // Neutron deletes a SLAAC subnet that ports use, and gives them addresses of a new one.
            Role::Router | Role::ServerGroup(_) | Role::Ipv6Subnet => true,
            Role::SecurityGroup(_) if self.spec.is_some_and(Spec::has_all_rules) => true,
            // Its floating IP outlives it, and is associated with the new one.
            Role::Port(node) if self.spec.is_some_and(|spec| spec.is_permanent(node)) => {
                let server = Role::Server(node.clone());
                self.ledger.entries().all(|entry| entry.role != server || entry.id.is_none())
            }
            _ => !is_used,
        }
    }

    /// Records a spent attempt.
    fn fail(&mut self, role: &Role, reason: String, definite: bool) -> Result<(), InvalidChange> {
        if let Role::Server(node) = role {
            let is_permanent = self.spec.is_some_and(|spec| spec.is_permanent(node));
            for change in self.ledger.retire(node, is_permanent) {
                self.change(change)?;
            }
        }
        self.change(Change::Fail { role: role.clone(), reason, definite })
    }
}
