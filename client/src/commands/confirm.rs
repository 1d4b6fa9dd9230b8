//! Questions before a step that may be a mistake. Only a terminal is asked, so that scripts run on.

use std::time::Duration;

use clap::Args;

use super::template::TEMPLATES;
use crate::{
    Error,
    api::{Api, Request, objects::Identity, printable},
    terminal,
};

/// The longest time that a lookup for a warning may delay a command, with all its attempts.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The option that skips a confirmation.
#[derive(Debug, Args)]
pub struct Consent {
    /// Do not ask for confirmation on a terminal
    #[arg(long, short)]
    pub(super) yes: bool,
}

impl Consent {
    /// Fails if the user at a terminal does not agree.
    pub fn ask(&self, question: &str) -> Result<(), Error> {
        if self.yes || !terminal::is_attended() || terminal::agrees(question)? {
            return Ok(());
        }
        Err(Error::Refused("cancelled; nothing was changed".to_owned()))
    }

    /// Warns if the collection has an object of this name, and asks whether to create another.
    pub(super) fn ask_if_used(&self, api: &Api, collection: &str, name: &str) -> Result<(), Error> {
        if warn_if_used(api, collection, name) { self.ask("Create another?") } else { Ok(()) }
    }
}

/// Warns and returns true if the collection has an object of this name. After a failed lookup, the name
/// counts as free.
pub(super) fn warn_if_used(api: &Api, collection: &str, name: &str) -> bool {
    let Ok(request) = Request::get(&[collection, name]) else { return false };
    let lookup = async { tokio::time::timeout(LOOKUP_TIMEOUT, api.fetch_async::<Identity>(&request)).await };
    let is_used = match api.block_on(lookup) {
        Ok(Ok(found)) => found.name == name,
        // Several objects have the name.
        Ok(Err(Error::Refused(message))) => message.ends_with("(HTTP 409)"),
        _ => false,
    };
    if is_used {
        let noun = if collection == TEMPLATES { "template" } else { collection.trim_end_matches('s') };
        note!(
            "jeroboam: warning: a {noun} named {} already exists; commands need the UUID to tell them apart",
            printable(name)
        );
    }
    is_used
}
