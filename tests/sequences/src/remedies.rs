//! Invariant 4: once the faults end, a user who follows the status and the manual gets a healthy cluster, and
//! can delete it.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use model::cluster::{declined::Declined, finding::Code};
use serde_json::Value;
use testkit::backend::magnum::MagnumCluster;

use crate::{
    member::POLL,
    requests::{self, CLUSTER, Request},
    run::Run,
    sequence::Action,
    site::{BROKEN, items, text},
};

const MAX_REMEDIES: usize = 14;
/// A remedy may concern each master, and takes a second round to be named. The limit above covers three.
const REMEDIES_PER_MASTER: usize = 2;
pub(crate) const KINDS: [&str; 9] = [
    "servers",
    "server_groups",
    "volumes",
    "ports",
    "floatingips",
    "loadbalancers",
    "routers",
    "subnets",
    "security_groups",
];

/// Returns the name of a node that a message mentions.
fn named_node(message: &str, choice: usize) -> Option<&str> {
    let words = message.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    let is_node = |word: &str| {
        // Some codes begin with "master-" too.
        ["master-0", "minion-", MagnumCluster::RELEASE].iter().any(|prefix| word.starts_with(prefix))
    };
    words.filter(move |word| word.len() >= "master-000000".len() && is_node(word)).cycle().nth(choice)
}

/// Returns the entries of a summary's health that are no warnings.
fn problems_in(summary: &str) -> &str {
    let Some((_, entries)) = summary.split_once("HEALTHY") else { return "" };
    entries.split("[warning").next().unwrap_or_default()
}

fn asks_for_upgrade(refusal: &str) -> bool {
    ["unfinished upgrade", "cannot upgrade", "first upgrade the cluster"]
        .iter()
        .any(|words| refusal.contains(words))
}

fn asks_for_replacement(reason: &str) -> bool {
    ["replace that node", "replace those nodes"].iter().any(|words| reason.contains(words))
}

/// Prefers the node that has stopped the last operation. Each refusal moves on to another unhealthy one.
fn node_to_replace<'a>(health: &'a str, reason: &'a str, refusal: &str, refusals: usize) -> Option<&'a str> {
    let obstacle = reason.split_once(": node ").and_then(|(_, rest)| named_node(rest, 0));
    let obstacle = obstacle.filter(|node| health.contains(node) && refusal.is_empty());
    obstacle
        .or_else(|| named_node(health, refusals))
        .or_else(|| named_node(reason, 0).filter(|_| asks_for_replacement(reason)))
}

impl Run {
    /// Returns `false` if the cluster has met one of the README's limits, for which no remedy exists.
    pub(crate) async fn recover(&mut self) -> Result<bool> {
        self.site.lock().end_faults();
        let mut refusal = String::new();
        let mut refusals = 0;
        let mut tried = Vec::new();
        let further_masters = self.site.lock().masters().count().saturating_sub(3);
        for round in 0..MAX_REMEDIES + REMEDIES_PER_MASTER * further_masters {
            self.await_idle().await?;
            self.check_status(Action::EndFaults).await?;
            if !self.is_well() {
                self.wait(2 * POLL).await?;
                self.await_idle().await?;
            }
            if self.is_well() {
                return Ok(true);
            }
            if self.follow_findings().await? {
                continue;
            }
            let summary = self.summary();
            let remedy = self.remedy(&refusal, refusals, round).await?;
            self.site.lock().log(format_args!("REMEDY for {summary}"));
            let Some((action, mut request)) = remedy else {
                // The owner's own repairs back off for up to an hour.
                self.skip(Duration::from_secs(30 << round.min(5))).await?;
                refusal.clear();
                continue;
            };
            if action == Action::RestoreSnapshot {
                // The finding names a reboot first.
                if self.has_finding(Code::NodeNotReady) && self.site.lock().reboot_unregistered() {
                    refusal.clear();
                    self.wait(2 * POLL).await?;
                    continue;
                }
                request = self.justify_restore(request, &refusal).await?;
                if !self.shape.has_store() {
                    return Ok(false);
                }
            }
            let response = self.send(action, &request).await?;
            self.site.lock().log(format_args!("{} {}: {response}", request.0, request.1));
            if response.ends_with(Declined::ResourceUnexplained.word()) {
                self.site.lock().explain_resources(&response);
            }
            tried.push(format!("{action:?} {response:.90}"));
            (refusal, refusals) =
                if response.starts_with('2') { (String::new(), refusals) } else { (response, refusals + 1) };
        }
        tried.dedup();
        bail!(
            "invariant 4, no remedy works: {}; the last were {:?}",
            self.summary(),
            &tried[tried.len().saturating_sub(3)..]
        )
    }

    /// Invariant 10: a restore loses data, so while etcd has a quorum it must be of a new snapshot, which the
    /// status asks for. An unfinished restore has given up that data already. Returns the restore to send.
    async fn justify_restore(&mut self, restore: Request, refusal: &str) -> Result<Request> {
        let has_quorum = self.site.lock().has_quorum();
        let is_repeated = text(&requests::last_operation(&self.member).await?["kind"]).contains("restore");
        // One of the README's limits: such masters cannot get new certificates.
        let cannot_rotate = self.has_resynced
            && (self.summary().contains("the CA has expired") || self.has_finding(Code::CaUnknown));
        if !has_quorum || is_repeated || cannot_rotate {
            return Ok(restore);
        }
        let summary = self.summary();
        let is_advised =
            [summary.as_str(), refusal].iter().any(|message| message.contains("take a snapshot"));
        ensure!(is_advised, "invariant 10, the only remedy loses data: {summary}");
        if !self.shape.has_store() {
            return Ok(restore);
        }
        let earlier = requests::snapshots(&self.member).await?;
        self.act(Action::Snapshot, 0).await?;
        self.wait(2 * POLL).await?;
        let all = requests::snapshots(&self.member).await?;
        let new = all.iter().position(|snapshot| !earlier.contains(snapshot));
        let new = new.with_context(|| format!("invariant 10, no new snapshot can be taken: {summary}"))?;
        Ok(requests::restore(&self.member, new, None).await?.unwrap_or_default())
    }

    /// Applies the remedies that need no operation, which lose no data. Returns whether there was one.
    async fn follow_findings(&mut self) -> Result<bool> {
        let mut has_acted = self.has_finding(Code::EtcdFull) && self.site.lock().etcd.delete_data();
        has_acted |= self.has_finding(Code::NodesDeleted) && self.site.lock().reboot_unregistered();
        if self.has_finding(Code::ObjectsMissing) && self.summary().contains("by hand") {
            self.site.lock().install_objects(|_| true);
            has_acted = true;
        }
        for word in self.findings() {
            has_acted |= self.site.lock().undo_edits(word);
        }
        if !has_acted
            && [Code::AddressReleased, Code::AddressMoved].iter().any(|code| self.has_finding(*code))
        {
            let request = requests::of(&self.member, &self.cluster, Action::RenewAddress, 0).await?;
            let response = self.send(Action::RenewAddress, &request.unwrap_or_default()).await?;
            has_acted = response.starts_with('2')
                || (response.ends_with(Declined::MasterUncertifiable.word())
                    && self.site.lock().restore_address().is_some());
        }
        if has_acted {
            self.site.lock().log(format_args!("REMEDY in the findings of {}", self.summary()));
            self.wait(2 * POLL).await?;
        }
        Ok(has_acted)
    }

    pub(crate) fn is_well(&self) -> bool {
        text(&self.cluster["status"]).ends_with("COMPLETE")
            && self.cluster["health_status"] == "HEALTHY"
            && !self.has_finding(Code::NodesDiffer)
            && self.is_awake()
    }

    /// Selects a request from the health, the status and the last `refusal`. Returns `None` if the owner
    /// should manage by itself.
    async fn remedy(
        &self,
        refusal: &str,
        refusals: usize,
        round: usize,
    ) -> Result<Option<(Action, Request)>> {
        let summary = self.summary();
        let operation = requests::last_operation(&self.member).await?;
        let health = problems_in(&summary);
        let reason = text(&self.cluster["status_reason"]);
        let kind = text(&operation["kind"]);
        let says = |words: &str| [health, refusal].iter().any(|message| message.contains(words));
        let (has_quorum, has_data, api_works) = {
            let site = self.site.lock();
            (site.has_quorum(), site.has_data(), site.api_works())
        };
        let masters = items(&self.cluster["master_addresses"]).len();
        let node = node_to_replace(health, reason, refusal, refusals);
        let action = match node {
            _ if says("actions/resync") => Action::Resync,
            _ if let Some(remedy) = self.remedy_for_stored_settings(refusal).await? => {
                return Ok(Some(remedy));
            }
            _ if !self.is_awake() && !reason.contains("cannot wake") => Action::Wake,
            _ if reason.contains("restore a later backup") => Action::RestoreSnapshot,
            _ if self.has_finding(Code::CaUnknown) => Action::RotateCa,
            // The health must name it, because any other remedy could lose data.
            _ if self.site.lock().has_reversible_edit() && !api_works => return Ok(None),
            _ if api_works && self.has_finding(Code::EtcdFull) => return Ok(None),
            _ if !has_quorum
                && has_data
                && masters == 1
                && !kind.contains("restore")
                && refusal.is_empty()
                && round < 4 =>
            {
                Action::ReplaceMaster
            }
            _ if !has_quorum => Action::RestoreSnapshot,
            _ if !api_works
                && (says("the CA has expired") || says("rotate the CA again"))
                && (kind != "cluster.rotate" || round.is_multiple_of(2)) =>
            {
                Action::RotateCa
            }
            _ if !api_works && masters == 1 && self.has_finding(Code::PortDeleted) => Action::ReplaceMaster,
            _ if !api_works && reason.contains("restore a snapshot") => Action::RestoreSnapshot,
            _ if !api_works || self.has_finding(Code::BalancerBroken) => return Ok(None),
            _ if (says("rotate the CA again") || reason.contains("rotate the CA again"))
                && !["replace that node first", "replace those nodes first"]
                    .iter()
                    .any(|words| reason.contains(words))
                && !self.has_finding(Code::PortDeleted) =>
            {
                Action::RotateCa
            }
            _ if [refusal, reason].iter().any(|message| message.contains("lose its quorum"))
                && self.has_lost_majority(health) =>
            {
                Action::RestoreSnapshot
            }
            _ if says("the CA has expired")
                && kind != "cluster.rotate"
                && refusals > 0
                && round.is_multiple_of(3) =>
            {
                Action::RotateCa
            }
            _ if refusal.contains("retry the deletion") => Action::DeleteGroup,
            _ if refusal.contains("first resize default-master")
                || refusal.contains("another master is missing")
                || (reason.contains("needs 3 masters") && masters == 2 && refusal.is_empty()) =>
            {
                return Ok(Some((
                    Action::MasterCount,
                    requests::resize(&self.member, "default-master", |count| count, None).await?,
                )));
            }
            _ if refusal.contains("restore a snapshot or, if it is ready")
                && self.has_lost_majority(health) =>
            {
                Action::RestoreSnapshot
            }
            _ if refusal.contains("go to three masters first") => Action::MasterCount,
            _ if asks_for_upgrade(refusal) => Action::Upgrade,
            Some(node) if refusal.is_empty() || round.is_multiple_of(2) => {
                match requests::replace(&self.member, node, 0).await? {
                    // The node that has stopped the operation is gone.
                    None if !health.contains(node) => Action::Retry,
                    request => return Ok(request.map(|request| (Action::ReplaceMaster, request))),
                }
            }
            _ if says("[certificates") => Action::RotateCa,
            _ if operation["state"] != "SUCCEEDED"
                && operation["retry_of"].is_null()
                && refusal.is_empty() =>
            {
                Action::Retry
            }
            _ if refusal.is_empty() && self.has_finding(Code::NodesDiffer) => {
                return Ok(Some((Action::Undo, self.align().await?)));
            }
            _ => Action::Undo,
        };
        self.request_for(action, round).await
    }

    /// A cluster whose wake-up has stopped takes the correction only after another hibernation.
    async fn remedy_for_stored_settings(&self, refusal: &str) -> Result<Option<(Action, Request)>> {
        let Some(correction) = self.correction_of_stored_settings().await? else { return Ok(None) };
        if self.is_awake() || self.cluster["hibernation"] == "hibernated" {
            return Ok(refusal.is_empty().then_some((Action::Undo, correction)));
        }
        if text(&self.cluster["status_reason"]).contains("cannot hibernate") {
            return Ok(None);
        }
        self.request_for(Action::Hibernate, 0).await
    }

    /// Returns the request that takes back a broken image or option which was stored during a hibernation.
    pub(crate) async fn correction_of_stored_settings(&self) -> Result<Option<Request>> {
        for label in ["kubeapi_options", "kubescheduler_options"] {
            if text(&self.cluster["labels"][label]).contains(BROKEN) {
                return Ok(Some(requests::patch(&format!("/labels/{label}"), "--v=1")));
            }
        }
        let path = format!("/v1/clustertemplates/{}", text(&self.cluster["cluster_template_id"]));
        let is_broken = self.member.get(&path).await?["name"] == BROKEN;
        Ok(is_broken.then(|| requests::upgrade("patched")))
    }

    /// Each `round` tries another snapshot.
    async fn request_for(&self, action: Action, round: usize) -> Result<Option<(Action, Request)>> {
        let request = match action {
            Action::RestoreSnapshot if !self.shape.has_store() => Some(Request::default()),
            Action::RestoreSnapshot => requests::restore(&self.member, round, None).await?,
            _ => requests::of(&self.member, &self.cluster, action, 0).await?,
        };
        Ok(request.map(|request| (action, request)))
    }

    /// Whether the health shows at most half of the masters as working.
    fn has_lost_majority(&self, health: &str) -> bool {
        let works = |name: &str| {
            !health.contains(&format!("[{name}.")) && !health.contains(&format!("{name} is not ready"))
        };
        Some(2 * self.site.lock().masters().filter(|master| works(&master.name)).count() as u64)
            <= self.cluster["master_count"].as_u64()
    }

    /// Follows the warning about nodes that differ from their settings. If they are an upgrade's, the refusal
    /// says so.
    async fn align(&self) -> Result<Request> {
        match text(&self.cluster["health_status_reason"]["warning.nodes"]).split_once(' ') {
            Some((group, advice)) if advice.ends_with("resize it") => {
                requests::resize(&self.member, group, |count| count, None).await
            }
            _ => Ok(requests::patch("/master_flavor_id", self.cluster["master_flavor_id"].clone())),
        }
    }

    pub(crate) async fn delete(&mut self) -> Result<()> {
        {
            let mut site = self.site.lock();
            site.may_pause = true;
            site.may_discard = true;
        }
        let deletion = format!("DELETE {CLUSTER}");
        if self.cluster["labels"]["deletion_protection"] == "true" {
            let status = self.member.send(&deletion, &Value::Null, false).await?.status;
            ensure!(status == 409, "invariant 1, the deletion of a protected cluster gave {status}");
            let (line, body) = requests::patch("/labels/deletion_protection", "false");
            self.member.send(&line, &body, false).await?;
        }
        self.member.send(&deletion, &Value::Null, false).await?;
        self.await_idle().await?;
        ensure!(
            self.cluster["status"].is_null(),
            "invariant 4, the cluster cannot be deleted: {}",
            self.summary()
        );
        let site = self.site.lock();
        for (kind, left) in
            KINDS.iter().flat_map(|kind| site.cloud.resources.list(kind).iter().map(move |left| (kind, left)))
        {
            ensure!(
                site.protected.iter().any(|(_, id)| left["id"] == *id),
                "invariant 4, the deletion left {kind}: {} {}",
                left["id"],
                left["name"]
            );
        }
        Ok(())
    }
}
