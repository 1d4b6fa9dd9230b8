//! The backend's server: call handling and shutdown.
//!
//! Each call takes effect in its own task, so a caller that disconnects or dies does not cancel it. The
//! backend owns all tasks and ends them on shutdown.

use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock},
    time::Duration,
};

use futures::{StreamExt, stream::BoxStream};
use hyper::{Response, body::Bytes, http::request::Parts};
use serde_json::{Value, json};
use tokio::{
    sync::{broadcast, oneshot},
    task::JoinSet,
    time::sleep,
};

use super::{
    BackendRequest, Caller, Event, Journal, Outcome, Script, World,
    cloud::{Cloud, Pace},
    events,
    journal::Line,
    kubernetes,
    listener::{self, Body, Listener, Lost},
    script::CallOutcome,
    world::{Answer, Effect},
};
use crate::{Clock, Error, RandomSource};

/// The time for which a call for a held cluster hangs.
const HELD: Duration = Duration::from_secs(60);

/// A running backend; it ends when dropped.
#[derive(Debug)]
pub struct Backend {
    listener: Listener,
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    clock: Clock,
    script: RwLock<Script>,
    /// One lock covers state and journal, so that an effect and its sequence number are atomic.
    state: Mutex<State>,
    rng: Mutex<RandomSource>,
    /// Broadcasts container events to subscribers.
    events: broadcast::Sender<Event>,
    /// Effects in flight.
    effects: Mutex<JoinSet<()>>,
}

#[derive(Debug, Default)]
struct State {
    world: World,
    journal: Journal,
    /// Clusters whose calls hang.
    held: BTreeSet<String>,
    /// If set, the first poll of each new cluster fails. Holds the clusters whose poll has already failed.
    blinked: Option<BTreeSet<String>>,
    /// Unhealthy clusters, whose polls fail.
    ill: BTreeSet<String>,
    /// The call that would complete each cluster's last poll: the list after a status, or the status after a
    /// failed list.
    second_calls: BTreeSet<(String, &'static str)>,
    /// The number of health polls, and how many of them found a change.
    polls: (u64, u64),
}

impl State {
    /// Returns whether this is a first poll that must fail.
    fn blinks(&mut self, caller: &Caller) -> bool {
        &*caller.step == "finish"
            && self.blinked.as_mut().is_some_and(|done| done.insert(caller.cluster.to_string()))
    }

    /// Returns whether this polls an unhealthy cluster. One poll in `flap` flips the health.
    fn reports_unhealthy(&mut self, ask: &BackendRequest, caller: &Caller, flap: u64) -> bool {
        let other = match (ask.verb(), &caller.operation) {
            ("info", None) => "container.list",
            ("container.list", None) => "info",
            _ => return false,
        };
        if self.second_calls.remove(&(caller.cluster.to_string(), ask.verb())) {
            return self.ill.contains(&*caller.cluster);
        }
        self.polls.0 += 1;
        if flap > 0 && self.polls.0.is_multiple_of(flap) {
            self.polls.1 += 1;
            if !self.ill.remove(&*caller.cluster) {
                self.ill.insert(caller.cluster.to_string());
            }
        }
        let fails = self.ill.contains(&*caller.cluster);
        if fails == (other == "info") {
            self.second_calls.insert((caller.cluster.to_string(), other));
        }
        fails
    }
}

impl Backend {
    /// Listens on a free port of 127.0.0.1.
    pub async fn start(
        clock: Clock,
        rng: RandomSource,
        script: Script,
        journal: Journal,
    ) -> Result<Self, Error> {
        Self::start_on(Ipv4Addr::LOCALHOST, clock, rng, script, journal).await
    }

    /// Listens on a free port of `host`.
    pub async fn start_on(
        host: Ipv4Addr,
        clock: Clock,
        rng: RandomSource,
        script: Script,
        journal: Journal,
    ) -> Result<Self, Error> {
        let inner = Inner {
            clock,
            script: RwLock::new(script),
            state: Mutex::new(State { journal, ..State::default() }),
            rng: Mutex::new(rng),
            events: broadcast::Sender::new(events::BEHIND),
            effects: Mutex::default(),
        };
        let inner = Arc::new(inner);
        let served = Arc::clone(&inner);
        let listener =
            Listener::start((host, 0).into(), move |head, body| Arc::clone(&served).serve(head, body))?;
        let backend = Self { listener, inner };
        backend.inner.state().world.api_address = backend.endpoint();
        Ok(backend)
    }

    /// Starts a backend without scripted faults, whose cloud has [all services](Cloud::with_all_services).
    pub async fn start_cloud() -> Result<Self, Error> {
        let script = Script { change: Default::default(), stack: Default::default(), ..Script::default() };
        let backend =
            Self::start(Clock::start(), RandomSource::seeded(1), script, Journal::of_changes()).await?;
        backend.cloud(|cloud| *cloud = Cloud::with_all_services());
        Ok(backend)
    }

    /// Reads or changes the cloud, after the actions that are due have ended.
    pub fn cloud<T>(&self, access: impl FnOnce(&mut Cloud) -> T) -> T {
        self.meddle(|world| {
            world.pass(Pace { now: self.now(), ..Pace::default() });
            access(&mut world.cloud)
        })
    }

    /// Returns the listener, which can turn on TLS or refuse connections.
    pub fn listener(&self) -> &Listener {
        &self.listener
    }

    /// Returns the Docker address for members: `tcp://host:port`.
    pub fn endpoint(&self) -> String {
        format!("tcp://{}", self.listener.address())
    }

    /// Returns the Keystone URL: `http://host:port/identity/v3`.
    pub fn identity(&self) -> String {
        format!("http://{}/identity/v3", self.listener.address())
    }

    /// Returns the URL of Marathon and the Mesos master: `http://host:port`.
    pub fn marathon(&self) -> String {
        format!("http://{}", self.listener.address())
    }

    /// Returns the URL of the Kubernetes API: `http://host:port/kubernetes`.
    pub fn kubernetes(&self) -> String {
        format!("http://{}{}", self.listener.address(), kubernetes::PATH)
    }

    /// Changes the backend's state directly, bypassing the journal.
    pub fn meddle<T>(&self, change: impl FnOnce(&mut World) -> T) -> T {
        let state = &mut *self.inner.state();
        let changed = change(&mut state.world);
        self.inner.tell(&mut state.world);
        changed
    }

    /// Behaves in another way from now on.
    pub fn play(&self, script: Script) {
        *self.inner.script.write().unwrap_or_else(PoisonError::into_inner) = script;
    }

    /// Returns the current script.
    pub fn script(&self) -> Script {
        self.inner.script()
    }

    /// Reads the world and the journal at one moment; nothing happens meanwhile, so be quick.
    pub fn look<T>(&self, look: impl FnOnce(&World, &Journal) -> T) -> T {
        let state = self.inner.state();
        look(&state.world, &state.journal)
    }

    /// Returns the time on the run's clock, in nanoseconds.
    pub fn now(&self) -> u64 {
        self.inner.clock.now()
    }

    /// Discards the recorded polls and starts a new window.
    pub fn begin_window(&self) {
        self.inner.state().journal.begin_window();
    }

    /// Makes all further calls for this cluster hang without effect, and break after a long time.
    pub fn hold(&self, cluster: &str) {
        self.inner.state().held.insert(cluster.to_owned());
    }

    /// Sets whether the first poll of each new cluster fails.
    pub fn blink(&self, begin: bool) {
        self.inner.state().blinked = begin.then(BTreeSet::new);
    }

    /// Returns the number of polls that found a health change.
    pub fn health_changes(&self) -> u64 {
        self.inner.state().polls.1
    }

    /// Returns the number of event subscribers.
    pub fn listeners(&self) -> usize {
        self.inner.events.receiver_count()
    }

    /// Applies a request that no member sent, such as `POST /containers/web/stop`, and returns its HTTP
    /// status.
    pub fn happen(&self, line: &str, body: &Value) -> u16 {
        self.meddle(|world| world.execute(&BackendRequest::new(line, body)).0.status)
    }

    /// Writes the journal into a directory.
    pub fn write(&self, directory: &Path) -> Result<(), Error> {
        self.look(|_, journal| journal.write(&directory.join("journal.jsonl")))
    }
}

impl Inner {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn script(&self) -> Script {
        self.script.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn serve(self: Arc<Self>, head: Parts, body: Bytes) -> Result<Response<Body>, Lost> {
        let ask = BackendRequest::read(&head, &body);
        if let BackendRequest::Cloud(request) = &ask {
            let delay = self.state().world.cloud.faults.arrive(request);
            if let Some(delay) = delay {
                sleep(delay).await;
                self.state().world.cloud.faults.resume();
            }
        }
        if let Some(lines) = self.heard(&ask) {
            self.state().journal.listen(ask.verb());
            return Ok(listener::streamed(lines));
        }
        let (caller, line) = match Caller::read(&head.headers) {
            // A member asks for the engine's ID, and checks its servers, on behalf of no bay. So this is no
            // poll of one.
            Some(caller) if ["engine-id", "check-server"].contains(&&*caller.step) && !ask.changes() => {
                self.state().journal.listen(ask.verb());
                (None, None)
            }
            caller => {
                let line = self.state().journal.arrive(
                    self.clock.now(),
                    caller.as_ref(),
                    ask.verb(),
                    ask.changes(),
                    ask.summary().2,
                );
                (caller, line)
            }
        };
        let fate = self.fate(&ask, caller.as_ref());
        let (tell, told) = oneshot::channel();
        let own = Arc::clone(&self);
        self.own(async move {
            sleep(fate.before).await;
            // A test learns a cluster's id only when its first calls are in flight, so the hold may have been
            // set meanwhile.
            let fate = if own.is_held(caller.as_ref()) && !fate.hangs {
                sleep(HELD).await;
                CallOutcome { hangs: true, ..fate }
            } else {
                fate
            };
            let answer = own.judge(line, &ask, caller.as_ref(), fate);
            // The caller may be gone.
            tell.send(answer.map(|answer| (answer, ask))).ok();
        });
        let Ok(Some((answer, ask))) = told.await else { return Err(Lost) };
        if fate.loses {
            return Err(Lost);
        }
        self.state().journal.answer(line);
        Ok(response(answer, &ask))
    }

    /// Returns the stream for a watch or event request, or `None` for any other request.
    fn heard(&self, ask: &BackendRequest) -> Option<BoxStream<'static, Bytes>> {
        match ask {
            BackendRequest::Docker(request) if request.verb == "events" => {
                Some(events::lines(self.events.subscribe(), request.filters()).boxed())
            }
            BackendRequest::Kubernetes(request) => self.state().world.kubernetes.watch(request),
            _ => None,
        }
    }

    /// Broadcasts pending container events, even if there is no subscriber.
    fn tell(&self, world: &mut World) {
        for event in world.told() {
            self.events.send(event).ok();
        }
    }

    fn is_held(&self, caller: Option<&Caller>) -> bool {
        caller.is_some_and(|caller| self.state().held.contains(&*caller.cluster))
    }

    fn fate(&self, ask: &BackendRequest, caller: Option<&Caller>) -> CallOutcome {
        if self.is_held(caller) {
            return CallOutcome {
                before: HELD,
                loses: true,
                hangs: true,
                takes: Duration::ZERO,
                breaks: false,
                fails: false,
            };
        }
        let script = self.script();
        let fails = |state: &mut State, caller| {
            state.blinks(caller) || state.reports_unhealthy(ask, caller, script.flap)
        };
        if caller.is_some_and(|caller| fails(&mut self.state(), caller)) {
            return CallOutcome {
                before: Duration::ZERO,
                loses: false,
                hangs: false,
                takes: Duration::ZERO,
                breaks: false,
                fails: true,
            };
        }
        let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
        script.fate(ask, caller, &mut rng)
    }

    /// Runs an effect on the backend's own account.
    fn own(&self, effect: impl Future<Output = ()> + Send + 'static) {
        let mut effects = self.effects.lock().unwrap_or_else(PoisonError::into_inner);
        while effects.try_join_next().is_some() {}
        effects.spawn(effect);
    }

    /// Evaluates the call and applies its effect. Returns `None` if the call hangs.
    fn judge(
        &self,
        line: Line,
        ask: &BackendRequest,
        caller: Option<&Caller>,
        fate: CallOutcome,
    ) -> Option<Answer> {
        let fence = self.script.read().unwrap_or_else(PoisonError::into_inner).fence;
        let state = &mut *self.state();
        if fate.hangs || fate.fails {
            state.journal.judge(line, Outcome::Failed, None);
            let broken = Answer::plain(500, json!({"message": "failed by the script"}));
            return (!fate.hangs).then_some(broken);
        }
        let stale = caller.is_some_and(|caller| caller.epoch < state.journal.fence(&caller.cluster));
        if fence && stale && ask.changes() {
            state.journal.judge(line, Outcome::Fenced, None);
            return Some(Answer::plain(412, json!({"message": "the epoch of this call is over"})));
        }
        let takes = u64::try_from(fate.takes.as_nanos()).unwrap_or(u64::MAX);
        state.world.pass(Pace { now: self.clock.now(), takes, fails: fate.breaks });
        let (answer, Effect { outcome, name }) = state.world.execute(ask);
        self.tell(&mut state.world);
        state.journal.judge(line, outcome, name.as_deref());
        Some(answer)
    }
}

fn response(answer: Answer, ask: &BackendRequest) -> Response<Body> {
    if ask.verb() == "container.logs" && answer.status == 200 {
        return listener::whole("application/vnd.docker.raw-stream", framed(b"scripted\n"));
    }
    let location = answer.body.as_str().filter(|_| answer.status == 307).and_then(|url| url.parse().ok());
    let mut response = listener::response(answer);
    if let Some(location) = location {
        response.headers_mut().insert(hyper::header::LOCATION, location);
    }
    response
}

/// Frames a chunk of stdout as in Docker's multiplexed streams.
fn framed(line: &[u8]) -> Bytes {
    let length = u32::try_from(line.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[1, 0, 0, 0], &length, line].into_iter().flatten().copied().collect::<Vec<u8>>().into()
}
