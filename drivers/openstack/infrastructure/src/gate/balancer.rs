//! Checks that the API's address would lead to the masters that stay.

use super::{Objection, read};
use crate::{
    ledger::Ledger,
    observation::{Health, Observation, Parts, Resource},
    role::Role,
    spec::{NodeId, Spec},
};

/// Fails unless the load balancer, if there is one, can be changed and forwards to these masters.
pub(crate) fn check_balancer<'a>(
    spec: &Spec,
    ledger: &Ledger,
    observation: &Observation,
    masters: impl Iterator<Item = &'a NodeId>,
) -> Result<(), Objection> {
    let Some(settings) = &spec.balancer else { return Ok(()) };
    let missing = |resource: &str| {
        Objection::Final(format!("{resource} does not exist; wait until it has been created again"))
    };
    if settings.is_virtual_ip {
        return match read(ledger.live(&Role::VirtualIp), observation)? {
            Some(_) => Ok(()),
            None => Err(missing("the port of the virtual IP")),
        };
    }
    let Some(Resource { id, health, parts, .. }) = read(ledger.live(&Role::Balancer), observation)? else {
        return Err(missing("the load balancer"));
    };
    let members = match (health, parts) {
        (Health::Ready, Parts::Pool { members, .. }) => members,
        (Health::Ready, _) => {
            return Err(Objection::Transient(format!(
                "the load balancer {id} has lost its listener or its pool"
            )));
        }
        (Health::Busy(status), _) => {
            return Err(Objection::Transient(format!("the load balancer {id} is {status}")));
        }
        (Health::Deleting, _) => {
            return Err(Objection::Transient(format!("the load balancer {id} is being deleted")));
        }
        (Health::Failed(_), _) => {
            return Err(Objection::Final(format!(
                "the load balancer {id} is in ERROR; have an operator fail it over, or \
                 delete it with --cascade to get a new one with the same address"
            )));
        }
    };
    for node in masters {
        let port = read(ledger.live(&Role::Port(node.clone())), observation)?;
        let Some(address) = port.and_then(|port| port.address.clone()) else { continue };
        let describe = |state: &str| {
            format!("the member {address} of {} in the load balancer {id} {state}", spec.name_of(node))
        };
        let Some(member) = members.get(&(address.clone(), settings.port)) else {
            return Err(Objection::Transient(describe("is missing")));
        };
        if member.is_disabled {
            return Err(Objection::Final(describe("is disabled or has the weight 0; enable it")));
        }
        match &member.health {
            Health::Ready => {}
            Health::Failed(state) => return Err(Objection::Final(describe(state))),
            // A successor has no API server yet.
            _ if ledger.has_outgoing(node) => {}
            Health::Busy(state) => return Err(Objection::Transient(describe(state))),
            Health::Deleting => return Err(Objection::Transient(describe("is missing"))),
        }
    }
    Ok(())
}
