//! Compares etcd's members with the masters, and checks the masters' certificates.

use drivers_core::Error;
use futures::future::join_all;
use model::cluster::finding::Code;
use openstack_client::{Collection, Session};

use super::{condition, condition::CERTIFICATES};
use crate::{
    kubernetes::{
        api::{Api, is_of_unknown_ca},
        control,
    },
    owner::{OwnedCluster, audit},
    records::{slot::Slot, state::State},
};
const MEMBERS: &str = "etcd.members";
/// Replacing the masters of an adopted cluster takes an operator and a tenant, so the warning comes early.
const ADOPTED_WARNING_DAYS: i64 = 90;

pub(super) async fn check(owned: &mut OwnedCluster<'_>, api: &Api<'_>) -> Result<(), Error> {
    let wall_ms = owned.desired.ledger.store()?.wall_ms();
    let masters = Vec::from_iter(owned.state.booted_masters().cloned());
    let responses = join_all(masters.iter().map(|slot| api.etcd_members(slot.name()))).await;
    // The members were restored to before a rotation of all keys.
    let has_other_keys = responses.iter().any(|response| response.as_ref().is_err_and(is_of_unknown_ca));
    owned.state.head.has_unfinished_keys |= has_other_keys && owned.api_is_ready().await;
    // kubeadm renews all of a master's certificates together, so etcd's stands for them.
    let expiring = masters.iter().zip(&responses).find_map(|(slot, response)| {
        let end = condition::expiry(&response.as_ref().ok()?.certificate, wall_ms)?;
        Some(Code::CertificateExpiring.text(&format!("that of {} {end}", slot.name())))
    });
    let of_inherited = masters.iter().zip(&responses).filter(|(slot, _)| slot.machine.is_inherited);
    let is_final = control::is_final(owned.desired);
    let mut warnings = of_inherited.filter_map(|(slot, response)| {
        unrenewed(&slot.name(), &response.as_ref().ok()?.certificate, wall_ms, is_final)
    });
    let unrenewed = warnings.next();
    // Any member can list them all.
    let Some(listed) = responses.into_iter().reduce(Result::or) else { return Ok(()) };
    let addresses = listed?.addresses;
    let stale = stale_members(&owned.state, api, &addresses).await?;

    let is_missing = |slot: &&Slot| slot.addresses.fixed.as_ref().is_some_and(|own| !addresses.contains(own));
    let expelled = owned.state.masters().find(|slot| slot.is_expelled);
    let finding = match masters.iter().find(is_missing).or(expelled) {
        Some(slot) if !slot.is_expelled && has_been_removed(&owned.session, slot).await => {
            let remedy = audit::remedy(owned.desired);
            Some(Code::MasterUnrecorded.text(&format!("{} has been removed; {remedy}", slot.name())))
        }
        Some(slot) => {
            Some(Code::MasterNotMember.text(&format!("{} is no member; replace that master", slot.name())))
        }
        None => stale
            .first()
            .map(|address| Code::MemberStale.text(&format!("the member at {address} has no server"))),
    };
    let head = &mut owned.state.head;
    head.stale_members = stale;
    head.note(MEMBERS, finding);
    head.note(CERTIFICATES, expiring);
    head.set(Code::MastersUnrenewed, unrenewed);
    Ok(())
}

/// Warns of the certificate of a master that Cluster API has booted, and would have replaced in time.
fn unrenewed(master: &str, certificate: &str, wall_ms: u64, is_final: bool) -> Option<String> {
    let end = condition::expiry_within(ADOPTED_WARNING_DAYS, certificate, wall_ms)?;
    let remedy = if is_final {
        "replace that master"
    } else {
        "ask the operator to commit the adoption and then replace that master, or to go back"
    };
    Some(format!("the certificate of {master} {end}, and nothing renews it; {remedy}"))
}

/// Returns those of the members' addresses that belong to no master.
async fn stale_members(state: &State, api: &Api<'_>, addresses: &[String]) -> Result<Vec<String>, Error> {
    let mut stale = addresses.to_vec();
    stale.retain(|address| state.masters().all(|slot| slot.addresses.fixed.as_ref() != Some(address)));
    if !stale.is_empty() {
        // The user may have joined a master of their own.
        let nodes = api.nodes().await?;
        stale.retain(|address| {
            !nodes.iter().any(|node| node.is_ready && node.address.as_ref() == Some(address))
        });
    }
    Ok(stale)
}

/// Whether the master's port is gone with its server, as after a removal that the records have missed.
async fn has_been_removed(session: &Session, slot: &Slot) -> bool {
    let server = slot.server.as_deref().unwrap_or_default();
    let port = slot.port.as_deref().unwrap_or_default();
    matches!(Collection::SERVERS.show(session, server, "").await, Ok(None))
        && matches!(Collection::PORTS.show(session, port, "").await, Ok(None))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use certificates::{CertificateAuthority, Client};

    use super::*;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn an_inherited_master_is_named_90_days_ahead_with_the_remedy_of_its_stage() {
        let now_ms = 1_800_000_000_000;
        let valid = Duration::from_millis(365 * DAY_MS);
        let client = Client { name: "etcd".to_owned(), organization: "etcd".to_owned(), now_ms, valid };
        let issued = CertificateAuthority::new("ca", now_ms).unwrap().issue_client(&client).unwrap();
        let after =
            |days: u64, is_final| unrenewed("m", &issued.certificate_pem, now_ms + days * DAY_MS, is_final);
        assert_eq!(after(274, false), None);
        let managed = after(277, false).unwrap();
        assert!(managed.contains("expires in 8") && managed.ends_with("or to go back"), "{managed}");
        assert_eq!(
            after(366, true).unwrap(),
            "the certificate of m has expired, and nothing renews it; replace that master"
        );
    }
}
