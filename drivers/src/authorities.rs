//! The authorities of a cluster as drivers are given them: sealed, until one is opened for a call.
//!
//! What a provisioner makes may trust them. Then machines are given certificates of them, masters their keys, and whoever speaks to the engine
//! shows a certificate of the one for [`Purpose::Cluster`]. What is opened wipes its key when it is dropped.
//!
//! While a rotation works there are two of each: those in use, and those to come. The certificates of both are trusted until it has ended. Those in
//! use sign until the provisioner has done its part, because so long the endpoint honours them ([`provision`](crate::provision)); from then on
//! those sign that it has brought.

use std::{fmt, sync::Arc, time::Duration};

use certificates::{Authority, Client};
use model::safe::{self, Purpose, Safe};
use openstack::{KeyStore, Secret};
use secrets::{Keeper, Wrapped};

use crate::{
    access::{Access, Identity},
    error::Error,
};

/// What the owner of a cluster is called by its engine.
const NAME: &str = "jeroboam";

/// The group it belongs to there. Kubernetes gives this one all rights before anybody has made roles; a Docker Engine asks for none.
const ADMINISTRATORS: &str = "system:masters";

/// See the module. `Debug` shows nothing of them.
#[derive(Clone, Default)]
pub struct Authorities {
    safe: Option<Arc<Safe>>,
    keeper: Option<Keeper>,
    store: Option<Arc<KeyStore>>,
    brought: bool,
}

impl Authorities {
    /// Those in a cluster's safe, if it has one, with the key that opens them, if this member has it. `brought`: a rotation has done its part
    /// outside, and only its end is still to be recorded.
    pub fn new(safe: Option<Safe>, keeper: Option<Keeper>, brought: bool) -> Self {
        Self { safe: safe.map(Arc::new), keeper, store: None, brought }
    }

    /// With the store that has the keys of which the safe has references only.
    #[must_use]
    pub fn kept_in(self, store: Option<Arc<KeyStore>>) -> Self {
        Self { store, ..self }
    }

    /// Those in use alone, whatever a rotation would bring.
    #[must_use]
    pub fn in_use(&self) -> Self {
        let safe = self.safe.as_deref().map(|safe| Arc::new(Safe { coming: Vec::new(), ..safe.clone() }));
        Self { safe, brought: false, ..self.clone() }
    }

    /// What is to be trusted now: one or two certificates, PEM.
    pub fn trusted(&self, purpose: Purpose) -> String {
        let all = self.safe.iter().flat_map(|safe| safe.authorities.iter().chain(&safe.coming));
        let certificates = all.filter(|authority| authority.purpose() == purpose).map(|authority| authority.certificate.as_str());
        certificates.collect::<Vec<_>>().join("\n")
    }

    /// Opens the one that signs now.
    ///
    /// # Errors
    /// [`Error::Refused`], in words for an operator: the cluster has none, or this member cannot open it. Or Barbican does not answer.
    pub async fn open(&self, purpose: Purpose) -> Result<Authority, Error> {
        let brought = if self.brought { self.coming(purpose).await? } else { None };
        match brought {
            Some(brought) => Ok(brought),
            None => self.opened(|safe| &safe.authorities, purpose).await?.ok_or_else(none),
        }
    }

    /// Opens the one that a rotation brings, if there is a rotation.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn coming(&self, purpose: Purpose) -> Result<Option<Authority>, Error> {
        self.opened(|safe| &safe.coming, purpose).await
    }

    async fn opened(&self, among: fn(&Safe) -> &Vec<safe::Authority>, purpose: Purpose) -> Result<Option<Authority>, Error> {
        let safe = self.safe.as_deref().ok_or_else(none)?;
        let Some(found) = among(safe).iter().find(|authority| authority.purpose() == purpose) else { return Ok(None) };
        let keeper = self.keeper.as_ref().ok_or_else(|| {
            let words =
                "this member has no key to open the authority of the cluster with: its operator has to name it, in secrets.key_file";
            Error::Refused(words.to_owned())
        })?;
        let closed = |error: &dyn fmt::Display| Error::Refused(format!("the authority of the cluster cannot be opened: {error}"));
        let wrapped = Wrapped { by: safe.data_key.wrapped_by.clone(), bytes: safe.data_key.key.bytes.clone() };
        let data_key = keeper.data_key(*safe.cluster.bytes(), &wrapped).map_err(|error| closed(&error))?;
        let key = data_key.open(&purpose.field(), &found.key.bytes).map_err(|error| closed(&error))?;
        let text = key.text().unwrap_or_default();
        let stored = KeyStore::resolve(self.store.as_deref(), text).await;
        let stored = stored.map_err(|error| Error::of_cloud("the authority of the cluster cannot be opened", &error))?;
        Authority::from_pem(&found.certificate, stored.as_ref().map_or(text, Secret::expose)).map(Some).map_err(|error| closed(&error))
    }

    /// What the cluster's engine is shown by its owner: a certificate that it has just signed itself, good for so long. `now_ms`: wall clock.
    ///
    /// # Errors
    /// As [`Self::open`], or the authority has expired.
    pub async fn access(&self, now_ms: u64, valid: Duration) -> Result<Access, Error> {
        let client = Client { name: NAME.to_owned(), organization: ADMINISTRATORS.to_owned(), now_ms, valid };
        let issued = self.open(Purpose::Cluster).await?.admit(&client);
        let issued = issued.map_err(|error| Error::Refused(format!("{error}; rotate the cluster's certificates")))?;
        let identity = Identity::Certificate { certificate: issued.certificate_pem, key: issued.key.pem().to_owned() };
        Ok(Access { authority: Some(self.trusted(Purpose::Cluster)), identity })
    }
}

fn none() -> Error {
    let words = "the cluster has no authority: it was made by a member without a key for secrets; rotate its certificates to get one";
    Error::Refused(words.to_owned())
}

/// Whether they are the same and sign alike; who opens them does not matter.
impl PartialEq for Authorities {
    fn eq(&self, other: &Self) -> bool {
        self.safe == other.safe && self.brought == other.brought
    }
}

impl fmt::Debug for Authorities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authorities(..)")
    }
}
