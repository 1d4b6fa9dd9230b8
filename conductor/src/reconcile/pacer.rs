//! Paces the repeated calls of one attempt, and renews its intent so that no call outlasts what the intent declares.

use std::time::Duration;

use drivers::Error;
use model::command::Command;
use tokio::time::{Instant, sleep};

use crate::{reconcile::next::RENEWED, shared::Shared};

/// The clock of one attempt's intent.
pub(crate) struct Pacer<'a> {
    shared: &'a Shared,
    renewal: Command,
    renew_at: Instant,
}

impl<'a> Pacer<'a> {
    /// Starts after the intent was recorded. `renewal` is the command that renews it.
    pub(crate) fn new(shared: &'a Shared, renewal: Command) -> Self {
        Self { shared, renewal, renew_at: Instant::now() + RENEWED }
    }

    /// Follows each backend call that has returned. `again` is the delay before its repetition, if it has not finished.
    pub(crate) async fn called(&mut self, again: Option<Duration>) -> Result<(), Error> {
        model::fault_point!("step::call::after", Err(Error::Timeout("the answer was lost".to_owned())));
        match again {
            Some(again) => self.pause(again).await,
            None => Ok(()),
        }
    }

    /// Waits before the next call.
    pub(crate) async fn pause(&mut self, time: Duration) -> Result<(), Error> {
        sleep(time).await;
        self.renew().await
    }

    /// Renews the intent if that is due.
    pub(crate) async fn renew(&mut self) -> Result<(), Error> {
        if Instant::now() < self.renew_at {
            return Ok(());
        }
        self.renew_at = Instant::now() + RENEWED;
        match self.shared.write(self.renewal.clone()).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Error::Broken("failed to extend the step's time limit in the log".to_owned())),
        }
    }
}
