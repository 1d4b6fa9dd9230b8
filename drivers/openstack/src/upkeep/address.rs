//! Watches the API's floating IP, and gives a cluster that has lost it a new one on request.
//!
//! The request gives up the old entry. A pass then allocates an address, and an
//! [errand](crate::rotation::errand) adds that to the masters' certificates. Nodes reach the API at its fixed
//! address, so none is replaced.

use std::net::IpAddr;

use drivers_core::Error;
use infrastructure::{Change, Inspection, Role, State as EntryState};
use model::cluster::{declined::Declined, finding::Code};
use openstack_client::Collection;

use crate::{
    base::{errors::failed, errors::require},
    owner::{OwnedCluster, audit},
    records::{
        errand::Errand,
        head::{ADDRESS, Renewal, Upkeep},
        slot::Slot,
        state::State,
    },
    rotation::errand,
};

fn recorded(state: &State) -> Option<&str> {
    state.endpoint()?.floating.as_deref()
}

/// Returns a master that can run no errand.
fn unreachable_master(state: &State) -> Option<&Slot> {
    state.booted_masters().find(|slot| slot.claim.is_none())
}

async fn address_at(owned: &OwnedCluster<'_>, port: &str) -> Result<Option<String>, Error> {
    let listed = Collection::FLOATING_IPS.with(&owned.session, "port_id", port).await;
    let listed = listed.map_err(failed("the floating IPs"))?;
    Ok(listed.first().map(|found| found["floating_ip_address"].as_str().unwrap_or_default().to_owned()))
}

/// Records the request for a new address.
pub(crate) async fn renew(owned: &mut OwnedCluster<'_>) -> Result<(), Error> {
    owned.require_control().await?;
    audit::require_current(owned).await?;
    let role = owned.state.api_address_role().filter(|_| owned.state.head.initialized);
    let Some(role) = role else {
        return Err(Error::Refused(
            Declined::AddressNotLost.text("the cluster's API has never had a floating IP"),
        ));
    };
    let not_lost = || Error::Refused(Declined::AddressNotLost.text("the API has not lost its floating IP"));
    if owned.state.head.renewal.is_some() && !is_allocated(&owned.state) {
        return Ok(());
    }
    if let Some(master) = unreachable_master(&owned.state) {
        return Err(Error::Refused(Declined::MasterUncertifiable.text(&format!(
            "{} cannot get a certificate for a new address, because it was adopted or found by a resync; \
             associate the old address again, which an operator can allocate if it was deleted",
            master.name()
        ))));
    }
    let inspection = super::inspect(owned, false).await?;
    let Some(port) = inspection.api_port_without_address else {
        return match owned.state.head.renewal {
            Some(_) => Ok(()),
            None if inspection.is_partial => Err(Error::Broken("the cloud could not be read".to_owned())),
            None => Err(not_lost()),
        };
    };
    if let Some(address) = address_at(owned, &port).await? {
        if recorded(&owned.state) == Some(&address) {
            return Err(not_lost());
        }
        let sentence =
            format!("the API's port {port} has the floating IP {address:.50}; disassociate that first");
        return Err(Error::Refused(Declined::PortOccupied.text(&sentence)));
    }
    if is_only_disassociated(owned, &role).await? {
        let sentence = "the API's floating IP still exists; wait until the owner has associated it again";
        return Err(Error::Refused(Declined::AddressNotLost.text(sentence)));
    }
    give_up(&mut owned.state, role, owned.now_ms)?;
    owned.save().await
}

/// That is so while a deleted load balancer is being replaced.
async fn is_only_disassociated(owned: &OwnedCluster<'_>, role: &Role) -> Result<bool, Error> {
    let own = owned.state.ledger.live(role).filter(|entry| entry.state == EntryState::Ready);
    let Some(id) = own.and_then(|entry| entry.id.as_ref()) else { return Ok(false) };
    let found = Collection::FLOATING_IPS.show(&owned.session, id, "").await;
    let found = found.map_err(failed("the API's floating IP"))?;
    Ok(found.is_some_and(|address| address["port_id"].is_null()))
}

fn give_up(state: &mut State, role: Role, now_ms: u64) -> Result<(), Error> {
    let mut changes = Vec::new();
    match state.ledger.live(&role) {
        Some(entry) if entry.state == EntryState::Borrowed => changes.push(Change::Forget(entry.serial)),
        // If it still exists, its user has moved it, perhaps to another port of the cluster. It stays theirs.
        Some(entry) => changes.extend([Change::Condemn(entry.serial), Change::Forget(entry.serial)]),
        None => {}
    }
    changes.push(Change::Retry(role));
    state.change(now_ms, &changes)?;
    if let Some(balancer) = &mut require(state.config.as_mut())?.balancer {
        balancer.borrowed_address = None;
    }
    state.end_errand();
    state.head.renewal = Some(Renewal::Allocating);
    state.head.note(ADDRESS, Some(Code::AddressRenewing.text("a new floating IP is being allocated; wait")));
    state.head.upkeep = Some(Upkeep::default());
    Ok(())
}

fn is_allocated(state: &State) -> bool {
    let entry = state.api_address_role().and_then(|role| state.ledger.live(&role));
    entry.is_some_and(|entry| entry.state == EntryState::Ready)
}

/// Returns the role that a renewal is waiting for.
pub(super) fn awaited_role(state: &State) -> Option<Role> {
    if state.head.renewal.is_none() || is_allocated(state) { None } else { state.api_address_role() }
}

/// Takes a renewal a step further, and describes what it waits for.
async fn advance(owned: &mut OwnedCluster<'_>) -> Result<Option<String>, Error> {
    if let Some(role) = awaited_role(&owned.state) {
        return Ok(Some(match owned.state.ledger.failures().get(&role) {
            Some(failure) => {
                format!("no new floating IP could be allocated: {}; remove that cause", failure.reason)
            }
            None => {
                let problems = owned.state.head.problems.iter().find(|problem| problem.contains("quota"));
                let cause = problems.map(|problem| format!(", but {problem}")).unwrap_or_default();
                format!(
                    "a new floating IP is being allocated{cause}; if this lasts, check the project's quota"
                )
            }
        }));
    }
    // It becomes a word of a script.
    let address = recorded(&owned.state).and_then(|address| address.parse::<IpAddr>().ok());
    let address = address.ok_or_else(|| Error::Broken("the new floating IP has no address".to_owned()))?;
    if owned.state.head.renewal == Some(Renewal::Allocating) {
        let masters = owned.state.booted_masters().filter_map(|slot| slot.claim.clone()).collect();
        let steps = vec![format!("certify_address {address}")];
        owned.state.begin_errand(Errand { steps, masters, begun_ms: owned.now_ms });
        owned.state.head.renewal = Some(Renewal::Certifying);
        owned.save().await?;
    }
    let api = owned.api().await?;
    let Some(owing) = errand::follow(owned.settings, &api, &owned.state).await else {
        owned.state.end_errand();
        owned.state.head.renewal = None;
        return Ok(None);
    };
    Ok(Some(format!(
        "the new address {address} is not in the certificate of {owing}; if this lasts, replace that master"
    )))
}

/// Updates the finding about the address.
pub(super) async fn check(owned: &mut OwnedCluster<'_>, inspection: &Inspection) -> Result<(), Error> {
    let is_lost_again = inspection.api_port_without_address.is_some()
        && owned.state.head.renewal == Some(Renewal::Certifying);
    if owned.state.head.renewal.is_some() && !is_lost_again {
        let finding = advance(owned).await?.map(|text| Code::AddressRenewing.text(&text));
        owned.state.head.note(ADDRESS, finding);
        return Ok(());
    }
    let Some((address, port)) = recorded(&owned.state).zip(inspection.api_port_without_address.as_deref())
    else {
        // An earlier finding stays while the port cannot be read.
        if !inspection.is_partial {
            owned.state.head.note(ADDRESS, None);
        }
        return Ok(());
    };
    let at_port = address_at(owned, port).await?;
    // An operator may have allocated the address again, which gives it an ID that the ledger lacks.
    if at_port.as_deref() == Some(address) {
        owned.state.head.note(ADDRESS, None);
        return Ok(());
    }
    let first = at_port
        .map(|other| format!("disassociate {other:.50} from the API's port, and then "))
        .unwrap_or_default();
    let renewal = match unreachable_master(&owned.state) {
        Some(_) => String::new(),
        None => format!("run `jeroboam cluster renew-address {}`, or ", owned.uuid),
    };
    let listed = Collection::FLOATING_IPS.with(&owned.session, "floating_ip_address", address).await;
    let finding = if listed.map_err(failed("the API's floating IP"))?.is_empty() {
        Code::AddressReleased.text(&format!(
            "the floating IP {address} was deleted; {first}{renewal}have an operator allocate it again for the \
             port {port}"
        ))
    } else {
        Code::AddressMoved.text(&format!(
            "the floating IP {address} does not lead to the API; {first}{renewal}associate it with the port {port}"
        ))
    };
    owned.state.head.note(ADDRESS, Some(finding));
    Ok(())
}
