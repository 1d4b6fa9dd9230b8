//! Re-encrypts all secrets of a cluster under a new data key.

use model::{
    View,
    cluster_secrets::{self, Contents, DataKey, Encrypted},
    command::{Reencrypted, SecretsReseal},
    id::ClusterId,
};
use secrets::{Keyring, Secret, Wrapped};

/// Most ciphertext and field names in one 1 MiB entry. Fits 500 RSA-2048 private keys, or the keys of a full
/// cluster's envelopes.
const BYTES_MAX: usize = 950 << 10;

/// The reason re-encryption failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state cannot be read.
    #[error(transparent)]
    Unread(#[from] model::Fault),
    /// This member's keys cannot decrypt the secrets.
    #[error(transparent)]
    Closed(#[from] secrets::Error),
    /// The secrets do not fit into one entry.
    #[error("its secrets have more than {} KiB; delete some of its x509keypairs", BYTES_MAX >> 10)]
    Large,
}

/// The decrypted secrets of a cluster, zeroized on drop.
#[derive(Debug)]
pub struct DecryptedSecrets {
    cluster: ClusterId,
    revision: u64,
    wrapped_by: String,
    pub(crate) secrets: Vec<NamedSecret>,
}

/// One of a cluster's secrets.
#[derive(Debug)]
pub(crate) struct NamedSecret {
    pub(crate) field: String,
    pub(crate) value: Secret,
}

impl DecryptedSecrets {
    /// Decrypts a cluster's secrets; `None` if it has none.
    pub fn of(view: &dyn View, keyring: &Keyring, cluster: ClusterId) -> Result<Option<Self>, Error> {
        let Some(mut contents) = Contents::of(view, cluster)? else { return Ok(None) };
        let size: usize =
            contents.secrets().map(|(field, encrypted)| field.len() + encrypted.bytes.len()).sum();
        if size > BYTES_MAX {
            return Err(Error::Large);
        }
        let DataKey { wrapped_by: by, key: Encrypted { bytes } } = contents.cluster_secrets.data_key.clone();
        let key = keyring.data_key(*cluster.bytes(), &Wrapped { by, bytes })?;
        let mut secrets = Vec::new();
        for (field, encrypted) in contents.secrets() {
            let value = key.decrypt(&field, &encrypted.bytes)?;
            secrets.push(NamedSecret { field, value });
        }
        Ok(Some(Self {
            cluster,
            revision: contents.cluster_secrets.revision,
            wrapped_by: cluster_secrets::query::wrapped_by(view)?,
            secrets,
        }))
    }

    /// Encrypts the secrets under a new data key. Apply refuses the returned command if they have changed
    /// since they were read.
    pub fn encrypt(self, keyring: &Keyring) -> Result<SecretsReseal, Error> {
        let (key, wrapped) = keyring.new_data_key(&self.wrapped_by, *self.cluster.bytes())?;
        let mut secrets = Vec::new();
        for NamedSecret { field, value } in self.secrets {
            let bytes = key.encrypt(&field, &value)?;
            secrets.push(Reencrypted { field, encrypted: Encrypted { bytes } });
        }
        let data_key = DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } };
        Ok(SecretsReseal { cluster: self.cluster, expected_revision: self.revision, data_key, secrets })
    }
}
