//! Deletes condemned resources, each after those that are built on it.

use super::{Action, Planner};
use crate::{
    ledger::{Change, InvalidChange, State},
    observation::{Health, Parts, Presence},
    role::Kind,
};

/// A busy resource is left alone for this time. Afterwards the request is sent anyway: its refusal tells the
/// user the cause, and Nova acts on a repeated request once it has marked the server's host as down.
pub(super) const PATIENCE_MS: u64 = 60_000;

impl Planner<'_> {
    pub(super) fn delete(&mut self) -> Result<(), InvalidChange> {
        for entry in self.entries(&[State::Condemned]) {
            if entry.is_outgoing
                && self.spec.zip(entry.role.node()).is_none_or(|(spec, node)| !spec.nodes.contains_key(node))
            {
                self.change(Change::Release(entry.serial))?;
            } else if !entry.is_outgoing && matches!(self.presence(&entry), Presence::Absent) {
                self.change(Change::Forget(entry.serial))?;
            }
        }
        let condemned = Vec::from_iter(self.ledger.entries().filter(|entry| entry.is_leaving()).cloned());
        let in_use = self.ledger.in_use();
        let has_router = condemned.iter().any(|entry| entry.role.kind() == Kind::Router);
        let subnets: Vec<_> = condemned
            .iter()
            .filter(|entry| entry.role.kind() == Kind::Subnet)
            .filter_map(|entry| entry.id.as_ref())
            .collect();
        condemned.iter().for_each(|entry| self.wait(&entry.role));
        for entry in condemned.iter().filter(|entry| !in_use.contains(&entry.serial)) {
            let (Presence::Present(resource), kind) = (self.presence(entry), entry.role.kind()) else {
                continue;
            };
            let is_busy = resource.health == Health::Deleting
                || (matches!(resource.health, Health::Busy(_)) && kind != Kind::Server);
            if (is_busy && self.age_ms(entry.changed_ms) < PATIENCE_MS)
                || (kind == Kind::Subnet && has_router)
            {
                continue;
            }
            // An interface on another subnet is the user's, and blocks the deletion.
            let attached = subnets.iter().find(
                |subnet| matches!(&resource.parts, Parts::Subnets(attached) if attached.contains(**subnet)),
            );
            // Neutron keeps an interface that a route needs. With another interface, the routes may be those
            // of the user's subnet.
            let action = match attached {
                Some(_)
                    if resource.has_routes
                        && matches!(&resource.parts, Parts::Subnets(all) if all.iter().all(|id| subnets.contains(&id))) =>
                {
                    Action::ClearRoutes
                }
                Some(subnet) => Action::DetachSubnet((*subnet).clone()),
                None => Action::Delete,
            };
            if let Some(reason) = self.act(&entry.role, entry.serial, action) {
                self.change(Change::Keep(
                    entry.serial,
                    format!("kept the {} ({}), because {reason}", entry.role, resource.id),
                ))?;
            }
        }
        Ok(())
    }
}
