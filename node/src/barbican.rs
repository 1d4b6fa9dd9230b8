//! The keys for secrets in Barbican, where no disk of a member shall hold them.
//!
//! What is stored in Barbican never changes. So any number of secrets there bear the one name that `secrets.barbican` says, and the newest goes
//! first: to store a further key is to put it before the others. A member asks with its credentials of `[keystone]`. It does not start without
//! the keys; once it runs it keeps those it has, whatever becomes of Barbican, and takes others as they appear.

use std::{sync::Arc, time::Duration};

use openstack::{KeyStore, Session, barbican};
use secrets::{Keeper, Secret};
use tokio::time::{Instant, sleep};

use crate::{
    Error,
    config::{self, Config},
    identity,
};

/// How long a member that starts waits for a cloud that does not answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long it rests before it asks again.
const PAUSE: Duration = Duration::from_secs(2);

/// Where the keys of bays' authorities are kept, if that is Barbican.
///
/// # Errors
/// Authorities of the cloud that cannot be read.
pub(crate) fn key_store(config: &Config) -> Result<Option<Arc<KeyStore>>, Error> {
    let Some(keystone) = config.keystone.as_ref().filter(|_| config.secrets.certificates_in_barbican) else { return Ok(None) };
    Ok(Some(Arc::new(KeyStore::new(identity::session(keystone)?))))
}

/// The secrets of one name, each with keys in it.
#[derive(Debug)]
pub(crate) struct Shelf {
    session: Session,
    name: String,
}

/// Why there are no keys, and what is to be done.
#[derive(Debug, thiserror::Error)]
#[error("{found}; {cure}")]
pub(crate) struct Trouble {
    /// What was found.
    pub(crate) found: String,
    /// How it is mended.
    pub(crate) cure: &'static str,
    /// Whether it may pass by itself.
    passing: bool,
}

impl Trouble {
    const fn lasting(found: String, cure: &'static str) -> Self {
        Self { found, cure, passing: false }
    }
}

impl From<openstack::Error> for Trouble {
    fn from(error: openstack::Error) -> Self {
        let cure = match &error {
            openstack::Error::Credentials(_) => {
                "correct the user, its password and its project (or the application credential) in [keystone]"
            }
            openstack::Error::NoEndpoint { .. } => {
                "add Barbican to the catalog (openstack endpoint create), or correct keystone.region_name or keystone.interface"
            }
            openstack::Error::Refused { status: 403, .. } => {
                "give the user in [keystone] the role member in its project, or creator where Barbican knows only that"
            }
            openstack::Error::Refused { status: 406, .. } => {
                "what is stored there is no text: remove it, and store the file with `jeroboam secrets store FILE`"
            }
            _ => "see that Keystone and Barbican answer and are reached from here",
        };
        // Whoever repeats a wrong password is locked out.
        let passing = error.passing() && !matches!(error, openstack::Error::Credentials(_));
        Self { found: error.to_string(), cure, passing }
    }
}

impl Shelf {
    /// `None` where the configuration names none.
    ///
    /// # Errors
    /// Authorities of the cloud that cannot be read.
    pub(crate) fn of(config: &Config) -> Result<Option<Self>, Error> {
        let (Some(name), Some(keystone)) = (&config.secrets.barbican, &config.keystone) else { return Ok(None) };
        Ok(Some(Self { session: identity::session(keystone)?, name: name.clone() }))
    }

    /// The keys for a member that starts. A cloud that does not answer is asked again for a while.
    ///
    /// # Errors
    /// There are none to be had; it says what to do.
    pub(crate) async fn wait(&self) -> Result<Keeper, Error> {
        let until = Instant::now() + PATIENCE;
        loop {
            match self.keys().await {
                Ok(keeper) => {
                    tracing::info!(keys = keeper.names().join(" "), "secrets are sealed");
                    return Ok(keeper);
                }
                Err(trouble) if !trouble.passing => return Err(config::Error(format!("secrets.barbican: {trouble}")).into()),
                Err(trouble) if Instant::now() >= until => return Err(Error::Keys(format!("secrets.barbican: {trouble}"))),
                Err(trouble) => tracing::warn!(%trouble, "the keys for secrets cannot be had yet; asking again"),
            }
            sleep(PAUSE).await;
        }
    }

    /// The keys that are there now.
    ///
    /// # Errors
    /// None, something else besides, or no answer.
    pub(crate) async fn keys(&self) -> Result<Keeper, Trouble> {
        let ids = self.ids().await?;
        self.read(&ids).await
    }

    /// Stores the text of keys, before those that are there; once only, however often it is done. Gives these keys.
    ///
    /// # Errors
    /// A text that is none, or an answer that is no.
    pub(crate) async fn store(&self, text: &Secret) -> Result<Keeper, Trouble> {
        let text = text.text().unwrap_or_default().trim();
        let keeper = Keeper::read(text).map_err(|error| Trouble::lasting(error.to_string(), "nothing was stored"))?;
        let ids = self.ids().await?;
        let there = self.text(&ids).await?;
        if !there.text().unwrap_or_default().contains(text) {
            barbican::store(&self.session, &self.name, barbican::Kind::Opaque, &openstack::Secret::new(text)).await?;
        }
        Ok(keeper)
    }

    async fn ids(&self) -> Result<Vec<String>, Trouble> {
        Ok(barbican::named(&self.session, &self.name).await?)
    }

    async fn read(&self, ids: &[String]) -> Result<Keeper, Trouble> {
        let text = self.text(ids).await?;
        if text.bytes().is_empty() {
            let found = format!("Barbican shows no secret called {} to the user in [keystone]", self.name);
            return Err(Trouble::lasting(found, "`jeroboam secrets store` makes one, or stores the keys of a file"));
        }
        Keeper::read(text.text().unwrap_or_default()).map_err(|error| {
            let found = format!("in the secrets called {} in Barbican: {error}", self.name);
            Trouble::lasting(found, "remove the secret that holds something else")
        })
    }

    /// What these hold. One that was removed a moment ago holds nothing.
    async fn text(&self, ids: &[String]) -> Result<Secret, Trouble> {
        let mut held = Vec::new();
        for id in ids {
            held.extend(barbican::payload(&self.session, id).await?);
        }
        let texts: Vec<&str> = held.iter().map(openstack::Secret::expose).collect();
        Ok(Secret::from(texts.join("\n")))
    }
}

/// Looks at the keys for a member that runs.
#[derive(Debug)]
pub(crate) struct Watch {
    shelf: Shelf,
    keeper: Keeper,
    every: Duration,
}

impl Watch {
    /// Keeps the keys of `keeper`, and so those of all its clones, as they are on the shelf.
    pub(crate) const fn new(shelf: Shelf, keeper: Keeper, every: Duration) -> Self {
        Self { shelf, keeper, every }
    }

    /// Cancel safe.
    pub(crate) async fn run(self) {
        let (mut seen, mut well) = (Vec::new(), true);
        loop {
            let looked = self.look(&mut seen).await;
            // Said once, however long it lasts.
            if let (Err(trouble), true) = (&looked, well) {
                tracing::warn!(%trouble, "the keys in Barbican cannot be looked at; those that this member has stay in use");
            }
            well = looked.is_ok();
            sleep(self.every).await;
        }
    }

    /// Takes the keys anew if there are other secrets than `seen`.
    async fn look(&self, seen: &mut Vec<String>) -> Result<(), Trouble> {
        let ids = self.shelf.ids().await?;
        if ids == *seen {
            return Ok(());
        }
        let new = self.shelf.read(&ids).await?;
        if new.names() != self.keeper.names() {
            self.keeper.replace(&new);
            tracing::info!(keys = new.names().join(" "), "other keys are in Barbican, and in use from now on");
        }
        *seen = ids;
        Ok(())
    }
}
