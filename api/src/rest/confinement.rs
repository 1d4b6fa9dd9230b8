//! Confines a cluster's trust to that cluster.
//!
//! The trust has a member's roles in the whole project, and any pod that can read a node's files has the
//! trust. So it gets a list of allowed routes, whatever the policy says, and a new route is closed to it.
//! Other trusts, such as those of Heat's stacks, are ordinary callers.

use http::Method;
use model::{
    Page, View,
    cluster::{self, Cluster},
    cluster_secrets,
    version::Coverage,
};

use super::call::{Call, ident, require_one};
use crate::{auth::Identity, error::Error};

/// The calls of the cluster autoscaler and of Magnum's auto-healer.
const ALLOWED: [(Method, &str); 5] = [
    (Method::GET, "/v1/clusters/{cluster}"),
    (Method::PATCH, "/v1/clusters/{cluster}"),
    (Method::POST, "/v1/clusters/{cluster}/actions/resize"),
    (Method::GET, "/v1/clusters/{cluster}/nodegroups"),
    (Method::GET, "/v1/clusters/{cluster}/nodegroups/{nodegroup}"),
];
/// The clusters that one step of the search reads.
const PAGE: usize = 32;

/// Checks a request with a trust-scoped token. Fails with 403 if a cluster's trust may not make it.
pub(super) async fn check(call: &Call<'_>, method: &Method) -> Result<(), Error> {
    let coverage = call.app.settings.confine_trusts;
    if coverage == Coverage::None {
        return Ok(());
    }
    if ALLOWED.contains(&(method.clone(), call.path)) && names_own_cluster(call, &*call.read().await?.view)? {
        return Ok(());
    }
    // A stale state might not know the trust yet.
    let view = call.read_newest().await?.view;
    let mut page = Page::first(PAGE);
    let search = || {
        let clusters = cluster::query::list(&*view, call.own_scope(), &page)?;
        page.after = clusters.last().map(|cluster| cluster.serial);
        for cluster in clusters {
            if has_trust(call, &*view, &cluster)? {
                return Ok(Some(Some(cluster)));
            }
        }
        Ok(page.after.is_none().then_some(None))
    };
    match call.scanner().run(search).await? {
        Some(cluster) if coverage.includes(&*view, &cluster)? => Err(Error::forbidden(format!(
            "the trust of cluster {} may only show, update and resize that cluster; use a user's token or \
             an application credential",
            cluster.id
        ))),
        Some(_) => Ok(()),
        None => revalidate(call).await,
    }
}

fn has_trust(call: &Call<'_>, view: &dyn View, cluster: &Cluster) -> Result<bool, Error> {
    Ok(cluster_secrets::query::of(view, cluster.id)?
        .is_some_and(|secrets| secrets.has_trust(&call.caller.trust_id)))
}

fn names_own_cluster(call: &Call<'_>, view: &dyn View) -> Result<bool, Error> {
    let found = cluster::query::find(view, ident(call.param(0)), call.visible_scope())?;
    let Ok(cluster) = require_one(found, "cluster", call.param(0)) else { return Ok(false) };
    has_trust(call, view, &cluster)
}

/// The trust of a deleted cluster is unknown too. It has been revoked, but its token may still be cached.
async fn revalidate(call: &Call<'_>) -> Result<(), Error> {
    let Identity::Keystone(keystone) = &call.app.identity else { return Ok(()) };
    if !call.app.settings.trusts {
        return Ok(());
    }
    keystone.forget(call.token.expose());
    let caller = keystone
        .caller(call.token.expose())
        .await
        .map_err(|_| Error::busy("the identity service is unavailable; retry later"))?;
    if caller.is_none() {
        return Err(Error::unknown_caller());
    }
    Ok(())
}
