//! Inspects what runs in one cluster, for its console page and for the finding `workloads-failing`.
//!
//! An inspection lists every pod, so all callers share the last one, and only one runs at a time. A
//! poll never waits for one: it takes the last verdict, and starts the next inspection beside itself.

use std::{sync::Arc, time::Duration};

use drivers_core::{Engine, Error, limit};
use model::{cluster::finding::Code, peer::inspection::Inspection};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, timeout},
};

use super::observe;

/// The age up to which a user gets the last inspection.
const FRESH: Duration = Duration::from_secs(10);
/// Drivers have their own limits, but a worker does not rely on them.
const TIME_LIMIT: Duration = limit::LOOK.saturating_add(Duration::from_secs(1));
/// While there is a finding, the checks are this many times as frequent, so that it ends soon after its cause.
const URGENCY: u32 = 5;
/// The most workloads that the finding names.
const MAX_NAMED: usize = 3;

/// The inspections of one cluster under one epoch.
#[derive(Debug)]
pub(crate) struct Inspector {
    created: Instant,
    /// Held during an inspection.
    turn: Mutex<()>,
    last: watch::Sender<Option<Attempt>>,
}

#[derive(Clone, Debug)]
struct Attempt {
    ended: Instant,
    /// `None` if the engine has nothing to inspect.
    result: Result<Option<Arc<Inspection>>, Error>,
    verdict: Verdict,
}

/// What the inspections say about the cluster's workloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing yet, so the recorded finding stays.
    Pending,
    Well,
    /// The text of a finding.
    Finding(String),
}

impl Inspector {
    pub(crate) fn new() -> Self {
        Self { created: Instant::now(), turn: Mutex::new(()), last: watch::Sender::new(None) }
    }

    /// Returns a fresh inspection for a user, and whether it has changed the verdict.
    pub(crate) async fn inspect(
        &self,
        engine: &dyn Engine,
    ) -> Result<(Option<Arc<Inspection>>, bool), Error> {
        let before = self.verdict();
        let attempt = self.attempt(engine, FRESH).await;
        Ok((attempt.result?, attempt.verdict != before))
    }

    /// Makes an inspection, and returns whether a finding has begun, changed or ended.
    pub(crate) async fn refresh(&self, engine: &dyn Engine) -> bool {
        let before = self.verdict();
        let after = self.attempt(engine, Duration::ZERO).await.verdict;
        // Most first verdicts are this one, and it can wait for the next poll.
        before != after && (before, after) != (Verdict::Pending, Verdict::Well)
    }

    /// Returns the last attempt if it is younger than `max_age`, and otherwise makes one.
    async fn attempt(&self, engine: &dyn Engine, max_age: Duration) -> Attempt {
        let _turn = self.turn.lock().await;
        let attempt = match self.last_attempt() {
            Some(last) if last.ended.elapsed() < max_age => return last,
            last => Attempt::make(engine, last.as_ref()).await,
        };
        self.last.send_replace(Some(attempt.clone()));
        attempt
    }

    fn last_attempt(&self) -> Option<Attempt> {
        self.last.borrow().clone()
    }

    /// `first_delay` keeps a new owner from inspecting all its clusters at once.
    pub(crate) fn is_due(&self, interval: Duration, first_delay: Duration) -> bool {
        match &*self.last.borrow() {
            None => self.created.elapsed() >= first_delay,
            Some(Attempt { ended, result: Ok(_), verdict: Verdict::Well }) => ended.elapsed() >= interval,
            Some(Attempt { ended, .. }) => ended.elapsed() >= interval / URGENCY,
        }
    }

    pub(crate) fn verdict(&self) -> Verdict {
        self.last.borrow().as_ref().map_or(Verdict::Pending, |attempt| attempt.verdict.clone())
    }
}

impl Attempt {
    async fn make(engine: &dyn Engine, before: Option<&Self>) -> Self {
        let result = timeout(TIME_LIMIT, engine.inspect()).await;
        let result = result.unwrap_or_else(|_| Err(observe::timed_out(TIME_LIMIT)));
        let verdict = match (&result, before) {
            (Ok(Some(inspection)), _) if inspection.failing_count > 0 => {
                Verdict::Finding(describe(inspection))
            }
            (Ok(_), _) => Verdict::Well,
            (Err(error), Some(Self { result: Err(_), .. })) => {
                let cause = format!("the workloads could not be checked: {:.300}", error.to_string());
                Verdict::Finding(Code::WorkloadsUnchecked.text(&cause))
            }
            // One failure may be the network's.
            (Err(_), before) => before.map_or(Verdict::Pending, |before| before.verdict.clone()),
        };
        Self { ended: Instant::now(), result: result.map(|found| found.map(Arc::new)), verdict }
    }
}

/// Names the workloads without their causes, which change with every restart and would each cost a write.
fn describe(Inspection { failing, failing_count, .. }: &Inspection) -> String {
    let named = failing.iter().take(MAX_NAMED);
    let named =
        Vec::from_iter(named.map(|one| format!("{:.63} {:.63}/{:.253}", one.kind, one.namespace, one.name)));
    let more = match failing_count.saturating_sub(named.len() as u64) {
        0 => String::new(),
        rest => format!(" and {rest} more"),
    };
    let subject = if *failing_count == 1 { "workload fails" } else { "workloads fail" };
    Code::WorkloadsFailing.text(&format!("{failing_count} {subject}: {}{more}", named.join(", ")))
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, sync::Mutex};

    use drivers_core::ObservedEngine;
    use model::peer::inspection::FailingWorkload;
    use tokio::time::advance;

    use super::*;

    /// Gives each number of failing workloads once. `None` is an error.
    struct Scripted(Mutex<VecDeque<Option<u64>>>);

    #[async_trait::async_trait]
    impl Engine for Scripted {
        async fn look(&self) -> Result<ObservedEngine, Error> {
            Ok(ObservedEngine::default())
        }

        async fn inspect(&self) -> Result<Option<Inspection>, Error> {
            let next = self.0.lock().unwrap().pop_front().expect("an inspection that is not due");
            let failing_count = next.ok_or_else(|| Error::Broken("down".to_owned()))?;
            let failing = vec![FailingWorkload::default(); usize::from(failing_count > 0)];
            Ok(Some(Inspection { failing, failing_count, ..Inspection::default() }))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn inspections_are_shared_and_only_a_second_error_is_a_finding() {
        let engine = Scripted(Mutex::new([Some(0), Some(2), None, None, Some(0)].into()));
        let inspector = Inspector::new();
        for (seconds, expected) in [
            (100, "Pending"),
            (100, "Well"),
            (299, "Well"),
            (1, "2 workloads fail"),
            (60, "2 workloads fail"),
            (60, "could not be checked"),
            (60, "Well"),
        ] {
            advance(Duration::from_secs(seconds)).await;
            if inspector.is_due(Duration::from_secs(300), Duration::from_secs(200)) {
                inspector.refresh(&engine).await;
            }
            let verdict = inspector.verdict();
            assert!(format!("{verdict:?}").contains(expected), "{verdict:?} instead of {expected}");
        }
        assert_eq!(inspector.inspect(&engine).await, Ok((Some(Arc::default()), false)));
    }
}
