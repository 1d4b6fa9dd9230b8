//! Reads, writes and conditional updates of registers.
//!
//! The load is closed-loop: each client waits for its response. Groups of clients share a few registers,
//! which bounds the concurrency per register for the search checker. Every value is written once. After a few
//! thousand operations a register is replaced by a new one, whose creation is its first write.

use std::{
    collections::HashMap,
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
    history::{Draft, Kind, Process, Recorder, Value, Verb},
    lock,
    rest::{Answer, ApiClient, Reply, Request, Roster, baymodel},
};

/// Clients that share registers: more than 5, less than the 12 that can be searched.
const GROUP: usize = 8;
/// Registers of a group.
const SHARED: usize = 2;
/// Operations on one register before it is retired.
const LIFETIME: u64 = 4000;

/// The shape of the workload.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Clients in all, in groups of eight.
    pub clients: usize,
    /// The total number of operations, after which the workload ends.
    pub operations: u64,
    /// The longest pause between two operations of a client.
    pub pause: Duration,
}

/// The register workload: its clients and their shared state.
#[derive(Clone, Debug)]
pub struct Registers {
    api_client: ApiClient,
    recorder: Arc<Recorder>,
    shape: Shape,
    begun: Arc<AtomicU64>,
    values: Arc<AtomicU64>,
    keys: Arc<AtomicU64>,
    all: Arc<Mutex<Vec<Register>>>,
}

#[derive(Clone, Debug)]
struct Register {
    key: Arc<str>,
    uuid: Arc<str>,
    used: Arc<AtomicU64>,
}

/// The registers of a group. The next client fills an empty slot.
type RegisterSlots = Arc<[Mutex<Option<Register>>; SHARED]>;

/// One client: its process number and its last observation of each register.
struct Client {
    process: Process,
    rng: RandomSource,
    api_client: ApiClient,
    seen: HashMap<Arc<str>, (u64, u64)>,
}

impl Registers {
    /// Creates the workload without starting it.
    pub fn new(api_client: ApiClient, recorder: Arc<Recorder>, shape: Shape) -> Self {
        Self {
            api_client,
            recorder,
            shape,
            begun: Arc::default(),
            values: Arc::default(),
            keys: Arc::default(),
            all: Arc::default(),
        }
    }

    /// Operations begun so far.
    pub fn begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed).min(self.shape.operations)
    }

    /// Adds the clients to a load.
    pub fn run(&self, load: &mut Load, rng: &RandomSource) {
        let mut slots = RegisterSlots::default();
        for number in 0..self.shape.clients {
            if number.is_multiple_of(GROUP) {
                slots = RegisterSlots::default();
            }
            // Half of the clients give up on a member sooner than an election takes.
            let hasty = number.is_multiple_of(2);
            let client = Client {
                process: self.recorder.process(),
                rng: rng.fork(&format!("client {number}")),
                api_client: if hasty {
                    self.api_client.with_attempt(self.api_client.attempt / 8)
                } else {
                    self.api_client.clone()
                },
                seen: HashMap::new(),
            };
            load.add(self.clone().live(client, Arc::clone(&slots), load.stop_signal()));
        }
    }

    async fn live(self, mut client: Client, slots: RegisterSlots, stop: Stop) {
        while !stop.is_cancelled() && self.begun.fetch_add(1, Ordering::Relaxed) < self.shape.operations {
            let place = usize::try_from(client.rng.between(0, SHARED as u64)).unwrap_or(0);
            if let Some(register) = self.take(&mut client, &slots, place).await {
                self.operate(&mut client, &register).await;
            }
            let longest = u64::try_from(self.shape.pause.as_micros()).unwrap_or(0);
            if longest > 0 {
                sleep(Duration::from_micros(client.rng.between(0, longest))).await;
            }
        }
    }

    /// Returns the register in a slot, replacing it if it has reached its operation limit.
    async fn take(&self, client: &mut Client, slots: &RegisterSlots, place: usize) -> Option<Register> {
        let slot = slots.get(place)?;
        let held = lock(slot).clone();
        if let Some(register) = held
            && register.used.fetch_add(1, Ordering::Relaxed) < LIFETIME
        {
            return Some(register);
        }
        // Several clients may come here at once; the last one's register stays, each of them is a valid
        // history.
        let register = self.create(client).await?;
        *lock(slot) = Some(register.clone());
        Some(register)
    }

    async fn create(&self, client: &mut Client) -> Option<Register> {
        let key: Arc<str> = format!("k{}", self.keys.fetch_add(1, Ordering::Relaxed)).into();
        let begin = Draft::new(Kind::Invoke, client.process, Verb::Write, Value::Number(0)).on(&key);
        let request = baymodel::create(&baymodel::register_name(0), 0, client.rng.key());
        let reply = self.perform(client, begin, &request).await?;
        let register = Register { key, uuid: baymodel::uuid(&reply)?.into(), used: Arc::default() };
        lock(&self.all).push(register.clone());
        Some(register)
    }

    /// Reads every register once more from each member, to expose lost writes. Returns the number of
    /// completed reads.
    pub async fn read_all(&self, rng: &RandomSource) -> u64 {
        let all = lock(&self.all).clone();
        let mut answered = 0;
        for member in self.api_client.roster().all() {
            let mut client = Client {
                process: self.recorder.process(),
                rng: rng.fork(&member.name),
                api_client: ApiClient::new(
                    Roster::of(vec![member]),
                    self.api_client.attempt,
                    self.api_client.retry_limit,
                ),
                seen: HashMap::new(),
            };
            for register in &all {
                let request = baymodel::read(&register.uuid);
                let begin =
                    Draft::new(Kind::Invoke, client.process, Verb::Read, Value::Nil).on(&register.key);
                answered += u64::from(self.perform(&mut client, begin, &request).await.is_some());
            }
        }
        answered
    }

    /// Returns the number of registers created so far.
    pub fn made(&self) -> u64 {
        lock(&self.all).len() as u64
    }

    async fn operate(&self, client: &mut Client, register: &Register) {
        let seen = client.seen.get(&register.key).copied();
        let (verb, input, expect) = match (client.rng.between(0, 10), seen) {
            (0..5, _) | (8.., None) => (Verb::Read, Value::Nil, None),
            (5..8, _) => (Verb::Write, Value::Number(self.value()), None),
            (_, Some((revision, old))) => (Verb::Cas, Value::Swap(old, self.value()), Some(revision)),
        };
        let request = match &input {
            Value::Number(new) | Value::Swap(_, new) => {
                baymodel::write(&register.uuid, *new, expect, client.rng.key())
            }
            Value::Nil | Value::Text(_) => baymodel::read(&register.uuid),
        };
        let begin =
            Draft { expect, ..Draft::new(Kind::Invoke, client.process, verb, input).on(&register.key) };
        self.perform(client, begin, &request).await;
    }

    fn value(&self) -> u64 {
        self.values.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Sends a request between its two events. Returns the response if it is a success.
    async fn perform(&self, client: &mut Client, begin: Draft, request: &Request) -> Option<Reply> {
        self.recorder.record(begin.clone());
        let (line, reply) = match client.api_client.send(request).await {
            Answer::Done(reply) => (done(begin, &reply), Some(reply)),
            Answer::Refused(reply) => (refused(begin, reply), None),
            Answer::Unknown(why) => {
                client.process = self.recorder.process();
                (Draft { kind: Kind::Info, error: Some(why.into()), ..begin }, None)
            }
        };
        if let (Kind::Ok, Some(key), Some(revision)) = (line.kind, &line.key, line.revision)
            && let (Verb::Read | Verb::Write, Value::Number(value)) | (Verb::Cas, Value::Swap(_, value)) =
                (line.f, &line.value)
        {
            client.seen.insert(Arc::clone(key), (revision, *value));
        }
        self.recorder.record(line);
        reply
    }
}

/// Builds the event of a success. A read of a partial patch is recorded as a swap, which the index checker
/// reports.
fn done(begin: Draft, reply: &Reply) -> Draft {
    let shown = baymodel::values(reply);
    let (value, error) = match (begin.f, shown) {
        (Verb::Read, Some((name, label))) if name == label => (Value::Number(name), None),
        (Verb::Read, Some((name, label))) => (Value::Swap(name, label), None),
        (Verb::Read, None) => (Value::Nil, Some(reply.body.to_string().into())),
        _ => (begin.value.clone(), None),
    };
    // A replay returns the object's current state, so its revision may belong to a later write.
    let revision = reply.revision.filter(|_| begin.f == Verb::Read || !reply.replayed);
    Draft {
        kind: Kind::Ok,
        value,
        error,
        member: Some(Arc::clone(&reply.member)),
        revision,
        served: reply.index,
        ..begin
    }
}

/// Builds the event of a refusal. Any cause other than `If-Match` keeps its message, which the index checker
/// reports.
fn refused(begin: Draft, reply: Reply) -> Draft {
    let expected = begin.f == Verb::Cas && reply.status == 412;
    Draft {
        kind: Kind::Fail,
        error: (!expected).then(|| format!("{} {}", reply.status, reply.body).into()),
        member: Some(reply.member),
        served: reply.index,
        ..begin
    }
}
