//! The checks after a step. The site checks each call as it arrives.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, bail, ensure};

use model::cluster::finding::Code;
use tokio::time::Instant;

use crate::{
    member::POLL,
    requests::{self, CLUSTER},
    run::{Run, TICK},
    sequence::Action,
    site::{items, text},
};

const DIAGNOSIS: Duration = Duration::from_secs(120);
/// A new load balancer takes several passes.
const REPAIR: Duration = Duration::from_secs(240);

/// The faults that concern only the masters.
const OF_MASTERS: [Action; 6] = [
    Action::OctaviaDown,
    Action::BalancerError,
    Action::BalancerPending,
    Action::MembersFail,
    Action::ComputeDown,
    Action::LockMaster,
];

impl Run {
    /// Whether nothing is wrong that this action's operation needs.
    pub(crate) fn must_succeed(&self, action: Action) -> bool {
        let site = self.site.lock();
        let rotates = matches!(action, Action::RotateCa | Action::RotateKeys);
        let is_irrelevant = |fault: &Action| match fault {
            Action::DnsDown | Action::ProxyDown | Action::Webhook | Action::RefuseDeletions => true,
            Action::BlockTraffic | Action::ZoneFull => false,
            Action::Budget => matches!(
                action,
                Action::Grow
                    | Action::AddGroup
                    | Action::ReplaceMaster
                    | Action::MasterFlavor
                    | Action::Hibernate
            ),
            Action::NoHost => {
                !matches!(action, Action::WorkerFlavor | Action::MasterFlavor | Action::RollAndGrow)
                    && site.nodes().count() > site.masters().count()
            }
            _ => rotates || (action.changes_only_workers() && OF_MASTERS.contains(fault)),
        };
        if action == Action::Wake {
            let is_undisturbed = !self.is_disturbed && !site.is_damaged() && site.faults.is_empty();
            return self.cluster["hibernation"] == "hibernated" && !self.has_failed && is_undisturbed;
        }
        let is_sound = self.is_idle()
            && !self.has_failed
            && !self.has_lost_ca
            && site.nodes_work()
            && !site.is_damaged()
            && !site.etcd.is_full()
            && Some(site.nodes().count() as u64) == self.shown_size();
        let has_balancer = action.changes_only_workers() || site.balancer_is_sound();
        // The API accepts this while no owner responds, and the owner then refuses it.
        let is_impossible = rotates && site.has_inherited_nodes();
        is_sound
            && !is_impossible
            && site.is_controlled()
            && !site.is_about_to_resume()
            && has_balancer
            && !matches!(action, Action::UpgradeToBroken | Action::BrokenOptions)
            && site.faults.iter().all(is_irrelevant)
    }

    /// Whether this action replaces nodes without naming one, while no successor would run a pod.
    pub(crate) fn must_keep_nodes(&self, action: Action) -> bool {
        let replaces = matches!(
            action,
            Action::Upgrade
                | Action::UpgradeAll
                | Action::UpgradeGroup
                | Action::NodeLabels
                | Action::WorkerPorts
                | Action::WorkerFlavor
                | Action::MasterFlavor
                | Action::KubeletOptions
                | Action::ControlPlane
                | Action::WorkerDies
        );
        let site = self.site.lock();
        let is_sound = self.is_idle() && !self.has_failed && site.nodes_work() && !site.is_returning();
        replaces && is_sound && !self.removes_first() && site.faults == BTreeSet::from([Action::Podless])
    }

    /// Returns the servers of the nodes that run pods. An only master goes before its successor starts.
    pub(crate) fn protected_nodes(&self) -> BTreeSet<String> {
        let site = self.site.lock();
        let has_several_masters = site.masters().count() > 1;
        let protected = site.working_nodes().filter(|node| !node.is_master || has_several_masters);
        protected.map(|node| node.server.clone()).collect()
    }

    /// Invariant 7.
    pub(crate) fn check_nodes_kept(&self, before: &BTreeSet<String>) -> Result<()> {
        ensure!(
            before.is_subset(&self.protected_nodes()),
            "invariant 7, a working node was given up for one that runs no pod: {}",
            self.summary()
        );
        Ok(())
    }

    fn shown_size(&self) -> Option<u64> {
        Some(self.cluster["master_count"].as_u64()? + self.cluster["node_count"].as_u64()?)
    }

    /// Invariant 3.
    pub(crate) async fn check_operation(&self, must_succeed: bool) -> Result<()> {
        let operation = requests::last_operation(&self.member).await?;
        // An adopted cluster starts without an operation, and a request that changes nothing opens none.
        let must_succeed =
            must_succeed && !(operation.is_null() && self.cluster["status"] == "CREATE_COMPLETE");
        let kind = text(&operation["kind"]);
        let reason = text(&operation["reason"]);
        ensure!(
            !must_succeed || operation["state"] == "SUCCEEDED",
            "invariant 3, an operation failed without need: {kind}: {reason}"
        );
        let is_bare = reason.is_empty() || (reason.starts_with("timed out") && !reason.contains(':'));
        ensure!(
            operation["state"] != "FAILED" || !is_bare,
            "invariant 3, a failure has no cause: {kind}: {reason}"
        );
        Ok(())
    }

    /// Invariant 3, for a rotation of all keys.
    pub(crate) async fn check_keys_ended(&self, old: &BTreeSet<String>) -> Result<()> {
        let operation = requests::last_operation(&self.member).await?;
        let has_rotated = operation["kind"] == "cluster.rotate" && operation["state"] == "SUCCEEDED";
        ensure!(
            !has_rotated || self.site.lock().valid_keys().is_disjoint(old),
            "invariant 3, a key has outlasted its rotation"
        );
        Ok(())
    }

    /// Invariant 8, for an operation and the resize that it has needed.
    pub(crate) async fn check_both_succeeded(&self) -> Result<()> {
        let operations = self.member.get(&format!("{CLUSTER}/operations?limit=2")).await?;
        for operation in items(&operations["operations"]) {
            ensure!(
                operation["state"] == "SUCCEEDED",
                "invariant 8, an operation has kept out the autoscaler's node: {}",
                operation["reason"]
            );
        }
        Ok(())
    }

    /// Returns the site's count of changes, if an outage needs only repairs.
    pub(crate) fn possible_stall(&self) -> Option<usize> {
        let site = self.site.lock();
        site.needs_only_repair().then_some(site.changes)
    }

    /// Invariant 8, for an operation that gives up before [`REPAIR`] has passed. `before` is the
    /// [`Self::possible_stall`] at its request.
    pub(crate) fn check_stall(&self, before: Option<usize>) -> Result<()> {
        let reason = text(&self.cluster["status_reason"]);
        let has_waited = reason.starts_with("timed out") && reason.contains("API is unavailable");
        ensure!(
            !has_waited || before.is_none() || before != self.stall_in_operation,
            "invariant 8, an operation has waited for a repair that stood still: {}",
            self.summary()
        );
        Ok(())
    }

    /// Invariant 8, at each tick. An outage that has had other causes too is exempt, because the owner has
    /// backed off meanwhile.
    pub(crate) fn check_repair(&mut self) -> Result<()> {
        let site = self.site.lock();
        let has_worked = std::mem::replace(&mut self.api_has_worked, site.api_works());
        let is_frozen = self.cluster["health_status_reason"][Code::RecordsOutdated.part()].is_string();
        if !site.needs_only_repair() || site.is_paused || is_frozen {
            self.repairable_since = None;
        } else if has_worked {
            self.repairable_since = Some(Instant::now());
        }
        ensure!(
            self.repairable_since.is_none_or(|since| since.elapsed() < REPAIR),
            "invariant 8, the way to the API is not repaired: {}",
            self.summary()
        );
        Ok(())
    }

    pub(crate) fn findings(&self) -> Vec<&str> {
        items(&self.cluster["findings"]).iter().map(|finding| text(&finding["code"])).collect()
    }

    pub(crate) fn has_finding(&self, code: Code) -> bool {
        self.findings().contains(&code.word())
    }

    /// Invariant 10.
    pub(crate) async fn check_diagnosis(&mut self) -> Result<()> {
        let end = Instant::now() + DIAGNOSIS;
        while let Some(gap) = self.gap_in_diagnosis() {
            ensure!(Instant::now() < end, "invariant 10, {gap}: {}", self.summary());
            self.wait(TICK).await?;
        }
        Ok(())
    }

    fn gap_in_diagnosis(&self) -> Option<String> {
        if self.has_finding(Code::Other) {
            return Some("a finding has no code".to_owned());
        }
        let site = self.site.lock();
        if !self.is_idle() || self.cluster["status"].is_null() || site.has_inherited_nodes() {
            return None;
        }
        // Nothing looks at a cluster that is meant to have no servers.
        if text(&self.cluster["hibernation"]).starts_with("hibernat") {
            return None;
        }
        let mut expected = site.urgent_findings();
        if !site.api_works() {
            // etcd is reached through the API.
            expected.retain(|code| *code != Code::EtcdFull);
            let is_symptom = |word: &&str| *word == Code::ApiUnavailable.word();
            if self.findings().iter().all(is_symptom) {
                return Some("the health has no cause of the outage".to_owned());
            }
        }
        let is_blind =
            site.faults.iter().any(|fault| (Action::NovaDown..=Action::OctaviaDown).contains(fault));
        // Another cause may have to go first.
        let others = [
            Code::RecordsOutdated,
            Code::EtcdLost,
            Code::EtcdFull,
            Code::EtcdMemberFull,
            Code::AddressRenewing,
        ];
        let is_named = expected.iter().chain(&others).any(|code| self.has_finding(*code));
        let missing = expected.first().filter(|_| !is_named && !is_blind)?;
        Some(format!("the health does not name {}", missing.word()))
    }

    /// Invariant 1: a planned pause ends by itself, however its operation ends, unless a new fault has
    /// intervened.
    pub(crate) async fn check_pause(&mut self) -> Result<()> {
        for _ in 0..20 {
            if self.is_disturbed || !self.is_awake() || !self.site.lock().is_paused {
                let mut site = self.site.lock();
                if site.api_works() && self.is_awake() && text(&self.cluster["status"]).ends_with("COMPLETE")
                {
                    site.may_sleep = false;
                    site.may_pause = false;
                    site.may_discard = false;
                }
                return Ok(());
            }
            self.wait(POLL).await?;
        }
        bail!("invariant 1, the API was left down: {}", self.summary())
    }

    /// Invariant 5. The status may lag by a poll and, after a restart, by a lease.
    pub(crate) async fn check_status(&mut self, after: Action) -> Result<()> {
        for _ in 0..10 {
            if self.falsehood(after).await?.is_none() {
                return Ok(());
            }
            self.wait(Duration::from_secs(12)).await?;
        }
        self.falsehood(after).await?.map_or(Ok(()), |claim| bail!("invariant 5, {claim}: {}", self.summary()))
    }

    async fn falsehood(&self, after: Action) -> Result<Option<String>> {
        if self.cluster["hibernation"] == "hibernated" && self.is_idle() {
            let has_servers = !self.site.lock().cloud.resources.list("servers").is_empty();
            // Restored members do not look at the cloud before the next request.
            return Ok(
                (has_servers && !self.has_failed).then(|| "a hibernated cluster has servers".to_owned())
            );
        }
        if self.cluster["health_status"] != "HEALTHY" || !self.is_idle() {
            return Ok(None);
        }
        let workers = self.member.get(&format!("{CLUSTER}/nodegroups/default-worker")).await?;
        let template = self
            .member
            .get(&format!("/v1/clustertemplates/{}", text(&self.cluster["cluster_template_id"])))
            .await?;
        let site = self.site.lock();
        let cluster = &self.cluster;
        let is_complete =
            text(&cluster["status"]).ends_with("COMPLETE") && !self.has_finding(Code::NodesDiffer);
        // Cluster API changes the workers of a cluster that it is taking back.
        let is_complete = is_complete && !site.is_returning();
        // The cloud is read once an hour.
        let has_read_cloud = after == Action::HourPasses
            && site.is_controlled()
            && !site.faults.iter().any(|fault| (Action::NovaDown..=Action::OctaviaDown).contains(fault));
        let shares_host =
            site.masters().map(|master| &master.host).collect::<BTreeSet<_>>().len() < site.masters().count();
        let label = |name: &str| text(&cluster["labels"][name]);
        let zones = ["control_plane_availability_zones", "availability_zones"]
            .map(label)
            .into_iter()
            .find(|list| !list.is_empty());
        let is_uneven = |list: &str| {
            let counts =
                || list.split(' ').map(|zone| site.masters().filter(|master| master.zone == zone).count());
            counts().sum::<usize>() != site.masters().count()
                || counts().max() > counts().min().map(|min| min + 1)
        };
        let needs_trust = label("cinder_csi_enabled") == "true";
        let claims = [
            (
                is_complete && site.masters().count() > 1 && zones.is_some_and(is_uneven),
                "the masters are not spread over their zones",
            ),
            (
                has_read_cloud && site.admits_other_than(22, label("ssh_allowed_cidrs")),
                "the ranges for SSH are wrong",
            ),
            (
                has_read_cloud && site.admits_other_than(6443, label("master_lb_allowed_cidrs")),
                "the ranges for the API are wrong",
            ),
            (has_read_cloud && !site.balancer_is_sound(), "the load balancer is broken"),
            (
                has_read_cloud && site.masters().any(|master| master.renewal_has_failed),
                "a master's certificate is about to expire",
            ),
            (
                is_complete
                    && site.adoption.is_none()
                    && matches!(after, Action::NodeLabels | Action::RestoreSnapshot | Action::HourPasses)
                    && !site.default_workers_have_tier(&workers["node_labels"]["tier"]),
                "a Node lacks the labels of its group",
            ),
            (has_read_cloud && site.webhook_is_changed(), "the user's webhook is still changed"),
            (
                has_read_cloud && shares_host && !self.summary().contains("host"),
                "masters share a host without a warning",
            ),
            (
                site.masters().all(|master| cluster["coe_version"] != master.version),
                "no master has the version",
            ),
            (is_complete && Some(site.nodes().count() as u64) != self.shown_size(), "the size is wrong"),
            (
                is_complete && site.masters().any(|master| cluster["master_flavor_id"] != master.flavor),
                "the masters' flavor is wrong",
            ),
            (
                is_complete && site.masters().any(|master| template["image_id"] != master.image),
                "the template is wrong",
            ),
            (
                is_complete
                    && needs_trust
                    && site.adoption.is_none()
                    && site.cloud.resources.list("trusts").is_empty(),
                "an add-on lacks its trust",
            ),
        ];
        Ok(site
            .defect()
            .or(claims.into_iter().find_map(|(applies, claim)| applies.then_some(claim)))
            .map(str::to_owned))
    }
}
