//! Creates a bay every few seconds whose creation hangs and times out after a minute, so that one is ready
//! when a cell needs it.

use std::{
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::BoxFuture;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    RandomSource,
    backend::Backend,
    lock,
    rest::{Answer, ApiClient, bay, baymodel},
};

/// Between two of them.
const EVERY: Duration = Duration::from_secs(3);

/// The maximum number of bays. No cell would use more.
const MOST: u64 = 600;

/// The age of a bay that is about to expire.
const NEARLY: Range<Duration> = Duration::from_millis(58_000)..Duration::from_millis(59_300);

/// The time until the first bay has expired, plus a margin.
pub(super) const LEAD: Duration = Duration::from_secs(75);

/// The longest that a create may stay in progress: its one-minute deadline, plus one minute to fail it.
const PROMISED: Duration = Duration::from_secs(120);

/// A bay that will time out, and the latest time at which it was accepted.
#[derive(Debug, Clone)]
pub(super) struct ExpiringBay {
    pub(super) bay: String,
    accepted: Instant,
}

impl ExpiringBay {
    /// Returns whether the bay must no longer be in progress.
    pub(super) fn is_overdue(&self) -> bool {
        self.accepted.elapsed() > PROMISED
    }
}

/// A supply of bays whose creation times out.
pub(super) struct ExpiringBays {
    /// The task that creates them, until it is started.
    maker: Option<BoxFuture<'static, ()>>,
    tasks: JoinSet<()>,
    made: Arc<Mutex<Vec<ExpiringBay>>>,
}

impl ExpiringBays {
    pub(super) fn new(
        api_client: ApiClient,
        backend: Arc<Backend>,
        model: &str,
        mut rng: RandomSource,
    ) -> Self {
        let made = Arc::new(Mutex::new(Vec::new()));
        let api_client = api_client.with_retry_limit(Duration::from_secs(30));
        let model = model.to_owned();
        let bays = Arc::clone(&made);
        let maker = async move {
            for number in 0..MOST {
                let name = format!("doomed-{number}-{}", rng.between(0, 1_000_000));
                if let Answer::Done(reply) =
                    api_client.send(&bay::create_within(&name, &model, 1, rng.key())).await
                {
                    let bay = baymodel::uuid(&reply).unwrap_or_default().to_owned();
                    backend.hold(&bay);
                    lock(&bays).push(ExpiringBay { bay, accepted: Instant::now() });
                }
                sleep(EVERY).await;
            }
        };
        Self { maker: Some(Box::pin(maker)), tasks: JoinSet::new(), made }
    }

    /// Starts creating bays. Further calls do nothing.
    pub(super) fn begin(&mut self) {
        if let Some(maker) = self.maker.take() {
            self.tasks.spawn(maker);
        }
    }

    /// Returns a bay that expires in about a second.
    pub(super) fn nearly_over(&self) -> Option<String> {
        let made = lock(&self.made);
        made.iter().find(|one| NEARLY.contains(&one.accepted.elapsed())).map(|one| one.bay.clone())
    }

    /// Returns the bays that must have expired by now.
    pub(super) fn overdue(&self) -> Vec<ExpiringBay> {
        let made = lock(&self.made);
        made.iter().filter(|one| one.accepted.elapsed() > LEAD).cloned().collect()
    }

    /// Stops creating bays.
    pub(super) fn end(&mut self) {
        self.tasks.abort_all();
    }
}
