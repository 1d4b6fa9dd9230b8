//! Takes the samples for [`check::health`](crate::check::health): what a member lists when it reports
//! "healthy".

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::{sleep, timeout};

use super::Load;
use crate::{
    Clock,
    check::health::Sample,
    cluster::Console,
    lock,
    rest::{Endpoint, Roster, baymodel},
};

/// Each sample starts a process, so a shorter pause would slow the members down.
const PAUSE: Duration = Duration::from_millis(500);
/// A member that is paused or has no quorum must not keep the others from being sampled.
const TURN: Duration = Duration::from_secs(3);

/// The samples of one run.
#[derive(Clone, Debug)]
pub struct HealthSampler {
    console: Console,
    clock: Clock,
    samples: Arc<Mutex<Vec<Sample>>>,
}

impl HealthSampler {
    /// Creates a sampler without starting it.
    pub fn new(console: Console, clock: Clock) -> Self {
        Self { console, clock, samples: Arc::default() }
    }

    /// Adds a task that samples the members in turn.
    pub fn run(&self, load: &mut Load, roster: Roster) {
        let sampler = self.clone();
        let stop = load.stop_signal();
        load.add(async move {
            for turn in (0..).take_while(|_| !stop.is_cancelled()) {
                if let Some(member) = roster.at(turn) {
                    timeout(TURN, sampler.sample(&member)).await.unwrap_or(());
                }
                sleep(PAUSE).await;
            }
        });
    }

    /// Takes a sample if the member reports "healthy" and then serves a list.
    pub async fn sample(&self, member: &Endpoint) {
        let began = self.clock.now();
        if self.console.status(&member.name).await.health() == "healthy"
            && let Ok(list) = baymodel::list(member).await
        {
            let names = list.into_iter().map(|template| template.name).collect();
            let sample = Sample { member: member.name.to_string(), taken: began..self.clock.now(), names };
            lock(&self.samples).push(sample);
        }
    }

    /// Returns the samples so far.
    pub fn samples(&self) -> Vec<Sample> {
        lock(&self.samples).clone()
    }
}
