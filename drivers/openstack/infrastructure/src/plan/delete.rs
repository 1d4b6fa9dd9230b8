//! Deletes condemned resources, each after those that are built on it.

use super::{Action, Planner};
use crate::{
    ledger::{Change, Entry, InvalidChange, State},
    observation::{Health, Parts, Presence, Resource},
    role::Kind,
};

/// A busy resource is left alone for this time. Afterwards the request is sent anyway: its refusal tells the
/// user the cause, and Nova acts on a repeated request once it has marked the server's host as down.
pub(super) const PATIENCE_MS: u64 = 60_000;

impl Planner<'_> {
    pub(super) fn delete(&mut self) -> Result<(), InvalidChange> {
        for entry in self.entries(&[State::Condemned]) {
            if entry.is_outgoing {
                if !self.wants_node_of(&entry) {
                    self.change(Change::Release(entry.serial))?;
                }
            } else if matches!(self.presence(&entry), Presence::Absent) {
                self.change(Change::Forget(entry.serial))?;
            }
        }
        let leaving = Vec::from_iter(self.ledger.entries().filter(|entry| entry.is_leaving()).cloned());
        let in_use = self.ledger.in_use();
        let has_router = leaving.iter().any(|entry| entry.role.kind() == Kind::Router);
        let subnets: Vec<_> = leaving
            .iter()
            .filter(|entry| entry.role.kind() == Kind::Subnet)
            .filter_map(|entry| entry.id.as_ref())
            .collect();
        for entry in &leaving {
            self.wait(&entry.role);
            if in_use.contains(&entry.serial) {
                continue;
            }
            let Presence::Present(resource) = self.presence(entry) else { continue };
            let awaits_router = entry.role.kind() == Kind::Subnet && has_router;
            if awaits_router || self.is_left_alone(entry, resource) {
                continue;
            }
            let action = next_action(resource, &subnets);
            if let Some(reason) = self.act(&entry.role, entry.serial, action) {
                let message = format!("kept the {} ({}), because {reason}", entry.role, resource.id);
                self.change(Change::Keep(entry.serial, message))?;
            }
        }
        Ok(())
    }

    fn wants_node_of(&self, entry: &Entry) -> bool {
        let Some(node) = entry.role.node() else { return false };
        self.spec.is_some_and(|spec| spec.nodes.contains_key(node))
    }

    fn is_left_alone(&self, entry: &Entry, resource: &Resource) -> bool {
        let is_busy = match resource.health {
            Health::Deleting => true,
            Health::Busy(_) => entry.role.kind() != Kind::Server,
            Health::Ready | Health::Failed(_) => false,
        };
        is_busy && self.age_ms(entry.changed_ms) < PATIENCE_MS
    }
}

/// Returns the next call of a resource's deletion. A router first loses its interfaces on `subnets`, which
/// are those that are being deleted.
fn next_action(resource: &Resource, subnets: &[&String]) -> Action {
    let Parts::Subnets(attached) = &resource.parts else { return Action::Delete };
    // An interface on another subnet is the user's, and blocks the deletion.
    let Some(&subnet) = subnets.iter().find(|subnet| attached.contains(**subnet)) else {
        return Action::Delete;
    };
    // Neutron keeps an interface that a route needs. With another interface, the routes may be those of the
    // user's subnet.
    let has_only_own = attached.iter().all(|id| subnets.contains(&id));
    if resource.has_routes && has_only_own {
        Action::ClearRoutes
    } else {
        Action::DetachSubnet(subnet.clone())
    }
}
