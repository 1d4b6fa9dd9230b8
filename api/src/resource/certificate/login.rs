//! `POST /v1/clusters/{cluster}/credentials`: a short-lived certificate for the caller, as kubectl's exec
//! plugins print it.
//!
//! The certificate names the Keystone user and the group of a role. It is handed out only once its event is
//! in the log.

use model::{Class, cluster::adoption::Need};
use std::time::Duration;

use certificates::Client;
use http::header;
use model::{Command, cluster_secrets::Purpose, command::ClusterAccess};
use schemars::JsonSchema;
use serde::Serialize;

use super::operations::{allowed, secrets_of, signing_error};
use crate::{
    encrypt,
    error::Error,
    resource::cluster::driver,
    rest::{call::Call, decode::Fields, reply::Reply},
};

pub(super) const API_VERSION: &str = "client.authentication.k8s.io/v1";
const MIN_LIFETIME_S: u32 = 10;
const MAX_LIFETIME_S: u32 = 86_400;

/// A role, with its policy rule and its group in Kubernetes. Unlike `system:masters`, these groups are
/// subject to RBAC.
#[derive(Clone, Copy)]
pub(super) struct Role {
    pub(super) name: &'static str,
    pub(super) rule: &'static str,
    group: &'static str,
}

impl Role {
    pub(super) fn named(name: &str) -> Option<Self> {
        ROLES.into_iter().find(|role| role.name == name)
    }
}

const VIEWER: Role = Role { name: "viewer", rule: "credential:viewer", group: "jeroboam:viewers" };
const ROLES: [Role; 2] =
    [VIEWER, Role { name: "admin", rule: "credential:admin", group: "kubeadm:cluster-admins" }];

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExecCredential<'a> {
    api_version: &'static str,
    kind: &'static str,
    status: Status<'a>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(inline)]
struct Status<'a> {
    expiration_timestamp: String,
    client_certificate_data: &'a str,
    client_key_data: &'a str,
}

fn read(fields: &mut Fields) -> (Role, Option<u32>) {
    let name = fields.choice("role", &ROLES.map(|role| role.name)).some();
    let role = name.as_deref().and_then(Role::named).unwrap_or(VIEWER);
    (role, fields.integer("lifetime", MIN_LIFETIME_S, MAX_LIFETIME_S).some())
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

pub(crate) async fn issue(call: &Call<'_>) -> Result<Reply<ExecCredential<'static>>, Error> {
    if ROLES.iter().all(|role| call.allow_any(role.rule).is_err()) {
        call.allow_any(VIEWER.rule)?;
    }
    let mut fields = call.fields()?;
    let (role, lifetime_s) = read(&mut fields);
    fields.finish()?;
    call.allow_any(role.rule)?;
    let max_s = u32::try_from(call.app.settings.credential_lifetime.as_secs()).unwrap_or(MAX_LIFETIME_S);
    let lifetime_s = lifetime_s.unwrap_or(max_s);
    if lifetime_s > max_s {
        return Err(Error::invalid(format!("lifetime must be at most {max_s} seconds in this cloud")));
    }
    let view = call.read_newest().await?.view;
    let cluster = allowed(call, &*view, call.param(0), role.rule)?;
    driver::require_maintenance(call, &cluster.driver, "issue short-lived credentials")?;
    // The owner binds the viewers' group once it may write, and a Heat stack has no binding for either.
    let remedy = match &cluster.adoption {
        Some(adoption) if adoption.is_stack() => Some("use a kubeconfig without a role"),
        Some(_) if role.name == VIEWER.name && !cluster.permits(Need::Workers) => {
            Some("it gets that role once Jeroboam manages it")
        }
        _ => None,
    };
    if let Some(remedy) = remedy {
        return Err(Error::class(
            Class::Conflict,
            format!("this cluster of Magnum lacks the role {}; {remedy}", role.name),
        ));
    }
    let secrets = secrets_of(&*view, &cluster)?;
    drop(view);

    let now_ms = call.app.handle.platform().wall.now_ms();
    let valid = Duration::from_secs(lifetime_s.into());
    let client = Client {
        name: format!("keystone:{}", call.caller.user_id),
        organization: role.group.to_owned(),
        now_ms,
        valid,
    };
    let authority = encrypt::authority(call, &secrets, Purpose::Cluster).await?;
    let issued = authority.issue_client(&client).map_err(|error| signing_error(&error))?;
    drop(authority);
    let not_after =
        certificates::CertificateAuthority::not_after(&issued.certificate_pem).map_err(Error::internal)?;
    let expiration_timestamp = jiff::Timestamp::from_second(not_after).map_err(Error::internal)?.to_string();
    // Load balancers add a key to every write. No private key is stored, so a repetition gets a new
    // credential, which needs its own event.
    let access = ClusterAccess { id: cluster.id, role: role.name.to_owned(), lifetime_s };
    call.write_each_time(Command::ClusterAccess(access)).await?;
    let status = Status {
        expiration_timestamp,
        client_certificate_data: &issued.certificate_pem,
        client_key_data: issued.key.pem(),
    };
    Ok(Reply::json(&ExecCredential { api_version: API_VERSION, kind: "ExecCredential", status })?
        .with(header::CACHE_CONTROL, "no-store"))
}
