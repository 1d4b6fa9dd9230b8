//! Is what a template or a cluster names there, for whoever names it?
//!
//! Images, flavors, key pairs and networks live in the cloud. A request that names one which is not there is refused before anything is written,
//! instead of failing minutes later in the hands of an owner. The cloud is asked with the caller's own token: only so the answer is about what
//! the caller may use, and nobody learns of anything that he could not have asked for himself.
//!
//! # Invariants
//! * Nothing is changed out there: these are questions, and a request never acts.
//! * What was there is remembered for [`Settings::remembered`], under the token that asked; what was not there is never remembered, because
//!   people make it and come again.
//! * All questions of a request are asked at once, and none waits longer than [`Settings::wait`] or the request itself. No answer is a 503
//!   that says when to come again, never a yes and never a 500.
//! * Of requests that come together with one token and one question, the first asks and the others wait for what it finds.
//! * Keystone that cannot be asked is no outage for whose catalog is known: it holds for [`Settings::grace`] more.
//! * A change is asked about what it changes. A template may be renamed or hidden though its image is gone.
//! * What is remembered and who may ask at once are bounded; no token is kept, only its digest.
//!
//! A service that the caller's catalog does not name is not asked, nor is one that the configuration leaves out; without a cloud there is no
//! [`Lookups`] at all.

mod classic;
mod memory;
mod question;
mod wish;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use openstack::{Secret, Session, Target, Token, keystone};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, timeout_at},
};

pub(crate) use self::wish::{cluster, machines, template};
use self::{
    memory::Memory,
    question::{Fact, Question},
};
use crate::{call::Call, error::Error};

/// Requests that may ask at once.
const ASKING: usize = 32;

/// A service that is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// For key pairs and flavors.
    Nova,
    /// For images.
    Glance,
    /// For networks and subnets.
    Neutron,
}

impl std::str::FromStr for Service {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "nova" => Ok(Self::Nova),
            "glance" => Ok(Self::Glance),
            "neutron" => Ok(Self::Neutron),
            other => Err(format!("{other:?} is none of nova, glance and neutron")),
        }
    }
}

/// What is asked, and how patiently.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Who is asked. Default all.
    pub services: Vec<Service>,
    /// How long what was there is taken to be there. Default 30 s.
    pub remembered: Duration,
    /// How much longer a token's catalog holds while Keystone cannot be asked. Default 5 min.
    pub grace: Duration,
    /// How long a request waits for an answer. Default 5 s.
    pub wait: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        let services = vec![Service::Nova, Service::Glance, Service::Neutron];
        Self { services, remembered: Duration::from_secs(30), grace: Duration::from_secs(300), wait: Duration::from_secs(5) }
    }
}

/// See the module.
#[derive(Debug)]
pub struct Lookups {
    /// Our own, by which Keystone is asked for the catalogs of callers.
    own: Session,
    settings: Settings,
    memory: Memory,
    asking: Semaphore,
}

impl Lookups {
    /// Asks the cloud of this session, at the endpoints that count for it. Its identity must be allowed to validate the tokens of others.
    pub fn new(own: Session, settings: Settings) -> Self {
        Self { own, memory: Memory::new(settings.remembered), settings, asking: Semaphore::new(ASKING) }
    }

    /// What these questions come to, in their order.
    ///
    /// # Errors
    /// What is not there, or not for this caller, before what could not be found out (503).
    async fn ask(&self, call: &Call<'_>, questions: &[Question<'_>]) -> Result<Vec<Fact>, Error> {
        let token = &call.token;
        let known = || questions.iter().map(|question| self.known(token, question)).collect::<Vec<_>>();
        let mut facts = known();
        let Some((first, _)) = questions.iter().zip(&facts).find(|(_, fact)| fact.is_none()) else {
            return Ok(facts.into_iter().flatten().collect());
        };
        let until = call.deadline.min(Instant::now() + self.settings.wait);
        let flight = self.memory.flight(token, first);
        let leading = flight.try_lock();
        if leading.is_err() {
            // What the other one has not found by then is asked for in the time that is left.
            drop(timeout_at(until.min(Instant::now() + self.settings.wait / 2), flight.lock()).await);
            facts = known();
        }
        let _place = self.place(until).await?;
        let session = &self.own.host(token.clone(), self.described(token, until).await?).under(&call.id);
        let open = questions.iter().zip(&mut facts).filter(|(_, fact)| fact.is_none());
        let asked = open.map(|(question, fact)| async move {
            let found = question.ask(session, until).await?;
            self.memory.learn(token, question, &found);
            *fact = Some(found);
            Ok::<(), Error>(())
        });
        let refused = join_all(asked).await.into_iter().filter_map(Result::err);
        match refused.min_by_key(|error| error.status().is_server_error()) {
            Some(first) => Err(first),
            None => Ok(facts.into_iter().flatten().collect()),
        }
    }

    fn known(&self, token: &Secret, question: &Question<'_>) -> Option<Fact> {
        if self.settings.services.contains(&question.service()) { self.memory.fact(token, question) } else { Some(Fact::Unasked) }
    }

    async fn place(&self, until: Instant) -> Result<SemaphorePermit<'_>, Error> {
        let place = timeout_at(until, self.asking.acquire()).await;
        place.ok().and_then(Result::ok).ok_or_else(|| Error::busy("too many requests wait for the cloud"))
    }

    /// What a caller's token stands for, with the catalog that says where services are. What Keystone said of it before holds while Keystone cannot
    /// be asked, as it does for who the caller is.
    async fn described(&self, token: &Secret, until: Instant) -> Result<Arc<Token>, Error> {
        let before = self.memory.token(token);
        if let Some((at, known)) = &before
            && at.elapsed() < self.settings.remembered
        {
            return Ok(Arc::clone(known));
        }
        // Whatever Keystone does, there is time left for the others.
        let patience = until.min(Instant::now() + self.settings.wait / 2);
        let trouble = match timeout_at(patience, keystone::describe(&self.own, token.expose())).await {
            Ok(Ok(Some(described))) => {
                let described = Arc::new(worth_keeping(described));
                self.memory.meet(token, Arc::clone(&described));
                return Ok(described);
            }
            Ok(Ok(None)) => return Err(Error::unauthenticated("The token has ended meanwhile.")),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "Keystone is slow".to_owned(),
        };
        match before {
            Some((at, known)) if at.elapsed() < self.settings.remembered + self.settings.grace => Ok(known),
            _ => Err(Error::busy(trouble)),
        }
    }
}

/// What a token stands for, with as much of its catalog as is looked at here.
fn worth_keeping(mut token: Token) -> Token {
    let services = [Target::NOVA, Target::GLANCE, Target::NEUTRON];
    token.catalog.keep(&services.map(|service| service.kinds).concat());
    token
}
