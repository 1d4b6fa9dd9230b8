//! Rotates a cluster's CA in two phases: first all nodes trust both CAs, and then they switch to the new one.
//!
//! The owner opens a token for each node, which is the secret that the node has booted with, and annotates
//! its Node. The annotation only makes the node poll the join route; certificates and keys come from there,
//! so none passes through Kubernetes. A node states the phase that it has completed, and gets the files of
//! the current one if that is another.
//!
//! Nodes keep polling until the rotation is recorded as successful. A retry, or a rotation to yet another CA,
//! therefore reaches them even if the masters no longer accept the owner's certificate. It starts with the
//! first phase again.
//!
//! Between the phases, the owner [restarts](super::restarts) the system pods. If the current CA has expired,
//! the first phase brings a new certificate for its key, with which the cluster works again.
//!
//! A former administrator may have a copy of a node's secret. So the first phase makes the node generate
//! another, the first request with that binds the token, and only its sender gets the second phase. If two
//! parties try, the rotation fails before a new key is sent.

use certificates::CertificateAuthority;
use drivers_boot as boot;
use drivers_core::{DesiredCluster, Error, Mark, Progress, authorities, limit};
use drivers_engines::kubernetes::{Client, client::Payload};
use futures::{StreamExt as _, stream};
use http::Method;
use infrastructure::spec::NodeId;
use model::{
    cluster_secrets::Purpose,
    command::RowChange,
    ledger::{LedgerRow, digest},
    peer::join::{JoinOutcome, JoinRequest, JoinResponse},
};
use serde_json::json;

use super::{
    OpenStack, Settings,
    api::Api,
    join::MAX_WRITES,
    kubelet_tls, members,
    owner::Owner,
    progress::{Verdict, summary},
    restarts, script,
    state::{self, Boot, Follower, HEAD, Rotation, Slot, State},
};

/// The time that the nodes have for one phase. A master waits up to 10 minutes for its API server.
const PHASE_MS: u64 = 15 * 60_000;
/// Nodes that have not made a request are notified this often.
const NOTIFY_MS: u64 = 30_000;
/// A CA that expires within this time is renewed. No operation lasts longer.
const RENEWAL_MS: u64 = 24 * 3_600_000;
const CONCURRENT_NOTIFICATIONS: usize = 10;

impl Rotation {
    /// The name by which nodes know the current phase.
    fn phase(&self) -> String {
        format!("{}-{}", self.operation, if self.is_switching { "new" } else { "both" })
    }
}

/// Returns the digest that stands for a CA.
fn fingerprint(certificate: &str) -> String {
    digest(certificate.trim())
}

impl Follower {
    fn new(node: NodeId, operation: String) -> Self {
        Self {
            node,
            operation,
            followed: String::new(),
            failure: None,
            writes: 0,
            claim: None,
            is_contested: false,
        }
    }

    fn failure(&self) -> Option<&str> {
        let contested =
            "two parties have used its secret, so it has been copied; replace that node, and rotate again";
        self.is_contested.then_some(contested).or(self.failure.as_deref())
    }
}

impl State {
    /// Starts the rotation from `current` to the CA with the certificate `new`.
    fn begin_rotation(
        &mut self,
        operation: String,
        current: &CertificateAuthority,
        new: &str,
        [now_ms, wall_ms]: [u64; 2],
    ) -> Result<(), Error> {
        let renewed = current
            .has_expired(wall_ms.saturating_add(RENEWAL_MS))
            .then(|| authorities::renew(current, wall_ms))
            .transpose()?;
        let kept_signer = |last: &Rotation| {
            last.ca == fingerprint(current.certificate_pem()) || (last.masters_have_key && !last.is_switching)
        };
        self.head.rotation = Some(Rotation {
            operation,
            ca: fingerprint(new),
            is_switching: false,
            phase_ms: now_ms,
            notified_ms: None,
            problem: None,
            renewed: renewed.map(|renewed| renewed.certificate_pem().to_owned()),
            masters_have_key: self.head.rotation.as_ref().is_none_or(kept_signer),
        });
        Ok(())
    }

    /// Fails if a node would not follow. Replacing it needs a valid CA, so a renewal goes to the other nodes
    /// first.
    fn open_rotation_tokens(&mut self) -> Result<(), Error> {
        for (claim, node) in
            self.slots.values().filter_map(|slot| Some((slot.claim.clone()?, slot.id.clone())))
        {
            self.followers.entry(claim).or_insert(Follower::new(node, String::new()));
        }
        // A worker that has never booted is removed by the next change.
        let lost = self
            .slots
            .values()
            .find(|slot| slot.claim.is_none() && (slot.is_master() || slot.boot == Boot::Up));
        let (Some(lost), renews) =
            (lost, self.head.rotation.as_ref().is_some_and(|rotation| rotation.renewed.is_some()))
        else {
            return Ok(());
        };
        let remedy = match renews {
            true if self.masters().filter(|slot| slot.claim.is_none()).count() > 1
                || self.is_permanent(lost) =>
            {
                "replace that node first or, if the API is down, restore a snapshot"
            }
            true if !self.trusts_both_cas() => return Ok(()),
            _ => "replace that node first",
        };
        Err(Error::Refused(format!("cannot rotate the CA: {} would not follow; {remedy}", lost.name())))
    }

    fn trusts_both_cas(&self) -> bool {
        let phase =
            self.head.rotation.as_ref().filter(|rotation| !rotation.is_switching).map(Rotation::phase);
        phase.is_some_and(|phase| {
            self.followers.values().all(|follower| follower.followed == phase && !follower.is_contested)
        })
    }

    fn following(&self) -> impl Iterator<Item = (&Slot, &Follower)> {
        self.followers.values().filter_map(|follower| Some((self.slots.get(&follower.node)?, follower)))
    }

    /// Returns the names of the nodes that have made no request in this rotation, if it is time to notify
    /// them.
    fn silent_nodes(&self, now_ms: u64) -> Vec<String> {
        let is_due = |rotation: &&Rotation| {
            rotation.notified_ms.is_none_or(|last_ms| now_ms.saturating_sub(last_ms) >= NOTIFY_MS)
        };
        let Some(rotation) = self.head.rotation.as_ref().filter(is_due) else { return Vec::new() };
        self.following()
            .filter(|(_, follower)| follower.operation != rotation.operation)
            .map(|(slot, _)| slot.name())
            .collect()
    }

    pub(super) fn rotation_verdict(&self, now_ms: u64) -> Verdict {
        let Some(rotation) = &self.head.rotation else { return Verdict::Done };
        let own = self.following().filter(|(_, follower)| follower.operation == rotation.operation);
        let failures = summary(
            own.filter_map(|(slot, follower)| Some(format!("{}: {}", slot.name(), follower.failure()?))),
            "; ",
        );
        if !failures.is_empty() {
            return Verdict::Failed(failures);
        }
        let phase = rotation.phase();
        let waiting = summary(
            self.following().filter(|(_, follower)| follower.followed != phase).map(|(slot, _)| slot.name()),
            ", ",
        );
        let action = if rotation.is_switching { "switch to the new CA" } else { "trust both CAs" };
        let problem =
            rotation.problem.iter().filter(|_| !rotation.is_switching).map(|problem| format!("; {problem}"));
        let waiting_for = format!("waiting for nodes to {action}: {waiting}{}", String::from_iter(problem));
        match (waiting.is_empty(), now_ms.saturating_sub(rotation.phase_ms) >= PHASE_MS) {
            (true, _) if rotation.is_switching => Verdict::Done,
            (true, _) => Verdict::Working(
                self.awaited_restarts(&rotation.operation).unwrap_or_else(|| "restarting pods".to_owned()),
            ),
            (false, true) => {
                Verdict::Failed(format!("timed out after {} minutes {waiting_for}", PHASE_MS / 60_000))
            }
            (false, false) => Verdict::Working(waiting_for),
        }
    }
}

impl OpenStack {
    /// Makes one call of a CA rotation.
    pub(super) async fn rotate_ca(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
    ) -> Result<Progress<()>, Error> {
        let missing = "cannot rotate credentials: driver openstack rotates only the Keystone trust, and \
                       trusts are not configured";
        let new = cluster
            .authorities
            .coming_certificate(Purpose::Cluster)
            .ok_or_else(|| Error::Refused(missing.to_owned()))?;
        let owner = Owner::load(cluster, mark.epoch, &self.settings).await?;
        let now_ms = cluster.ledger.store()?.now_ms();
        let mut state = owner.state();
        let operation = mark.operation.to_string();
        let api = Api::new(&self.settings, cluster, &state).await?;
        if state.head.rotation.as_ref().is_none_or(|rotation| rotation.operation != operation) {
            // A key that cannot be read fails the operation before any node is involved.
            cluster.authorities.coming(Purpose::Cluster).await?;
            let current = cluster.authorities.in_use().open(Purpose::Cluster).await?;
            let wall_ms = cluster.ledger.store()?.wall_ms();
            state.begin_rotation(operation.clone(), &current, new, [now_ms, wall_ms])?;
        }
        state.open_rotation_tokens()?;
        let mut keys = None;
        let mut poll_after = self.settings.cloud.poll;
        if state.trusts_both_cas() {
            poll_after = poll_after.max(restarts::POLL);
            if state.restart_pods(&api, &operation, Some(new), now_ms).await? {
                keys = Some(script::with_new_front_proxy_key(cluster).await?);
                state
                    .head
                    .rotation
                    .iter_mut()
                    .for_each(|rotation| (rotation.is_switching, rotation.phase_ms) = (true, now_ms));
            }
        }
        state = owner.save(state, keys).await?;
        let silent = state.silent_nodes(now_ms);
        if let Some(progress) = state.head.rotation.as_mut().filter(|_| !silent.is_empty()) {
            let notified = tokio::time::timeout(limit::CHANGE, async {
                // The nodes may not know yet where the members are.
                let published = members::publish(&self.settings, &api).await;
                notify(&api.client, silent, now_ms).await.and(published)
            })
            .await;
            let error = notified.map_or_else(
                |_| Some("timed out".to_owned()),
                |result| result.err().map(|error| error.to_string()),
            );
            progress.notified_ms = Some(now_ms);
            progress.problem = error.map(|error| format!("failed to notify a node: {error}"));
            state = owner.save(state, None).await?;
        }
        match state.rotation_verdict(now_ms) {
            Verdict::Working(_) => Ok(Progress::Working { poll_after }),
            Verdict::Failed(reason) => Err(Error::Refused(reason)),
            Verdict::Done => Ok(Progress::Done(())),
        }
    }
}

/// Annotates these Nodes. One failure does not hold up the others.
async fn notify(client: &Client, nodes: Vec<String>, now_ms: u64) -> Result<(), Error> {
    let patch =
        &Payload::Merge(json!({"metadata": {"annotations": {"jeroboam.rotation": now_ms.to_string()}}}));
    let annotate = |node: String| async move {
        client.bytes(Method::PATCH, &format!("/api/v1/nodes/{node}"), patch).await.map(drop)
    };
    let results: Vec<_> =
        stream::iter(nodes).map(annotate).buffer_unordered(CONCURRENT_NOTIFICATIONS).collect().await;
    Ok(results.into_iter().collect::<Result<(), _>>()?)
}

/// Responds to a node whose token is in `row`. The request's reason is the phase that it has completed, or a
/// phase and its failure.
pub(super) async fn respond(
    settings: &Settings,
    epoch: u64,
    desired: &DesiredCluster,
    request: &JoinRequest,
    row: LedgerRow,
    follower: Follower,
) -> Result<JoinResponse, Error> {
    let store = desired.ledger.store()?;
    let node = &follower.node;
    let state = State::decode(
        &[
            store.rows(desired.id, HEAD).await?,
            store.rows(desired.id, &state::slot_row(&node.group, node.index)).await?,
        ]
        .concat(),
    )?;
    let Some((rotation, slot)) = state.head.rotation.as_ref().zip(state.slots.get(node)) else {
        return Ok(JoinOutcome::Denied.into());
    };
    let write = |value| {
        store.write(
            desired.id,
            epoch,
            vec![RowChange { name: row.name, expected_revision: Some(row.revision), value }],
            None,
        )
    };
    let phase = rotation.phase();
    if request.reason == phase
        && fingerprint(&desired.authorities.in_use().trusted(Purpose::Cluster)) == rotation.ca
    {
        return write(None).await.map(|_| JoinOutcome::Denied.into());
    }

    let mut next = follower.clone();
    let mut text = None;
    if next.operation != rotation.operation {
        next = Follower::new(next.node, rotation.operation.clone());
    }
    // A node names the first phase only after it has generated its new secret.
    if !rotation.is_switching && request.reason.starts_with(&phase) {
        next.is_contested |= *next.claim.get_or_insert_with(|| request.claim.clone()) != request.claim;
    }
    if rotation.is_switching
        && (next.is_contested || next.claim.as_ref().is_some_and(|claim| *claim != request.claim))
    {
        return Ok(JoinOutcome::Denied.into());
    }
    let is_exhausted = next.writes >= MAX_WRITES;
    match (request.succeeded, request.reason.strip_prefix(&phase)) {
        (None, Some("")) => (next.followed, next.failure) = (phase, None),
        _ if is_exhausted => {}
        // The request that only presents the new secret.
        (None, Some(_)) => {}
        (None, _) => text = render(settings, desired, rotation, slot, store.wall_ms()).await?,
        (Some(false), Some(reason)) => next.failure = Some(reason.trim().to_owned()),
        // A report about an earlier phase.
        (Some(_), _) => {}
    }
    // As for a boot script, the write shows that the token is still open.
    if next != follower || text.is_some() {
        write(Some(state::encode(&Follower { writes: next.writes.saturating_add(1), ..next })?)).await?;
    }
    Ok(text.map_or_else(
        || JoinOutcome::Noted.into(),
        |text| JoinResponse { text, ..JoinOutcome::Script.into() },
    ))
}

/// Returns the lines that replace a node's files, or `None` if a later rotation has staged another CA and not
/// yet begun.
async fn render(
    settings: &Settings,
    desired: &DesiredCluster,
    rotation: &Rotation,
    slot: &Slot,
    now_ms: u64,
) -> Result<Option<String>, Error> {
    let current = desired.authorities.in_use().open(Purpose::Cluster).await?;
    let pending = desired.authorities.coming(Purpose::Cluster).await?;
    let new = pending.as_ref().unwrap_or(&current);
    if fingerprint(new.certificate_pem()) != rotation.ca {
        return Ok(None);
    }
    let phase = rotation.phase();
    let mut files = Vec::new();
    let commands = if rotation.is_switching {
        files.extend(script::credentials(new, slot, now_ms)?);
        files.push(kubelet_tls::file(new, slot, now_ms)?);
        files.push(("ca.crt", new.certificate_pem().to_owned()));
        if slot.is_master() {
            files.extend(
                script::keys(desired)
                    .await?
                    .remove(script::FRONT_PROXY_KEY)
                    .map(|key| (script::FRONT_PROXY_KEY, key)),
            );
        }
        boot::ROTATION_SWITCH
    } else {
        let certificate = rotation.renewed.as_deref().unwrap_or(current.certificate_pem());
        let signer = CertificateAuthority::from_pem(certificate, current.key().pem())
            .map_err(|error| Error::Refused(error.to_string()))?;
        // Anyone with a copy of the node's secret can fetch this phase.
        if !(slot.is_master() && rotation.masters_have_key) {
            files.extend(script::credentials(&signer, slot, now_ms)?);
        }
        // The node may have switched in a failed rotation, or its certificate may have expired with the CA.
        if !rotation.masters_have_key || rotation.renewed.is_some() {
            files.push(kubelet_tls::file(&signer, slot, now_ms)?);
        }
        files.push(("ca.crt", format!("{certificate}\n{}", new.certificate_pem())));
        // A node from an earlier release has no other way to get these.
        files.extend(members::files(settings).into_iter().chain([("join", boot::JOIN_CLIENT.to_owned())]));
        boot::ROTATION_TRUST
    };
    let replace =
        |(name, text): (&str, String)| format!("replace {name} <<'END'\n{}\nEND\n", text.trim_end());
    Ok(Some([("phase", phase)].into_iter().chain(files).map(replace).chain([commands.to_owned()]).collect()))
}

impl state::Head {
    /// Describes a rotation that has ended after the nodes began to drop the CA that is still recorded.
    pub(super) fn unfinished_rotation(&self, desired: &DesiredCluster) -> Option<String> {
        let rotation = self.rotation.as_ref().filter(|rotation| rotation.is_switching)?;
        let is_recorded = rotation.ca == fingerprint(desired.authorities.signer_certificate());
        (!is_recorded).then(|| "a rotation has stopped halfway; rotate the CA again".to_owned())
    }
}
