//! Checks that the successors of masters fit into the project's quota.

use std::collections::BTreeMap;

use super::{Objection, Overlap, Retirement};
use crate::{
    ledger::Ledger,
    observation::{Health, Observation, Quota},
    plan::quota::{cost, unit},
    role::{Kind, Role},
    spec::Spec,
};

/// Amounts by the quota against which they count.
#[derive(Default)]
struct Amounts(BTreeMap<Quota, u64>);

impl Amounts {
    fn add(&mut self, spec: &Spec, role: &Role) {
        for (quota, amount) in cost(spec, role) {
            let sum = self.0.entry(quota).or_default();
            *sum = sum.saturating_add(amount);
        }
    }

    fn of(&self, quota: Quota) -> u64 {
        self.0.get(&quota).copied().unwrap_or(0)
    }
}

/// The effect of a retirement on the quota.
#[derive(Default)]
struct Exchange {
    /// By the successors' resources that do not exist yet.
    needed: Amounts,
    /// By the resources that are given up.
    freed: Amounts,
}

impl Exchange {
    fn of(request: Retirement<'_>, ledger: &Ledger, observation: &Observation) -> Self {
        let mut exchange = Self::default();
        for node in request.leaving {
            for role in Role::of_node(node) {
                let exists =
                    ledger.in_service(&role).is_some_and(|entry| observation.resource(entry).is_some());
                let goes_with_server = matches!(role, Role::Server(_) | Role::BootVolume(_));
                if exists && request.after.is_permanent(node) && !goes_with_server {
                    // The successor takes it over.
                    continue;
                }
                let is_built = ledger.has_outgoing(node) && ledger.live(&role).is_some();
                if request.after.wants(&role) && !is_built {
                    exchange.needed.add(request.after, &role);
                }
                if exists {
                    exchange.freed.add(request.before, &role);
                }
            }
        }
        exchange
    }
}

/// Fails if the successors would not fit even without their predecessors. Returns how much of them fits
/// beside those.
pub(super) fn check_quota(
    request: Retirement<'_>,
    ledger: &Ledger,
    observation: &Observation,
    stops_api: bool,
) -> Result<Option<Overlap>, Objection> {
    let quotas = &observation.quotas;
    let exchange = Exchange::of(request, ledger, observation);
    if let Some(error) = &quotas.error
        && !exchange.needed.0.is_empty()
    {
        return Err(Objection::Transient(format!("the project's quota cannot be read: {error}")));
    }
    let stops_only_master = stops_api && request.leaving.iter().any(|node| request.after.is_permanent(node));
    // The quotas that suffice only once the predecessors are gone.
    let mut tight = Vec::new();
    for (&quota, &needed) in exchange.needed.0.iter().filter(|(_, needed)| **needed > 0) {
        if stops_only_master && quotas.ambiguous.contains(&quota) {
            return Err(Objection::Final(format!(
                "the project's quota shows 0 {}, so Nova may refuse the new server; have that limit set, or \
                 go to three masters first",
                unit(quota)
            )));
        }
        let Some(&unused) = quotas.unused.get(&quota) else { continue };
        if unused.saturating_sub_unsigned(needed) >= 0 {
            continue;
        }
        let available = exchange.freed.of(quota).saturating_add_signed(unused);
        if available < needed {
            let message = format!(
                "the project's quota is too small: the new masters need {needed} {} ({available} available)",
                unit(quota)
            );
            let may_suffice_soon = is_deleting_something(ledger, observation);
            return Err(if may_suffice_soon {
                Objection::Transient(message)
            } else {
                Objection::Final(message)
            });
        }
        tight.push(quota);
    }
    if tight.is_empty() {
        Ok(Some(Overlap::Server))
    } else if tight.contains(&Quota::Count(Kind::Port)) {
        Ok(None)
    } else {
        Ok(Some(Overlap::Port))
    }
}

fn is_deleting_something(ledger: &Ledger, observation: &Observation) -> bool {
    let mut leaving = ledger.entries().filter(|entry| entry.is_leaving());
    leaving.any(|entry| observation.resource(entry).is_some_and(|found| found.health == Health::Deleting))
}
