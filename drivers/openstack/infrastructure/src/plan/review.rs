//! Compares each entry with the cloud and the spec.

use std::collections::{BTreeMap, BTreeSet};

use super::Planner;
use crate::{
    ledger::{Change, Entry, InvalidChange, State},
    observation::{Health, Presence},
    role::{Kind, Role},
    spec::Tier,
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
/// An abandoned intent is remembered this long, for a request that a frozen owner or a stalled service has
/// held.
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
        let recorded: BTreeSet<_> = self.ledger.entries().filter_map(|entry| entry.id.clone()).collect();
        let listings = &self.observation.listings;
        let mut candidates: Vec<_> = listings
            .iter()
            .flat_map(|(kind, list)| list.present.values().map(move |found| (*kind, found)))
            .collect();
        candidates.retain(|(_, resource)| !recorded.contains(&resource.id));
        // Of several with one mark, the oldest is the original. It is inserted last.
        candidates.sort_by_key(|(_, resource)| (&resource.created_at, &resource.id));
        let by_mark: BTreeMap<_, _> =
            candidates.iter().rev().map(|(kind, found)| ((*kind, found.mark.clone()), &found.id)).collect();

        for Entry { serial, .. } in self.entries(&[State::Intended, State::Abandoned]) {
            // Giving up a server may have abandoned this intent meanwhile.
            let Some(entry) = self.ledger.entry(serial).cloned() else { continue };
            let kind = entry.role.kind();
            let age_ms = self.age_ms(entry.intended_ms);
            let is_missing = listings.contains_key(&kind);
            match (by_mark.get(&(kind, entry.mark(cluster))), entry.state) {
                (Some(id), _) => self.change(Change::Record(entry.serial, (*id).clone()))?,
                (None, State::Intended) if is_missing && age_ms >= self.patience_ms(&entry) => {
                    self.change(Change::Abandon(entry.serial))?;
                    let cause = entry.doubt.map(|error| format!(": {error}")).unwrap_or_default();
                    self.fail(
                        &entry.role,
                        format!("the outcome of the create request is unknown{cause}"),
                        false,
                    )?;
                    self.wait(&entry.role);
                }
                (None, State::Intended) => self.wait(&entry.role),
                (None, _) if is_missing && age_ms >= TOMBSTONE_MS => {
                    self.change(Change::Forget(entry.serial))?
                }
                (None, _) if self.spec.is_none() && (age_ms < LATE_CALL_MS || !is_missing) => {
                    self.wait(&entry.role)
                }
                (None, _) => {}
            }
        }
        Ok(())
    }

    fn patience_ms(&self, entry: &Entry) -> u64 {
        let attempts = self.ledger.failures().get(&entry.role).map_or(0, |failure| failure.attempts);
        if entry.doubt.is_some() { SLOW_CREATE_MS << attempts.min(MAX_DOUBLINGS) } else { ABANDON_AFTER_MS }
    }

    /// Confirms, condemns or reports the resources that hold a role.
    pub(super) fn review_resources(&mut self) -> Result<(), InvalidChange> {
        let in_use = self.ledger.in_use();
        for Entry { serial, .. } in self.entries(&[State::Created, State::Ready, State::Borrowed]) {
            // The failure of a server may have condemned this one meanwhile.
            let Some(entry) = self.ledger.entry(serial).filter(|entry| entry.state.is_live()).cloned() else {
                continue;
            };
            match entry.state {
                State::Borrowed if !self.wants(&entry.role) => self.change(Change::Forget(serial))?,
                _ if self.changes.len() >= MAX_CHANGES => self.wait(&entry.role),
                _ if !self.wants(&entry.role) => self.change(Change::Condemn(serial))?,
                State::Created => self.review_new(&entry)?,
                _ => self.review_ready(&entry, in_use.contains(&serial))?,
            }
        }
        let obsolete: Vec<_> =
            self.ledger.failures().keys().filter(|role| !self.wants(role)).cloned().collect();
        obsolete.into_iter().try_for_each(|role| self.change(Change::Retry(role)))
    }

    fn wants(&self, role: &Role) -> bool {
        self.spec.is_some_and(|spec| spec.wants(role))
    }

    fn review_new(&mut self, entry: &Entry) -> Result<(), InvalidChange> {
        let health = match self.presence(entry) {
            Presence::Present(resource) => Some(&resource.health),
            Presence::Absent => Some(&Health::Deleting),
            Presence::Unknown => None,
        };
        let reason = match health {
            Some(Health::Ready) => return self.change(Change::Confirm(entry.serial)),
            Some(Health::Failed(reason)) => reason.clone(),
            Some(Health::Deleting) => "it was deleted before it was ready".to_owned(),
            Some(Health::Busy(status)) if self.age_ms(entry.recorded_ms) >= BUILD_TIMEOUT_MS => {
                format!("its status was still {status} after {} minutes", BUILD_TIMEOUT_MS / 60_000)
            }
            Some(Health::Busy(status)) if self.age_ms(entry.recorded_ms) >= SLOW_BUILD_MS => {
                self.problem(
                    &entry.role,
                    format!(
                        "its status is still {status} after more than {} minutes",
                        SLOW_BUILD_MS / 60_000
                    ),
                );
                self.wait(&entry.role);
                return Ok(());
            }
            Some(Health::Busy(_)) | None => {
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
            _ => !is_used,
        }
    }

    /// Records a spent attempt.
    fn fail(&mut self, role: &Role, reason: String, definite: bool) -> Result<(), InvalidChange> {
        if let Role::Server(node) = role {
            let is_permanent = self.spec.is_some_and(|spec| spec.is_permanent(node));
            self.ledger.retire(node, is_permanent).into_iter().try_for_each(|change| self.change(change))?;
        }
        self.change(Change::Fail { role: role.clone(), reason, definite })
    }
}
