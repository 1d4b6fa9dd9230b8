//! Cinder volumes for containers, against a mock cloud: they are created once, deleted with their container,
//! and errors quote Cinder.

use std::{sync::Arc, time::Duration};

use drivers::Settings;
use drivers_core::{DesiredCluster, DesiredContainer, Error, Mark, Progress, Provisioner};
use drivers_heat as heat;
use model::{
    container::{ContainerSpec, Volume, volume::CINDER},
    id::OperationId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    template::TemplateSpec,
};
use openstack_client::{Credentials, Secret};
use testkit::{
    Clock, RandomSource,
    backend::{
        Backend, Journal, Script,
        cloud::{PROJECT, SECRET},
    },
};
use uuid::Uuid;

const SOON: Duration = Duration::from_millis(10);

/// A cluster on a scripted cloud, and two members that take turns with it.
struct Cloud {
    backend: Backend,
    members: [Arc<dyn Provisioner>; 2],
    desired: DesiredCluster,
}

/// A call's result; `None` if it must be repeated.
fn came<T>(answer: Result<Progress<T>, Error>) -> Option<Result<T, Error>> {
    match answer {
        Ok(Progress::Done(done)) => Some(Ok(done)),
        Ok(Progress::Working { .. }) | Err(Error::Busy { .. } | Error::Timeout(_)) => None,
        Err(error) => Some(Err(error)),
    }
}

impl Cloud {
    async fn new() -> Self {
        let backend =
            Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
                .await
                .unwrap();
        let group =
            |name: &str, node_count| NodeGroup { name: name.to_owned(), node_count, ..NodeGroup::default() };
        let desired = DesiredCluster {
            id: Uuid::from_u128(1).into(),
            coe: "swarm".to_owned(),
            driver: "heat".to_owned(),
            template: TemplateSpec {
                image_id: "i".to_owned(),
                tls_disabled: true,
                ..TemplateSpec::default()
            },
            groups: vec![group(DEFAULT_MASTER, 1), group(DEFAULT_WORKER, 2)],
            ..DesiredCluster::default()
        };
        let member = || {
            let heat = heat::Settings {
                auth_url: backend.identity(),
                region: Some("RegionOne".to_owned()),
                credentials: Credentials::Application {
                    id: "conductor-credential".to_owned(),
                    secret: Secret::new(SECRET),
                },
                authorities: None,
                poll: SOON,
                tenant_projects: false,
                trust_nodes: drivers_core::trust::Recipients::All,
                api_cidr: "127.0.0.0/8".to_owned(),
                interface: openstack_client::Interface::Public,
                node_authorities: None,
                addons: heat::addons::Catalog::default(),
            };
            let registry = drivers::registry(&Settings { heat: Some(heat), ..Settings::default() }).unwrap();
            registry.provisioner(&desired).unwrap()
        };
        let members = [member(), member()];
        let cloud = Self { backend, members, desired };
        let mut made = false;
        for member in cloud.turns() {
            made = came(member.create(&cloud.mark(), &cloud.desired).await).is_some();
            if made {
                break;
            }
            tokio::time::sleep(SOON).await;
        }
        assert!(made, "the cluster is never made");
        cloud
    }

    fn turns(&self) -> impl Iterator<Item = &Arc<dyn Provisioner>> {
        self.members.iter().cycle().take(600)
    }

    fn mark(&self) -> Mark {
        Mark { cluster: self.desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(9)) }
    }

    async fn attached(&self, container: &DesiredContainer) -> Result<DesiredContainer, Error> {
        for (epoch, member) in (1..).zip(self.turns()) {
            let mark = Mark { epoch, ..self.mark() };
            if let Some(came) =
                came(member.volumes().unwrap().attach_volumes(&mark, &self.desired, container).await)
            {
                return came;
            }
            tokio::time::sleep(SOON).await;
        }
        panic!("the volumes are never attached")
    }

    async fn removed(&self, container: &DesiredContainer) {
        for member in self.turns() {
            if let Some(came) =
                came(member.volumes().unwrap().remove_volumes(&self.mark(), &self.desired, container).await)
            {
                return came.unwrap();
            }
            tokio::time::sleep(SOON).await;
        }
        panic!("the volumes are never removed")
    }

    /// The volumes that are there, each with its status and the machine that has it.
    fn there(&self) -> Vec<(String, &'static str, Option<String>)> {
        let row = |volume: &serde_json::Value| {
            let status = volume["status"].as_str().unwrap();
            let server = volume["attachments"][0]["server_id"].as_str();
            (volume["id"].as_str().unwrap().to_owned(), &*status.to_owned().leak(), server.map(str::to_owned))
        };
        self.backend.look(|world, _| world.cloud.resources.list("volumes").iter().map(row).collect())
    }

    fn plant(&self, project: &str) -> String {
        self.backend.meddle(|world| world.cloud.add_volume(project))
    }
}

/// A container of the cloud's project with these volumes.
fn container(number: u128, volumes: Vec<Volume>) -> DesiredContainer {
    let volumes =
        volumes.into_iter().map(|volume| Volume { driver: Some(CINDER.to_owned()), ..volume }).collect();
    let spec = ContainerSpec {
        name: "c".to_owned(),
        image: "busybox".to_owned(),
        volumes,
        ..ContainerSpec::default()
    };
    DesiredContainer {
        id: Uuid::from_u128(number).into(),
        spec,
        project_id: PROJECT.to_owned(),
        ..DesiredContainer::default()
    }
}

fn sized(size: u32) -> Volume {
    Volume { mount_path: "/data".to_owned(), size: Some(size), ..Volume::default() }
}

fn delegated(id: &str) -> Volume {
    Volume { mount_path: "/lent".to_owned(), id: Some(id.to_owned()), ..Volume::default() }
}

#[tokio::test]
async fn volumes_are_created_once_and_deleted_despite_lost_responses() {
    let cloud = Cloud::new().await;
    let container = container(7, vec![sized(1), Volume { mount_path: "/more".to_owned(), ..sized(2) }]);
    cloud.backend.play(Script { lost: 50, ..Script::default() });
    let told = cloud.attached(&container).await.unwrap();
    let there = cloud.there();
    let nodes = cloud.members[0].list_nodes(&cloud.desired).await.unwrap().unwrap();
    let master = nodes.into_iter().find(|node| node.master).unwrap();
    assert_eq!(told.machine, Some(master.name));
    assert!(
        there
            .iter()
            .all(|(_, status, server)| *status == "in-use" && server.as_ref() == Some(&master.external_id)),
        "{there:?}"
    );
    let ids: Vec<_> = told.spec.volumes.iter().map(|volume| volume.id.clone().unwrap()).collect();
    assert_eq!(
        ids,
        there.into_iter().map(|(id, ..)| id).collect::<Vec<_>>(),
        "two were asked for, and no other one was made"
    );
    assert_eq!(cloud.attached(&container).await.unwrap(), told, "to ask again changes nothing");
    cloud.removed(&container).await;
    cloud.removed(&container).await;
    assert!(cloud.there().is_empty());
}

#[tokio::test]
async fn volumes_attach_to_the_node_the_engine_chooses() {
    let cloud = Cloud::new().await;
    let nodes = cloud.members[0].list_nodes(&cloud.desired).await.unwrap().unwrap();
    let one = &nodes[1];
    let other = &nodes[2];
    let container = DesiredContainer { machine: Some(one.name.clone()), ..container(7, vec![sized(1)]) };
    assert_eq!(cloud.attached(&container).await.unwrap().machine.as_ref(), Some(&one.name));
    let later = DesiredContainer { machine: Some(other.name.clone()), ..container };
    assert_eq!(
        cloud.attached(&later).await.unwrap().machine.as_ref(),
        Some(&one.name),
        "it runs where its volumes are"
    );
}

#[tokio::test]
async fn cinder_refusals_keep_their_message() {
    let cloud = Cloud::new().await;
    let slow = Volume { volume_type: Some("slow".to_owned()), ..sized(1) };
    for (volume, words) in [
        (sized(5000), "VolumeSizeExceedsAvailableQuota"),
        (slow, "Volume type with name slow could not be found"),
    ] {
        let container = container(7, vec![sized(1), Volume { mount_path: "/more".to_owned(), ..volume }]);
        let error = cloud.attached(&container).await.unwrap_err();
        assert!(matches!(&error, Error::Refused(said) if said.contains(words)), "{error:?}");
        cloud.removed(&container).await;
        assert!(cloud.there().is_empty());
    }
}

#[tokio::test]
async fn failed_volume_reports_why_and_retry_creates_another() {
    let cloud = Cloud::new().await;
    let container = container(7, vec![sized(1)]);
    cloud.backend.play(Script { stack_failed: 100, ..Script::default() });
    let error = cloud.attached(&container).await.unwrap_err();
    assert!(
        matches!(&error, Error::Refused(said) if said.contains("Could not find any available weighted backend")),
        "{error:?}"
    );
    cloud.backend.play(Script::default());
    cloud.attached(&container).await.unwrap();
    cloud.removed(&container).await;
    assert!(cloud.there().is_empty());
}

#[tokio::test]
async fn existing_volume_needs_its_owner_and_is_kept() {
    let cloud = Cloud::new().await;
    let own = cloud.plant(PROJECT);
    let foreign = cloud.plant("somebody's");
    let borrower = container(7, vec![delegated(&own), sized(1)]);
    cloud.attached(&borrower).await.unwrap();
    let made = cloud.there().into_iter().map(|(id, ..)| id).find(|id| *id != own && *id != foreign).unwrap();
    let stranger =
        |id: &str| DesiredContainer { project_id: "other".to_owned(), ..container(8, vec![delegated(id)]) };
    for thief in
        [container(8, vec![delegated(&foreign)]), container(8, vec![delegated(&made)]), stranger(&own)]
    {
        let error = cloud.attached(&thief).await.unwrap_err();
        assert!(matches!(&error, Error::Refused(_)), "{error:?}");
        cloud.removed(&thief).await;
    }
    assert_eq!(
        cloud.there().iter().filter(|(_, status, _)| *status == "in-use").count(),
        2,
        "nobody takes away what is not his"
    );
    cloud.removed(&borrower).await;
    assert_eq!(cloud.there(), [(own, "available", None), (foreign, "available", None)]);
}

#[tokio::test]
async fn container_volumes_are_deleted_with_the_cluster() {
    let cloud = Cloud::new().await;
    let own = cloud.plant(PROJECT);
    cloud.attached(&container(7, vec![sized(1), delegated(&own)])).await.unwrap();
    let tagged = cloud.members[0].tagged().await.unwrap();
    assert_eq!(
        tagged.iter().map(|one| (one.cluster, one.what)).collect::<Vec<_>>(),
        [(cloud.desired.id, "stack"), (cloud.desired.id, "volume")]
    );
    for member in cloud.turns() {
        if came(member.delete(&cloud.mark(), &cloud.desired).await).is_some() {
            break;
        }
        tokio::time::sleep(SOON).await;
    }
    assert_eq!(cloud.there(), [(own, "available", None)]);
    assert!(cloud.members[0].tagged().await.unwrap().is_empty());
}
