//! Shows, signs with and rotates a cluster's CAs.

use certificates::{CertificateAuthority, Client, Issued, SigningOptions, SigningRequest};
use model::{
    Class, Command, View,
    cluster::{Cluster, query},
    cluster_secrets::{self, ClusterSecrets, Purpose},
    command::ClusterRotate,
    id::OperationId,
    template,
};

use super::login::Role;
use crate::{
    encrypt,
    error::Error,
    resource::cluster::{
        driver,
        operations::{self, WriteResult},
    },
    rest::call::{Call, ident, require_one},
};

/// The user and group of a kubeconfig: a cluster administrator, as with Magnum's clients.
const ADMINISTRATOR: (&str, &str) = ("admin", "system:masters");

/// A certificate of a cluster.
#[derive(Debug)]
pub(super) struct ClusterCertificate {
    pub(super) cluster: Cluster,
    pub(super) certificate: String,
    /// Log index of the last change to the cluster's CAs.
    pub(super) revision: u64,
}

/// The contents of a kubeconfig.
#[derive(Debug)]
pub(super) struct Access {
    pub(super) cluster: Cluster,
    pub(super) api_address: String,
    /// The CA certificate; `None` for a cluster without TLS.
    pub(super) authority: Option<String>,
    /// The administrator's credentials, unless the kubeconfig is for a role.
    pub(super) issued: Option<Issued>,
}

/// Finds a cluster in the caller's project and checks `rule` on it.
pub(super) fn allowed(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    name: &str,
    rule: &str,
) -> Result<Cluster, Error> {
    let cluster = require_one(query::find(view, ident(name), call.own_scope())?, "cluster", name)?;
    call.allow_cluster(rule, &cluster)?;
    Ok(cluster)
}

pub(super) fn secrets_of(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<ClusterSecrets, Error> {
    cluster_secrets::query::of(view, cluster.id)?.ok_or_else(encrypt::no_ca_error)
}

/// Returns a CA certificate.
pub(super) async fn show(call: &Call<'_>, name: &str, purpose: Purpose) -> Result<ClusterCertificate, Error> {
    call.allow_any("certificate:get")?;
    let reading = call.read().await?;
    let cluster = allowed(call, &*reading.view, name, "certificate:get")?;
    let cluster_secrets = secrets_of(&*reading.view, &cluster)?;
    let authority = cluster_secrets.authority(purpose).ok_or_else(encrypt::no_ca_error)?;
    Ok(ClusterCertificate {
        cluster,
        certificate: authority.certificate.clone(),
        revision: cluster_secrets.revision,
    })
}

/// Signs a CSR. The handler has already checked the caller's role.
pub(super) async fn sign(
    call: &Call<'_>,
    name: &str,
    request: &str,
    purpose: Purpose,
) -> Result<ClusterCertificate, Error> {
    let reading = call.read().await?;
    let found = allowed(call, &*reading.view, name, "certificate:create");
    let cluster = found.map_err(|error| error.reclassify(Class::Missing, Class::Invalid))?;
    let cluster_secrets = secrets_of(&*reading.view, &cluster)?;
    drop(reading);
    let request = SigningRequest::from_pem(request).map_err(|error| Error::invalid(error.to_string()))?;
    let authority = encrypt::authority(call, &cluster_secrets, purpose).await?;
    let platform = call.app.handle.platform();
    let valid = call.app.settings.certificate_lifetime;
    let terms =
        SigningOptions { now_ms: platform.wall.now_ms(), valid, serial: platform.rng.uuid().into_bytes() };
    let certificate = authority.sign(&request, &terms).map_err(|error| signing_error(&error))?;
    log_signing(call, &cluster);
    Ok(ClusterCertificate { cluster, certificate, revision: cluster_secrets.revision })
}

/// Signing changes no state and so creates no event. This log line is its only record.
fn log_signing(call: &Call<'_>, cluster: &Cluster) {
    tracing::info!(
        request_id = call.id,
        cluster = %cluster.id,
        user_id = call.caller.user_id,
        "signed a certificate"
    );
}

/// Maps a CA's failure to sign a valid request.
pub(super) fn signing_error(error: &certificates::Error) -> Error {
    match error {
        certificates::Error::CaNotValid { .. } => {
            Error::class(Class::Conflict, format!("{error}; rotate the cluster's certificates"))
        }
        _ => Error::internal(error),
    }
}

/// Users rotate the CA to lock out a former administrator, who may have kept more than a certificate.
const STAYS_VALID: &str = "the rotation ends the certificates of the old CA only; tokens of service accounts, etcd's \
                           CA and the key of Secrets stay valid";

/// Starts a CA rotation. The new CAs are generated and encrypted here, and sign once the cluster's owner has
/// installed them.
pub(super) async fn rotate(call: &Call<'_>) -> Result<WriteResult, Error> {
    let mut attempt = 1;
    loop {
        let changed = operations::act(call, call.own_scope(), |view, details, expected_revision| {
            call.allow_cluster("certificate:rotate_ca", &details.cluster)?;
            driver::check(call, &details.cluster.driver, |driver| driver.check_ca_rotation())?;
            if details.cluster.coe == "kubernetes" {
                let can_end_them = driver::maintains_clusters(call, &details.cluster.driver);
                let remedy =
                    if can_end_them { "; `jeroboam cluster rotate-keys` replaces them too" } else { "" };
                call.warn(&format!("{STAYS_VALID}{remedy}"));
            }
            let id = details.cluster.id;
            let secrets = encrypt::authorities(call, view, id, &details.cluster.coe)?;
            let operation = OperationId::new(call.uuid());
            Ok(Command::ClusterRotate(ClusterRotate {
                id,
                expected_revision,
                operation,
                secrets: Some(secrets),
                all_keys: None,
            }))
        });
        match changed.await {
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            result => return result,
        }
    }
}

/// Issues administrator credentials for a cluster, unless the caller will log in with `role`.
pub(super) async fn access(call: &Call<'_>, role: Option<Role>) -> Result<Access, Error> {
    let rule = role.map_or("certificate:create", |role| role.rule);
    call.allow_any(rule)?;
    let reading = call.read().await?;
    let cluster = allowed(call, &*reading.view, call.param(0), rule)?;
    if cluster.coe != "kubernetes" {
        return Err(Error::invalid(format!(
            "cannot issue a kubeconfig: the cluster's COE is {}, not kubernetes",
            cluster.coe
        )));
    }
    driver::check(call, &cluster.driver, |driver| driver.check_kubeconfig())?;
    let Some(api_address) = cluster.observed.as_ref().and_then(|observed| observed.api_address.clone())
    else {
        return Err(Error::class(
            Class::Conflict,
            "the cluster has no api_address yet; wait until it is complete",
        ));
    };
    let template = template::query::by_id(&*reading.view, cluster.template_id)?;
    if template.is_some_and(|template| template.spec.tls_disabled) {
        return Ok(Access { cluster, api_address, authority: None, issued: None });
    }
    let cluster_secrets = secrets_of(&*reading.view, &cluster)?;
    drop(reading);
    if role.is_some() {
        driver::require_maintenance(call, &cluster.driver, "issue short-lived credentials")?;
        let authority =
            cluster_secrets.authority(Purpose::Cluster).ok_or_else(encrypt::no_ca_error)?.certificate.clone();
        return Ok(Access { cluster, api_address, authority: Some(authority), issued: None });
    }
    let authority = encrypt::authority(call, &cluster_secrets, Purpose::Cluster).await?;
    let issued = issue_client(call, &authority)?;
    log_signing(call, &cluster);
    Ok(Access {
        cluster,
        api_address,
        authority: Some(authority.certificate_pem().to_owned()),
        issued: Some(issued),
    })
}

fn issue_client(call: &Call<'_>, authority: &CertificateAuthority) -> Result<Issued, Error> {
    let (name, organization) = ADMINISTRATOR;
    let now_ms = call.app.handle.platform().wall.now_ms();
    let valid = call.app.settings.certificate_lifetime;
    let client = Client { name: name.to_owned(), organization: organization.to_owned(), now_ms, valid };
    authority.issue_client(&client).map_err(|error| signing_error(&error))
}
