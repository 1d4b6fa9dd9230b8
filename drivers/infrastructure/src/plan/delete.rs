//! Deletes condemned resources, each after those that are built on it.

use super::{Action, Planner};
use crate::{
    ledger::{Change, InvalidChange, State},
    observation::{Health, Parts, Presence},
    role::Kind,
};

/// A busy resource is left alone for this time. Afterwards the request is sent anyway: its refusal tells the user the cause, and Nova acts
/// on a repeated request once it has marked the server's host as down.
const PATIENCE_MS: u64 = 60_000;

impl Planner<'_> {
    pub(super) fn delete(&mut self) -> Result<(), InvalidChange> {
        for entry in self.entries(&[State::Condemned]) {
            if matches!(self.presence(&entry), Presence::Absent) {
                self.change(Change::Forget(entry.serial))?;
            }
        }
        let (condemned, in_use) = (self.entries(&[State::Condemned]), self.in_use());
        let has_router = condemned.iter().any(|entry| entry.role.kind() == Kind::Router);
        let subnets: Vec<_> =
            condemned.iter().filter(|entry| entry.role.kind() == Kind::Subnet).filter_map(|entry| entry.id.as_ref()).collect();
        condemned.iter().for_each(|entry| self.wait(&entry.role));
        for entry in condemned.iter().filter(|entry| !in_use.contains(&entry.serial)) {
            let (Presence::Present(resource), kind) = (self.presence(entry), entry.role.kind()) else { continue };
            let is_busy = resource.health == Health::Deleting || (matches!(resource.health, Health::Busy(_)) && kind != Kind::Server);
            if (is_busy && self.age_ms(entry.changed_ms) < PATIENCE_MS) || (kind == Kind::Subnet && has_router) {
                continue;
            }
            // An interface on another subnet is the user's, and blocks the deletion.
            let attached = subnets.iter().find(|subnet| matches!(&resource.parts, Parts::Subnets(attached) if attached.contains(**subnet)));
            self.act(&entry.role, entry.serial, attached.map_or(Action::Delete, |subnet| Action::DetachSubnet((*subnet).clone())));
        }
        Ok(())
    }
}
