//! Has running masters do an [errand](crate::records::errand), through the channel of a CA rotation. The nodes
//! of all releases have that channel, and no other.
//!
//! The owner opens the masters' tokens and annotates their Nodes. A master then polls the join route and runs
//! the script that it gets, which reports its own success. The script has no secret.

use drivers_boot as boot;
use drivers_core::{Error, limit, limit::with_timeout};
use model::peer::join::{JoinOutcome, JoinRequest, JoinResponse};

use crate::{
    base::{settings::Settings, text::summary},
    kubernetes::api::Api,
    records::{errand::Errand, state::State, token::Follower},
};

/// Returns the response to a master that owes this errand, and notes its report in `follower`.
pub(super) fn respond(errand: &Errand, request: &JoinRequest, follower: &mut Follower) -> JoinResponse {
    if request.succeeded == Some(false) {
        follower.errand_failure = Some(request.reason.trim().to_owned());
        return JoinOutcome::Noted.into();
    }
    let name = errand.name();
    if request.reason == name {
        follower.errand_done = Some(errand.begun_ms);
        follower.errand_failure = None;
        return JoinOutcome::Noted.into();
    }
    let steps = errand.steps.join("\n");
    // The exit skips the part of a rotation that would follow the script.
    let text = format!("{}\n{steps}\nrotation_request POLL {name}\nexit 0\n", boot::ERRAND);
    JoinResponse { text, ..JoinOutcome::Script.into() }
}

/// Notifies the masters that still owe the errand. Returns their names and failures, or `None` if it is done.
pub(crate) async fn follow(settings: &Settings, api: &Api<'_>, state: &State) -> Option<String> {
    let errand = state.head.errand.as_ref()?;
    let mut names = Vec::new();
    let mut descriptions = Vec::new();
    for follower in state.owing_errand() {
        let Some(name) = state.slots.get(&follower.node).map(|slot| slot.name()) else { continue };
        descriptions.push(match &follower.errand_failure {
            Some(failure) => format!("{name} ({failure:.200})"),
            None => name.clone(),
        });
        names.push(name);
    }
    if names.is_empty() {
        return None;
    }
    let owing = summary(descriptions.into_iter(), ", ");
    // The annotation stays the same, so a master is not sent to ask twice.
    let notify = super::notify(settings, api, names, errand.begun_ms);
    let notified: Result<(), Error> = with_timeout(limit::LOOK, "annotate the masters", notify).await;
    Some(match notified {
        Ok(()) => owing,
        Err(error) => format!("{owing}, which could not be notified ({:.200})", error.to_string()),
    })
}
