//! Containers as Marathon apps with zero or one instance.

use std::time::Duration;

use drivers_core::{DesiredContainer, Error, Mark, ObservedContainer, limit};
use model::id::{ClusterId, ContainerId};
use serde_json::json;
use tokio::time::Instant;

use super::{
    app::App,
    apps::{self, Outcome, OwnDeployment, POLL_INTERVAL},
    client::Client,
    deployments::{self, RETRY_AFTER},
    name,
    placement::{self, Candidates},
    run::{self, Run},
    spec,
};

/// Attempts after ID conflicts, before the create fails as busy.
const MAX_ATTEMPTS: u32 = 15;
/// The part of a call's timeout that is reserved for its last request.
const LAST_REQUEST_RESERVE: Duration = Duration::from_secs(9);

/// A requested state change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Start,
    Stop,
    Reboot,
}

impl Change {
    /// Returns the timeout of the whole call.
    pub(super) fn limit(self) -> Duration {
        if self == Self::Start { limit::CHANGE } else { limit::STOP }
    }

    fn instances(self) -> u32 {
        if self == Self::Stop { 0 } else { 1 }
    }
}

/// The next action for an app.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Next {
    /// The target state is reached.
    Done,
    /// Request the change.
    Request,
    /// Poll again shortly.
    Wait,
    /// The process could not be started, for this reason.
    Failed(String),
    /// The change is not safe in the container's state, for this reason.
    Unsafe(String),
}

impl Next {
    /// Returns whether this action of a start may choose an agent. Only then must the Mesos master answer.
    fn may_place(&self, app: &App) -> bool {
        match self {
            Self::Request => true,
            Self::Wait => app.instances > 0 && app.tasks.is_empty(),
            Self::Done | Self::Failed(_) | Self::Unsafe(_) => false,
        }
    }
}

/// Decides the next action. The app's labels show whether this operation has already requested the change, so
/// a container starts once, even if a new owner resumes the operation after the process has exited.
fn next(app: &App, mark: &Mark, change: Change) -> Next {
    let run = Run::of(app);
    if change == Change::Stop {
        return match run {
            _ if app.instances > 0 => Next::Request,
            // The request removes the record of the failure.
            Run::Failed(_) => Next::Request,
            _ if app.is_locked() || run == Run::Running => Next::Wait,
            _ => Next::Done,
        };
    }
    let is_stopping = app.instances == 0 && run == Run::Running;
    let was_requested = app.is_by(mark) && run != Run::Stopped && !is_stopping;
    match run {
        _ if change == Change::Reboot && !was_requested => Next::Request,
        Run::Running if app.instances > 0 && app.is_locked() => Next::Wait,
        Run::Running if app.instances > 0 => Next::Done,
        Run::Unreachable(reason) if !was_requested => Next::Unsafe(reason),
        _ if !was_requested => Next::Request,
        Run::Failed(reason) => Next::Failed(reason),
        Run::Exited(_) => Next::Done,
        _ => Next::Wait,
    }
}

/// Returns the container, if it exists. Fails if an app with its ID lacks our labels.
pub(super) async fn find(
    client: &Client,
    cluster: ClusterId,
    id: ContainerId,
) -> Result<Option<ObservedContainer>, Error> {
    Ok(inspect(client, cluster, id).await?.map(|(_, observed)| observed))
}

async fn inspect(
    client: &Client,
    cluster: ClusterId,
    id: ContainerId,
) -> Result<Option<(App, ObservedContainer)>, Error> {
    let app_id = name::container(cluster, id);
    let Some(app) = apps::find(client, &app_id).await? else { return Ok(None) };
    match run::container(&app).filter(|observed| observed.id == id) {
        Some(observed) => Ok(Some((app, observed))),
        None => Err(Error::Refused(format!(
            "Marathon app {app_id} already exists and was not created by Jeroboam"
        ))),
    }
}

/// Lists a cluster's containers, ordered by ID.
pub(super) async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<ObservedContainer>, Error> {
    let apps = apps::of_cluster(client, cluster).await?;
    let mut observed: Vec<ObservedContainer> =
        apps.iter().filter_map(run::container).filter(|observed| observed.cluster == cluster).collect();
    if observed.len() > limit::CONTAINERS {
        return Err(Error::Broken(format!(
            "cannot list the cluster's {} containers: the limit is {}",
            observed.len(),
            limit::CONTAINERS
        )));
    }
    observed.sort_by_key(|observed| observed.id);
    Ok(observed)
}

fn check_owner(mark: &Mark, observed: &ObservedContainer) -> Result<(), Error> {
    if observed.cluster == mark.cluster {
        return Ok(());
    }
    Err(Error::Refused(format!("the container {} belongs to the cluster {}", observed.id, observed.cluster)))
}

/// Creates or adopts a container. The unique app ID decides races: after a conflict, the loser adopts the
/// winner's app.
pub(super) async fn create(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    desired: &DesiredContainer,
) -> Result<ObservedContainer, Error> {
    let app_id = name::container(cluster, desired.id);
    let definition = spec::container(&app_id, mark, desired)?;
    let mut created = None;
    for _ in 0..MAX_ATTEMPTS {
        if let Some((app, observed)) = inspect(client, cluster, desired.id).await? {
            check_owner(mark, &observed)?;
            if !(app.is_of(mark) && app.is_locked()) {
                return Ok(observed);
            }
            // Wait for our own deployment, so that the next call need not override it.
            created = Some(observed);
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        if mark.cluster != cluster {
            return Err(Error::Refused(format!("this engine serves only the cluster {cluster}")));
        }
        if apps::create(client, &definition).await? == Outcome::Locked {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    let taken = || Error::Busy {
        reason: format!(
            "the app ID of container {} is in use by an app that is being created or removed",
            desired.id
        ),
        retry_after: RETRY_AFTER,
    };
    created.ok_or_else(taken)
}

/// Applies a state change and returns the container afterwards. If the deployment outlasts the call, it fails
/// as busy, and a retry keeps waiting.
pub(super) async fn change(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    id: ContainerId,
    change: Change,
) -> Result<ObservedContainer, Error> {
    let end = Instant::now() + change.limit().saturating_sub(LAST_REQUEST_RESERVE);
    let mut candidates = None;
    // A call chooses an agent once, because its list of agents ages. Its retry fetches another.
    let mut may_move = true;
    loop {
        let (app, observed) = inspect(client, cluster, id).await?.ok_or_else(|| gone(cluster, id))?;
        check_owner(mark, &observed)?;
        app.check_epoch(mark)?;
        let next = next(&app, mark, change);
        let needs_agent = change != Change::Stop && next.may_place(&app);
        if needs_agent && candidates.is_none() {
            candidates = Some(Candidates::fetch(client).await?);
            // The app is read again, so that the resources of its own task never make its agent look full.
            continue;
        }
        match next {
            // A run that ends during its start need not wait for the next poll.
            Next::Done | Next::Failed(_) if observed.may_restart => end_run(client, &app, mark).await?,
            Next::Done => return Ok(observed),
            Next::Failed(reason) => return Err(Error::Refused(reason)),
            Next::Unsafe(reason) => return Err(Error::State(reason)),
            Next::Wait if needs_agent && may_move => {
                may_move = false;
                move_if_stuck(client, &app, mark, id, candidates.as_ref()).await?;
            }
            Next::Wait => {}
            Next::Request => {
                let agent = candidates.as_ref().map(|candidates| candidates.choose(&app, id)).transpose()?;
                may_move = false;
                if request(client, &app, mark, id, change, agent).await? == Outcome::Gone {
                    return Err(gone(cluster, id));
                }
            }
        }
        if Instant::now() >= end {
            return Err(match Run::of(&app) {
                Run::Waiting(reason) => Error::Busy { reason, retry_after: RETRY_AFTER },
                _ => deployments::still_running(&app.deployments),
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn gone(cluster: ClusterId, id: ContainerId) -> Error {
    Error::Gone(format!("Marathon has no app {}", name::container(cluster, id)))
}

/// Requests a change. All but a stop have an `agent`.
async fn request(
    client: &Client,
    app: &App,
    mark: &Mark,
    id: ContainerId,
    change: Change,
    agent: Option<&str>,
) -> Result<Outcome, Error> {
    let labels = spec::marked(&run::without_end(app), mark);
    let mut body = json!({"instances": change.instances(), "labels": labels});
    spec::run_once(&mut body);
    if let Some(agent) = agent {
        placement::pin(&mut body, app, id, agent);
    }
    apps::change(client, app, mark, OwnDeployment::Await, &body).await
}

/// Pins a start that has no task to another agent, if the present one cannot take it.
async fn move_if_stuck(
    client: &Client,
    app: &App,
    mark: &Mark,
    id: ContainerId,
    candidates: Option<&Candidates>,
) -> Result<(), Error> {
    let Some(agent) = candidates.and_then(|candidates| candidates.alternative(app)) else { return Ok(()) };
    let mut body = json!({"labels": spec::marked(&app.labels, mark)});
    placement::pin(&mut body, app, id, agent);
    apps::change(client, app, mark, OwnDeployment::Cancel, &body).await.map(drop)
}

/// Scales a container's app to zero if its run has ended, and leaves it alone in any other state.
pub(super) async fn keep_stopped(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    id: ContainerId,
) -> Result<(), Error> {
    let Some((app, observed)) = inspect(client, cluster, id).await? else { return Ok(()) };
    check_owner(mark, &observed)?;
    end_run(client, &app, mark).await
}

async fn end_run(client: &Client, app: &App, mark: &Mark) -> Result<(), Error> {
    let Some(mut labels) = run::end_labels(client, app).await else { return Ok(()) };
    labels.extend(app.labels.clone());
    let labels = spec::marked(&labels, mark);
    let body = json!({"instances": 0, "labels": labels});
    apps::change(client, app, mark, OwnDeployment::Cancel, &body).await.map(drop)
}

/// Removes the app and waits for its deployments to finish. A missing app is not an error.
pub(super) async fn remove(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    id: ContainerId,
) -> Result<(), Error> {
    let end = Instant::now() + limit::REMOVE.saturating_sub(LAST_REQUEST_RESERVE);
    loop {
        let deployments = match inspect(client, cluster, id).await? {
            Some((app, observed)) => {
                check_owner(mark, &observed)?;
                apps::remove(client, &app, mark).await?;
                app.deployments
            }
            // The app disappears when its removal starts, but its tasks end only with the deployment.
            None => {
                let deployments = deployments::of(client, |app| app == name::container(cluster, id)).await?;
                if deployments.is_empty() {
                    return Ok(());
                }
                deployments
            }
        };
        if Instant::now() >= end {
            return Err(deployments::still_running(&deployments));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::mark;

    use super::*;

    fn app(instances: u32, running: u32, locked: bool, epoch: u64, operation: u128) -> App {
        let inspect = json!({
            "instances": instances,
            "tasksRunning": running,
            "deployments": if locked { json!([{"id": "d"}]) } else { json!([]) },
            "labels": {
                mark::EPOCH: epoch.to_string(),
                mark::OPERATION: uuid::Uuid::from_u128(operation).to_string(),
            },
        });
        serde_json::from_value(inspect).unwrap()
    }

    #[test]
    fn change_is_requested_once_and_awaited() {
        let mark = Mark { cluster: Default::default(), epoch: 7, operation: uuid::Uuid::from_u128(1).into() };
        let other = 2;
        for (change, app, what) in [
            (Change::Start, app(0, 0, false, 7, 1), Next::Request),
            (Change::Start, app(1, 0, true, 7, 1), Next::Wait),
            (Change::Start, app(1, 1, true, 7, 1), Next::Wait),
            (Change::Start, app(1, 1, false, 7, 1), Next::Done),
            (Change::Start, app(1, 1, false, 3, other), Next::Done),
            (Change::Start, app(1, 0, false, 7, 1), Next::Done),
            (Change::Start, app(1, 0, false, 3, 1), Next::Done),
            (Change::Start, app(1, 0, false, 3, other), Next::Request),
            (Change::Start, app(0, 1, true, 7, 1), Next::Request),
            (Change::Start, app(1, 0, true, 7, other), Next::Request),
            (Change::Stop, app(1, 1, false, 7, 1), Next::Request),
            (Change::Stop, app(0, 1, true, 3, other), Next::Wait),
            (Change::Stop, app(0, 0, false, 3, other), Next::Done),
            (Change::Reboot, app(1, 1, false, 7, other), Next::Request),
            (Change::Reboot, app(1, 1, true, 7, 1), Next::Wait),
            (Change::Reboot, app(1, 1, false, 7, 1), Next::Done),
            (Change::Reboot, app(1, 1, true, 3, 1), Next::Wait),
            (Change::Reboot, app(1, 1, false, 3, 1), Next::Done),
            (Change::Reboot, app(1, 1, false, 3, other), Next::Request),
        ] {
            assert_eq!(next(&app, &mark, change), what, "{change:?} {app:?}");
        }
    }

    #[test]
    fn app_that_never_starts_reports_why() {
        let mark = Mark { cluster: Default::default(), epoch: 7, operation: uuid::Uuid::from_u128(1).into() };
        let failure = json!({
            "instances": 1,
            "deployments": [{"id": "d"}],
            "labels": {mark::EPOCH: "7", mark::OPERATION: mark.operation.to_string()},
            "lastTaskFailure": {"message": "no such image", "version": "2026"},
            "versionInfo": {"lastConfigChangeAt": "2025"},
        });
        let app: App = serde_json::from_value(failure).unwrap();
        assert_eq!(next(&app, &mark, Change::Start), Next::Failed("no such image".to_owned()));
    }
}
