//! The web console under `/console`: static files, the calls that log a browser in and out, the actions
//! that it may offer, and the summaries that would otherwise cost it a request per cluster.
//!
//! The console is a client of the REST API like any other. It keeps its token in the tab's session storage
//! and sends it as `X-Auth-Token`. No cookie is set or read, so another site cannot make a request in the
//! user's name, and members keep no sessions.
//!
//! The files in `assets/` are served as they are; there is no build step. `make lint` checks their JSDoc
//! types.

pub(crate) mod choices;
pub(crate) mod features;
pub(crate) mod files;
pub(crate) mod fleet;
pub(crate) mod inspection;
pub(crate) mod labels;
pub(crate) mod outlines;
pub(crate) mod session;

use crate::{error::Error, rest::call::Call};

/// The login route, which has a rate limit of its own.
pub(crate) const LOGIN_PATH: &str = "/console/login";

/// Fails with 404 if the console is turned off.
fn require_enabled(call: &Call<'_>) -> Result<(), Error> {
    if call.app.settings.console { Ok(()) } else { Err(Error::path()) }
}
