//! Prepares a cluster's Keystone trust: encrypts the caller's token, which the cluster's owner uses once to
//! create the trust.
//!
//! A trust delegates the user's roles to the cluster's nodes, so only clusters of drivers that ask for one
//! get one. A driver with a trustor of its own defers it until an add-on needs it, and so takes no token for
//! that. The request that turns such an add-on on is therefore checked here.

use model::{
    Command, View,
    cluster::{Cluster, upgrade::relabel},
    cluster_secrets::{self, Secrets},
    driver::Subject,
    id::ClusterId,
    template,
    version::DEFERRED_TRUSTS,
};

use crate::{encrypt, error::Error, lookup, rest::call::Call};

fn delegates(call: &Call<'_>, driver: &str) -> bool {
    call.app.settings.trusts
        && super::driver::capabilities(call, driver).is_some_and(|driver| driver.uses_trust())
}

fn has_own_trustor(call: &Call<'_>, driver: &str) -> bool {
    super::driver::capabilities(call, driver).is_some_and(|driver| driver.has_own_trustor())
}

fn is_needed(call: &Call<'_>, driver: &str, subject: Subject<'_>) -> bool {
    call.app.settings.trust_demand.as_ref().is_none_or(|demand| demand.needs_trust(driver, subject))
}

/// Adds the trustor to a new cluster's secrets, if its driver uses a trust.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(super) fn first(
    call: &Call<'_>,
    cluster: ClusterId,
    driver: &str,
    subject: Subject<'_>,
    secrets: Option<Secrets>,
) -> Result<Option<Secrets>, Error> {
    // Keystone may refuse such a caller as a trustor, which must not fail a cluster that needs no trust.
    let is_dispensable =
        call.caller.is_application && !has_own_trustor(call, driver) && !is_needed(call, driver, subject);
    match secrets {
        Some(secrets) if delegates(call, driver) && !is_dispensable => {
            let trustor = Some(encrypt::trustor(call, cluster, &secrets.data_key)?);
            Ok(Some(Secrets { trustor, ..secrets }))
        }
        secrets => Ok(secrets),
    }
}

/// Prepares a new trust for an existing cluster. Returns `None` if it uses none, or if the caller is in
/// another project.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn another(call: &Call<'_>, view: &dyn View, cluster: &Cluster) -> Result<Option<Secrets>, Error> {
    if !delegates(call, &cluster.driver) || cluster.project_id != call.caller.project_id {
        return Ok(None);
    }
    let (_, data_key) = encrypt::data_key(call, view, cluster.id)?;
    let trustor = Some(encrypt::trustor(call, cluster.id, &data_key)?);
    Ok(Some(Secrets { data_key, trustor, ..Secrets::default() }))
}

/// Whether the owner will create a trust for a request that brings a trustor.
pub(super) fn is_created_at_once(
    call: &Call<'_>,
    view: &dyn View,
    driver: &str,
    subject: Subject<'_>,
) -> Result<bool, Error> {
    let may_defer = has_own_trustor(call, driver) && model::meta::cluster_version(view)? >= DEFERRED_TRUSTS;
    Ok(!may_defer || is_needed(call, driver, subject))
}

/// Refuses a request for an existing cluster that would lead to a trust which its caller may not give.
/// `secrets` are those that the request brings, and `command` is the one that may turn on an add-on.
///
/// # Errors
/// As [`check_caller`].
pub(crate) async fn check_request(
    call: &Call<'_>,
    view: &(dyn View + Sync),
    cluster: &Cluster,
    secrets: Option<&Secrets>,
    command: Option<&Command>,
) -> Result<(), Error> {
    let brings_trustor = secrets.is_some_and(|secrets| secrets.trustor.is_some());
    let may_turn_on = matches!(command, Some(Command::ClusterChange(_) | Command::ClusterUpgrade(_)));
    if !brings_trustor && !may_turn_on {
        return Ok(());
    }
    let stored = cluster_secrets::query::of(view, cluster.id)?.unwrap_or_default();
    let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
    let mut spec = cluster.wanted.clone();
    match command {
        Some(Command::ClusterChange(change)) => spec.labels.clone_from(&change.target.spec.labels),
        Some(Command::ClusterUpgrade(upgrade)) => {
            let to = template::query::by_id(view, upgrade.template)?.unwrap_or_default().spec;
            relabel(&mut spec, &template, &to, true);
        }
        _ => {}
    }
    let subject = Subject { cluster: &spec, template: &template };
    let creates_trust = if brings_trustor {
        stored.last_trust().is_some() || is_created_at_once(call, view, &cluster.driver, subject)?
    } else {
        stored.deferred_trust.is_some() && is_needed(call, &cluster.driver, subject)
    };
    if creates_trust { check_caller(call, &cluster.driver).await } else { Ok(()) }
}

/// Refuses a new cluster whose driver cannot work in the caller's project, or whose trust cannot be created.
///
/// # Errors
/// 403 with the remedy.
pub(super) async fn check_creation(call: &Call<'_>, driver: &str, creates_trust: bool) -> Result<(), Error> {
    if creates_trust {
        check_caller(call, driver).await?;
    }
    let is_trustor = creates_trust && has_own_trustor(call, driver);
    let roles = if is_trustor { call.app.settings.trust_roles.as_slice() } else { &[] };
    lookup::check_driver_user(call, driver, roles).await
}

/// Refuses a caller who may not give a cluster a trust. In case of doubt the request is accepted, and the
/// owner reports Keystone's response.
///
/// # Errors
/// 403 with the remedy.
async fn check_caller(call: &Call<'_>, driver: &str) -> Result<(), Error> {
    let refused = |reason: &str| {
        Err(Error::forbidden(format!("the cluster needs a Keystone trust, {reason}"))
            .coded("trust-forbidden"))
    };
    if let Some(role) = call.app.settings.trust_roles.iter().find(|role| !call.caller.has(role)) {
        return refused(&format!("which delegates the role {role}; ask an operator for that role"));
    }
    if has_own_trustor(call, driver) {
        if !call.caller.is_limited {
            return Ok(());
        }
        return refused(
            "which would outlast this limited token; authenticate with a password, single sign-on or an \
             unrestricted application credential without access rules, or turn off the add-ons that call the \
             cloud (cloud_provider_enabled=false, cinder_csi_enabled=false)",
        );
    }
    match &call.app.settings.lookups {
        Some(lookups) if lookups.trusts_are_forbidden(call.requester()).await => refused(
            "which this application credential may not create; authenticate with a password or single sign-on",
        ),
        _ => Ok(()),
    }
}
