//! Secrets on their way into the log and out of it: sealed before they are proposed, opened for one answer and wiped with it.
//!
//! A member seals with the keys that its configuration names, and wraps the data key of a new cluster by the one that the log says. Without it
//! everything is served but what needs a secret: that is answered with 503 and a sentence for its operator, as it is where the member has other
//! keys than the rest. The state holds what is sealed only.

use std::time::Duration;

use certificates::Authority;
use model::{
    View,
    id::ClusterId,
    safe::{
        self, Lender, Purpose, Safe, Sealed, Secrets,
        trust::{PASSWORD, TOKEN},
    },
};
use openstack::KeyStore;
use secrets::{DataKey, Keeper, Secret, Wrapped};

use crate::{call::Call, error::Error};

/// How long an authority and what it signs is valid: five years, leap days not counted.
pub(crate) const VALID: Duration = Duration::from_secs(5 * 365 * 24 * 3600);

/// The keys of the members.
///
/// # Errors
/// 503 if this member has none.
fn keeper<'c>(call: &'c Call<'_>) -> Result<&'c Keeper, Error> {
    let words = "this member has no key to seal secrets with: its operator has to name it, in secrets.key_file";
    call.app.settings.keeper.as_ref().ok_or_else(|| Error::busy(words))
}

/// # Errors
/// 503 for another key, 500 for everything else: it was damaged on the way.
fn failed(error: &secrets::Error) -> Error {
    match error {
        secrets::Error::OtherKey { .. } => Error::busy(error.to_string()),
        _ => Error::broken(error),
    }
}

/// The data key of a cluster: the one in its safe, or its first one. And the same wrapped, as it is proposed.
///
/// # Errors
/// 503 if this member cannot seal.
pub(crate) fn data_key(call: &Call<'_>, view: &(impl View + ?Sized), cluster: ClusterId) -> Result<(DataKey, safe::DataKey), Error> {
    let keeper = keeper(call)?;
    if let Some(safe) = safe::query::of(view, cluster)? {
        return Ok((open_key(keeper, &safe)?, safe.data_key));
    }
    let by = safe::query::wrapped_by(view)?;
    let (key, wrapped) = keeper.new_data_key(&by, *cluster.bytes()).map_err(|error| failed(&error))?;
    Ok((key, safe::DataKey { wrapped_by: wrapped.by, key: Sealed { bytes: wrapped.bytes } }))
}

fn open_key(keeper: &Keeper, safe: &Safe) -> Result<DataKey, Error> {
    let wrapped = Wrapped { by: safe.data_key.wrapped_by.clone(), bytes: safe.data_key.key.bytes.clone() };
    keeper.data_key(*safe.cluster.bytes(), &wrapped).map_err(|error| failed(&error))
}

/// Seals a secret for a field.
///
/// # Errors
/// 500 if the library fails.
pub(crate) fn seal(key: &DataKey, field: &str, secret: &Secret) -> Result<Sealed, Error> {
    key.seal(field, secret).map(|bytes| Sealed { bytes }).map_err(|error| failed(&error))
}

/// Opens what was sealed for a field.
///
/// # Errors
/// 503 if this member cannot open it, 500 if it was damaged.
pub(crate) fn open(call: &Call<'_>, safe: &Safe, field: &str, sealed: &Sealed) -> Result<Secret, Error> {
    open_key(keeper(call)?, safe)?.open(field, &sealed.bytes).map_err(|error| failed(&error))
}

/// New authorities for all purposes of an engine, sealed. They are proposed with what they belong to.
///
/// # Errors
/// 503 if this member cannot seal.
pub(crate) fn authorities(call: &Call<'_>, view: &(impl View + ?Sized), cluster: ClusterId, coe: &str) -> Result<Secrets, Error> {
    let (key, data_key) = data_key(call, view, cluster)?;
    let now_ms = call.app.handle.seams().wall.now_ms();
    let make = |purpose: Purpose| -> Result<safe::Authority, Error> {
        let name = format!("{} authority {cluster}", purpose.word());
        let made = Authority::lasting(&name, now_ms, VALID).map_err(Error::broken)?;
        let secret = Secret::from(made.key().pem().to_owned());
        Ok(safe::Authority {
            purpose: purpose.into(),
            certificate: made.certificate_pem().to_owned(),
            key: seal(&key, &purpose.field(), &secret)?,
        })
    };
    let authorities = Purpose::of(coe).iter().copied().map(make).collect::<Result<_, Error>>()?;
    Ok(Secrets { data_key, authorities, ..Secrets::default() })
}

/// The first authorities of a cluster; none where this member has no key: then they come with its first rotation.
///
/// # Errors
/// 503 if this member cannot seal as the others do, 500 if the library fails.
pub(crate) fn first_authorities(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    coe: &str,
) -> Result<Option<Secrets>, Error> {
    call.app.settings.keeper.as_ref().map(|_| authorities(call, view, cluster, coe)).transpose()
}

/// With what a trust is lent, sealed under a cluster's data key: the token of who asks, and a password for the trustee.
///
/// # Errors
/// 503 if this member cannot seal.
pub(crate) fn lender(call: &Call<'_>, cluster: ClusterId, data_key: &safe::DataKey) -> Result<Lender, Error> {
    let wrapped = Wrapped { by: data_key.wrapped_by.clone(), bytes: data_key.key.bytes.clone() };
    let key = keeper(call)?.data_key(*cluster.bytes(), &wrapped).map_err(|error| failed(&error))?;
    let (token, password) = (Secret::from(call.token.expose().to_owned()), Secret::password().map_err(|error| failed(&error))?);
    Ok(Lender { token: seal(&key, TOKEN, &token)?, password: seal(&key, PASSWORD, &password)? })
}

/// An authority that can sign.
///
/// # Errors
/// 404 if the cluster has none, 503 if this member cannot open its key, or Barbican does not give it.
pub(crate) async fn authority(call: &Call<'_>, safe: &Safe, purpose: Purpose) -> Result<Authority, Error> {
    let found = safe.authority(purpose).ok_or_else(no_authority)?;
    let key = open(call, safe, &found.purpose().field(), &found.key)?;
    let text = key.text().unwrap_or_default();
    let stored = KeyStore::resolve(call.app.settings.key_store.as_deref(), text).await;
    let stored = stored.map_err(|error| Error::busy(format!("the authority of the cluster cannot be opened: {error}")))?;
    Authority::from_pem(&found.certificate, stored.as_ref().map_or(text, openstack::Secret::expose)).map_err(Error::broken)
}

/// The answer for a cluster that a member without a key made.
pub(crate) fn no_authority() -> Error {
    Error::missing("the cluster has no authority: it was made by a member without a key for secrets; rotate its certificates to get one")
}
