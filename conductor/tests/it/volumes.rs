//! Cinder volumes are created before their container and removed after it, across owner crashes at any call.

use std::time::Duration;

use drivers_core::{DesiredContainer, Error, Mark, Progress};
use model::{
    Command,
    command::ContainerCreate,
    container::{ContainerSpec, ContainerStatus, Volume},
    id::{ClusterId, ContainerId, OperationId},
    operation::{Kind, State},
    template::TemplateSpec,
};

use crate::{
    fixture::{Fixture, swarm},
    group::called,
    scripted::{ScriptedBackend, ScriptedFault},
};

/// The duration of one cloud operation.
const WORKING: Duration = Duration::from_secs(1);

impl ScriptedBackend {
    /// Like a real cloud: each call starts the next stage, and the last finds everything done.
    pub(crate) async fn attach(
        &self,
        mark: &Mark,
        container: &DesiredContainer,
    ) -> Result<Progress<DesiredContainer>, Error> {
        let id = container.id;
        let (what, status) = match self.world(|world| world.volumes.get(&id).copied()) {
            None => ("volume.create", "available"),
            Some("available") => ("volume.attach", "in-use"),
            Some(_) => return Ok(Progress::Done(container.clone())),
        };
        self.call(what, mark.epoch, move |world| {
            world.volumes.insert(id, status);
            Ok(Progress::Working { poll_after: WORKING })
        })
        .await
    }

    pub(crate) async fn release(&self, mark: &Mark, id: ContainerId) -> Result<Progress<()>, Error> {
        match self.world(|world| world.volumes.get(&id).copied()) {
            None => return Ok(Progress::Done(())),
            Some("in-use") => {
                self.call("volume.detach", mark.epoch, move |world| Ok(world.volumes.insert(id, "available")))
                    .await?
            }
            Some(_) => {
                self.call("volume.delete", mark.epoch, move |world| Ok(world.volumes.remove(&id))).await?
            }
        };
        Ok(Progress::Working { poll_after: WORKING })
    }
}

/// A bay of this driver whose template says that volumes are Cinder's.
async fn bay(rig: &Fixture, driver: &str) -> ClusterId {
    let template = rig.template(TemplateSpec { volume_driver: Some("cinder".to_owned()), ..swarm() }).await;
    let (id, operation) = rig.begin_with(rig.rng.creation(driver, template)).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    id
}

/// Starts creating a container with a volume.
async fn begin(rig: &Fixture, cluster: ClusterId) -> (ContainerId, OperationId) {
    let id = ContainerId::new(rig.uuid());
    let operation = OperationId::new(rig.uuid());
    let volumes = vec![Volume { mount_path: "/data".to_owned(), size: Some(1), ..Volume::default() }];
    let spec = ContainerSpec {
        name: "c".to_owned(),
        image: "busybox".to_owned(),
        volumes,
        ..ContainerSpec::default()
    };
    rig.done(Command::ContainerCreate(ContainerCreate {
        id,
        cluster,
        spec,
        operation,
        timeout_ms: 600_000,
        ..Default::default()
    }))
    .await;
    (id, operation)
}

/// The volume and container calls, in order.
fn acts(rig: &Fixture) -> Vec<&'static str> {
    let acts =
        ["volume.create", "volume.attach", "create", "start", "remove", "volume.detach", "volume.delete"];
    rig.outside.effects().iter().map(|called| called.what).filter(|what| acts.contains(what)).collect()
}

/// Each of these calls takes effect, and its owner dies before the response.
async fn dies_over(mut rig: Fixture, calls: &[&'static str]) -> Fixture {
    for call in calls {
        called(&rig.outside, call, 1).await;
        rig = rig.crash().await;
    }
    rig
}

#[tokio::test(start_paused = true)]
async fn volume_follows_its_container_across_crashes() {
    let rig = Fixture::new().await;
    let bay = bay(&rig, "local").await;
    let makes = ["volume.create", "volume.attach", "create"];
    let removes = ["remove", "volume.detach", "volume.delete"];
    for call in makes.into_iter().chain(["start"]).chain(removes) {
        rig.outside.script(call, ScriptedFault::Silent(Duration::ZERO));
    }
    let (id, create) = begin(&rig, bay).await;
    let rig = dies_over(rig, &makes).await;
    let made = rig.ended(create).await;
    let steps: Vec<_> = made.steps.iter().map(|step| step.name.as_str()).collect();
    assert_eq!((made.state(), steps), (State::Succeeded, vec!["volumes.attach", "container.create"]));
    let (start, _) = rig.begin_act(id, Kind::ContainerStart).await;
    let rig = dies_over(rig, &["start"]).await;
    assert_eq!(rig.ended(start).await.state(), State::Succeeded);
    assert_eq!(rig.container(id).await.unwrap().status(), ContainerStatus::Running);
    let (delete, _) = rig.begin_act(id, Kind::ContainerDelete).await;
    let rig = dies_over(rig, &removes).await;
    assert_eq!(rig.ended(delete).await.state(), State::Succeeded);
    assert!(rig.container(id).await.is_none() && rig.outside.containers().is_empty());
    assert!(rig.outside.world(|world| world.volumes.is_empty()));
    // The next owner finds the existing volumes and containers.
    let mut acts = acts(&rig);
    acts.dedup();
    assert_eq!(acts, [makes.as_slice(), &["start"], &removes].concat());
}

#[tokio::test(start_paused = true)]
async fn volume_failure_stops_the_create_with_cinders_reason() {
    let rig = Fixture::new().await;
    let words = "Cinder answered 413: VolumeSizeExceedsAvailableQuota";
    let bay = bay(&rig, "local").await;
    rig.outside.script("volume.create", ScriptedFault::Fails(Error::Refused(words.to_owned())));
    let (id, create) = begin(&rig, bay).await;
    let failed = rig.ended(create).await;
    assert_eq!((failed.state(), failed.reason.as_deref()), (State::Failed, Some(words)));
    assert_eq!(
        (rig.container(id).await.unwrap().status(), rig.outside.count("create")),
        (ContainerStatus::Error, 0)
    );
    assert_eq!(rig.act(id, Kind::ContainerDelete).await.state(), State::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn driver_without_a_cloud_reports_it() {
    let rig = Fixture::new().await;
    let bay = bay(&rig, "racks").await;
    let (id, create) = begin(&rig, bay).await;
    let reason = rig.ended(create).await.reason.unwrap();
    assert_eq!(reason, "the driver \"racks\" cannot attach Cinder volumes");
    assert_eq!(rig.act(id, Kind::ContainerDelete).await.state(), State::Succeeded);
}
