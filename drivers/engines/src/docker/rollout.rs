//! Makes the steps of a rollout that `rollout_plan` chooses.
//!
//! A replica is stopped and removed by Docker's ID, so the late call of a former owner cannot hit its
//! successor.

use bollard::query_parameters::{CreateContainerOptionsBuilder, RenameContainerOptionsBuilder};
use drivers_core::{
    DesiredContainer, Error, Mark,
    engine::{Converging, Rollout, SETTLE},
};
use jiff::Timestamp;
use model::container::{ContainerSpec, ContainerStatus, serving::ContainerHealth};

use super::{
    CallError, Client,
    changes::{self, Change},
    containers, images, name,
    replicas::{self, Replica},
    rollout_plan::{self, Action, Instance, Phase},
    spec, volumes,
};

/// The restarts after which a replica has failed, unless it runs steadily.
const MAX_RESTARTS: i64 = 3;

fn phase(replica: &Replica, spec: &ContainerSpec, now: Option<Timestamp>) -> Phase {
    let serving = replica.serving();
    let observed = &replica.observed;
    let settles_at = replica.started.and_then(|started| started.checked_add(SETTLE).ok());
    let has_settled = settles_at.zip(now).is_some_and(|(due, now)| now >= due);
    let is_job = spec.ports.is_empty() && spec.health_check.is_none() && spec.replicas.is_none();
    match (observed.status, serving.health.map(|_| serving.health())) {
        (ContainerStatus::Stopped, _) if replica.started.is_none() => Phase::Created,
        (ContainerStatus::Stopped, _) if is_job && observed.exit_code == Some(0) => Phase::Ready,
        (ContainerStatus::Running, Some(ContainerHealth::Healthy)) | (ContainerStatus::Paused, _) => {
            Phase::Ready
        }
        (ContainerStatus::Running, None) if serving.running > 0 && has_settled => Phase::Ready,
        (ContainerStatus::Running, None) if replica.restarts < MAX_RESTARTS => Phase::Starting,
        (ContainerStatus::Running, Some(ContainerHealth::Starting)) => Phase::Starting,
        _ => Phase::Failed,
    }
}

pub(super) async fn step(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
    rollout: Rollout,
    network: Option<&str>,
) -> Result<Converging, Error> {
    let now = client.now().await?;
    let count = desired.spec.replica_count();
    let all = containers::owned_replicas(client, mark.cluster, desired.id).await?;
    let instances = Vec::from_iter(all.iter().map(|replica| Instance {
        index: replica.index,
        is_staged: replica.is_staged,
        is_current: replica.version == desired.spec.version,
        is_new: replica.observed.operation == Some(mark.operation),
        phase: phase(replica, &desired.spec, now),
    }));
    let Some((action, index)) = rollout_plan::next(&instances, count, rollout) else {
        let observed = replicas::combine(all).ok_or_else(|| containers::gone(desired.id, 0))?;
        return Ok(Converging::Done(Box::new(observed)));
    };
    let find = |is_staged| {
        all.iter()
            .find(|one| one.index == index && one.is_staged == is_staged)
            .ok_or_else(|| replicas::missing(index))
    };
    let replica = find(false);
    let staged = find(true);
    let number = index.saturating_add(1);
    match action {
        Action::Stage => {
            let is_new_version =
                !rollout.is_proven && !rollout.only_heals && instances.iter().all(|one| !one.is_current);
            fetch_image(client, &desired.spec, is_new_version).await?;
            let predecessor = replica.ok();
            let new_volumes = stage(client, mark, desired, index, predecessor, network).await?;
            // A further replica has new volumes in any case.
            if predecessor.is_none() && index == 0 && !new_volumes.is_empty() {
                let paths = new_volumes.join(", ");
                return Ok(Converging::Noted(format!(
                    "warning: the volume at {paths} was gone, and starts empty"
                )));
            }
        }
        Action::Unstage => {
            // If it cannot start, a later step replaces it.
            if rollout.starts
                && let Err(error) = changes::apply_to(client, replica?.clone(), Change::Start).await
                && !error.is_final()
            {
                return Err(error);
            }
            containers::remove(client, &staged?.observed.external_id).await?;
        }
        Action::Retire => {
            let replica = replica?;
            let exit_code = match changes::apply_to(client, replica.clone(), Change::Stop).await {
                Ok(stopped) => stopped.observed.exit_code,
                Err(Error::Gone(_)) => None,
                Err(error) => return Err(error),
            };
            containers::remove(client, &replica.observed.external_id).await?;
            if replica.observed.status == ContainerStatus::Running
                && exit_code == Some(drivers_core::observed::KILLED)
            {
                return Ok(Converging::Noted(format!(
                    "warning: a replica was killed, because it had not ended {} s after SIGTERM; stop_timeout sets that time",
                    replica.grace.as_secs()
                )));
            }
        }
        Action::Promote => {
            let options =
                RenameContainerOptionsBuilder::new().name(&name::replica(desired.id, index)).build();
            let renamed = client.docker()?.rename_container(&staged?.observed.external_id, options).await;
            // The name may not be free yet, and the replica is down until it is.
            renamed.map_err(|failure| Error::Broken(Error::from(CallError::from(failure)).to_string()))?;
        }
        Action::Start => {
            changes::apply_to(client, replica?.clone(), Change::Start).await?;
        }
        Action::Wait => {
            return Ok(Converging::Waiting(format!("waiting for replica {number} of {count} to be ready")));
        }
        Action::Fail => {
            let reason = replica?.observed.reason.as_deref().unwrap_or("its process has ended");
            return Err(Error::State(format!("replica {number} of {count} has failed: {reason}")));
        }
    }
    Ok(Converging::Changed)
}

/// As at a creation, the login is checked for a new version even if the engine has its image.
async fn fetch_image(client: &Client, spec: &ContainerSpec, is_new_version: bool) -> Result<(), Error> {
    let docker = client.docker()?;
    let image = spec::image(&spec.image)?;
    let checks_login = is_new_version && spec.registry.is_some();
    if images::exists(&docker, &image).await? && !checks_login {
        return Ok(());
    }
    // The old replicas still run, so the user is better served by the cause than by minutes of retries.
    images::pull(&docker, &image, spec.registry.as_ref())
        .await
        .map_err(|error| Error::Refused(error.to_string()))
}

/// Creates a replica's successor. Returns the paths of the volumes that did not exist before.
async fn stage(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
    index: u32,
    predecessor: Option<&Replica>,
    network: Option<&str>,
) -> Result<Vec<String>, Error> {
    volumes::check_owner(client, mark, desired).await?;
    let mut body = spec::body(mark, desired, index, network)?;
    let predecessor = predecessor.map(|replica| replica.observed.external_id.as_str());
    volumes::add_declared(client, mark, desired.id, index, predecessor, &mut body).await?;
    let new_volumes = if predecessor.is_none() { volumes::missing(client, &body).await? } else { Vec::new() };
    let staged_name = name::replica(desired.id, index) + name::STAGED;
    let options = CreateContainerOptionsBuilder::new().name(&staged_name).build();
    match client.docker()?.create_container(Some(options), body).await.map_err(CallError::from) {
        Ok(_) => Ok(new_volumes),
        // A former owner's call is creating it.
        Err(CallError::Response(409, message)) => Err(Error::Broken(message)),
        Err(failure) => Err(failure.into()),
    }
}
