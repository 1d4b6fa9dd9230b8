//! Translates between the planner's types and the cloud's requests. It makes no decisions.

mod act;
mod body;
mod observe;
mod parse;

use openstack::Session;

/// The key of the cluster's ID in metadata, as with the other drivers.
const CLUSTER_KEY: &str = "jeroboam.cluster";
/// The key of the mark in the metadata of servers and volumes. Server groups have it as their name, and all others as their description.
const MARK_KEY: &str = "jeroboam.mark";

/// The most requests that one cluster has in flight for one purpose, so that a large cluster does not fill the member's queues.
pub(crate) const CONCURRENT: usize = 10;

/// Makes the requests for one cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client<'a> {
    pub session: &'a Session,
    pub cluster: &'a str,
}

impl Client<'_> {
    /// The tag of servers and load balancers, and the description of rules.
    fn tag(&self) -> String {
        format!("{CLUSTER_KEY}={}", self.cluster)
    }
}
