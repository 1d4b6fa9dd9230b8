//! Stores private keys in Barbican, one secret per key.
//!
//! The caller keeps a *reference*, `barbican:` plus the secret's ID, instead of the key. All secrets of a
//! cluster share one name, so they can be found even if a reference was never recorded.

use crate::{
    barbican::{self, Kind},
    credentials::Secret,
    error::Error,
    session::{Session, Target},
};

const SCHEME: &str = "barbican:";

/// A store of private keys in Barbican.
#[derive(Debug)]
pub struct KeyStore {
    session: Session,
}

impl KeyStore {
    /// Creates a store in the session's project.
    pub fn new(session: Session) -> Self {
        Self { session }
    }

    /// Whether a text is a reference rather than a key.
    pub fn is_reference(text: &str) -> bool {
        text.starts_with(SCHEME)
    }

    /// Stores a PEM key as a new secret and returns its reference.
    ///
    /// # Errors
    /// Fails if the request to Barbican fails.
    pub async fn deposit(&self, name: &str, key: &str) -> Result<String, Error> {
        Ok(reference(&barbican::store(&self.session, name, Kind::PrivateKey, &Secret::new(key)).await?))
    }

    /// Returns references to all secrets with this name.
    ///
    /// # Errors
    /// Fails if the request to Barbican fails.
    pub async fn references(&self, name: &str) -> Result<Vec<String>, Error> {
        Ok(barbican::named(&self.session, name).await?.iter().map(|id| reference(id)).collect())
    }

    /// Deletes a key. Succeeds if it is already gone.
    ///
    /// # Errors
    /// Fails if the request to Barbican fails.
    pub async fn remove(&self, reference: &str) -> Result<(), Error> {
        barbican::remove(&self.session, reference.trim_start_matches(SCHEME)).await.map(drop)
    }

    /// Returns the key that `text` refers to; `None` if `text` is not a reference.
    ///
    /// # Errors
    /// Fails if no store is configured, the secret does not exist (404), or the request fails.
    pub async fn resolve(store: Option<&Self>, text: &str) -> Result<Option<Secret>, Error> {
        let Some(id) = text.strip_prefix(SCHEME) else { return Ok(None) };
        let unknown = || {
            Error::Settings(
                "its key is in Barbican: set secrets.certificate_store = \"barbican\" on all members"
                    .to_owned(),
            )
        };
        let gone = || Error::Refused {
            service: Target::BARBICAN.name.to_owned(),
            status: 404,
            message: format!("secret {id} not found"),
        };
        let store = store.ok_or_else(unknown)?;
        let key = barbican::payload(&store.session, id).await?.ok_or_else(gone)?;
        Ok(Some(key))
    }
}

fn reference(id: &str) -> String {
    format!("{SCHEME}{id}")
}
