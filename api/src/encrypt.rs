//! Encrypts secrets before they are proposed, and decrypts them for the duration of one response.
//!
//! A member encrypts with the keys in its configuration, and wraps a new cluster's data key with the key that
//! the replicated state names. A member with no key, or with other keys than its peers, returns 503 for
//! requests that need a secret and serves all others. The state only holds ciphertext.

use certificates::CertificateAuthority;
use model::{
    View,
    cluster_secrets::{
        self, ClusterSecrets, Encrypted, Purpose, Secrets, Trustor,
        envelope::{self, Confidential, HasSpec},
        trust::{PASSWORD, TOKEN},
    },
    id::ClusterId,
};
use openstack_client::KeyStore;
use secrets::{DataKey, Keyring, Secret, spec};

use crate::{error::Error, rest::call::Call, settings::CA_LIFETIME};

/// Returns the keyring, or 503 if this member has none.
fn keyring<'c>(call: &'c Call<'_>) -> Result<&'c Keyring, Error> {
    Ok(call.app.settings.keyring.as_ref().ok_or(spec::Error::NoKey)?)
}

/// Maps a wrong key to 503. Any other failure means corruption and is a 500.
fn failed(error: &secrets::Error) -> Error {
    match error {
        secrets::Error::OtherKey { .. } => Error::busy(error.to_string()),
        _ => Error::internal(error),
    }
}

/// Returns the cluster's data key, both plain and wrapped. Generates one if the cluster has none yet.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn data_key(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
) -> Result<(DataKey, cluster_secrets::DataKey), Error> {
    Ok(spec::data_key(view, call.app.settings.keyring.as_ref(), cluster)?)
}

impl From<spec::Error> for Error {
    fn from(error: spec::Error) -> Self {
        match error {
            spec::Error::NoKey => Self::busy(error.to_string()),
            spec::Error::State(fault) => fault.into(),
            spec::Error::Cipher(error) => failed(&error),
        }
    }
}

/// Encrypts the confidential parts of a container or a workload, and returns the data key for the command.
/// Returns `None` if there are none, or if encryption [is not enabled](envelope::is_enabled).
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn encrypt_spec(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    object: &[u8],
    spec: &mut impl Confidential,
) -> Result<Option<cluster_secrets::DataKey>, Error> {
    if !spec.has_plaintext() || call.app.settings.keyring.is_none() || !envelope::is_enabled(view)? {
        return Ok(None);
    }
    let (key, data_key) = data_key(call, view, cluster)?;
    spec::encrypt(&key, object, spec)?;
    Ok(Some(data_key))
}

/// Returns a container or a workload of `view` with its confidential parts.
///
/// # Errors
/// 503 if this member lacks the key, 500 if the ciphertext is corrupt.
pub(crate) fn decrypted<R: HasSpec>(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    record: R,
) -> Result<R, Error> {
    Ok(spec::decrypt(view, call.app.settings.keyring.as_ref(), record)?)
}

/// Encrypts a secret, bound to the name of its field.
pub(crate) fn encrypt(key: &DataKey, field: &str, secret: &Secret) -> Result<Encrypted, Error> {
    key.encrypt(field, secret).map(|bytes| Encrypted { bytes }).map_err(|error| failed(&error))
}

/// Decrypts a secret that was encrypted for `field`.
///
/// # Errors
/// 503 if this member lacks the key, 500 if the ciphertext is corrupt.
pub(crate) fn open(
    call: &Call<'_>,
    cluster_secrets: &ClusterSecrets,
    field: &str,
    encrypted: &Encrypted,
) -> Result<Secret, Error> {
    let key = keyring(call)?.cluster_key(cluster_secrets.cluster, &cluster_secrets.data_key);
    key.and_then(|key| key.decrypt(field, &encrypted.bytes)).map_err(|error| failed(&error))
}

/// Generates and encrypts a CA for each purpose that the COE needs. The caller proposes them as part of its
/// command.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn authorities(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    coe: &str,
) -> Result<Secrets, Error> {
    keyed_authorities(call, view, cluster, coe).map(|(_, secrets)| secrets)
}

/// Like [`authorities`], and also returns the data key, for further secrets of the same command.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn keyed_authorities(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    coe: &str,
) -> Result<(DataKey, Secrets), Error> {
    let (key, data_key) = data_key(call, view, cluster)?;
    let now_ms = call.app.handle.platform().wall.now_ms();
    let make = |purpose: Purpose| -> Result<cluster_secrets::CertificateAuthority, Error> {
        let name = format!("{} authority {cluster}", purpose.word());
        let made =
            CertificateAuthority::with_validity(&name, now_ms, CA_LIFETIME).map_err(Error::internal)?;
        let secret = Secret::from(made.key().pem().to_owned());
        Ok(cluster_secrets::CertificateAuthority {
            purpose: purpose.into(),
            certificate: made.certificate_pem().to_owned(),
            key: encrypt(&key, &purpose.field(), &secret)?,
        })
    };
    let authorities = Purpose::of(coe).iter().copied().map(make).collect::<Result<_, Error>>()?;
    Ok((key, Secrets { data_key, authorities, ..Secrets::default() }))
}

/// Generates the CAs of a new cluster. Returns `None` if this member has no key; the first rotation then
/// creates them.
///
/// # Errors
/// 503 if this member has other keys than its peers, 500 if generation fails.
pub(crate) fn initial_cas(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    coe: &str,
) -> Result<Option<Secrets>, Error> {
    if call.app.settings.keyring.is_none() {
        return Ok(None);
    }
    authorities(call, view, cluster, coe).map(Some)
}

/// Encrypts the inputs for creating a trust, the caller's token and a new trustee password, with the
/// cluster's data key.
///
/// # Errors
/// 503 if this member cannot encrypt.
pub(crate) fn trustor(
    call: &Call<'_>,
    cluster: ClusterId,
    data_key: &cluster_secrets::DataKey,
) -> Result<Trustor, Error> {
    let key = keyring(call)?.cluster_key(cluster, data_key).map_err(|error| failed(&error))?;
    let token = Secret::from(call.token.expose().to_owned());
    let password = Secret::password().map_err(|error| failed(&error))?;
    Ok(Trustor { token: encrypt(&key, TOKEN, &token)?, password: encrypt(&key, PASSWORD, &password)? })
}

/// Loads a CA with its private key.
///
/// # Errors
/// 404 if the cluster has none, 503 if this member cannot decrypt the key or fetch it from Barbican.
pub(crate) async fn authority(
    call: &Call<'_>,
    cluster_secrets: &ClusterSecrets,
    purpose: Purpose,
) -> Result<CertificateAuthority, Error> {
    let found = cluster_secrets.authority(purpose).ok_or_else(no_ca_error)?;
    let key = open(call, cluster_secrets, &found.purpose().field(), &found.key)?;
    let text = key.text().unwrap_or_default();
    let stored = KeyStore::resolve(call.app.settings.key_store.as_deref(), text).await;
    let stored =
        stored.map_err(|error| Error::busy(format!("failed to load the cluster's CA key: {error}")))?;
    let key_pem = stored.as_ref().map_or(text, openstack_client::Secret::expose);
    CertificateAuthority::from_pem(&found.certificate, key_pem).map_err(Error::internal)
}

/// The error for a cluster that was created by a member without an encryption key.
pub(crate) fn no_ca_error() -> Error {
    Error::missing(
        "the cluster has no CA: it was created by a member without an encryption key; rotate its \
         certificates to get one",
    )
}
