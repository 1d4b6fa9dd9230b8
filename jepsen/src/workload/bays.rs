//! Creates bays and deletes most of them a moment later, whether or not they are complete.
//!
//! A delete that overtakes its create must leak nothing. The expected final state, derived from the last
//! acknowledged request, is kept by uuid.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::sleep;

use super::load::{Load, Stop};
use crate::{
    RandomSource,
    check::Finding,
    lock,
    rest::{Answer, ApiClient, Request, bay, bay::Bay, baymodel},
};

/// The expected final state of a bay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedState {
    /// The create was accepted, so the bay must be complete.
    There,
    /// The delete was accepted, so the bay must not exist.
    Gone,
    /// The last request has an unknown outcome, so either final state is valid.
    Open,
}

impl ExpectedState {
    /// Returns whether this final status is valid. `None` means that the object is not listed.
    #[must_use]
    pub fn allows(self, status: Option<&str>) -> bool {
        match self {
            Self::There => status == Some("CREATE_COMPLETE"),
            Self::Gone => status.is_none(),
            Self::Open => status.is_none_or(|status| status == "CREATE_COMPLETE"),
        }
    }
}

/// The clients.
#[derive(Clone, Debug)]
pub struct Bays {
    api_client: ApiClient,
    model: Arc<str>,
    expected_states: Arc<Mutex<BTreeMap<String, ExpectedState>>>,
    refusals: Arc<Mutex<Vec<Finding>>>,
    unknown: Arc<AtomicU64>,
}

impl Bays {
    /// Creates the workload without starting it. Bays use this baymodel.
    pub fn new(api_client: ApiClient, model: &str) -> Self {
        Self {
            api_client,
            model: model.into(),
            expected_states: Arc::default(),
            refusals: Arc::default(),
            unknown: Arc::default(),
        }
    }

    /// Returns the expected state of each acknowledged bay, by uuid.
    pub fn expected_states(&self) -> BTreeMap<String, ExpectedState> {
        lock(&self.expected_states).clone()
    }

    /// Requests that were refused although nothing was wrong with them.
    pub fn refusals(&self) -> Vec<Finding> {
        lock(&self.refusals).clone()
    }

    /// Requests without an outcome.
    pub fn unknown(&self) -> u64 {
        self.unknown.load(Ordering::Relaxed)
    }

    /// Returns the bays that are not in their expected state.
    pub fn wrong(&self, listed: &[Bay]) -> Vec<Finding> {
        let statuses: BTreeMap<&str, &str> =
            listed.iter().map(|bay| (bay.uuid.as_str(), bay.status.as_str())).collect();
        let broken = self
            .expected_states()
            .into_iter()
            .filter(|(uuid, fate)| !fate.allows(statuses.get(uuid.as_str()).copied()));
        let finding = |(uuid, fate): (String, ExpectedState)| {
            let status = statuses.get(uuid.as_str());
            let words = format!(
                "the client's last acknowledgement for a bay implies {fate:?}, but the API reports {status:?}"
            );
            Finding::about("as acknowledged", &uuid, words)
        };
        broken.map(finding).collect()
    }

    /// Adds clients to a load.
    pub fn run(&self, load: &mut Load, clients: usize, rng: &RandomSource) {
        for number in 0..clients {
            let rng = rng.fork(&format!("bays {number}"));
            load.add(self.clone().live(number, rng, load.stop_signal()));
        }
    }

    async fn live(self, number: usize, mut rng: RandomSource, stop: Stop) {
        let mut life = 0_u64;
        while !stop.is_cancelled() {
            life += 1;
            let request = bay::create(&format!("b{number}-{life}"), &self.model, rng.key());
            if let Some(uuid) = self.ask(None, request, ExpectedState::There).await {
                sleep(Duration::from_millis(rng.between(0, 3000))).await;
                if rng.percent(90) {
                    self.ask(Some(&uuid), bay::delete(&uuid, rng.key()), ExpectedState::Gone).await;
                }
            }
            sleep(Duration::from_millis(rng.between(0, 500))).await;
        }
    }

    /// Sends one request and returns the uuid if it was acknowledged.
    async fn ask(&self, uuid: Option<&str>, request: Request, fate: ExpectedState) -> Option<String> {
        let mark = |uuid: &str, fate| lock(&self.expected_states).insert(uuid.to_owned(), fate);
        uuid.map(|uuid| mark(uuid, ExpectedState::Open));
        match self.api_client.send(&request).await {
            Answer::Done(reply) => {
                let uuid = uuid.or(baymodel::uuid(&reply))?.to_owned();
                mark(&uuid, fate);
                Some(uuid)
            }
            Answer::Refused(reply) => {
                let words = format!(
                    "{} {} was refused: {} {}",
                    request.method, request.path, reply.status, reply.body
                );
                let finding = Finding {
                    invariant: "valid requests succeed",
                    words,
                    key: uuid.map(Arc::from),
                    at: None,
                };
                lock(&self.refusals).push(finding);
                None
            }
            Answer::Unknown(_) => {
                self.unknown.fetch_add(1, Ordering::Relaxed);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_state_must_match_the_responses() {
        let allowed = |fate: ExpectedState| {
            [None, Some("CREATE_COMPLETE"), Some("CREATE_IN_PROGRESS"), Some("CREATE_FAILED")]
                .map(|word| fate.allows(word))
        };
        assert_eq!(allowed(ExpectedState::There), [false, true, false, false]);
        assert_eq!(allowed(ExpectedState::Gone), [true, false, false, false]);
        assert_eq!(allowed(ExpectedState::Open), [true, true, false, false]);
    }
}
