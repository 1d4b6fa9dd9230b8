//! Compares the nodes that the members would boot next with those that run.
//!
//! Each side becomes a `Profile`: the old one from the objects, the cloud and the static pods (`nodes`,
//! `control_plane`), and the new one from a [`NextNode`] that the driver has rendered. A setting in which they
//! differ needs one of the `explanations`, or else is an obstacle.

mod control_plane;
mod explanations;
mod nodes;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use serde_json::Value;

use crate::{
    Code, Difference, Driver, Error, Evidence, Facts, Originals, Report,
    description::File,
    foreign::cluster_api::{Machine, MachineGroup},
    groups,
};

/// A node's settings, by their names. One that it lacks has no entry.
type Profile = BTreeMap<String, String>;

/// What the members would do with a cluster.
#[derive(Debug, Default)]
pub struct Rehearsal {
    /// One for each node group, and for each zone of a group that is spread.
    pub nodes: Vec<NextNode>,
    /// The changes that they would make in the cloud at once.
    pub cloud_changes: Vec<String>,
    /// The reasons why new nodes of a group fail, from either controller.
    pub notes: Vec<String>,
}

/// A node as the members would boot it.
#[derive(Debug, Default)]
#[expect(missing_docs, reason = "fields without a comment are OpenStack's")]
pub struct NextNode {
    /// The name of its node group.
    pub group: String,
    pub flavor: String,
    pub image: String,
    pub zone: Option<String>,
    pub boot_volume: Option<NextVolume>,
    /// For etcd on a master, and for containers on a worker.
    pub data_volume: Option<NextVolume>,
    pub config_drive: bool,
    pub hints: BTreeMap<String, Value>,
    /// An ID, or else the policy of a group that is yet to be created.
    pub server_group: Option<String>,
    pub security_groups: Vec<String>,
    pub has_floating_ip: bool,
    pub has_ssh_key: bool,
    /// Whether its containerd uses a proxy.
    pub has_proxy: bool,
    /// The flags of its kubelet.
    pub kubelet: Vec<(String, String)>,
    /// The labels that its Node gets beside those of that flag.
    pub node_labels: BTreeMap<String, String>,
    /// Those of the old driver.
    pub files: Vec<File>,
    /// A master's `ClusterConfiguration`.
    pub configuration: Value,
    /// The flags of a master's API server that this lacks.
    pub patched_flags: Vec<(String, String)>,
    /// Whether it is replaced when it fails.
    pub is_healed: bool,
    /// The sizes between which its group is autoscaled.
    pub bounds: Option<RangeInclusive<u32>>,
}

/// A volume of a [`NextNode`].
#[derive(Debug)]
#[expect(missing_docs, reason = "Cinder's")]
pub struct NextVolume {
    pub size_gb: u64,
    pub volume_type: Option<String>,
    pub zone: Option<String>,
}

/// A Machine, or the templates of a group that has none.
#[derive(Clone, Copy)]
struct OldNode<'a> {
    group: &'a MachineGroup,
    machine: Option<&'a Machine>,
}

/// The three views of one node.
struct Profiles {
    /// As Cluster API has asked for it.
    created: Profile,
    /// With the changes that the cloud shows.
    running: Profile,
    next: Profile,
    is_master: bool,
}

impl Rehearsal {
    /// Adds its findings to the report of a cluster that has passed its inspection. The operator has
    /// `accepted` any difference in these settings.
    ///
    /// # Errors
    /// Fails if a part of the cluster cannot be compared.
    pub fn judge(
        self,
        evidence: &Evidence,
        driver: Driver,
        originals: &Originals,
        accepted: &[String],
        report: &mut Report,
    ) -> Result<(), Error> {
        let facts = Facts::of(evidence);
        for row in &facts.groups {
            let set = facts.objects.groups().find(|set| groups::is_for(driver, set, row));
            let group =
                set.ok_or_else(|| Error::refused("a node group has no counterpart in Cluster API"))?;
            let mut machines = Vec::from_iter(facts.objects.machines_of(group).map(Some));
            if machines.is_empty() {
                machines.push(None);
            }
            for machine in machines {
                let profiles =
                    self.profiles(&facts, originals, row.name.as_str(), OldNode { group, machine })?;
                add_differences(&profiles, row.name.as_str(), accepted, &mut report.differences);
            }
        }
        report.differences.sort_by(|first, second| first.setting.cmp(&second.setting));
        let unexplained = report.differences.iter().filter(|difference| difference.explanation.is_none());
        for reason in Vec::from_iter(unexplained.map(ToString::to_string)) {
            report.refuse(Code::Difference, format!("new nodes would differ in {reason}"));
        }
        for change in &self.cloud_changes {
            report.refuse(Code::CloudChange, change.clone());
        }
        report.cloud_changes = self.cloud_changes;
        report.notes.extend(self.notes);
        Ok(())
    }

    fn profiles(
        &self,
        facts: &Facts,
        originals: &Originals,
        group: &str,
        old: OldNode<'_>,
    ) -> Result<Profiles, Error> {
        let mut candidates = self.nodes.iter().filter(|next| next.group == group);
        let in_same_zone = candidates.clone().find(|next| next.zone.as_deref() == old.zone());
        let next = in_same_zone.or_else(|| candidates.next());
        let next = next.ok_or_else(|| Error::Refused(format!("no node of {group} could be rendered")))?;
        let is_master = old.group.is_control_plane();
        let mut created = nodes::created(facts, originals, old)?;
        let mut next_profile = nodes::next(next, is_master);
        if is_master && let Some(node) = old.machine.and_then(Machine::node) {
            control_plane::add(facts, node, next, &mut created, &mut next_profile)?;
        }
        let running = nodes::with_later_changes(facts, old, created.clone());
        Ok(Profiles { created, running, next: next_profile, is_master })
    }
}

/// Most differences repeat on each node, and many in each group.
fn add_differences(profiles: &Profiles, group: &str, accepted: &[String], all: &mut Vec<Difference>) {
    for setting in BTreeSet::from_iter(profiles.running.keys().chain(profiles.next.keys())) {
        let running = profiles.running.get(setting).cloned();
        let next = profiles.next.get(setting).cloned();
        if running == next {
            continue;
        }
        let by_operator = accepted.contains(setting).then_some(explanations::ACCEPTED);
        let explanation = explanations::find(setting, profiles).or(by_operator);
        let new = Difference {
            setting: setting.clone(),
            groups: vec![group.to_owned()],
            running,
            next,
            explanation,
        };
        let is_same = |known: &&mut Difference| {
            (&known.setting, &known.running, &known.next, known.explanation)
                == (&new.setting, &new.running, &new.next, new.explanation)
        };
        match all.iter_mut().find(is_same) {
            Some(known) if known.groups.iter().any(|name| name == group) => {}
            Some(known) => known.groups.push(group.to_owned()),
            None => all.push(new),
        }
    }
}

/// An empty value means the same as none.
fn set(profile: &mut Profile, setting: &str, value: &str) {
    if !value.is_empty() {
        profile.insert(setting.to_owned(), value.to_owned());
    }
}
