//! One client: writes through the load balancer, then reads from two members. Never retries a write.

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{
    fixture::Fixture,
    kind::{Kind, Object, Verb, Write},
    seen::{Pair, Shared},
};
use crate::{
    Clock, RandomSource, lock,
    rest::{Attempt, Endpoint, Reply, Request, Roster},
    workload::load::Stop,
};

/// Time limit for one write. A container action waits until its bay has a new owner.
const WRITE: Duration = Duration::from_secs(90);
/// Time limit for a read before another member is tried.
const READ: Duration = Duration::from_secs(10);
/// Time limit for two members to respond.
const BOTH: Duration = Duration::from_secs(60);
/// The pause before retrying members that did not respond, and after finding an object not ready.
const PAUSE: Duration = Duration::from_millis(10);

/// A client with its own objects.
pub(super) struct Client {
    name: String,
    front: Endpoint,
    roster: Roster,
    clock: Clock,
    rng: RandomSource,
    fixture: Fixture,
    kinds: &'static [Kind],
    seen: Shared,
    objects: BTreeMap<Kind, Vec<Object>>,
    count: u64,
}

impl Client {
    /// Creates a client that writes through `front` and reads from the members of the roster.
    pub(super) fn new(
        name: String,
        (front, roster): (Endpoint, Roster),
        (clock, rng): (Clock, RandomSource),
        fixture: Fixture,
        (kinds, seen): (&'static [Kind], Shared),
    ) -> Self {
        Self { name, front, roster, clock, rng, fixture, kinds, seen, objects: BTreeMap::new(), count: 0 }
    }

    /// Runs until it is asked to stop.
    pub(super) async fn run(mut self, stop: Stop) {
        while !stop.is_cancelled() {
            self.step().await;
        }
    }

    /// Runs one pair, if the randomly chosen object is ready for a write.
    pub(super) async fn step(&mut self) {
        let kind = self.kind();
        let held = self.objects.get(&kind).map_or(0, Vec::len);
        let make = held == 0 || (held < kind.most() && self.rng.percent(40));
        let place = (!make).then(|| usize::try_from(self.rng.between(0, held as u64)).unwrap_or(0));
        let object = place.and_then(|place| self.objects.get(&kind)?.get(place).cloned());
        if let Some(path) = kind.rests_on(object.as_ref(), &self.fixture)
            && !self.complete(kind, &path).await
        {
            return sleep(PAUSE).await;
        }
        self.count += 1;
        let name = format!("{}-{}", self.name, self.count);
        let value = self.count;
        let write = match &object {
            None => kind.make(&self.fixture, &name, value),
            Some(object) if self.rng.percent(25) => kind.remove(object),
            Some(object) => kind.change(object, &name, value, &mut self.rng),
        };
        let left = self.pair(kind, object, write).await;
        let objects = self.objects.entry(kind).or_default();
        if let Some(place) = place.filter(|place| *place < objects.len()) {
            objects.remove(place);
        }
        objects.extend(left);
    }

    fn kind(&mut self) -> Kind {
        let all: u64 = self.kinds.iter().map(|kind| kind.weight()).sum();
        let mut left = self.rng.between(0, all);
        for kind in self.kinds {
            match left.checked_sub(kind.weight()) {
                Some(rest) => left = rest,
                None => return *kind,
            }
        }
        Kind::Baymodel
    }

    /// Returns whether the object has no operation in progress.
    async fn complete(&mut self, kind: Kind, path: &str) -> bool {
        let place = usize::try_from(self.rng.between(0, 3)).unwrap_or(0);
        let Some(member) = self.roster.at(place) else { return false };
        let Attempt::Answered(reply) = member.send(&kind.read(path), READ).await else { return false };
        let status = reply.body.get("status").and_then(Value::as_str).unwrap_or_default();
        if status.ends_with("_FAILED") {
            lock(&self.seen).fail(kind, format!("{path} is {status}"));
            // Report it once; a new object replaces this one.
            self.objects.remove(&kind);
        }
        status.ends_with("_COMPLETE")
    }

    /// Writes once and asks twice; the object as it is then, if it is still there and known.
    async fn pair(&mut self, kind: Kind, object: Option<Object>, write: Write) -> Option<Object> {
        let began = self.clock.now();
        let attempt = self.front.send(&write.request, WRITE).await;
        let acknowledged = self.clock.now();
        let what = format!("{} {}", write.request.method, write.request.path);
        let answer = match attempt {
            Attempt::Answered(reply) if reply.status == write.status => reply,
            other => {
                lock(&self.seen).fail(kind, format!("{what}: {other}"));
                return None;
            }
        };
        let mut object = match object {
            Some(object) => object,
            None => match kind.path(&answer, &write.request, &self.fixture) {
                Some(path) => Object { path, runs: false },
                None => {
                    lock(&self.seen).fail(kind, format!("{what}: no uuid in {}", answer.body));
                    return None;
                }
            },
        };
        let replies = self.both(&kind.read(&object.path)).await;
        let read = self.clock.now();
        let mut seen = lock(&self.seen);
        if replies.len() < 2 {
            seen.fail(
                kind,
                format!(
                    "{what}: only {} members responded to the read within {} s",
                    replies.len(),
                    BOTH.as_secs()
                ),
            );
            return None;
        }
        for reply in replies.iter().filter(|reply| !write.shows.holds(reply)) {
            let Reply { member, status, body, .. } = reply;
            seen.miss(
                kind,
                format!(
                    "{what} returned {}; {member} then returned {status} {body}, expected {:?}",
                    write.status, write.shows
                ),
            );
        }
        seen.pairs.push(Pair { kind, verb: write.verb, began, acknowledged, read });
        drop(seen);
        object.runs = match write.request.path.rsplit('/').next() {
            Some("start") => true,
            Some("stop") => false,
            _ => object.runs,
        };
        (write.verb != Verb::Remove).then_some(object)
    }

    /// Reads from two different members, so at least one did not serve the write. Members that are down or
    /// unavailable are skipped.
    async fn both(&mut self, request: &Request) -> Vec<Reply> {
        let started = Instant::now();
        let mut members = self.roster.all();
        let all = members.len();
        let first = self.rng.between(0, members.len() as u64);
        members.rotate_left(usize::try_from(first).unwrap_or(0).min(all));
        let mut replies: Vec<Reply> = Vec::new();
        while replies.len() < 2 && started.elapsed() < BOTH && !members.is_empty() {
            let asked: Vec<Endpoint> = members.drain(..(2 - replies.len()).min(members.len())).collect();
            let attempts =
                futures::future::join_all(asked.iter().map(|member| member.send(request, READ))).await;
            for (member, attempt) in asked.into_iter().zip(attempts) {
                match attempt {
                    Attempt::Answered(reply) if reply.status < 429 => replies.push(reply),
                    _ => {
                        lock(&self.seen).elsewhere += 1;
                        members.push(member);
                        sleep(PAUSE).await;
                    }
                }
            }
        }
        replies
    }
}
