//! Stacks on a real OpenStack (`cargo xtask openstack up`), for every COE: create, resize, node groups, trust
//! and CA rotation, upgrade, healing, container volumes, and deletion including a load balancer outside the
//! stack.
//!
//! Nova uses its fake hypervisor, so the tests send each node's boot signal, and the boot scripts do not run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use drivers::Settings;
use drivers_contract::encrypted;
use drivers_core::{
    CertificateAuthorities, DesiredCluster, DesiredContainer, Error, Mark, NodeEdit, Phase, Progress,
    Provisioned, Provisioner, Trust,
};
use drivers_heat as heat;
use http::Method;
use model::{
    cluster::{ClusterSpec, Status},
    container::{ContainerSpec, Volume, volume::CINDER},
    id::{ClusterId, OperationId},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_MASTER, ROLE_WORKER},
    template::TemplateSpec,
};
use openstack_client::{
    Credentials, DomainRef, HttpTransport, Limits, Scope, Session, Target, User,
    cinder::{self, Spec},
    octavia::{self, Balancer},
};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use uuid::Uuid;

const SOON: Duration = Duration::from_secs(1);
/// Calls of one step; a loaded machine makes a stack in a minute or two.
const PATIENCE: u32 = 600;

/// The list endpoints of resources that a cluster could leak.
const KINDS: [(Target, &str, &str); 8] = [
    (Target::NEUTRON, "/networks", "networks"),
    (Target::NEUTRON, "/subnets", "subnets"),
    (Target::NEUTRON, "/routers", "routers"),
    (Target::NEUTRON, "/ports", "ports"),
    (Target::NEUTRON, "/security-groups", "security_groups"),
    (Target::NEUTRON, "/floatingips", "floatingips"),
    (Target::CINDER, "/volumes", "volumes"),
    (Target::NOVA, "/servers", "servers"),
];

/// The boot result that every node signals.
#[derive(Clone, Copy)]
enum Boot {
    Well,
    Fails(&'static str),
}

struct Cloud {
    session: Session,
    provisioner: Arc<dyn Provisioner>,
}

impl Cloud {
    /// Returns `None`, and prints SKIPPED, if there is no cloud.
    fn find() -> Option<Self> {
        let Ok(auth_url) = std::env::var("JEROBOAM_TEST_OPENSTACK") else {
            println!("SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `cargo xtask openstack up` starts one");
            return None;
        };
        let domain = DomainRef::Name("Default".to_owned());
        let credentials = Credentials::Password {
            user: User::Name { name: "demo".to_owned(), domain: domain.clone() },
            password: openstack_client::Secret::new(
                std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").unwrap(),
            ),
            scope: Scope::ProjectNamed { name: "demo".to_owned(), domain },
        };
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        let session =
            Session::new(&auth_url, credentials.clone(), Arc::new(HttpTransport::new(limits, None).unwrap()));
        let heat = heat::Settings {
            auth_url,
            region: None,
            credentials,
            authorities: None,
            poll: SOON,
            tenant_projects: false,
            trust_nodes: drivers_core::trust::Recipients::All,
            api_cidr: "10.9.0.0/24".to_owned(),
            interface: openstack_client::Interface::Public,
            node_authorities: None,
            addons: heat::addons::Catalog::default(),
        };
        let registry = drivers::registry(&Settings { heat: Some(heat), ..Settings::default() }).unwrap();
        Some(Self { session, provisioner: registry.provisioner(&desired("swarm", 0)).unwrap() })
    }

    /// Everything in the project that a cluster could leave behind, by its id.
    async fn things(&self) -> BTreeMap<&'static str, BTreeSet<String>> {
        let mut things = BTreeMap::new();
        for (target, path, key) in KINDS {
            let list: Value = self.session.get(target, path).await.unwrap();
            let ids =
                list[key].as_array().unwrap().iter().map(|thing| thing["id"].as_str().unwrap().to_owned());
            things.insert(key, ids.collect());
        }
        things
    }

    /// Sends the boot signal for each of a cluster's current nodes.
    async fn speak(&self, desired: &DesiredCluster, boot: Boot) {
        let Some(stack) = self.provisioner.look(desired).await.unwrap() else { return };
        let path = format!("/stacks/jeroboam-{}/{}/resources?nested_depth=4", desired.id, stack.backend_id);
        let list: Value = self.session.get(Target::HEAT, &path).await.unwrap();
        let said = match boot {
            Boot::Well => json!({"id": "boot", "status": "SUCCESS", "reason": "it is up"}),
            Boot::Fails(reason) => json!({"id": "boot", "status": "FAILURE", "reason": reason}),
        };
        for row in list["resources"].as_array().unwrap() {
            if row["resource_type"] != "OS::Heat::WaitConditionHandle"
                || row["resource_status"] != "CREATE_COMPLETE"
            {
                continue;
            }
            let links = row["links"].as_array().unwrap();
            let own = links.iter().find(|link| link["rel"] == "self").unwrap()["href"].as_str().unwrap();
            let (_, handle) = own.split_once("/stacks/").unwrap();
            // One of a machine that is on its way out may be gone by now.
            let answer = self
                .session
                .ask(Target::HEAT, Method::POST, &format!("/stacks/{handle}/signal"), Some(&said), &[])
                .await
                .unwrap();
            assert!(answer.status.is_success() || answer.status.is_client_error(), "{}", answer.message());
        }
    }

    /// Makes a call until it is done or fails, while machines boot.
    async fn settled<T>(
        &self,
        desired: &DesiredCluster,
        boot: Boot,
        mut call: impl AsyncFnMut() -> Result<Progress<T>, Error>,
    ) -> Result<T, Error> {
        for _ in 0..PATIENCE {
            match call().await {
                Ok(Progress::Done(done)) => return Ok(done),
                Ok(Progress::Working { .. }) | Err(Error::Busy { .. }) => self.speak(desired, boot).await,
                Err(error) => return Err(error),
            }
            tokio::time::sleep(SOON).await;
        }
        panic!("it goes on and on");
    }

    async fn made(&self, desired: &DesiredCluster, operation: u128, boot: Boot) -> Provisioned {
        let mark = mark(desired, operation);
        self.settled(desired, boot, async || self.provisioner.create(&mark, desired).await).await.unwrap()
    }

    async fn gone(&self, desired: &DesiredCluster) {
        let mark = mark(desired, 100);
        self.settled(desired, Boot::Well, async || self.provisioner.delete(&mark, desired).await)
            .await
            .unwrap();
        assert_eq!(self.provisioner.look(desired).await.unwrap(), None);
    }

    /// The id of the image of each machine, as Nova shows it.
    async fn images(&self, desired: &DesiredCluster) -> BTreeMap<String, Value> {
        let mut images = BTreeMap::new();
        for node in self.provisioner.list_nodes(desired).await.unwrap().unwrap() {
            let shown: Value =
                self.session.get(Target::NOVA, &format!("/servers/{}", node.external_id)).await.unwrap();
            images.insert(node.external_id, shown["server"]["image"]["id"].clone());
        }
        images
    }

    /// Until a load balancer has this status; `None`: until it is gone.
    async fn balancer_is(&self, id: &str, wanted: Option<&str>) {
        for _ in 0..PATIENCE {
            let status =
                octavia::show(&self.session, id).await.unwrap().map(|balancer| balancer.provisioning_status);
            if status.as_deref() == wanted {
                return;
            }
            assert_ne!(status.as_deref(), Some("ERROR"));
            tokio::time::sleep(SOON).await;
        }
        panic!("the load balancer never comes to be {wanted:?}");
    }

    /// Ids of the machines that are no masters.
    async fn minions(&self, desired: &DesiredCluster) -> BTreeSet<String> {
        let nodes = self.provisioner.list_nodes(desired).await.unwrap().unwrap();
        assert!(nodes.iter().all(|node| node.ready), "{nodes:?}");
        nodes.into_iter().filter(|node| !node.master).map(|node| node.external_id).collect()
    }
}

fn mark(desired: &DesiredCluster, operation: u128) -> Mark {
    Mark { cluster: desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(operation)) }
}

/// One master and one minion; no other run has a cluster of this id.
fn desired(coe: &str, number: u128) -> DesiredCluster {
    let id = ClusterId::new(Uuid::from_u128((u128::from(std::process::id()) << 64) + number));
    let (cluster_secrets, keyring) = encrypted::turning(id);
    let group = |name: &str, role: &str| NodeGroup {
        name: name.to_owned(),
        role: role.to_owned(),
        node_count: 1,
        ..NodeGroup::default()
    };
    let small = || Some("m1.small".to_owned());
    DesiredCluster {
        id,
        coe: coe.to_owned(),
        driver: "heat".to_owned(),
        spec: ClusterSpec {
            keypair: Some("testkey".to_owned()),
            flavor_id: small(),
            master_flavor_id: small(),
            docker_volume_size: Some(1),
            floating_ip_enabled: true,
            ..ClusterSpec::default()
        },
        template: TemplateSpec {
            image_id: "atomic".to_owned(),
            server_type: "vm".to_owned(),
            ..TemplateSpec::default()
        },
        groups: vec![group(DEFAULT_MASTER, ROLE_MASTER), group(DEFAULT_WORKER, ROLE_WORKER)],
        authorities: CertificateAuthorities::new(Some(cluster_secrets), Some(keyring), false),
        ..DesiredCluster::default()
    }
}

/// From two minions to three, and back by the one that is named.
async fn resized(cloud: &Cloud, desired: &mut DesiredCluster) {
    let before = cloud.minions(desired).await;
    assert_eq!(before.len(), 2);
    desired.groups[1].node_count = 3;
    let resize = mark(desired, 2);
    cloud
        .settled(desired, Boot::Well, async || cloud.provisioner.update(&resize, desired).await)
        .await
        .unwrap();
    let more = cloud.minions(desired).await;
    assert!(more.len() == 3 && before.is_subset(&more), "{before:?} {more:?}");
    desired.groups[1].node_count = 2;
    let named: Vec<String> = before.into_iter().take(1).collect();
    let removal = mark(desired, 3);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.edit_nodes(&removal, desired, NodeEdit::Remove(&named)).await
        })
        .await
        .unwrap();
    let fewer = cloud.minions(desired).await;
    assert!(fewer.len() == 2 && fewer.is_subset(&more) && !fewer.contains(&named[0]), "{named:?} {fewer:?}");
}

/// Adds and deletes a node group. In between, the nodes get a trust without being rebuilt.
async fn pooled(cloud: &Cloud, desired: &mut DesiredCluster) {
    let before = cloud.minions(desired).await;
    desired.groups.push(NodeGroup {
        serial: 9,
        name: "pool".to_owned(),
        role: "gpu".to_owned(),
        node_count: 1,
        ..NodeGroup::default()
    });
    let make = mark(desired, 4);
    cloud
        .settled(desired, Boot::Well, async || cloud.provisioner.update(&make, desired).await)
        .await
        .unwrap();
    let more = cloud.minions(desired).await;
    assert!(more.len() == before.len() + 1 && before.is_subset(&more), "{before:?} {more:?}");

    let text = |text: &str| text.to_owned();
    let trust = Trust {
        auth_url: text("http://k/v3"),
        trustee_user_id: text("u"),
        trustee_password: text("pw"),
        trust_id: text("second"),
    };
    let told = DesiredCluster { trust: Some(trust), ..desired.clone() };
    let install_trust = mark(desired, 5);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.credentials().unwrap().install_trust(&install_trust, &told).await
        })
        .await
        .unwrap();
    assert_eq!(cloud.minions(desired).await, more);
    for server in &more {
        let shown: Value = cloud.session.get(Target::NOVA, &format!("/servers/{server}")).await.unwrap();
        assert_eq!(shown["server"]["metadata"]["jeroboam.trust_id"], "second");
    }

    if let Some(pool) = desired.groups.last_mut() {
        pool.node_count = 0;
        pool.status = Status::DeleteInProgress.into();
    }
    let remove = mark(desired, 6);
    cloud
        .settled(desired, Boot::Well, async || cloud.provisioner.update(&remove, desired).await)
        .await
        .unwrap();
    assert_eq!(cloud.minions(desired).await, before);
}

/// All nodes get the new CA and a signal token without being rebuilt.
async fn turned(cloud: &Cloud, desired: &DesiredCluster) {
    let before = cloud.minions(desired).await;
    let rotation = mark(desired, 7);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.credentials().unwrap().rotate(&rotation, desired, 1).await
        })
        .await
        .unwrap();
    assert_eq!(cloud.minions(desired).await, before);
    for server in &before {
        let shown: Value = cloud.session.get(Target::NOVA, &format!("/servers/{server}")).await.unwrap();
        let told = |name: &str| shown["server"]["metadata"][name].as_str().unwrap_or_default().to_owned();
        assert_eq!(told("jeroboam.rotation"), "new");
        assert!(told("jeroboam.ca.0").contains("CERTIFICATE") && !told("jeroboam.signal_token").is_empty());
        assert_eq!(
            told("jeroboam.ca.key").contains("PRIVATE KEY"),
            desired.coe != "kubernetes",
            "masters sign for minions of Kubernetes"
        );
    }
}

/// The minion that is named is rebuilt with another image, and no other machine; then a new one, of the
/// group's image, takes its place.
async fn renewed(cloud: &Cloud, desired: &DesiredCluster) {
    let to = TemplateSpec { image_id: "no-distro".to_owned(), ..desired.template.clone() };
    let found: Value =
        cloud.session.get(Target::GLANCE, &format!("/images?name={}", to.image_id)).await.unwrap();
    let before = cloud.minions(desired).await;
    let mut images = cloud.images(desired).await;
    let named: Vec<String> = before.iter().take(1).cloned().collect();
    let old = images.insert(named[0].clone(), found["images"][0]["id"].clone()).unwrap();
    assert_ne!(images[&named[0]], old);
    let upgrade = mark(desired, 8);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.edit_nodes(&upgrade, desired, NodeEdit::Upgrade(&to, &named)).await
        })
        .await
        .unwrap();
    assert_eq!(cloud.images(desired).await, images);

    let replace = mark(desired, 9);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.edit_nodes(&replace, desired, NodeEdit::Replace(&named[0])).await
        })
        .await
        .unwrap();
    let after = cloud.minions(desired).await;
    assert!(
        after.len() == before.len() && before.difference(&after).eq(&named),
        "{named:?} {before:?} {after:?}"
    );
    assert!(cloud.images(desired).await.values().all(|image| *image == old));
    assert!(!cloud.things().await["servers"].contains(&named[0]));
}

/// An upgrade adds a Kubernetes worker with the new image, then removes the named one, and rebuilds no
/// server.
async fn replaced_by_upgrade(cloud: &Cloud, desired: &DesiredCluster) {
    let to = TemplateSpec { image_id: "no-distro".to_owned(), ..desired.template.clone() };
    let mut before = cloud.images(desired).await;
    let upgrade = mark(desired, 8);
    let named: Vec<String> = cloud.minions(desired).await.into_iter().take(1).collect();
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.edit_nodes(&upgrade, desired, NodeEdit::Surge(&to, &named)).await
        })
        .await
        .unwrap();
    assert_eq!(cloud.images(desired).await.len(), before.len() + 1);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.edit_nodes(&upgrade, desired, NodeEdit::Upgrade(&to, &named)).await
        })
        .await
        .unwrap();
    let old = before.remove(&named[0]).unwrap();
    let (kept, new): (BTreeMap<_, _>, BTreeMap<_, _>) =
        cloud.images(desired).await.into_iter().partition(|(_, image)| *image == old);
    assert!(kept == before && new.len() == 1 && !new.contains_key(&named[0]), "{kept:?} {new:?}");
}

/// Creates a load balancer in the cluster's subnet, as Kubernetes does for a service. Returns `None` if there
/// is no Octavia.
async fn burdened(cloud: &Cloud, desired: &DesiredCluster) -> Option<Balancer> {
    let subnets: Value = cloud
        .session
        .get(Target::NEUTRON, &format!("/subnets?tags=jeroboam.cluster%3D{}", desired.id))
        .await
        .unwrap();
    let description = format!("Kubernetes external service default/web from cluster {}", desired.id);
    let spec = json!({
        "loadbalancer": {
            "name": "web",
            "description": description,
            "vip_subnet_id": subnets["subnets"][0]["id"],
        },
    });
    let made = cloud.session.call(Target::OCTAVIA, Method::POST, "/lbaas/loadbalancers", Some(&spec)).await;
    if matches!(made, Err(openstack_client::Error::NoEndpoint { .. })) {
        println!(
            "SKIPPED: the load balancer of a service, for this cloud has no Octavia; `make openstack` has one"
        );
        return None;
    }
    let made: Value = serde_json::from_slice(&made.unwrap().body).unwrap();
    let balancer: Balancer = serde_json::from_value(made["loadbalancer"].clone()).unwrap();
    cloud.balancer_is(&balancer.id, Some("ACTIVE")).await;
    Some(balancer)
}

/// A deletion begins with that load balancer, and leaves the stack alone as long as it sees it.
async fn unburdened(cloud: &Cloud, desired: &DesiredCluster, balancer: &Balancer) {
    cloud.balancer_is(&balancer.id, Some("ACTIVE")).await;
    assert!(matches!(
        cloud.provisioner.delete(&mark(desired, 100), desired).await.unwrap(),
        Progress::Working { .. }
    ));
    cloud.balancer_is(&balancer.id, None).await;
    assert_eq!(cloud.provisioner.look(desired).await.unwrap().unwrap().phase, Phase::Ready);
    // Elsewhere its port goes with it; here a little later (`scripts/openstack/vip_ports.py`), which is not
    // waited for.
    let port = format!("/ports/{}", balancer.vip_port_id.as_ref().unwrap());
    let answer = cloud.session.ask(Target::NEUTRON, Method::DELETE, &port, None, &[]).await.unwrap();
    assert!(matches!(answer.status.as_u16(), 204 | 404), "{}", answer.message());
}

/// Bare metal nodes get bare metal ports and a config drive. Nova's fake hypervisor stands in for Ironic.
async fn bare(cloud: &Cloud) {
    let mut desired = desired("swarm", 6);
    desired.template.server_type = "bm".to_owned();
    desired.spec.docker_volume_size = None;
    assert_eq!(cloud.made(&desired, 1, Boot::Well).await.phase, Phase::Ready);
    let servers = cloud.images(&desired).await;
    assert_eq!(servers.len(), 2);
    for server in servers.keys() {
        let ports: Value =
            cloud.session.get(Target::NEUTRON, &format!("/ports?device_id={server}")).await.unwrap();
        assert_eq!(ports["ports"][0]["binding:vnic_type"], "baremetal");
        let shown: Value = cloud.session.get(Target::NOVA, &format!("/servers/{server}")).await.unwrap();
        assert_eq!(shown["server"]["config_drive"], "True");
    }
    cloud.gone(&desired).await;
}

/// A container's new and existing volumes are attached once under any owner, and released. Another
/// container's volume is left for the cluster's deletion, which the caller checks.
async fn kept(cloud: &Cloud, desired: &DesiredCluster) {
    let project_id = cloud.session.granted().await.unwrap().token.project.as_ref().unwrap().id.clone();
    let spec = Spec { name: "lent", size: 1, volume_type: None, zone: None, marks: &BTreeMap::new() };
    let delegated = cinder::create(&cloud.session, spec).await.unwrap().id;
    let at = |path: &str| Volume {
        mount_path: path.to_owned(),
        driver: Some(CINDER.to_owned()),
        ..Volume::default()
    };
    let made = Volume { size: Some(1), ..at("/made") };
    let borrowed = Volume { id: Some(delegated.clone()), ..at("/lent") };
    let container = |number: u128, volumes: Vec<Volume>| DesiredContainer {
        publish_address: None,
        has_existed: false,
        id: Uuid::from_u128((u128::from(std::process::id()) << 64) + number).into(),
        spec: ContainerSpec { volumes, ..ContainerSpec::default() },
        project_id: project_id.clone(),
        machine: Some("minion-000001".to_owned()),
    };
    let attached = async |epoch: u64, container: &DesiredContainer| {
        let mark = Mark { epoch, ..mark(desired, 10) };
        cloud
            .settled(desired, Boot::Well, async || {
                cloud.provisioner.volumes().unwrap().attach_volumes(&mark, desired, container).await
            })
            .await
            .unwrap()
    };
    let first = container(101, vec![made.clone(), borrowed]);
    let told = attached(1, &first).await;
    assert_eq!(attached(2, &first).await, told, "the next owner finds all done");
    assert!(told.spec.volumes[0].id.is_some() && told.machine == first.machine, "{told:?}");
    let removal = mark(desired, 11);
    cloud
        .settled(desired, Boot::Well, async || {
            cloud.provisioner.volumes().unwrap().remove_volumes(&removal, desired, &first).await
        })
        .await
        .unwrap();
    assert_eq!(cinder::show(&cloud.session, told.spec.volumes[0].id.as_ref().unwrap()).await.unwrap(), None);
    assert_eq!(
        cinder::show(&cloud.session, &delegated).await.unwrap().unwrap().status,
        "available",
        "what was lent stays"
    );
    cinder::remove(&cloud.session, &delegated).await.unwrap();
    attached(2, &container(102, vec![made])).await;
}

/// Held by each test, because the project must end with the resources it started with.
static PROJECT: Mutex<()> = Mutex::const_new(());

#[tokio::test]
async fn kubernetes_lifecycle_on_a_real_cloud_leaves_nothing() {
    let Some(cloud) = Cloud::find() else { return };
    let _alone = PROJECT.lock().await;
    let before = cloud.things().await;
    let mut kubernetes = desired("kubernetes", 1);
    kubernetes.groups[1].node_count = 2;
    let made = cloud.made(&kubernetes, 1, Boot::Well).await;
    assert_eq!((&made.phase, made.master_addresses.len(), made.node_addresses.len()), (&Phase::Ready, 1, 2));
    assert_eq!(made.api_address, Some(format!("https://{}:6443", made.master_addresses[0])));
    for (kind, by, count) in [
        ("networks", "tags", 1),
        ("subnets", "tags", 1),
        ("routers", "tags", 1),
        ("security-groups", "description", 3),
    ] {
        let path = format!("/{kind}?{by}=jeroboam.cluster%3D{}", kubernetes.id);
        let found: Value = cloud.session.get(Target::NEUTRON, &path).await.unwrap();
        assert_eq!(found[kind.replace('-', "_")].as_array().unwrap().len(), count, "{path}");
    }
    resized(&cloud, &mut kubernetes).await;
    cloud.gone(&kubernetes).await;
    assert_eq!(cloud.things().await, before);
}

#[tokio::test]
async fn stacks_of_every_kind_in_a_real_cloud_leave_nothing_behind() {
    if std::env::var_os("JEROBOAM_TEST_ALL_STACKS").is_none() {
        return println!("SKIPPED: stacks of every kind take minutes; `make openstack` has them");
    }
    let Some(cloud) = Cloud::find() else { return };
    let _alone = PROJECT.lock().await;
    let before = cloud.things().await;

    let mut kubernetes = desired("kubernetes", 5);
    kubernetes.groups[1].node_count = 2;
    assert_eq!(cloud.made(&kubernetes, 1, Boot::Well).await.phase, Phase::Ready);
    let balancer = burdened(&cloud, &kubernetes).await;
    pooled(&cloud, &mut kubernetes).await;
    turned(&cloud, &kubernetes).await;
    replaced_by_upgrade(&cloud, &kubernetes).await;
    if let Some(balancer) = &balancer {
        unburdened(&cloud, &kubernetes, balancer).await;
    }
    cloud.gone(&kubernetes).await;

    for (number, coe) in [(2, "swarm-mode"), (3, "mesos")] {
        let desired = desired(coe, number);
        assert_eq!(cloud.made(&desired, 1, Boot::Well).await.phase, Phase::Ready, "{coe}");
        if coe == "swarm-mode" {
            turned(&cloud, &desired).await;
            renewed(&cloud, &desired).await;
            kept(&cloud, &desired).await;
        }
        cloud.gone(&desired).await;
    }

    // A node's boot error becomes the cluster's reason. Once the node has booted after all, a new operation
    // succeeds.
    let swarm = desired("swarm", 4);
    let words = "the image lacks the program dockerd";
    let Phase::Failed(reason) = cloud.made(&swarm, 1, Boot::Fails(words)).await.phase else {
        panic!("it is said to be ready")
    };
    assert!(reason.contains(words), "{reason}");
    cloud.speak(&swarm, Boot::Well).await;
    assert_eq!(cloud.made(&swarm, 2, Boot::Well).await.phase, Phase::Ready);
    cloud.gone(&swarm).await;

    bare(&cloud).await;

    assert_eq!(cloud.things().await, before);
}
