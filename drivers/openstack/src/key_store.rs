//! Private keys that are kept in Barbican, each a secret of its own.
//!
//! Whoever deposits a key keeps a *reference* in its place, `barbican:` and the secret's id. All secrets of a cluster have one name, by which they are
//! found whether or not a reference to them was ever written down.

use crate::{
    barbican::{self, Kind},
    credentials::Secret,
    error::Error,
    session::{Session, Target},
};

const SCHEME: &str = "barbican:";

/// See the module.
#[derive(Debug)]
pub struct KeyStore {
    session: Session,
}

impl KeyStore {
    /// In the project of this session.
    pub fn new(session: Session) -> Self {
        Self { session }
    }

    /// Whether a text stands in the place of a key.
    pub fn is_reference(text: &str) -> bool {
        text.starts_with(SCHEME)
    }

    /// Stores a key, PEM; its reference. Each call makes a secret.
    ///
    /// # Errors
    /// Barbican refuses, or does not say.
    pub async fn deposit(&self, name: &str, key: &str) -> Result<String, Error> {
        Ok(reference(&barbican::store(&self.session, name, Kind::PrivateKey, &Secret::new(key)).await?))
    }

    /// References to all that is kept under a name.
    ///
    /// # Errors
    /// Barbican does not say.
    pub async fn references(&self, name: &str) -> Result<Vec<String>, Error> {
        Ok(barbican::named(&self.session, name).await?.iter().map(|id| reference(id)).collect())
    }

    /// Removes a key; gone is success.
    ///
    /// # Errors
    /// Barbican refuses, or does not say.
    pub async fn remove(&self, reference: &str) -> Result<(), Error> {
        barbican::remove(&self.session, reference.trim_start_matches(SCHEME)).await.map(drop)
    }

    /// The key that a text refers to; `None`: the text is no reference, but the key itself.
    ///
    /// # Errors
    /// There is no store to ask, the secret is gone (404), or Barbican does not say.
    pub async fn resolve(store: Option<&Self>, text: &str) -> Result<Option<Secret>, Error> {
        let Some(id) = text.strip_prefix(SCHEME) else { return Ok(None) };
        let unknown = || Error::Settings("its key is in Barbican: set secrets.certificate_store = \"barbican\" on all members".to_owned());
        let gone =
            || Error::Refused { service: Target::BARBICAN.name.to_owned(), status: 404, message: format!("the secret {id} is gone") };
        barbican::payload(&store.ok_or_else(unknown)?.session, id).await?.ok_or_else(gone).map(Some)
    }
}

fn reference(id: &str) -> String {
    format!("{SCHEME}{id}")
}
