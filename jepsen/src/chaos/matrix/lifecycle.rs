//! One lifecycle: creates a bay; creates, starts, stops and deletes a container in it; deletes the bay;
//! checks for leaks.
//!
//! Requests are retried with the same idempotency key until they get a response, and each acknowledgement is
//! compared with the backend's state. A cell can pause a lifecycle while its container runs.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep, timeout},
};

use super::cell::Outcomes;
use crate::{
    Error, RandomSource,
    backend::Backend,
    check::inventory::{self, Seen},
    docker,
    rest::{Answer, ApiClient, Reply, Request, bay, baymodel, container},
};

/// Time limit for an accepted operation. The product's own deadlines are an hour or more; here owners are
/// lost every few seconds, and each new one waits for its predecessor's calls.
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
            Self::Scripted(backend) => Ok(backend.look(|world, _| {
                world.inventory(bay).into_iter().filter(|one| !one.container.is_empty()).collect()
            })),
            Self::Docker => docker::containers(bay).await,
        }
    }

    /// Returns whether any resource has the bay's label.
    pub(super) async fn left(&self, bay: &str) -> Result<bool, Error> {
        match self {
            Self::Scripted(backend) => Ok(backend.look(|world, _| world.clusters().contains(bay))),
            Self::Docker => {
                Ok(!docker::containers(bay).await?.is_empty() || !docker::networks(bay).await?.is_empty())
            }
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
            let labels = json!({
                "jeroboam.cluster": bay,
                "jeroboam.container": uuid,
                "jeroboam.epoch": "1",
                "jeroboam.operation": uuid,
            });
            backend.happen(
                &format!("POST /containers/create?name=jeroboam-{uuid}"),
                &json!({"Image": "i", "Labels": labels}),
            );
        }
    }
}

/// The uuids of the bay and of its container, once that runs.
type Running = Option<(String, String)>;

/// A handle for observing a lifecycle. One that is held pauses while its container runs, until this is
/// dropped.
#[derive(Debug)]
pub(super) struct LifecycleHandle {
    /// Closes when the lifecycle ends.
    pub(super) progress: watch::Receiver<Running>,
    _hold: Option<oneshot::Sender<()>>,
}

impl LifecycleHandle {
    /// Waits until the container runs. Returns `None` if it does not.
    pub(super) async fn running(&mut self, limit: Duration) -> Running {
        timeout(limit, self.progress.wait_for(Option::is_some)).await.ok()?.ok()?.clone()
    }
}

/// The lifecycle ended early, and its violation has been recorded.
struct Aborted;

/// The lifecycle of one bay and its container.
#[derive(Debug)]
pub(super) struct Lifecycle {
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
    /// Returns the task that runs the lifecycle, and its handle. The task returns its cell and, if the bay
    /// was created, its uuid.
    pub(super) fn start(
        mut self,
        held: bool,
    ) -> (impl Future<Output = (usize, Option<String>)>, LifecycleHandle) {
        let (running, progress) = watch::channel(None);
        let (hold, released) = oneshot::channel();
        self.api_client = self.api_client.with_attempt(Duration::from_secs(20)).with_retry_limit(LIMIT);
        let task = async move {
            let bay = self.bay().await.ok();
            if let Some(bay) = &bay {
                // Delete the bay even if the container's steps failed.
                self.container(bay, &running, released).await.ok();
                self.end(bay).await.ok();
            }
            (self.cell, bay)
        };
        (task, LifecycleHandle { progress, _hold: held.then_some(hold) })
    }

    fn broken(&self, words: String) -> Aborted {
        self.outcomes.found(self.cell, format!("{}: {words}", self.name));
        Aborted
    }

    /// Retries a request until it gets a response. A refusal or a timeout is a violation.
    async fn send(&mut self, request: Request) -> Result<Reply, Aborted> {
        let what = format!("{} {}", request.method, request.path);
        match self.api_client.send(&request).await {
            Answer::Done(reply) => Ok(reply),
            Answer::Refused(reply) => {
                Err(self.broken(format!("{what} was refused: {} {}", reply.status, reply.body)))
            }
            Answer::Unknown(why) => {
                Err(self.broken(format!("{what} had no outcome within {} s: {why}", LIMIT.as_secs())))
            }
        }
    }

    fn accepted(&self) {
        self.outcomes.note(self.cell, |outcome| outcome.accepted += 1);
    }

    fn ended(&self) {
        self.outcomes.note(self.cell, |outcome| outcome.ended += 1);
    }

    async fn bay(&mut self) -> Result<String, Aborted> {
        let request = bay::create(&self.name, &self.model, self.rng.key());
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
        Ok(bay)
    }

    /// Returns the first status that satisfies `enough`, or the last one at the time limit. `None` means that
    /// the bay does not exist.
    async fn until(&self, bay: &str, enough: impl Fn(&str) -> bool) -> Option<String> {
        let started = Instant::now();
        let mut last = Some("never observed".to_owned());
        while started.elapsed() < LIMIT {
            let request = Request::get(format!("/v1/bays/{bay}"));
            match self
                .api_client
                .with_retry_limit(Duration::from_secs(5))
                .with_attempt(Duration::from_secs(2))
                .send(&request)
                .await
            {
                Answer::Done(reply) => {
                    let status = reply
                        .body
                        .get("status")
                        .and_then(|status| status.as_str())
                        .unwrap_or_default()
                        .to_owned();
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

    async fn container(
        &mut self,
        bay: &str,
        running: &watch::Sender<Running>,
        released: oneshot::Receiver<()>,
    ) -> Result<(), Aborted> {
        let request = container::create(&format!("{}-c", self.name), bay, &self.image, self.rng.key());
        let uuid = baymodel::uuid(&self.act(request).await?).unwrap_or_default().to_owned();
        self.outside_is(bay, &uuid, &["created", "exited"]).await?;
        let start = container::act(&uuid, "start", self.rng.key());
        self.act(start).await?;
        self.outside_is(bay, &uuid, &["running"]).await?;
        running.send_replace(Some((bay.to_owned(), uuid.clone())));
        released.await.ok();
        let stop = container::act(&uuid, "stop", self.rng.key());
        self.act(stop).await?;
        self.outside_is(bay, &uuid, &["exited"]).await?;
        let delete = container::delete(&uuid, self.rng.key());
        self.act(delete).await?;
        self.outside_is(bay, &uuid, &[]).await
    }

    /// Sends a container's action. It counts as accepted and finished, since such actions respond on
    /// completion.
    async fn act(&mut self, request: Request) -> Result<Reply, Aborted> {
        let reply = self.send(request).await?;
        self.accepted();
        self.ended();
        Ok(reply)
    }

    /// Checks that the backend has the container exactly once, in an acknowledged state.
    async fn outside_is(&self, bay: &str, container: &str, states: &[&str]) -> Result<(), Aborted> {
        let seen = self
            .outside
            .seen(bay)
            .await
            .map_err(|error| self.broken(format!("failed to inspect the backend: {error}")))?;
        for finding in inventory::check_sample(&seen) {
            self.broken(finding.to_string());
        }
        let state = seen.iter().find(|one| one.container == container).map(|one| one.state.as_str());
        let right = state.map_or(states.is_empty(), |state| states.contains(&state));
        if !right {
            self.broken(format!(
                "container {container} is {state:?} in the backend; expected one of {states:?}"
            ));
        }
        Ok(())
    }

    async fn end(&mut self, bay: &str) -> Result<(), Aborted> {
        let delete = bay::delete(bay, self.rng.key());
        self.send(delete).await?;
        self.accepted();
        match self.until(bay, |status| status == "DELETE_FAILED").await {
            None => self.ended(),
            Some(status) => {
                return Err(self
                    .broken(format!("the deleted bay {bay} is still {status} after {} s", LIMIT.as_secs())));
            }
        }
        let started = Instant::now();
        loop {
            match self.outside.left(bay).await {
                Ok(false) => return Ok(()),
                Ok(true) if started.elapsed() > SWEPT => {
                    return Err(self.broken(format!("orphans: the deleted bay {bay} leaked resources")));
                }
                Err(error) if started.elapsed() > SWEPT => {
                    return Err(self.broken(format!("failed to inspect the backend: {error}")));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }
}
