//! The parts of a cluster's health that a poll of Kubernetes cannot tell. Upkeep stores them, and each poll
//! reads them.

use std::collections::BTreeSet;

use certificates::CertificateAuthority;
use drivers_core::{DesiredCluster, Error, provision::Condition};
use futures::future::join_all;
use infrastructure::{Inspection, Kind, Listener, Role};
use model::cluster::adoption::Need;
use openstack_client::Collection;

use super::{
    adopted,
    api::Api,
    audit, change,
    progress::summary,
    state::{self, Boot, HEAD, Head, Slot, State},
    step::Step,
};

pub(super) const BALANCER: &str = "load_balancer";
pub(super) const ADDRESS: &str = "api_address";
const CERTIFICATES: &str = "certificates";
const MEMBERS: &str = "etcd.members";
/// A certificate that expires within this many days makes its cluster unhealthy.
const EXPIRY_DAYS: i64 = 30;
/// A load balancer is busy for some seconds after each change, so this many rounds do not report it.
const PATIENT_ROUNDS: u32 = 2;

/// Describes a certificate that is near its end.
fn expiry(certificate: &str, wall_ms: u64) -> Option<String> {
    match (CertificateAuthority::not_after(certificate).ok()? - i64::try_from(wall_ms / 1000).ok()?)
        .div_euclid(86_400)
    {
        ..0 => Some("has expired".to_owned()),
        days @ 0..EXPIRY_DAYS => Some(format!("expires in {days} days")),
        _ => None,
    }
}

/// Reads one row, and calls neither the cloud nor the cluster.
pub(super) async fn condition(
    epoch: Option<u64>,
    desired: &DesiredCluster,
) -> Result<Option<Condition>, Error> {
    let store = desired.ledger.store()?;
    let Some(row) = store.row(desired.id, HEAD).await? else { return Ok(None) };
    let head: Head = state::decode(&row)?;
    // No search runs for a cluster that is only read.
    let is_suspect = epoch.is_some_and(|epoch| head.is_suspect(desired, epoch))
        && adopted::permits(desired, Need::Workers);
    let hold = head.hold(desired).or_else(|| {
        is_suspect.then(|| "they have not been compared with the cloud since a restore".to_owned())
    });
    let authority = expiry(desired.authorities.signer_certificate(), store.wall_ms())
        .map(|end| format!("the CA {end}; rotate it"));
    let is_held = hold.is_some();
    let is_due = is_suspect || head.upkeep.is_some_and(|upkeep| upkeep.due_ms <= store.now_ms());
    let current = [("records", hold), (CERTIFICATES, head.unfinished_rotation(desired).or(authority))];
    let findings = head
        .findings
        .into_iter()
        .chain(current.into_iter().filter_map(|(key, text)| Some((key.to_owned(), text?))))
        .collect();
    Ok(Some(Condition { findings, revision: row.revision, is_due, is_held }))
}

impl State {
    pub(super) fn note(&mut self, key: &str, finding: Option<String>) {
        match finding {
            Some(finding) => self.head.findings.insert(key.to_owned(), finding),
            None => self.head.findings.remove(key),
        };
    }

    /// Describes a server that has outlasted its node. Kubernetes no longer reports on it, and cannot move
    /// its pods' volumes.
    fn lingering_server(&self) -> Option<String> {
        let servers =
            self.ledger.entries().filter(|entry| entry.is_leaving() && entry.role.kind() == Kind::Server);
        let mut removed =
            servers.filter(|entry| entry.role.node().is_some_and(|node| !self.slots.contains_key(node)));
        let id = removed.find_map(|entry| entry.id.as_ref())?;
        Some(format!(
            "the server {id} of a removed node is still being deleted, and may hold its pods' volumes"
        ))
    }

    /// Returns the addresses of the etcd members that a master must remove before it joins. Neutron may have
    /// given one to another master.
    pub(super) fn stale_members(&self, slot: &Slot) -> BTreeSet<String> {
        let is_free = |address: &&String| {
            self.masters().all(|master| master.serving().addresses.fixed.as_ref() != Some(address))
        };
        slot.predecessors.iter().chain(&self.head.stale_members).filter(is_free).cloned().collect()
    }
}

impl Step<'_> {
    /// Updates the findings. Returns whether another round should follow soon.
    pub(super) async fn check_health(
        &mut self,
        inspection: &Inspection,
        updated: Result<(), Error>,
        api: Option<&Api<'_>>,
        rounds: u32,
    ) -> bool {
        let unchecked =
            self.check_address(inspection).await.err().map(|error| format!("the API's floating IP: {error}"));
        let is_partial = inspection.is_partial || unchecked.is_some();
        let problems =
            inspection.repairs.iter().filter_map(|result| Some(result.as_ref().err()?.to_string()));
        let problems = summary(problems.chain(unchecked), "; ");
        let verb = if is_partial { "checked" } else { "repaired" };
        self.state.note(
            "warning.cloud",
            (is_partial || !problems.is_empty())
                .then(|| format!("not all resources could be {verb}: {problems}")),
        );
        // A poll may still get through on an open connection.
        let disabled = if api.is_some() { None } else { self.disabled_part().await };
        let balancer = disabled.or_else(|| inspection.balancer.clone());
        if !inspection.is_transient || (rounds >= PATIENT_ROUNDS && !inspection.is_partial) {
            self.state.note(BALANCER, balancer.clone());
        }
        let crowded = summary(
            inspection.on_one_host.iter().filter_map(|id| self.state.slots.get(id)).map(Slot::name),
            ", ",
        );
        self.state.note(
            "warning.placement",
            (!crowded.is_empty()).then(|| format!("{crowded} run on one host; replace all but one")),
        );
        self.state.note(model::cluster::change::DIVERGENCE, change::divergence(self.desired, &self.state));
        self.state.note("servers", self.state.lingering_server());
        let updated = updated.and(self.check_network_policies(api).await);
        let is_booting = self.state.masters().any(|slot| slot.boot == Boot::Waiting);
        let failure = match api {
            Some(api) if !is_booting => self.check_etcd(api).await.err(),
            _ => None,
        };
        let is_unsure = failure.is_some() || updated.is_err() || is_partial || balancer.is_some();
        let failure = failure.filter(|_| rounds >= PATIENT_ROUNDS);
        self.state.note(
            "warning.etcd",
            failure.map(|error| format!("its members could not be checked: {:.300}", error.to_string())),
        );
        let failure = updated.err().filter(|_| rounds >= PATIENT_ROUNDS);
        self.state.note(
            "warning.upkeep",
            failure.map(|error| format!("an update is being retried: {:.300}", error.to_string())),
        );
        is_unsure
    }

    /// Kubernetes accepts a NetworkPolicy even if nothing enforces it.
    async fn check_network_policies(&mut self, api: Option<&Api<'_>>) -> Result<(), Error> {
        let is_enforced =
            self.desired.template.network_driver.as_deref().is_some_and(|driver| driver != "flannel");
        let Some(api) = api.filter(|_| !is_enforced) else { return Ok(()) };
        let listed = api.get("/apis/networking.k8s.io/v1/networkpolicies?limit=1").await?.unwrap_or_default();
        let part = |field| listed["items"][0]["metadata"][field].as_str();
        let finding = part("namespace").zip(part("name")).map(|(namespace, name)| {
            format!(
                "the pod network enforces no NetworkPolicy, such as {namespace:.63}/{name:.63}; that needs \
                 network_driver calico or cilium"
            )
        });
        self.state.note("warning.network_policies", finding);
        Ok(())
    }

    /// An operator may have allocated the API's address again, which gives it an ID that the ledger lacks.
    async fn check_address(&mut self, inspection: &Inspection) -> Result<(), openstack_client::Error> {
        let address = self.state.endpoint().and_then(|endpoint| endpoint.floating.as_deref());
        let Some((address, port)) = address.zip(inspection.api_port_without_address.as_deref()) else {
            // An earlier finding stays while the port cannot be read.
            if !inspection.is_partial {
                self.state.note(ADDRESS, None);
            }
            return Ok(());
        };
        let listed =
            Collection::FLOATING_IPS.list(&self.session, &[("floating_ip_address", address)]).await?;
        let lost = match listed.iter().find(|found| found["floating_ip_address"] == address) {
            Some(found) if found["port_id"] == port => None,
            Some(_) => Some(format!(
                "the floating IP {address} does not lead to the API; associate it with the port {port}"
            )),
            None => Some(format!(
                "the floating IP {address} was deleted; have an operator allocate it again for the port \
                 {port}"
            )),
        };
        self.state.note(ADDRESS, lost);
        Ok(())
    }

    /// Names a part of the load balancer that a user has disabled.
    async fn disabled_part(&self) -> Option<String> {
        let disabled = |word: &str, id: &str| Some(format!("the {word} {id} is disabled; enable it"));
        let id = self.state.ledger.live(&Role::Balancer)?.id.as_ref()?;
        let balancer = Collection::BALANCERS.show(&self.session, id, "").await.ok()??;
        if balancer["admin_state_up"] == false {
            return disabled("load balancer", id);
        }
        let listener =
            Listener::find(&self.session, id, self.state.config.as_ref()?.api_port).await.ok()??;
        if listener.admin_state_up == Some(false) {
            return disabled("listener", &listener.id);
        }
        let id = listener.default_pool_id?;
        let pool = Collection::POOLS.show(&self.session, &id, "").await.ok()??;
        if pool["admin_state_up"] == false { disabled("pool", &id) } else { None }
    }

    /// Compares etcd's members with the masters. kubeadm renews all of a master's certificates together, so
    /// etcd's stands for them.
    async fn check_etcd(&mut self, api: &Api<'_>) -> Result<(), Error> {
        let wall_ms = self.desired.ledger.store()?.wall_ms();
        let masters = Vec::from_iter(self.state.staying(&[]).cloned());
        let responses = join_all(masters.iter().map(|slot| api.etcd_members(slot.name()))).await;
        let expiring = masters.iter().zip(&responses).find_map(|(slot, response)| {
            Some(format!(
                "that of {} {}; replace that master",
                slot.name(),
                expiry(&response.as_ref().ok()?.certificate, wall_ms)?
            ))
        });
        let Some(members) = responses.into_iter().reduce(Result::or).transpose()? else { return Ok(()) };
        let is_known = |address: &String| {
            self.state.masters().any(|slot| slot.addresses.fixed.as_ref() == Some(address))
        };
        let mut stale =
            Vec::from_iter(members.addresses.iter().filter(|address| !is_known(address)).cloned());
        // The user may have joined a master of their own.
        let nodes = if stale.is_empty() { Vec::new() } else { api.nodes().await? };
        stale.retain(|address| {
            nodes.iter().all(|node| !node.is_ready || node.address.as_ref() != Some(address))
        });
        let finding = match masters
            .iter()
            .find(|slot| slot.addresses.fixed.as_ref().is_some_and(|own| !members.addresses.contains(own)))
        {
            Some(slot) => Some(
                match Collection::SERVERS
                    .show(&self.session, slot.server.as_deref().unwrap_or_default(), "")
                    .await
                {
                    Ok(None) if self.lacks_port(slot).await => {
                        format!("{} has been removed; {}", slot.name(), audit::remedy(self.desired))
                    }
                    _ => format!("{} is no member; replace that master", slot.name()),
                },
            ),
            None => stale.first().map(|address| {
                format!("the member at {address} has no server; replace or remove a master to drop it")
            }),
        };
        self.state.head.stale_members = stale;
        self.state.note(MEMBERS, finding);
        self.state.note(CERTIFICATES, expiring);
        Ok(())
    }

    async fn lacks_port(&self, slot: &Slot) -> bool {
        matches!(
            Collection::PORTS.show(&self.session, slot.port.as_deref().unwrap_or_default(), "").await,
            Ok(None)
        )
    }
}
