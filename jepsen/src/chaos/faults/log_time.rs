//! Observes log time as a client can: an idempotency key lasts 24 hours of it, so a jump makes a retry create
//! a second object.

use super::run::{FaultRun, UNRECORDED};
use crate::{
    Error,
    rest::{Request, baymodel},
};

/// An acknowledged create that can be repeated.
pub(super) struct KeyProbe {
    request: Request,
    uuid: String,
}

impl KeyProbe {
    pub(super) async fn create(run: &mut FaultRun) -> Result<Self, Error> {
        let key = run.harness.rng.key();
        let request = baymodel::create(&format!("{UNRECORDED}{key}"), 0, key);
        Ok(Self { uuid: run.harness.api_client.create(&request).await?, request })
    }

    /// Repeats the create through every member. `event` is what happened since.
    pub(super) async fn check(&self, run: &mut FaultRun, event: &str) -> Result<(), Error> {
        for _ in run.harness.cluster.names() {
            if run.harness.api_client.create(&self.request).await? != self.uuid {
                run.summary.finding(format!(
                    "duplicated: a retry with the same idempotency key created a second object after {event}"
                ));
                break;
            }
        }
        Ok(())
    }
}
