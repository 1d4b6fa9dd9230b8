//! What can be done with key pairs.

use model::{
    Class, Command, NamePage, Page, View, cluster,
    command::{KeyPairCreate, KeyPairDelete},
    id::KeyPairId,
    keypair::{KeyPair, KeyPairWish, field, query},
    safe::{self, Secrets},
};
use secrets::Secret;
use uuid::Uuid;

use crate::{
    call::{Applied, Call, ident, one},
    error::Error,
    page::{Key, Row, Wanted},
    seal,
};

/// What people call it in messages.
const NOUN: &str = "x509keypair";

/// What a client asks for.
#[derive(Debug)]
pub(super) struct Asked {
    /// Id or name.
    pub(super) cluster: String,
    pub(super) name: Option<String>,
    pub(super) ca_cert: Option<String>,
    pub(super) certificate: Option<String>,
    pub(super) private_key: Option<Secret>,
}

/// A key pair, with its private key if the caller may see it.
#[derive(Debug)]
pub(super) struct Shown {
    pub(super) pair: KeyPair,
    pub(super) private_key: Option<Secret>,
    pub(super) replayed: bool,
}

/// One page of the key pairs of the caller's project.
pub(super) async fn list(call: &Call<'_>, rule: &str) -> Result<(Vec<KeyPair>, Wanted), Error> {
    call.allow(rule)?;
    let mut wanted = Wanted::of::<KeyPair>(call)?;
    let reading = call.read().await?;
    let (view, project) = (&*reading.view, call.caller.project_id.as_str());
    let marker = match wanted.marker {
        Some(uuid) => Some(one(query::find(view, model::Ident::Id(uuid), project)?, NOUN, &uuid.to_string())?),
        None => None,
    };
    let rows = wanted.select_named(
        marker.as_ref(),
        |page: &Page| query::list(view, project, page),
        |page: &NamePage<'_>| query::list_by_name(view, project, page),
    )?;
    Ok((rows, wanted))
}

/// A key pair of the caller's project, if the caller may do this to it.
fn find(call: &Call<'_>, view: &(impl View + ?Sized), name: &str, rule: &str) -> Result<KeyPair, Error> {
    let pair: KeyPair = one(query::find(view, ident(name), &call.caller.project_id)?, NOUN, name)?;
    let named = pair.wish.name.as_deref().unwrap_or_default();
    call.allow_to(rule, (&pair.project_id, &pair.user_id), pair.id.uuid(), named)?;
    Ok(pair)
}

/// One key pair.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Shown, Error> {
    call.allow_some("x509keypair:get")?;
    let reading = call.read().await?;
    let pair = find(call, &*reading.view, name, "x509keypair:get")?;
    shown(call, &*reading.view, pair, false)
}

/// With its private key, if it is the caller's own or the caller an administrator.
fn shown(call: &Call<'_>, view: &(impl View + ?Sized), pair: KeyPair, replayed: bool) -> Result<Shown, Error> {
    let may = call.admin || pair.user_id == call.caller.user_id;
    let safe = if may { safe::query::of(view, pair.cluster)? } else { None };
    let private_key = match (&pair.wish.private_key, safe) {
        (Some(sealed), Some(safe)) => Some(seal::open(call, &safe, &field(pair.id), sealed)?),
        _ => None,
    };
    Ok(Shown { pair, private_key, replayed })
}

/// Makes a key pair; its caller was allowed to.
pub(super) async fn create(call: &Call<'_>, asked: Asked) -> Result<Shown, Error> {
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.remembered(&reading)? {
            return settled(call, &applied).await;
        }
        let found = one(cluster::query::find(&*reading.view, ident(&asked.cluster), call.own())?, "cluster", &asked.cluster);
        let cluster = found.map_err(|error| error.instead(Class::Missing, Class::Invalid))?;
        let data_key = asked.private_key.as_ref().map(|_| seal::data_key(call, &*reading.view, cluster.id)).transpose()?;
        drop(reading);
        let id = KeyPairId::new(call.uuid());
        let mut wish = KeyPairWish {
            name: asked.name.clone(),
            ca_cert: asked.ca_cert.clone(),
            certificate: asked.certificate.clone(),
            private_key: None,
        };
        let mut secrets = None;
        if let (Some(private_key), Some((key, data_key))) = (&asked.private_key, data_key) {
            wish.private_key = Some(seal::seal(&key, &field(id), private_key)?);
            secrets = Some(Secrets { data_key, ..Secrets::default() });
        }
        let command = KeyPairCreate { id, cluster: cluster.id, wish, secrets };
        match call.write(Command::KeyPairCreate(command)).await {
            Ok(applied) => return settled(call, &applied).await,
            // Somebody else gave the cluster its data key meanwhile, or wrapped it anew.
            Err(error) if call.again(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// The key pair as the state has it now.
async fn settled(call: &Call<'_>, applied: &Applied) -> Result<Shown, Error> {
    let reading = call.read_after(applied.index).await?;
    let pair = query::by_id(&*reading.view, KeyPairId::new(applied.object()))?;
    let gone = || Error::missing("the key pair was made and is gone since").replayed(applied.replayed);
    shown(call, &*reading.view, pair.ok_or_else(gone)?, applied.replayed)
}

/// Removes a key pair. Whether it was removed before, by the same request.
pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<bool, Error> {
    call.allow_some("x509keypair:delete")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.remembered(&reading)? {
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
            "name" => Key::from(self.wish.name.as_deref()),
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            _ => return None,
        })
    }
}
