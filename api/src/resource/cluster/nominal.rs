//! Node counts that are only recorded, because the cluster runs on an existing engine and its driver creates
//! no nodes.
//!
//! Magnum's clients send counts with every driver and expect to read them back, so responses keep them and
//! carry a warning.

use model::cluster::Cluster;

use super::driver;
use crate::rest::call::Call;

fn reason(call: &Call<'_>, Cluster { driver: name, coe, .. }: &Cluster) -> Option<&'static str> {
    let driver = driver::capabilities(call, name)?;
    if driver.creates_servers() || driver.has_privileged_nodes(coe) {
        return None;
    }
    Some(if driver.shares_host(coe) {
        "the Docker Engine's host is its only node"
    } else {
        "its nodes are managed externally"
    })
}

/// Warns if the cluster's counts are only recorded.
pub(crate) fn warn(call: &Call<'_>, cluster: &Cluster) {
    warn_of_any(call, [cluster].into_iter());
}

/// Like [`warn`], with one warning for a page of clusters.
pub(super) fn warn_of_any<'a>(call: &Call<'_>, clusters: impl Iterator<Item = &'a Cluster>) {
    let mut nominal = clusters.filter_map(|cluster| Some((&cluster.wanted.name, reason(call, cluster)?)));
    let Some((name, reason)) = nominal.next() else { return };
    let others = match nominal.count() {
        0 => String::new(),
        count => format!("; so are those of {count} more in this list"),
    };
    call.warn(&format!("the node counts of cluster {name} are only recorded, because {reason}{others}"));
}
