//! One lifecycle: creates a bay; creates, starts, stops and deletes a container in it; deletes the bay; checks for leaks.
//!
//! Requests are retried with the same idempotency key until they get a response, and each acknowledgement is compared with the backend's
//! state. A cell can pause a lifecycle while its container runs.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::cell::Outcomes;
use crate::{
    Error, RandomSource,
    backend::Backend,
    check::inventory::{self, Seen},
    docker,
    rest::{Answer, ApiClient, Reply, Request, bay, baymodel, container},
};

/// Time limit for an accepted operation. The product's own deadlines are an hour or more; here owners are lost every few seconds, and each
/// new one waits for its predecessor's calls.
const LIMIT: Duration = Duration::from_secs(300);
/// Time limit for a deleted bay's resources to disappear.
const SWEPT: Duration = Duration::from_secs(45);
/// The poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(60);

/// Direct access to the backend's state.
#[derive(Clone, Debug)]
pub(super) enum BackendProbe {
    /// The scripted backend.
    Scripted(Arc<Backend>),
    /// The real engine.
    Docker,
}

impl BackendProbe {
    /// Containers with the bay's label.
    pub(super) async fn seen(&self, bay: &str) -> Result<Vec<Seen>, Error> {
        match self {
            Self::Scripted(backend) => {
                Ok(backend.look(|world, _| world.inventory(bay).into_iter().filter(|one| !one.container.is_empty()).collect()))
            }
            Self::Docker => docker::containers(bay).await,
        }
    }

    /// Returns whether any resource has the bay's label.
    pub(super) async fn left(&self, bay: &str) -> Result<bool, Error> {
        match self {
            Self::Scripted(backend) => Ok(backend.look(|world, _| world.clusters().contains(bay))),
            Self::Docker => Ok(!docker::containers(bay).await?.is_empty() || !docker::networks(bay).await?.is_empty()),
        }
    }

    /// Stops a container, bypassing the members.
    pub(super) fn stop(&self, container: &str) {
        if let Self::Scripted(backend) = self {
            backend.happen(&format!("POST /containers/jeroboam-{container}/stop"), &json!(null));
        }
    }

    /// Creates a container that the members do not know.
    pub(super) fn plant_orphan(&self, bay: &str, uuid: &str) {
        if let Self::Scripted(backend) = self {
            let labels = json!({"jeroboam.cluster": bay, "jeroboam.container": uuid, "jeroboam.epoch": "1", "jeroboam.operation": uuid});
            backend.happen(&format!("POST /containers/create?name=jeroboam-{uuid}"), &json!({"Image": "i", "Labels": labels}));
        }
    }
}

/// The progress of a lifecycle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LifecycleState {
    /// The bay, once it is complete.
    pub(super) bay: Option<String>,
    /// The container, once it runs.
    pub(super) container: Option<String>,
}

/// A handle for observing and pausing a lifecycle.
#[derive(Debug)]
pub(super) struct LifecycleHandle {
    /// The lifecycle's progress.
    pub(super) progress: watch::Receiver<LifecycleState>,
    /// The lifecycle pauses while this is false.
    pub(super) go: watch::Sender<bool>,
}

/// The lifecycle of one bay and its container.
#[derive(Debug)]
pub(super) struct Lifecycle {
    context: LifecycleContext,
    progress: watch::Sender<LifecycleState>,
    go: watch::Receiver<bool>,
}

/// The lifecycle ended early, and its violation has been recorded.
struct Aborted;

/// The inputs of a lifecycle.
#[derive(Debug)]
pub(super) struct LifecycleContext {
    pub(super) cell: usize,
    pub(super) name: String,
    pub(super) model: String,
    pub(super) image: String,
    pub(super) api_client: ApiClient,
    pub(super) outside: BackendProbe,
    pub(super) outcomes: Outcomes,
    pub(super) rng: RandomSource,
}

impl Lifecycle {
    /// Creates a lifecycle without starting it. If `held`, it pauses while its container runs.
    pub(super) fn new(context: LifecycleContext, held: bool) -> (Self, LifecycleHandle) {
        let (progress, standing) = watch::channel(LifecycleState::default());
        let (going, go) = watch::channel(!held);
        let api_client = context.api_client.with_attempt(Duration::from_secs(20)).with_retry_limit(LIMIT);
        (Self { context: LifecycleContext { api_client, ..context }, progress, go }, LifecycleHandle { progress: standing, go: going })
    }

    /// Runs the lifecycle. Returns its cell and, if the bay was created, its uuid.
    pub(super) async fn run(mut self) -> (usize, Option<String>) {
        let bay = self.bay().await.ok();
        if let Some(bay) = &bay {
            // Delete the bay even if the container's steps failed.
            self.container(bay).await.ok();
            self.end(bay).await.ok();
        }
        (self.context.cell, bay)
    }

    fn broken(&self, words: String) -> Aborted {
        self.context.outcomes.found(self.context.cell, format!("{}: {words}", self.context.name));
        Aborted
    }

    /// Retries a request until it gets a response. A refusal or a timeout is a violation.
    async fn send(&mut self, request: Request) -> Result<Reply, Aborted> {
        let what = format!("{} {}", request.method, request.path);
        match self.context.api_client.send(&request).await {
            Answer::Done(reply) => Ok(reply),
            Answer::Refused(reply) => Err(self.broken(format!("{what} was refused: {} {}", reply.status, reply.body))),
            Answer::Unknown(why) => Err(self.broken(format!("{what} had no outcome within {} s: {why}", LIMIT.as_secs()))),
        }
    }

    fn accepted(&self) {
        self.context.outcomes.note(self.context.cell, |outcome| outcome.accepted += 1);
    }

    fn ended(&self) {
        self.context.outcomes.note(self.context.cell, |outcome| outcome.ended += 1);
    }

    async fn bay(&mut self) -> Result<String, Aborted> {
        let request = bay::create(&self.context.name, &self.context.model, self.context.rng.key());
        let reply = self.send(request).await?;
        let bay = baymodel::uuid(&reply).unwrap_or_default().to_owned();
        self.accepted();
        let status = self.until(&bay, |status| !status.ends_with("_IN_PROGRESS")).await;
        match status.as_deref() {
            Some("CREATE_COMPLETE") => self.ended(),
            other => {
                // The bay must still be deletable.
                self.broken(format!("the final status of bay {bay} is {other:?}"));
            }
        }
        self.progress.send_modify(|progress| progress.bay = Some(bay.clone()));
        Ok(bay)
    }

    /// Returns the first status that satisfies `enough`, or the last one at the time limit. `None` means that the bay does not exist.
    async fn until(&self, bay: &str, enough: impl Fn(&str) -> bool) -> Option<String> {
        let started = Instant::now();
        let mut last = Some("never observed".to_owned());
        while started.elapsed() < LIMIT {
            let request = Request::get(format!("/v1/bays/{bay}"));
            match self.context.api_client.with_retry_limit(Duration::from_secs(5)).with_attempt(Duration::from_secs(2)).send(&request).await
            {
                Answer::Done(reply) => {
                    let status = reply.body.get("status").and_then(|status| status.as_str()).unwrap_or_default().to_owned();
                    let done = enough(&status);
                    last = Some(status);
                    if done {
                        return last;
                    }
                }
                Answer::Refused(reply) if reply.status == 404 => return None,
                _ => {}
            }
            sleep(POLL_INTERVAL).await;
        }
        last
    }

    async fn container(&mut self, bay: &str) -> Result<(), Aborted> {
        let request = container::create(&format!("{}-c", self.context.name), bay, &self.context.image, self.context.rng.key());
        let reply = self.send(request).await?;
        self.settled();
        let uuid = baymodel::uuid(&reply).unwrap_or_default().to_owned();
        self.outside_is(bay, &uuid, &["created", "exited"]).await?;
        let start = container::act(&uuid, "start", self.context.rng.key());
        self.send(start).await?;
        self.settled();
        self.outside_is(bay, &uuid, &["running"]).await?;
        self.progress.send_modify(|progress| progress.container = Some(uuid.clone()));
        // The handle may have been dropped.
        self.go.wait_for(|go| *go).await.map(drop).unwrap_or(());
        let stop = container::act(&uuid, "stop", self.context.rng.key());
        self.send(stop).await?;
        self.settled();
        self.outside_is(bay, &uuid, &["exited"]).await?;
        let delete = container::delete(&uuid, self.context.rng.key());
        self.send(delete).await?;
        self.settled();
        self.outside_is(bay, &uuid, &[]).await
    }

    /// Counts an operation as accepted and finished, since container actions respond on completion.
    fn settled(&self) {
        self.accepted();
        self.ended();
    }

    /// Checks that the backend has the container exactly once, in an acknowledged state.
    async fn outside_is(&self, bay: &str, container: &str, states: &[&str]) -> Result<(), Aborted> {
        let seen = self.context.outside.seen(bay).await.map_err(|error| self.broken(format!("failed to inspect the backend: {error}")))?;
        for finding in inventory::check_sample(&seen) {
            self.broken(finding.to_string());
        }
        let state = seen.iter().find(|one| one.container == container).map(|one| one.state.as_str());
        let right = state.map_or(states.is_empty(), |state| states.contains(&state));
        if !right {
            self.broken(format!("container {container} is {state:?} in the backend; expected one of {states:?}"));
        }
        Ok(())
    }

    async fn end(&mut self, bay: &str) -> Result<(), Aborted> {
        let delete = bay::delete(bay, self.context.rng.key());
        self.send(delete).await?;
        self.accepted();
        match self.until(bay, |status| status == "DELETE_FAILED").await {
            None => self.ended(),
            Some(status) => return Err(self.broken(format!("the deleted bay {bay} is still {status} after {} s", LIMIT.as_secs()))),
        }
        let started = Instant::now();
        loop {
            match self.context.outside.left(bay).await {
                Ok(false) => return Ok(()),
                Ok(true) if started.elapsed() > SWEPT => {
                    return Err(self.broken(format!("orphans: the deleted bay {bay} leaked resources")));
                }
                Err(error) if started.elapsed() > SWEPT => return Err(self.broken(format!("failed to inspect the backend: {error}"))),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }
}

/// Containers of a bay that the API does not know.
pub(super) async fn unknown(outside: &BackendProbe, bay: &str, known: &BTreeSet<String>) -> Result<Vec<String>, Error> {
    Ok(outside.seen(bay).await?.into_iter().map(|one| one.container).filter(|one| !known.contains(one)).collect())
}
