//! Paces the repeated calls of one attempt, renews its intent so that no call outlasts what the intent
//! declares, and records its progress.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error, Pending};
use model::{
    command::{Command, StepBegin},
    operation::Kind,
};
use tokio::time::{Instant, sleep};

use crate::{reconcile::next::RENEWED, shared::Shared};

/// An attempt that ends sooner reports no progress.
const FIRST_PROGRESS: Duration = Duration::from_secs(3);
/// The shortest time between two reports of progress. Each one that differs is a log entry and an event.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The most characters of a report.
const MAX_PROGRESS: usize = 500;

/// The clock of one attempt's intent.
pub(crate) struct Pacer<'a> {
    shared: &'a Shared,
    kind: Kind,
    /// Holds the last progress that was recorded.
    renewal: StepBegin,
    renew_at: Instant,
    progress_at: Instant,
}

impl<'a> Pacer<'a> {
    /// Starts after the intent of an operation of this kind was recorded. `renewal` is the command that
    /// renews it.
    pub(crate) fn new(shared: &'a Shared, kind: Kind, renewal: StepBegin) -> Self {
        Self {
            shared,
            kind,
            renewal,
            renew_at: Instant::now() + RENEWED,
            progress_at: Instant::now() + FIRST_PROGRESS,
        }
    }

    /// Follows each backend call that has returned. `again` is the delay before its repetition, if it has not
    /// finished.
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
        match self.shared.write(Command::StepBegin(self.renewal.clone())).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Error::Broken("failed to extend the step's time limit in the log".to_owned())),
        }
    }

    /// Records why the attempt is waiting, if a report is due.
    pub(crate) async fn report(&mut self, progress: &str) {
        if Instant::now() < self.progress_at {
            return;
        }
        self.progress_at = Instant::now() + PROGRESS_INTERVAL;
        let renewal = StepBegin {
            progress: Some(progress.chars().take(MAX_PROGRESS).collect()),
            ..self.renewal.clone()
        };
        if renewal == self.renewal {
            return;
        }
        // The step does not depend on this write. After a failure the next report repeats it.
        let written = self.shared.write(Command::StepBegin(renewal.clone())).await;
        if matches!(written, Ok(Ok(_))) {
            self.renewal = renewal;
        }
    }

    /// Lets the next report replace the last one at once, because that would mislead.
    pub(crate) fn outdate_report(&mut self) {
        if self.renewal.progress.is_some() {
            self.progress_at = Instant::now();
        }
    }

    /// Asks a provisioner that is still working for its progress and records it, if a report is due.
    pub(crate) async fn follow(&mut self, desired: &DesiredCluster) -> Pending {
        let began = Instant::now();
        if began < self.progress_at {
            return Pending::default();
        }
        let read = async { self.shared.registry.provisioner(desired)?.pending(desired, self.kind).await };
        let pending = read.await.unwrap_or_else(|error| {
            tracing::debug!(cluster = %desired.id, %error, "failed to read the progress");
            Pending::default()
        });
        if let Some(description) = &pending.description {
            self.report(description).await;
        }
        // A large cluster takes long to describe; spend at most a fifth of the time on it.
        self.progress_at = Instant::now() + PROGRESS_INTERVAL.max(began.elapsed().saturating_mul(4));
        pending
    }
}
