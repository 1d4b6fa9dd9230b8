//! Sends creates at a fixed rate.
//!
//! The load is open-loop: slow or dead members do not slow the arrivals, so an outage is measured as users
//! would see it. Each create has a unique name and one idempotency key for all attempts. A run that measures
//! nothing can ask for backpressure instead.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep},
};

use super::load::{Load, Stop};
use crate::{
    RandomSource,
    history::{Draft, Kind, Recorder, Value, Verb},
    rest::{Answer, ApiClient, baymodel},
};

/// More than this in flight and the harness is the bottleneck.
const MOST_IN_FLIGHT: usize = 4096;

/// The stream of creates.
#[derive(Clone, Debug)]
pub struct Creates {
    api_client: ApiClient,
    recorder: Arc<Recorder>,
    skipped: Arc<AtomicU64>,
    in_flight: Arc<AtomicU64>,
    acknowledged: Arc<AtomicU64>,
    backpressure: Option<usize>,
}

impl Creates {
    /// Creates the workload without starting it.
    pub fn new(api_client: ApiClient, recorder: Arc<Recorder>) -> Self {
        Self {
            api_client,
            recorder,
            skipped: Arc::default(),
            in_flight: Arc::default(),
            acknowledged: Arc::default(),
            backpressure: None,
        }
    }

    /// Leaves out the arrivals that find this many creates in flight. Otherwise a machine that cannot carry
    /// the rate ends up serving only attempts that have timed out, and never recovers.
    #[must_use]
    pub fn with_backpressure(self, backpressure: Option<usize>) -> Self {
        Self { backpressure, ..self }
    }

    /// Returns the number of creates that have succeeded.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Waits, a second at most, until a request is in flight: a fault between two requests tests little.
    pub async fn until_busy(&self) {
        for _ in 0..5000 {
            if self.in_flight.load(Ordering::Relaxed) > 0 {
                return;
            }
            sleep(Duration::from_micros(200)).await;
        }
    }

    /// Arrivals that were left out because too many were in flight: a harness fault.
    pub fn skipped(&self) -> u64 {
        self.skipped.load(Ordering::Relaxed)
    }

    /// Adds `rate` creates per second, named `<prefix>-<n>`, to a load. Every second create uses a short time
    /// limit per attempt.
    pub fn run(&self, load: &mut Load, prefix: &str, rate: u64, rng: RandomSource) {
        load.add(self.clone().arrive(prefix.to_owned(), rate, rng, load.stop_signal()));
    }

    /// Adds a client that waits for each response and then pauses, so that requests cannot pile up in a long
    /// outage.
    pub fn run_serially(self, load: &mut Load, prefix: String, pause: Duration, mut rng: RandomSource) {
        let stop = load.stop_signal();
        load.add(async move {
            for number in (1..).take_while(|_| !stop.is_cancelled()) {
                self.clone().one(format!("{prefix}-{number}"), number, rng.key(), false).await;
                sleep(pause).await;
            }
        });
    }

    async fn arrive(self, prefix: String, rate: u64, mut rng: RandomSource, stop: Stop) {
        let mut tick = interval(Duration::from_nanos(1_000_000_000 / rate.max(1)));
        tick.set_missed_tick_behavior(MissedTickBehavior::Burst);
        let mut running = JoinSet::new();
        let mut number = 0_u64;
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                _ = tick.tick() => {}
                Some(_) = running.join_next(), if !running.is_empty() => continue,
            }
            if self.backpressure.is_some_and(|limit| running.len() >= limit) {
                continue;
            }
            number += 1;
            if running.len() >= MOST_IN_FLIGHT {
                self.skipped.fetch_add(1, Ordering::Relaxed);
                continue;
            }
            let name = format!("{prefix}-{number}");
            let hasty = number.is_multiple_of(2);
            running.spawn(self.clone().one(name, number, rng.key(), hasty));
        }
        while running.join_next().await.is_some() {}
    }

    async fn one(self, name: String, number: u64, key: String, hasty: bool) {
        let api_client = if hasty {
            self.api_client.with_attempt(self.api_client.attempt / 4)
        } else {
            self.api_client.clone()
        };
        let request = baymodel::create(&name, number, key);
        let begin = invoke(&self.recorder, &name);
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        let answer = api_client.send(&request).await;
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
        self.acknowledged.fetch_add(matches!(answer, Answer::Done(_)).into(), Ordering::Relaxed);
        self.recorder.record(completed(begin, answer));
    }
}

/// Records the beginning of a create by a new process, and returns that event.
pub fn invoke(recorder: &Recorder, name: &str) -> Draft {
    let begin = Draft::new(Kind::Invoke, recorder.process(), Verb::Create, Value::Text(name.into()));
    recorder.record(begin.clone());
    begin
}

/// Builds the completion event of a create: acknowledged with a uuid, refused, or unknown.
pub fn completed(begin: Draft, answer: Answer) -> Draft {
    match answer {
        Answer::Done(reply) => {
            let uuid = baymodel::uuid(&reply).unwrap_or_default();
            Draft {
                kind: Kind::Ok,
                value: Value::Text(uuid.into()),
                member: Some(reply.member),
                revision: reply.revision,
                served: reply.index,
                ..begin
            }
        }
        Answer::Refused(reply) => Draft {
            kind: Kind::Fail,
            error: Some(format!("{} {}", reply.status, reply.body).into()),
            member: Some(reply.member),
            ..begin
        },
        Answer::Unknown(why) => Draft { kind: Kind::Info, error: Some(why.into()), ..begin },
    }
}
