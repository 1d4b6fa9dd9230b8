//! Clusters of the real driver `openstack` on the fake cloud. Their servers join on the members' route, and
//! then run in a [`Fleet`].

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use certificates::CertificateAuthority;
use drivers_core::{ObservedNode, Registry};
use model::{
    MemberId,
    cluster_secrets::{self, Encrypted, Purpose, Secrets},
    command::ClusterCreate,
    id::TemplateId,
    peer::{
        join::{JoinOutcome, JoinRequest, JoinResponse},
        method,
    },
};
use prost::Message as _;
use raft::platform::WallClock as _;
use secrets::Keyring;
use serde_json::{Value, json};
use testkit::backend::Backend;
use tokio::time::{Instant, sleep};

use super::{BROKEN, Fleet, Server};
use crate::{
    fixture::{FixedClock, actor},
    group::Group,
    scripted::ScriptedBackend,
};

#[path = "../../../../drivers/openstack/tests/it/fake.rs"]
mod fake;

const TICK: Duration = Duration::from_secs(2);

pub(crate) struct Cloud {
    backend: Backend,
    pub(crate) keyring: Keyring,
}

impl Cloud {
    pub(crate) fn registry(&self) -> Registry {
        drivers::registry(&drivers::Settings {
            openstack: Some(fake::settings(&self.backend)),
            ..Default::default()
        })
        .unwrap()
        .with_dialer(Arc::new(fake::NoRoute))
    }

    /// Takes the servers that the cloud has deleted out of a fleet.
    pub(super) fn update(&self, fleet: &mut Fleet) {
        let is_gone = |server: &Server| {
            self.backend
                .look(|world, _| world.cloud.resources.find("servers", &server.node.external_id).is_none())
        };
        while let Some(index) = fleet.servers.iter().position(is_gone) {
            fleet.remove(index);
        }
    }
}

pub(crate) struct Region {
    pub(crate) group: Group,
    pub(crate) outside: ScriptedBackend,
    cloud: Arc<Cloud>,
    /// The servers that have reported the result of their boot.
    booted: BTreeSet<String>,
}

impl Region {
    pub(crate) async fn new(images: &[&str]) -> Self {
        let backend = Backend::start_cloud().await.unwrap();
        let keyring = Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap();
        backend.cloud(|cloud| {
            cloud.add_test_resources();
            cloud.quotas.insert("gigabytes", 1 << 20);
            cloud.resources.all("projects").push(json!({"id": actor().project_id, "name": "tenant"}));
            cloud.resources.find_mut("users", "demo").unwrap()["project_id"] = actor().project_id.into();
            images.iter().for_each(|name| drop(cloud.resources.add("images", json!({"name": name}))));
        });
        let outside = ScriptedBackend::default();
        let cloud = Arc::new(Cloud { backend, keyring });
        outside.world(|world| world.cloud = Some(Arc::clone(&cloud)));
        Self { group: Group::with_backends([&outside; 3]).await, outside, cloud, booted: BTreeSet::new() }
    }

    /// Returns the command for a cluster whose only master can be upgraded.
    pub(crate) fn creation(&self, template: TemplateId) -> ClusterCreate {
        let mut create = self.group.rng.creation(drivers_openstack::NAME, template);
        let (key, wrapped) = self.cloud.keyring.new_data_key("", *create.id.bytes()).unwrap();
        let ca = CertificateAuthority::new("kubernetes", FixedClock.now_ms()).unwrap();
        let authority = |purpose: &Purpose| cluster_secrets::CertificateAuthority {
            purpose: (*purpose).into(),
            certificate: ca.certificate_pem().to_owned(),
            key: Encrypted {
                bytes: key.encrypt(&purpose.field(), &ca.key().pem().to_owned().into()).unwrap(),
            },
        };
        let data_key =
            cluster_secrets::DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } };
        create.secrets = Some(Secrets {
            data_key,
            authorities: Purpose::of("kubernetes").iter().map(authority).collect(),
            trustor: None,
        });
        create.spec.labels.insert("etcd_volume_size".to_owned(), "1".to_owned());
        self.outside.world(|world| world.fleets.insert(create.id, Fleet::default()));
        create
    }

    /// Counts the servers of an image.
    pub(crate) fn servers(&self, image: &str) -> u32 {
        self.cloud.backend.cloud(|cloud| {
            let id =
                &cloud.resources.list("images").iter().find(|found| found["name"] == image).unwrap()["id"];
            cloud
                .resources
                .list("servers")
                .iter()
                .filter(|server| server["imageRef"] == *id)
                .count()
                .try_into()
                .unwrap()
        })
    }

    /// Lets time pass, while new servers boot.
    pub(crate) async fn run(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            sleep(TICK).await;
            let is_new = |server: &&Value| !self.booted.contains(server["id"].as_str().unwrap());
            for server in self
                .cloud
                .backend
                .cloud(|cloud| Vec::from_iter(cloud.resources.list("servers").iter().filter(is_new).cloned()))
            {
                self.boot(&server).await;
            }
        }
    }

    async fn boot(&mut self, server: &Value) -> Option<()> {
        let request = fake::request(server);
        let id = server["id"].as_str().unwrap();
        self.join(&request).await.filter(|response| response.outcome() == JoinOutcome::Script)?;
        let image = server["imageRef"].as_str().unwrap();
        let works = self
            .cloud
            .backend
            .cloud(|cloud| cloud.resources.find("images", image).unwrap()["name"] != BROKEN);
        self.join(&JoinRequest { succeeded: Some(works), ..request.clone() }).await?;
        self.booted.insert(id.to_owned());
        let [index, prefix, ..] = Vec::from_iter(server["name"].as_str().unwrap().rsplit('-'))[..] else {
            panic!("{server}")
        };
        let node = ObservedNode {
            external_id: id.to_owned(),
            name: format!("{prefix}-{index:0>6}"),
            master: prefix == "master",
            ..Default::default()
        };
        let server = Server {
            node,
            boot: self.booted.len() as u64,
            up_at: works.then(Instant::now),
            ..Server::default()
        };
        self.outside.fleet(request.cluster, |fleet| fleet.servers.push(server));
        Some(())
    }

    async fn join(&self, request: &JoinRequest) -> Option<JoinResponse> {
        let owner = MemberId(self.group.owner(request.cluster).await?.member);
        let handle = self.group.handle();
        JoinResponse::decode(
            handle
                .call(owner, method::JOIN, request.encode_to_vec().into(), Instant::now() + TICK)
                .await
                .ok()?,
        )
        .ok()
    }
}
