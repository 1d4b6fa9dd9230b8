//! Clusters that Magnum has created, and the stages in which they pass to Jeroboam.
//!
//! ```text
//! Held ──► Managed ──► Committing ──► Committed
//!  │ │        │
//!  │ └────────┴──► Returning ──► Returned
//!  └──► Deletable ────┘
//! ```
//!
//! A held cluster goes straight to `Committing` if the members were restored from before its commit.
//!
//! The operator's command stops and starts the old controllers. Apply guarantees its side: a cluster accepts
//! only the operations that its stage [permits](Stage::permits), and has none when it enters a stage that
//! permits fewer.

pub(crate) mod apply;
pub(crate) mod guard;
mod ignored;

use std::collections::BTreeMap;

use prost::Message;

pub use self::ignored::{Ignored, Setting};
use crate::{
    cluster::{Cluster, ClusterSpec},
    driver::Subject,
    nodegroup::NodeGroup,
    template::TemplateSpec,
};

/// The [`Adoption::source`] of a cluster that is a stack.
pub const HEAT: &str = "heat";

/// The origin of an adopted cluster, and the progress of its adoption.
#[derive(Clone, PartialEq, Message)]
pub struct Adoption {
    /// The stage.
    #[prost(enumeration = "Stage", tag = "1")]
    pub stage: i32,
    /// The driver of Magnum that has created it.
    #[prost(string, tag = "2")]
    pub source: String,
    /// Magnum's `stack_id`.
    #[prost(string, tag = "3")]
    pub backend_name: String,
    /// The labels that were in effect without being given. They are not added to the labels that users see,
    /// because Terraform would replace the cluster for that.
    #[prost(btree_map = "string, string", tag = "4")]
    pub implied_labels: BTreeMap<String, String>,
    /// Whether its API has a load balancer, whatever its spec says.
    #[prost(bool, tag = "5")]
    pub has_balancer: bool,
    /// The ID of the creator's application credential, which its cloud controller uses.
    #[prost(string, optional, tag = "6")]
    pub credential: Option<String>,
    /// The settings that stay without effect. Absent if 0.3.0 has described the cluster.
    #[prost(message, optional, tag = "7")]
    pub ignored: Option<Ignored>,
}

/// The stage of an adoption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Stage {
    /// The old controllers may be running, so the cluster is only read.
    Held = 0,
    /// The old controllers are paused. Only workers change, so that they can take it back.
    Managed = 1,
    /// The old controllers have lost it for good.
    Committed = 2,
    /// A stack that Magnum has let go. It is read, and can be deleted.
    Deletable = 3,
    /// The old controllers are taking it back.
    Returning = 4,
    /// Its records are being deleted, together with the workers that were added here.
    Returned = 5,
    /// There is no way back, but the old controllers may still have its credentials.
    Committing = 6,
}

/// The part of a cluster that a request changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// The number of workers in its groups, or single workers.
    Workers,
    /// Its masters, its settings, or the set of its groups.
    Whole,
    /// Its existence.
    Deletion,
}

impl Stage {
    /// All stages.
    pub const ALL: [Self; 7] = [
        Self::Held,
        Self::Managed,
        Self::Committing,
        Self::Committed,
        Self::Deletable,
        Self::Returning,
        Self::Returned,
    ];

    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Managed => "managed",
            Self::Committing => "committing",
            Self::Committed => "committed",
            Self::Deletable => "deletable",
            Self::Returning => "returning",
            Self::Returned => "returned",
        }
    }

    /// Whether a cluster in this stage accepts such a request.
    pub fn permits(self, need: Need) -> bool {
        matches!(
            (self, need),
            (Self::Committed, _)
                | (Self::Managed | Self::Committing, Need::Workers)
                | (Self::Deletable, Need::Deletion)
        )
    }

    /// Tells a tenant which requests the cluster accepts.
    pub fn limits(self) -> &'static str {
        match self {
            Self::Held => {
                "it is being adopted from Magnum, and cannot be changed until the cloud's operator has taken \
                 the next step"
            }
            Self::Managed | Self::Committing => {
                "it is being adopted from Magnum; only its workers can be resized until the cloud's operator \
                 has committed that"
            }
            Self::Committed => "it has been adopted from Magnum",
            Self::Deletable => {
                "it is a Heat stack of Magnum, which can only be used and deleted; create a new cluster \
                 instead"
            }
            Self::Returning | Self::Returned => "it is being handed back to Magnum",
        }
    }
}

impl Adoption {
    /// Whether the cluster is a Heat stack.
    pub fn is_stack(&self) -> bool {
        self.source == HEAT
    }

    /// Lets an ignored label count once its tenant has changed or removed it. The value that was in effect in
    /// its place ends too, or else removing the label would change nothing.
    pub(crate) fn follow_labels(&mut self, spec: &ClusterSpec, groups: &[NodeGroup]) {
        let Some(ignored) = &mut self.ignored else { return };
        for label in ignored.forget_changed(spec, groups) {
            if !spec.labels.get(&label.name).is_some_and(|value| ignored.has_label(&label.name, value)) {
                self.implied_labels.remove(&label.name);
            }
        }
    }

    /// Forgets the ignored labels that an upgrade has replaced or dropped. The value in effect for a dropped
    /// one stays, because a new template must not open an API or turn off healing by leaving a label out.
    pub(crate) fn follow_upgrade(&mut self, spec: &ClusterSpec, groups: &[NodeGroup]) {
        let Some(ignored) = &mut self.ignored else { return };
        for label in ignored.forget_changed(spec, groups) {
            if spec.labels.get(&label.name).is_some_and(|value| !ignored.has_label(&label.name, value)) {
                self.implied_labels.remove(&label.name);
            }
        }
    }

    /// Gives a spec, its template and its groups the meaning that they had for the old driver. Neither driver
    /// gave nodes floating IPs.
    pub fn substitute(&self, spec: &mut ClusterSpec, template: &mut TemplateSpec, groups: &mut [NodeGroup]) {
        if let Some(ignored) = &self.ignored {
            ignored.remove_from(spec, template, groups);
        }
        spec.floating_ip_enabled = false;
        spec.master_lb_enabled = self.has_balancer;
        for labels in groups.iter_mut().map(|group| &mut group.labels).chain([&mut spec.labels]) {
            for (name, value) in &self.implied_labels {
                labels.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
    }
}

/// A cluster's spec and template as its driver sees them.
#[derive(Debug)]
pub struct InEffect {
    spec: ClusterSpec,
    template: TemplateSpec,
}

impl InEffect {
    /// Returns them for a driver's checks.
    pub fn subject(&self) -> Subject<'_> {
        Subject { cluster: &self.spec, template: &self.template }
    }
}

impl Cluster {
    /// Returns its spec and its template without the settings that an adoption ignores, and with those that it
    /// implies. A check of the stored ones could refuse a request for a label that has no effect.
    pub fn in_effect(&self, template: &TemplateSpec) -> InEffect {
        self.substituted(self.wanted.clone(), template)
    }

    /// Returns the same after an upgrade of its masters from the template `from` to `to`. That changes the
    /// stored labels, so an ignored one stays ignored if both templates have it.
    pub fn in_effect_after(&self, from: &TemplateSpec, to: &TemplateSpec) -> InEffect {
        let mut spec = self.wanted.clone();
        super::upgrade::relabel(&mut spec, from, to, true);
        self.substituted(spec, to)
    }

    fn substituted(&self, spec: ClusterSpec, template: &TemplateSpec) -> InEffect {
        let mut effective = InEffect { spec, template: template.clone() };
        if let Some(adoption) = &self.adoption {
            adoption.substitute(&mut effective.spec, &mut effective.template, &mut []);
        }
        effective
    }

    /// Does the same for other labels, such as those of a node group.
    pub fn labels_in_effect(&self, labels: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut spec = ClusterSpec { labels: labels.clone(), ..ClusterSpec::default() };
        if let Some(adoption) = &self.adoption {
            adoption.substitute(&mut spec, &mut TemplateSpec::default(), &mut []);
        }
        spec.labels
    }

    /// Returns the value of a label that is in effect, which after an adoption may not be the one it shows.
    pub fn effective_label(&self, name: &str) -> Option<&String> {
        let given = self.wanted.labels.get(name);
        let Some(adoption) = &self.adoption else { return given };
        let is_ignored =
            |value: &String| adoption.ignored.as_ref().is_some_and(|all| all.has_label(name, value));
        given.filter(|value| !is_ignored(value)).or_else(|| adoption.implied_labels.get(name))
    }

    /// Whether it accepts such a request, as far as an adoption is concerned.
    pub fn permits(&self, need: Need) -> bool {
        self.adoption.as_ref().is_none_or(|adoption| adoption.stage().permits(need))
    }

    /// Returns the message with which an adoption refuses such a request.
    pub fn refusal(&self, need: Need) -> Option<String> {
        let stage = self.adoption.as_ref()?.stage();
        if stage.permits(need) {
            return None;
        }
        Some(format!("cluster {} is {}: {}", self.id, stage.word(), stage.limits()))
    }
}
