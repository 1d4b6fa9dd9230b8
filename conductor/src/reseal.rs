//! All secrets of a cluster in the open, on their way under a new data key.

use model::{
    View,
    command::{Resealed, SecretsReseal},
    id::ClusterId,
    safe::{self, Contents, DataKey, Sealed},
};
use secrets::{Keeper, Secret, Wrapped};

/// Sealed bytes in one entry, which has 1 MiB with the names of a thousand fields: 500 private keys of RSA 2048.
const BYTES_MAX: usize = 900 << 10;

/// Why the secrets of a cluster stay as they are.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state cannot be read.
    #[error(transparent)]
    Unread(#[from] model::Fault),
    /// This member's keys do not open them.
    #[error(transparent)]
    Closed(#[from] secrets::Error),
    /// They do not fit into one entry.
    #[error("its secrets have more than {} KiB; delete some of its x509keypairs", BYTES_MAX >> 10)]
    Large,
}

/// The secrets of a cluster at one moment; wiped when this is dropped.
#[derive(Debug)]
pub struct Opened {
    cluster: ClusterId,
    revision: u64,
    wrapped_by: String,
    /// Each with its field.
    pub(crate) secrets: Vec<(String, Secret)>,
}

impl Opened {
    /// Those of a cluster; `None`: it has none.
    pub fn of(view: &dyn View, keeper: &Keeper, cluster: ClusterId) -> Result<Option<Self>, Error> {
        let Some(mut contents) = Contents::of(view, cluster)? else { return Ok(None) };
        if contents.secrets().map(|(_, sealed)| sealed.bytes.len()).sum::<usize>() > BYTES_MAX {
            return Err(Error::Large);
        }
        let DataKey { wrapped_by: by, key: Sealed { bytes } } = contents.safe.data_key.clone();
        let key = keeper.data_key(*cluster.bytes(), &Wrapped { by, bytes })?;
        let secrets = contents.secrets().map(|(field, sealed)| key.open(&field, &sealed.bytes).map(|secret| (field, secret)));
        let secrets = secrets.collect::<Result<_, _>>()?;
        Ok(Some(Self { cluster, revision: contents.safe.revision, wrapped_by: safe::query::wrapped_by(view)?, secrets }))
    }

    /// The command that puts them, under a new data key, in the place of those that were read; refused if there are others by then.
    pub fn seal(self, keeper: &Keeper) -> Result<SecretsReseal, Error> {
        let (key, wrapped) = keeper.new_data_key(&self.wrapped_by, *self.cluster.bytes())?;
        let seal = |(field, secret): (String, Secret)| key.seal(&field, &secret).map(|bytes| Resealed { field, sealed: Sealed { bytes } });
        let secrets = self.secrets.into_iter().map(seal).collect::<Result<_, _>>()?;
        let data_key = DataKey { wrapped_by: wrapped.by, key: Sealed { bytes: wrapped.bytes } };
        Ok(SecretsReseal { cluster: self.cluster, expected_revision: self.revision, data_key, secrets })
    }
}
