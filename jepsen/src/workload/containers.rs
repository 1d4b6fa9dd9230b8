//! Creates and starts containers, then possibly stops and deletes them.
//!
//! Each client handles one container at a time, waits for each response, and derives the expected final state
//! from the last acknowledged action. In the history, the key is the container's name and the value its uuid.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use tokio::sync::watch;

use super::{
    creates::completed,
    load::{Load, Stop},
};
use crate::{
    RandomSource,
    check::Finding,
    history::{Draft, Kind, Process, Recorder, Value, Verb},
    lock,
    rest::{Answer, ApiClient, Request, baymodel, container},
};

/// The expected final state of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedState {
    /// Created and never started.
    Made,
    /// Running.
    Runs,
    /// Stopped.
    Stopped,
    /// Deleted.
    Gone,
    /// The last action has an unknown outcome: anything consistent.
    Open,
}

impl ExpectedState {
    /// Returns whether this final status is valid. `None` means that the object is not listed.
    #[must_use]
    pub fn allows(self, status: Option<&str>) -> bool {
        match self {
            Self::Made | Self::Stopped => status == Some("Stopped"),
            Self::Runs => status == Some("Running"),
            Self::Gone => status.is_none(),
            Self::Open => true,
        }
    }
}

/// The clients.
#[derive(Clone, Debug)]
pub struct Containers {
    api_client: ApiClient,
    recorder: Arc<Recorder>,
    bay: Arc<str>,
    image: Arc<str>,
    expected_states: Arc<Mutex<BTreeMap<String, ExpectedState>>>,
    refusals: Arc<Mutex<Vec<Finding>>>,
    done: Arc<AtomicU64>,
    /// The kinds of the requests in flight.
    in_flight: watch::Sender<Vec<Verb>>,
}

struct Client {
    process: Process,
    rng: RandomSource,
    name: Arc<str>,
}

impl Containers {
    /// Creates the workload without starting it.
    pub fn new(api_client: ApiClient, recorder: Arc<Recorder>, bay: &str, image: &str) -> Self {
        Self {
            api_client,
            recorder,
            bay: bay.into(),
            image: image.into(),
            expected_states: Arc::default(),
            refusals: Arc::default(),
            done: Arc::default(),
            in_flight: watch::Sender::default(),
        }
    }

    /// Returns the expected state of each acknowledged container, by uuid.
    pub fn expected_states(&self) -> BTreeMap<String, ExpectedState> {
        lock(&self.expected_states).clone()
    }

    /// Actions acknowledged so far.
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Waits until a request of this kind is in flight.
    pub async fn until_in_flight(&self, verb: Verb) {
        // The channel stays open, because `self` holds a sender.
        drop(self.in_flight.subscribe().wait_for(|verbs| verbs.contains(&verb)).await);
    }

    /// Actions that were refused although nothing was wrong with them.
    pub fn refusals(&self) -> Vec<Finding> {
        lock(&self.refusals).clone()
    }

    /// Adds clients to a load.
    pub fn run(&self, load: &mut Load, clients: usize, rng: &RandomSource) {
        for number in 0..clients {
            let rng = rng.fork(&format!("client {number}"));
            load.add(self.clone().live(number, rng, load.stop_signal()));
        }
    }

    async fn live(self, number: usize, rng: RandomSource, stop: Stop) {
        let mut client = Client { process: self.recorder.process(), rng, name: "".into() };
        let mut life = 0_u64;
        while !stop.is_cancelled() {
            life += 1;
            client.name = format!("c{number}-{life}").into();
            self.one_life(&mut client).await;
        }
    }

    async fn one_life(&self, client: &mut Client) {
        let request = container::create(&client.name, &self.bay, &self.image, client.rng.key());
        let Some(uuid) = self.act(client, Verb::Create, None, request).await else { return };
        self.fate(&uuid, ExpectedState::Made);
        let plan = [
            (Verb::Start, "start", ExpectedState::Runs, 90),
            (Verb::Stop, "stop", ExpectedState::Stopped, 50),
        ];
        for (verb, action, fate, likely) in plan {
            if !client.rng.percent(likely) {
                continue;
            }
            self.fate(&uuid, ExpectedState::Open);
            let request = container::act(&uuid, action, client.rng.key());
            if self.act(client, verb, Some(&uuid), request).await.is_none() {
                return;
            }
            self.fate(&uuid, fate);
        }
        // Some stay: the end of the run must find them too.
        if client.rng.percent(85) {
            self.fate(&uuid, ExpectedState::Open);
            let request = container::delete(&uuid, client.rng.key());
            if self.act(client, Verb::Delete, Some(&uuid), request).await.is_some() {
                self.fate(&uuid, ExpectedState::Gone);
            }
        }
    }

    fn fate(&self, uuid: &str, fate: ExpectedState) {
        lock(&self.expected_states).insert(uuid.to_owned(), fate);
    }

    /// Sends one request and returns the uuid if it was acknowledged.
    async fn act(
        &self,
        client: &mut Client,
        verb: Verb,
        uuid: Option<&str>,
        request: Request,
    ) -> Option<String> {
        let input = uuid.map_or(Value::Nil, |uuid| Value::Text(uuid.into()));
        let begin = Draft::new(Kind::Invoke, client.process, verb, input).on(&client.name);
        self.recorder.record(begin.clone());
        self.in_flight.send_modify(|verbs| verbs.push(verb));
        let response = self.api_client.send(&request).await;
        self.in_flight.send_modify(|verbs| {
            if let Some(position) = verbs.iter().position(|other| *other == verb) {
                verbs.swap_remove(position);
            }
        });
        let acknowledged = if let Answer::Done(reply) = &response {
            Some(uuid.or(baymodel::uuid(reply)).unwrap_or_default().to_owned())
        } else {
            None
        };
        let value =
            acknowledged.as_deref().map_or_else(|| begin.value.clone(), |uuid| Value::Text(uuid.into()));
        let line = Draft { value, revision: None, ..completed(begin, response) };
        let (at, _) = self.recorder.record(line.clone());
        match (line.kind, line.error) {
            (Kind::Info, _) => client.process = self.recorder.process(),
            (Kind::Fail, Some(error)) => {
                let words = format!("{verb:?} was refused: {error}");
                lock(&self.refusals).push(Finding {
                    invariant: "valid requests succeed",
                    words,
                    key: line.key,
                    at: Some(at),
                });
            }
            _ => {}
        }
        self.done.fetch_add(acknowledged.is_some().into(), Ordering::Relaxed);
        acknowledged
    }
}
