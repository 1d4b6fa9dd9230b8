//! `[quota]`

use model::quota::Resource;

use super::Reader;
use crate::base::config::Error;

const KEYS: [(Resource, &str); 9] = [
    (Resource::ClusterTemplate, "quota.templates"),
    (Resource::NodeGroup, "quota.node_groups"),
    (Resource::Node, "quota.nodes"),
    (Resource::Container, "quota.containers"),
    (Resource::Pod, "quota.pods"),
    (Resource::Service, "quota.services"),
    (Resource::ReplicationController, "quota.replication_controllers"),
    (Resource::X509KeyPair, "quota.key_pairs"),
    (Resource::Federation, "quota.federations"),
];

impl Reader<'_> {
    pub(super) fn quotas(&self) -> Result<api::DefaultQuotas, Error> {
        KEYS.into_iter().map(|(resource, key)| Ok((resource, self.number(key, 0, 1_000_000_000)?))).collect()
    }
}
