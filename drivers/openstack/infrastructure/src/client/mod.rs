//! Translates between the planner's types and the cloud's requests. It makes no decisions.

mod act;
mod body;
mod claims;
mod listener;
mod observe;
mod parse;
mod strays;
mod volume_types;
mod wire;

use futures::future::join_all;
use openstack_client::{Error, Session};

pub use self::listener::Listener;
use crate::role::Kind;

/// The key of the cluster's ID in metadata, as with the other drivers.
const CLUSTER_KEY: &str = "jeroboam.cluster";
/// The key of the mark in the metadata of servers and volumes. Server groups have it as their name, and all
/// others as their description.
pub(crate) const MARK_KEY: &str = "jeroboam.mark";

/// The most requests that one cluster has in flight for one purpose, so that a large cluster does not fill
/// the member's queues.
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

/// A resource that has the mark of some cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marked {
    /// The cluster in the mark.
    pub cluster: String,
    /// Its type.
    pub kind: Kind,
    /// Its name; empty if it has none.
    pub name: String,
    /// Its ID.
    pub id: String,
}

/// Lists a project's marked resources, to find those that no ledger knows. A service that the cloud lacks has
/// none.
///
/// # Errors
/// Fails if a request does.
pub async fn marked(session: &Session) -> Result<Vec<Marked>, Error> {
    let lists = join_all(Kind::ALL.map(|kind| kind.collection().list(session, &[]))).await;
    let mut found = Vec::new();
    for (kind, list) in Kind::ALL.into_iter().zip(lists) {
        let list = match list {
            Ok(list) => list,
            Err(Error::NoEndpoint { .. }) => continue,
            Err(error) => return Err(error),
        };
        for json in &list {
            let Some(resource) = parse::resource(kind, &wire::read(json), "") else { continue };
            let Some(cluster) = cluster_in(&resource.mark) else { continue };
            found.push(Marked { cluster: cluster.to_owned(), kind, name: resource.name, id: resource.id });
        }
    }
    Ok(found)
}

/// Reads the cluster from a [mark](crate::Entry::mark).
fn cluster_in(mark: &str) -> Option<&str> {
    let value = mark.strip_prefix(CLUSTER_KEY)?.strip_prefix('=')?;
    let (cluster, _) = value.split_once(" resource=")?;
    Some(cluster)
}
