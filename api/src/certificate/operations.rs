//! What can be done with certificates.

use certificates::{Authority, Client, Issued, SigningRequest, Terms};
use model::{
    Class, Command, View,
    cluster::{Cluster, query},
    command::ClusterRotate,
    id::OperationId,
    safe::{self, Purpose, Safe},
    template,
};

use crate::{
    call::{Call, ident, one},
    cluster::{
        driver,
        operations::{self, Changed},
    },
    error::Error,
    seal,
};

/// Who a kubeconfig makes its owner in the cluster: an administrator, as Magnum's own clients do.
const ADMINISTRATOR: (&str, &str) = ("admin", "system:masters");

/// A certificate of a cluster.
#[derive(Debug)]
pub(super) struct Shown {
    pub(super) cluster: Cluster,
    pub(super) certificate: String,
    /// Log index of the last change of the cluster's authorities.
    pub(super) revision: u64,
}

/// What a client needs to speak to a cluster.
#[derive(Debug)]
pub(super) struct Access {
    pub(super) cluster: Cluster,
    pub(super) api_address: String,
    /// The authority's certificate and what it issued; nothing for a cluster without TLS.
    pub(super) certified: Option<(String, Issued)>,
}

/// A cluster of the caller's project, if its certificates are for the caller. Whether anybody of its role may is asked before.
fn allowed(call: &Call<'_>, view: &(impl View + ?Sized), name: &str, rule: &str) -> Result<Cluster, Error> {
    let cluster = one(query::find(view, ident(name), call.own())?, "cluster", name)?;
    operations::allow(call, rule, &cluster)?;
    Ok(cluster)
}

fn safe_of(view: &(impl View + ?Sized), cluster: &Cluster) -> Result<Safe, Error> {
    safe::query::of(view, cluster.id)?.ok_or_else(seal::no_authority)
}

/// The certificate of an authority.
pub(super) async fn show(call: &Call<'_>, name: &str, purpose: Purpose) -> Result<Shown, Error> {
    call.allow_some("certificate:get")?;
    let reading = call.read().await?;
    let cluster = allowed(call, &*reading.view, name, "certificate:get")?;
    let safe = safe_of(&*reading.view, &cluster)?;
    let authority = safe.authority(purpose).ok_or_else(seal::no_authority)?;
    Ok(Shown { cluster, certificate: authority.certificate.clone(), revision: safe.revision })
}

/// Has a signing request signed; its caller was allowed to, as far as its role goes.
pub(super) async fn sign(call: &Call<'_>, name: &str, request: &str, purpose: Purpose) -> Result<Shown, Error> {
    let reading = call.read().await?;
    let found = allowed(call, &*reading.view, name, "certificate:create");
    let cluster = found.map_err(|error| error.instead(Class::Missing, Class::Invalid))?;
    let safe = safe_of(&*reading.view, &cluster)?;
    drop(reading);
    let request = SigningRequest::from_pem(request).map_err(|error| Error::invalid(error.to_string()))?;
    let authority = seal::authority(call, &safe, purpose).await?;
    let seams = call.app.handle.seams();
    let terms = Terms { now_ms: seams.wall.now_ms(), valid: seal::VALID, serial: seams.chance.uuid().into_bytes() };
    let certificate = authority.sign(&request, &terms).map_err(|error| unsigned(&error))?;
    told(call, &cluster);
    Ok(Shown { cluster, certificate, revision: safe.revision })
}

/// A signature changes nothing that is kept, so no event tells of it; whoever looks for one finds it in the log of the member.
fn told(call: &Call<'_>, cluster: &Cluster) {
    tracing::info!(request_id = call.id, cluster = %cluster.id, user_id = call.caller.user_id, "a certificate was signed");
}

/// Why an authority does not sign what could be signed.
fn unsigned(error: &certificates::Error) -> Error {
    match error {
        certificates::Error::OutOfTime { .. } => Error::class(Class::Conflict, format!("{error}; rotate the cluster's certificates")),
        _ => Error::broken(error),
    }
}

/// Begins to give a cluster new authorities, if the caller may. They are made and sealed here, and sign as soon as the cluster's owner has brought them.
pub(super) async fn rotate(call: &Call<'_>) -> Result<Changed, Error> {
    let mut attempt = 1;
    loop {
        let changed = operations::act(call, call.own(), |view, whole, expected_revision| {
            operations::allow(call, "certificate:rotate_ca", &whole.cluster)?;
            driver::check(call, &whole.cluster.driver, |driver| driver.check_ca_rotation())?;
            let id = whole.cluster.id;
            let secrets = seal::authorities(call, view, id, &whole.cluster.coe)?;
            let operation = OperationId::new(call.uuid());
            Ok(Command::ClusterRotate(ClusterRotate { id, expected_revision, operation, secrets: Some(secrets) }))
        });
        match changed.await {
            Err(error) if call.again(attempt, &error) => attempt += 1,
            settled => return settled,
        }
    }
}

/// What the caller needs to speak to a cluster as its administrator.
pub(super) async fn access(call: &Call<'_>) -> Result<Access, Error> {
    call.allow_some("certificate:create")?;
    let reading = call.read().await?;
    let cluster = allowed(call, &*reading.view, call.param(0), "certificate:create")?;
    if cluster.coe != "kubernetes" {
        return Err(Error::invalid(format!("a kubeconfig is for clusters of the coe kubernetes; this one is {}", cluster.coe)));
    }
    driver::check(call, &cluster.driver, |driver| driver.check_kubeconfig())?;
    let Some(api_address) = cluster.observed.as_ref().and_then(|observed| observed.api_address.clone()) else {
        return Err(Error::class(Class::Conflict, "the cluster has no api_address yet; wait until it is complete"));
    };
    let template = template::query::by_id(&*reading.view, cluster.template_id)?;
    if template.is_some_and(|template| template.wish.tls_disabled) {
        return Ok(Access { cluster, api_address, certified: None });
    }
    let safe = safe_of(&*reading.view, &cluster)?;
    drop(reading);
    let authority = seal::authority(call, &safe, Purpose::Cluster).await?;
    let issued = admit(call, &authority)?;
    told(call, &cluster);
    Ok(Access { cluster, api_address, certified: Some((authority.certificate_pem().to_owned(), issued)) })
}

fn admit(call: &Call<'_>, authority: &Authority) -> Result<Issued, Error> {
    let (name, organization) = ADMINISTRATOR;
    let now_ms = call.app.handle.seams().wall.now_ms();
    let client = Client { name: name.to_owned(), organization: organization.to_owned(), now_ms, valid: seal::VALID };
    authority.admit(&client).map_err(|error| unsigned(&error))
}
