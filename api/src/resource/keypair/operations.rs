//! Key pair operations.

use model::{
    Class, Command, NamePage, Page, View, cluster,
    cluster_secrets::{self, Secrets},
    command::{KeyPairCreate, KeyPairDelete},
    id::KeyPairId,
    keypair::{KeyPair, KeyPairSpec, field, query},
};
use secrets::Secret;
use uuid::Uuid;

use crate::{
    encrypt,
    error::Error,
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        page::{Key, Pager, Row},
    },
};

/// The name of the resource in messages.
const NOUN: &str = "x509keypair";

/// The fields of a create request.
#[derive(Debug)]
pub(super) struct CreateRequest {
    /// Id or name.
    pub(super) cluster: String,
    pub(super) name: Option<String>,
    pub(super) ca_cert: Option<String>,
    pub(super) certificate: Option<String>,
    pub(super) private_key: Option<Secret>,
}

/// A key pair, with its private key if the caller may see it.
#[derive(Debug)]
pub(super) struct KeyPairView {
    pub(super) pair: KeyPair,
    pub(super) private_key: Option<Secret>,
    pub(super) replayed: bool,
}

/// Returns one page of the key pairs of the caller's project.
pub(super) async fn list(call: &Call<'_>, rule: &str) -> Result<(Vec<KeyPair>, Pager), Error> {
    call.allow(rule)?;
    let mut pager = Pager::of::<KeyPair>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let project = call.caller.project_id.as_str();
    let marker = match pager.marker {
        Some(uuid) => {
            Some(require_one(query::find(view, model::Ident::Id(uuid), project)?, NOUN, &uuid.to_string())?)
        }
        None => None,
    };
    let rows = pager
        .select_named(
            marker.as_ref(),
            |page: &Page| query::list(view, project, page),
            |page: &NamePage<'_>| query::list_by_name(view, project, page),
        )
        .await?;
    Ok((rows, pager))
}

/// Finds a key pair in the caller's project and checks `rule` on it.
fn find(call: &Call<'_>, view: &(impl View + ?Sized), name: &str, rule: &str) -> Result<KeyPair, Error> {
    let pair: KeyPair = require_one(query::find(view, ident(name), &call.caller.project_id)?, NOUN, name)?;
    let named = pair.spec.name.as_deref().unwrap_or_default();
    let object = PolicyObject {
        project_id: &pair.project_id,
        user_id: &pair.user_id,
        id: pair.id.uuid(),
        name: named,
    };
    call.allow_to(rule, object)?;
    Ok(pair)
}

/// Returns a key pair by id or name.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<KeyPairView, Error> {
    call.allow_any("x509keypair:get")?;
    let reading = call.read().await?;
    let pair = find(call, &*reading.view, name, "x509keypair:get")?;
    with_key(call, &*reading.view, pair, false)
}

/// Decrypts the private key if the caller is its creator or an administrator.
fn with_key(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    pair: KeyPair,
    replayed: bool,
) -> Result<KeyPairView, Error> {
    let may = call.admin || pair.user_id == call.caller.user_id;
    let cluster_secrets = if may { cluster_secrets::query::of(view, pair.cluster)? } else { None };
    let private_key = match (&pair.spec.private_key, cluster_secrets) {
        (Some(encrypted), Some(cluster_secrets)) => {
            Some(encrypt::open(call, &cluster_secrets, &field(pair.id), encrypted)?)
        }
        _ => None,
    };
    Ok(KeyPairView { pair, private_key, replayed })
}

/// Creates a key pair. The handler has already authorized the caller.
pub(super) async fn create(call: &Call<'_>, request: CreateRequest) -> Result<KeyPairView, Error> {
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied).await;
        }
        let found = cluster::query::find(&*reading.view, ident(&request.cluster), call.own_scope())?;
        let cluster = require_one(found, "cluster", &request.cluster)
            .map_err(|error| error.reclassify(Class::Missing, Class::Invalid))?;
        let data_key = if request.private_key.is_some() {
            Some(encrypt::data_key(call, &*reading.view, cluster.id)?)
        } else {
            None
        };
        drop(reading);
        let id = KeyPairId::new(call.uuid());
        let mut spec = KeyPairSpec {
            name: request.name.clone(),
            ca_cert: request.ca_cert.clone(),
            certificate: request.certificate.clone(),
            private_key: None,
        };
        let mut secrets = None;
        if let (Some(private_key), Some((key, data_key))) = (&request.private_key, data_key) {
            spec.private_key = Some(encrypt::encrypt(&key, &field(id), private_key)?);
            secrets = Some(Secrets { data_key, ..Secrets::default() });
        }
        let command = KeyPairCreate { id, cluster: cluster.id, spec, secrets };
        match call.write(Command::KeyPairCreate(command)).await {
            Ok(applied) => return read_back(call, &applied).await,
            // A concurrent request created or rewrapped the cluster's data key.
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Reads the key pair after a write.
async fn read_back(call: &Call<'_>, applied: &Applied) -> Result<KeyPairView, Error> {
    let reading = call.read_after(applied.index).await?;
    let pair = query::by_id(&*reading.view, KeyPairId::new(applied.object()))?;
    let gone =
        || Error::missing("the key pair was created but has since been deleted").replayed(applied.replayed);
    with_key(call, &*reading.view, pair.ok_or_else(gone)?, applied.replayed)
}

/// Deletes a key pair. Returns whether the request was a replay.
pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<bool, Error> {
    call.allow_any("x509keypair:delete")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(applied.replayed);
    }
    let pair = find(call, &*reading.view, name, "x509keypair:delete")?;
    drop(reading);
    let expected_revision = call.bound_revision(pair.revision)?;
    Ok(call.write(Command::KeyPairDelete(KeyPairDelete { id: pair.id, expected_revision })).await?.replayed)
}

impl Row for KeyPair {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "name" => Key::from(self.spec.name.as_deref()),
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            _ => return None,
        })
    }
}
