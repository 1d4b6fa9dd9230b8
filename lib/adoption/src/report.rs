//! The result of one cluster's inspection.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    Driver, Facts,
    foreign::{cluster_api::Role, only},
};

/// The kind of an obstacle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    /// A read has failed, or an object cannot be parsed.
    Unreadable,
    /// The cluster's API does not respond.
    Api,
    /// No known driver has created the cluster.
    Driver,
    /// An operation is under way, or has failed.
    Busy,
    /// Magnum and Cluster API disagree.
    Mismatch,
    /// A Machine and its Node are not both ready.
    Machine,
    /// A cloud resource is missing or broken.
    Resource,
    /// The Kubernetes version is too old.
    Version,
    /// A CA or the key of the service accounts cannot be used.
    Keys,
    /// The cluster has a setting that we do not know or support.
    Setting,
    /// A controller could not be stopped.
    Controller,
    /// A new node would differ from the running ones, and no reason is known.
    Difference,
    /// The members would change the cloud as soon as they manage the cluster.
    CloudChange,
}

impl Code {
    /// Advice for the operator.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::Unreadable => "check the arguments, that service and your permissions, and try again",
            Self::Api => "run the command on a member's host, and let that host reach the cluster's API",
            Self::Driver => "check that --kubeconfig names this Magnum's management cluster",
            Self::Busy => "let the operation finish, or repair it through Magnum",
            Self::Mismatch => "undo the change that bypassed Magnum, or repeat it through Magnum",
            Self::Machine => "let Cluster API repair the node, or remove it",
            Self::Resource => "repair the resource, or let Cluster API replace it",
            Self::Version => "upgrade the cluster through Magnum",
            Self::Keys => "restore the Secret in the management cluster; an expired CA needs a new cluster",
            Self::Setting => {
                "remove the setting and let Cluster API replace the nodes, or leave the cluster with Magnum"
            }
            Self::Controller => "upgrade or remove that controller",
            Self::Difference => {
                "undo the change that bypassed Magnum; or, if new nodes may differ so, give --accept SETTING"
            }
            Self::CloudChange => "repair the resource, or let Cluster API do that",
        }
    }
}

/// A reason why a cluster cannot be adopted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// Its kind.
    pub code: Code,
    /// Names the object.
    pub reason: String,
}

/// The conclusion for one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It meets all conditions.
    Adoptable,
    /// A stable Heat cluster. Its nodes cannot be managed.
    HoldOnly,
    /// It has obstacles.
    Refused,
}

/// A node group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Group {
    /// Its name in Magnum.
    pub name: String,
    /// The number of its Machines.
    pub size: usize,
}

/// A setting in which the next nodes would differ from the running ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// Its name, such as `kubelet.node-ip`.
    pub setting: String,
    /// The node groups that have this difference.
    pub groups: Vec<String>,
    /// Its value on running nodes; `None` if they lack it.
    pub running: Option<String>,
    /// Its value on the next ones.
    pub next: Option<String>,
    /// Why that is so. Without one, the difference is an obstacle.
    pub explanation: Option<&'static str>,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}: ", self.setting, self.groups.join(", "))?;
        match (&self.running, &self.next) {
            (Some(running), Some(next)) => write!(f, "{running:.200} becomes {next:.200}"),
            (Some(running), None) => write!(f, "{running:.200} is dropped"),
            (None, next) => write!(f, "{:.200} is added", next.as_deref().unwrap_or_default()),
        }
    }
}

/// The findings for one cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// Magnum's UUID.
    pub uuid: String,
    /// The name.
    pub name: String,
    /// The owner.
    pub project_id: String,
    /// The driver that has created it, if that is known.
    pub driver: Option<Driver>,
    /// The conclusion.
    pub verdict: Verdict,
    /// The masters' Kubernetes version.
    pub version: Option<String>,
    /// The node groups.
    pub groups: Vec<Group>,
    /// Ordered by their code.
    pub obstacles: Vec<Obstacle>,
    /// Facts that the operator should know, and that prevent nothing.
    pub notes: Vec<String>,
    /// From the [rehearsal](crate::rehearsal), which needs a cluster without other obstacles.
    pub differences: Vec<Difference>,
    /// The changes that `manage` would make in the cloud. Each is an obstacle too.
    pub cloud_changes: Vec<String>,
}

impl Report {
    pub(crate) fn new(facts: &Facts, failures: &[Obstacle]) -> Self {
        let control_plane = only(&facts.objects.control_planes);
        let version = match control_plane.map(|group| &group.role) {
            Some(Role::Masters { version, .. }) => version.owned(),
            _ => None,
        };
        Self {
            uuid: facts.cluster.uuid.as_str().to_owned(),
            name: facts.cluster.name.as_str().to_owned(),
            project_id: facts.cluster.project_id.as_str().to_owned(),
            driver: None,
            verdict: Verdict::Refused,
            version,
            groups: Vec::new(),
            obstacles: failures.to_vec(),
            notes: Vec::new(),
            differences: Vec::new(),
            cloud_changes: Vec::new(),
        }
    }

    /// Adds an obstacle.
    pub fn refuse(&mut self, code: Code, reason: String) {
        self.verdict = Verdict::Refused;
        self.obstacles.push(Obstacle { code, reason });
    }

    pub(crate) fn conclude(mut self) -> Self {
        self.obstacles.sort_by_key(|obstacle| obstacle.code);
        self.verdict = match self.driver {
            _ if !self.obstacles.is_empty() => Verdict::Refused,
            None => Verdict::Refused,
            Some(Driver::Heat) => Verdict::HoldOnly,
            Some(_) => Verdict::Adoptable,
        };
        self
    }
}
