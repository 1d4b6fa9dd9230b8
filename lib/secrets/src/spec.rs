//! Encrypts and decrypts the confidential parts of containers and workloads; see
//! [`model::cluster_secrets::envelope`].

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use model::{
    View,
    cluster_secrets::{
        self, Encrypted,
        envelope::{Confidential, Envelope, HasSpec, Plaintext},
    },
    id::ClusterId,
};
use prost::Message as _;

use crate::{
    DataKey, Keyring, Secret,
    cipher::{Cipher, KEY_LEN, random},
};

/// The reason why a spec cannot be encrypted or decrypted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// This member has no keyring.
    #[error("this member has no encryption key for secrets; the operator must set secrets.key_file")]
    NoKey,
    /// The state cannot be read.
    #[error(transparent)]
    State(#[from] model::Fault),
    /// This member's keys do not fit, or the ciphertext is corrupt.
    #[error(transparent)]
    Cipher(#[from] crate::Error),
}

/// Returns a cluster's data key, both plain and wrapped. Generates one if the cluster has none yet.
///
/// # Errors
/// Fails if this member lacks the right key.
pub fn data_key(
    view: &(impl View + ?Sized),
    keyring: Option<&Keyring>,
    cluster: ClusterId,
) -> Result<(DataKey, cluster_secrets::DataKey), Error> {
    let keyring = keyring.ok_or(Error::NoKey)?;
    if let Some(stored) = cluster_secrets::query::of(view, cluster)? {
        return Ok((keyring.cluster_key(cluster, &stored.data_key)?, stored.data_key));
    }
    let (key, wrapped) =
        keyring.new_data_key(&cluster_secrets::query::wrapped_by(view)?, *cluster.bytes())?;
    Ok((key, cluster_secrets::DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } }))
}

/// Moves the confidential parts of the spec of the object with the ID `object` into a new envelope.
///
/// # Errors
/// Fails if the cryptographic library does.
pub fn encrypt(data_key: &DataKey, object: &[u8], spec: &mut impl Confidential) -> Result<(), Error> {
    let key = Secret::new(random::<KEY_LEN>()?.to_vec());
    let field = format!("spec.{}", URL_SAFE_NO_PAD.encode(random::<12>()?));
    let mut plaintext = Plaintext::default();
    spec.swap(&mut plaintext);
    let plaintext = Secret::new(plaintext.encode_to_vec());
    let contents = Encrypted { bytes: Cipher::new(key.bytes())?.encrypt(object, &plaintext)? };
    let key = Encrypted { bytes: data_key.encrypt(&field, &key)? };
    *spec.envelope() = Some(Envelope { key, field, contents });
    Ok(())
}

/// Returns a record with plain text in place of its envelope. It must come from `view`, because a new data
/// key changes envelopes.
///
/// # Errors
/// Fails if it has an envelope, and this member lacks the key or the envelope is corrupt.
pub fn decrypt<R: HasSpec>(
    view: &(impl View + ?Sized),
    keyring: Option<&Keyring>,
    mut record: R,
) -> Result<R, Error> {
    let Some(envelope) = record.spec().envelope().take() else { return Ok(record) };
    let (cluster, ..) = record.place();
    let stored = cluster_secrets::query::of(view, cluster)?.ok_or(crate::Error::Damaged)?;
    let data_key = keyring.ok_or(Error::NoKey)?.cluster_key(cluster, &stored.data_key)?;
    let key = data_key.decrypt(&envelope.field, &envelope.key.bytes)?;
    let contents = Cipher::new(key.bytes())?.decrypt(&record.key(), &envelope.contents.bytes)?;
    let mut plaintext = Plaintext::decode(contents.bytes()).map_err(|_| crate::Error::Damaged)?;
    record.spec().swap(&mut plaintext);
    Ok(record)
}

#[cfg(test)]
mod tests {
    use model::{
        MemoryTables,
        cluster_secrets::ClusterSecrets,
        container::{Container, RegistryLogin},
        record,
    };

    use super::*;

    #[test]
    fn an_envelope_opens_only_for_its_object_and_with_the_key() {
        let keyring = Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap();
        let mut tables = MemoryTables::default();
        let mut plain = Container::default();
        plain.spec.environment.insert("NAME".to_owned(), "first secret".to_owned());
        plain.spec.registry =
            Some(RegistryLogin { username: "user".to_owned(), password: "second secret".to_owned() });
        let (key, stored_key) = data_key(&tables, Some(&keyring), plain.cluster).unwrap();
        record::put(&mut tables, &ClusterSecrets { data_key: stored_key, ..ClusterSecrets::default() })
            .unwrap();

        let mut stored = plain.clone();
        encrypt(&key, plain.id.bytes(), &mut stored.spec).unwrap();
        assert!(
            !String::from_utf8_lossy(&stored.encode_to_vec()).contains("secret")
                && !stored.spec.has_plaintext()
        );
        assert_eq!(decrypt(&tables, Some(&keyring), stored.clone()).unwrap(), plain);
        assert_eq!(decrypt(&tables, None, plain.clone()).unwrap(), plain);
        assert!(matches!(decrypt(&tables, None, stored.clone()), Err(Error::NoKey)));
        let moved = Container { id: "00000000-0000-0000-0000-000000000001".parse().unwrap(), ..stored };
        assert!(matches!(decrypt(&tables, Some(&keyring), moved), Err(Error::Cipher(crate::Error::Damaged))));
    }
}
