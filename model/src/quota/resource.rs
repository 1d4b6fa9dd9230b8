//! The kinds of objects that quotas limit.

use crate::{
    command::{Command, FederationChange},
    workload::WorkloadKind,
};

/// A kind of object that a quota limits. The numbers are part of stored keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Resource {
    /// Clusters and bays.
    Cluster = 0,
    /// Cluster templates and baymodels.
    ClusterTemplate = 1,
    /// Node groups other than the two default groups of each cluster.
    NodeGroup = 2,
    /// Node records that clients create, not the nodes of clusters.
    Node = 3,
    /// Containers.
    Container = 4,
    /// Pods.
    Pod = 5,
    /// Services.
    Service = 6,
    /// Replication controllers.
    ReplicationController = 7,
    /// X.509 key pairs.
    X509KeyPair = 8,
    /// Federations.
    Federation = 9,
}

impl Resource {
    /// Every resource.
    pub const ALL: [Self; 10] = [
        Self::Cluster,
        Self::ClusterTemplate,
        Self::NodeGroup,
        Self::Node,
        Self::Container,
        Self::Pod,
        Self::Service,
        Self::ReplicationController,
        Self::X509KeyPair,
        Self::Federation,
    ];

    /// Returns the value of a quota's `resource` field.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Cluster => "Cluster",
            Self::ClusterTemplate => "ClusterTemplate",
            Self::NodeGroup => "NodeGroup",
            Self::Node => "Node",
            Self::Container => "Container",
            Self::Pod => "Pod",
            Self::Service => "Service",
            Self::ReplicationController => "ReplicationController",
            Self::X509KeyPair => "X509KeyPair",
            Self::Federation => "Federation",
        }
    }

    /// Returns the resource with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|resource| resource.name() == name)
    }

    /// Returns the resource that a command creates. `None` for a cluster too, because its command carries the
    /// default limit itself.
    pub fn created_by(command: &Command) -> Option<Self> {
        match command {
            Command::TemplateCreate(_) => Some(Self::ClusterTemplate),
            Command::NodeGroupCreate(_) => Some(Self::NodeGroup),
            Command::NodeCreate(_) => Some(Self::Node),
            Command::ContainerCreate(_) => Some(Self::Container),
            Command::WorkloadCreate(create) => Some(create.spec.kind().into()),
            Command::KeyPairCreate(_) => Some(Self::X509KeyPair),
            Command::FederationSet(set) if set.change() == FederationChange::Create => Some(Self::Federation),
            _ => None,
        }
    }
}

impl From<WorkloadKind> for Resource {
    fn from(kind: WorkloadKind) -> Self {
        match kind {
            WorkloadKind::Pod => Self::Pod,
            WorkloadKind::Service => Self::Service,
            WorkloadKind::ReplicationController => Self::ReplicationController,
        }
    }
}
