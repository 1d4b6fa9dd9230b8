//! Stacks of a real cloud (`scripts/openstack.sh`): made for every coe, grown, shrunk by a named machine, given a further node group, another trust and
//! another authority, upgraded and healed by a named machine, and gone with all that belonged to them, a load balancer in no stack included. Volumes of
//! containers come and go with one of them.
//!
//! Nova's hypervisor there is its own fake: its machines are written down and never run. So these tests say in the place of each how its boot went;
//! what the boot scripts do is not tried here.

use crate::sealed;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use drivers::{
    Authorities, ClusterSpec, ContainerSpec, Error, Mark, Phase, Progress, Provisioned, Provisioner, Registry, Trust, heat,
    registry::Settings,
};
use http::Method;
use model::{
    cluster::{ClusterWish, Status},
    container::{ContainerWish, Volume, volume::CINDER},
    id::{ClusterId, OperationId},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_MASTER, ROLE_WORKER},
    template::TemplateWish,
};
use openstack::{
    Credentials, Limits, Realm, Scope, Session, Target, User, Wire,
    cinder::{self, Wish},
    octavia::{self, Balancer},
};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use uuid::Uuid;

const SOON: Duration = Duration::from_secs(1);
/// Calls of one step; a loaded machine makes a stack in a minute or two.
const PATIENCE: u32 = 600;

/// What a cluster could leave behind: where it is listed.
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

/// How the boot of every machine goes.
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
    /// `None`, and said so, where there is none.
    fn find() -> Option<Self> {
        let Ok(auth_url) = std::env::var("JEROBOAM_TEST_OPENSTACK") else {
            println!("SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `scripts/openstack.sh up` starts one");
            return None;
        };
        let domain = Realm::Name("Default".to_owned());
        let credentials = Credentials::Password {
            user: User::Name { name: "demo".to_owned(), domain: domain.clone() },
            password: openstack::Secret::new(std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").unwrap()),
            scope: Scope::ProjectNamed { name: "demo".to_owned(), domain },
        };
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        let session = Session::new(&auth_url, credentials.clone(), Arc::new(Wire::new(limits, None).unwrap()));
        let heat = heat::Settings {
            auth_url,
            region: None,
            credentials,
            authorities: None,
            poll: SOON,
            tenant_projects: false,
            api_cidr: "10.9.0.0/24".to_owned(),
        };
        let registry = Registry::standard(&Settings { heat: Some(heat), ..Settings::default() }).unwrap();
        Some(Self { session, provisioner: registry.provisioner(&spec("swarm", 0)).unwrap() })
    }

    /// Everything in the project that a cluster could leave behind, by its id.
    async fn things(&self) -> BTreeMap<&'static str, BTreeSet<String>> {
        let mut things = BTreeMap::new();
        for (target, path, key) in KINDS {
            let list: Value = self.session.get(target, path).await.unwrap();
            let ids = list[key].as_array().unwrap().iter().map(|thing| thing["id"].as_str().unwrap().to_owned());
            things.insert(key, ids.collect());
        }
        things
    }

    /// Says of every machine of a cluster that there is by now how its boot went.
    async fn speak(&self, spec: &ClusterSpec, boot: Boot) {
        let Some(stack) = self.provisioner.look(spec).await.unwrap() else { return };
        let path = format!("/stacks/jeroboam-{}/{}/resources?nested_depth=4", spec.id, stack.backend_id);
        let list: Value = self.session.get(Target::HEAT, &path).await.unwrap();
        let said = match boot {
            Boot::Well => json!({"id": "boot", "status": "SUCCESS", "reason": "it is up"}),
            Boot::Fails(reason) => json!({"id": "boot", "status": "FAILURE", "reason": reason}),
        };
        for row in list["resources"].as_array().unwrap() {
            if row["resource_type"] != "OS::Heat::WaitConditionHandle" || row["resource_status"] != "CREATE_COMPLETE" {
                continue;
            }
            let links = row["links"].as_array().unwrap();
            let own = links.iter().find(|link| link["rel"] == "self").unwrap()["href"].as_str().unwrap();
            let (_, handle) = own.split_once("/stacks/").unwrap();
            // One of a machine that is on its way out may be gone by now.
            let answer = self.session.ask(Target::HEAT, Method::POST, &format!("/stacks/{handle}/signal"), Some(&said), &[]).await.unwrap();
            assert!(answer.status.is_success() || answer.status.is_client_error(), "{}", answer.message());
        }
    }

    /// Makes a call until it is done or fails, while machines boot.
    async fn settled<T>(
        &self,
        spec: &ClusterSpec,
        boot: Boot,
        mut call: impl AsyncFnMut() -> Result<Progress<T>, Error>,
    ) -> Result<T, Error> {
        for _ in 0..PATIENCE {
            match call().await {
                Ok(Progress::Done(done)) => return Ok(done),
                Ok(Progress::Working { .. }) | Err(Error::Busy { .. }) => self.speak(spec, boot).await,
                Err(error) => return Err(error),
            }
            tokio::time::sleep(SOON).await;
        }
        panic!("it goes on and on");
    }

    async fn made(&self, spec: &ClusterSpec, operation: u128, boot: Boot) -> Provisioned {
        let mark = mark(spec, operation);
        self.settled(spec, boot, async || self.provisioner.create(&mark, spec).await).await.unwrap()
    }

    async fn gone(&self, spec: &ClusterSpec) {
        let mark = mark(spec, 100);
        self.settled(spec, Boot::Well, async || self.provisioner.delete(&mark, spec).await).await.unwrap();
        assert_eq!(self.provisioner.look(spec).await.unwrap(), None);
    }

    /// The id of the image of each machine, as Nova shows it.
    async fn images(&self, spec: &ClusterSpec) -> BTreeMap<String, Value> {
        let mut images = BTreeMap::new();
        for node in self.provisioner.nodes(spec).await.unwrap().unwrap() {
            let shown: Value = self.session.get(Target::NOVA, &format!("/servers/{}", node.external_id)).await.unwrap();
            images.insert(node.external_id, shown["server"]["image"]["id"].clone());
        }
        images
    }

    /// Until a load balancer has this status; `None`: until it is gone.
    async fn balancer_is(&self, id: &str, wanted: Option<&str>) {
        for _ in 0..PATIENCE {
            let status = octavia::show(&self.session, id).await.unwrap().map(|balancer| balancer.provisioning_status);
            if status.as_deref() == wanted {
                return;
            }
            assert_ne!(status.as_deref(), Some("ERROR"));
            tokio::time::sleep(SOON).await;
        }
        panic!("the load balancer never comes to be {wanted:?}");
    }

    /// Ids of the machines that are no masters.
    async fn minions(&self, spec: &ClusterSpec) -> BTreeSet<String> {
        let nodes = self.provisioner.nodes(spec).await.unwrap().unwrap();
        assert!(nodes.iter().all(|node| node.ready), "{nodes:?}");
        nodes.into_iter().filter(|node| !node.master).map(|node| node.external_id).collect()
    }
}

fn mark(spec: &ClusterSpec, operation: u128) -> Mark {
    Mark { cluster: spec.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(operation)) }
}

/// One master and one minion; no other run has a cluster of this id.
fn spec(coe: &str, number: u128) -> ClusterSpec {
    let id = ClusterId::new(Uuid::from_u128((u128::from(std::process::id()) << 64) + number));
    let (safe, keeper) = sealed::turning(id);
    let group = |name: &str, role: &str| NodeGroup { name: name.to_owned(), role: role.to_owned(), node_count: 1, ..NodeGroup::default() };
    let small = || Some("m1.small".to_owned());
    ClusterSpec {
        id,
        coe: coe.to_owned(),
        driver: "heat".to_owned(),
        wish: ClusterWish {
            keypair: Some("testkey".to_owned()),
            flavor_id: small(),
            master_flavor_id: small(),
            docker_volume_size: Some(1),
            floating_ip_enabled: true,
            ..ClusterWish::default()
        },
        template: TemplateWish { image_id: "atomic".to_owned(), server_type: "vm".to_owned(), ..TemplateWish::default() },
        groups: vec![group(DEFAULT_MASTER, ROLE_MASTER), group(DEFAULT_WORKER, ROLE_WORKER)],
        authorities: Authorities::new(Some(safe), Some(keeper), false),
        ..ClusterSpec::default()
    }
}

/// From two minions to three, and back by the one that is named.
async fn resized(cloud: &Cloud, spec: &mut ClusterSpec) {
    let before = cloud.minions(spec).await;
    assert_eq!(before.len(), 2);
    spec.groups[1].node_count = 3;
    let resize = mark(spec, 2);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.update(&resize, spec).await).await.unwrap();
    let more = cloud.minions(spec).await;
    assert!(more.len() == 3 && before.is_subset(&more), "{before:?} {more:?}");
    spec.groups[1].node_count = 2;
    let named: Vec<String> = before.into_iter().take(1).collect();
    let removal = mark(spec, 3);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.remove_nodes(&removal, spec, &named).await).await.unwrap();
    let fewer = cloud.minions(spec).await;
    assert!(fewer.len() == 2 && fewer.is_subset(&more) && !fewer.contains(&named[0]), "{named:?} {fewer:?}");
}

/// A node group beside the others comes and goes; in between all machines are told of a trust, and stay the same.
async fn pooled(cloud: &Cloud, spec: &mut ClusterSpec) {
    let before = cloud.minions(spec).await;
    spec.groups.push(NodeGroup { serial: 9, name: "pool".to_owned(), role: "gpu".to_owned(), node_count: 1, ..NodeGroup::default() });
    let make = mark(spec, 4);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.update(&make, spec).await).await.unwrap();
    let more = cloud.minions(spec).await;
    assert!(more.len() == before.len() + 1 && before.is_subset(&more), "{before:?} {more:?}");

    let text = |text: &str| text.to_owned();
    let trust = Trust { auth_url: text("http://k/v3"), trustee_user_id: text("u"), trustee_password: text("pw"), trust_id: text("second") };
    let (told, entrust) = (ClusterSpec { trust: Some(trust), ..spec.clone() }, mark(spec, 5));
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.entrust(&entrust, &told).await).await.unwrap();
    assert_eq!(cloud.minions(spec).await, more);
    for server in &more {
        let shown: Value = cloud.session.get(Target::NOVA, &format!("/servers/{server}")).await.unwrap();
        assert_eq!(shown["server"]["metadata"]["jeroboam.trust_id"], "second");
    }

    if let Some(pool) = spec.groups.last_mut() {
        (pool.node_count, pool.status) = (0, Status::DeleteInProgress.into());
    }
    let remove = mark(spec, 6);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.update(&remove, spec).await).await.unwrap();
    assert_eq!(cloud.minions(spec).await, before);
}

/// All machines are told of another authority, and by which token to say that they have followed; they stay the same.
async fn turned(cloud: &Cloud, spec: &ClusterSpec) {
    let (before, rotation) = (cloud.minions(spec).await, mark(spec, 7));
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.rotate(&rotation, spec, 1).await).await.unwrap();
    assert_eq!(cloud.minions(spec).await, before);
    for server in &before {
        let shown: Value = cloud.session.get(Target::NOVA, &format!("/servers/{server}")).await.unwrap();
        let told = |name: &str| shown["server"]["metadata"][name].as_str().unwrap_or_default().to_owned();
        assert_eq!(told("jeroboam.rotation"), "new");
        assert!(told("jeroboam.ca.0").contains("CERTIFICATE") && !told("jeroboam.signal_token").is_empty());
        assert_eq!(told("jeroboam.ca.key").contains("PRIVATE KEY"), spec.coe != "kubernetes", "masters sign for minions of Kubernetes");
    }
}

/// The minion that is named is rebuilt with another image, and no other machine; then a new one, of the group's image, takes its place.
async fn renewed(cloud: &Cloud, spec: &ClusterSpec) {
    let to = TemplateWish { image_id: "no-distro".to_owned(), ..spec.template.clone() };
    let found: Value = cloud.session.get(Target::GLANCE, &format!("/images?name={}", to.image_id)).await.unwrap();
    let (before, mut images) = (cloud.minions(spec).await, cloud.images(spec).await);
    let named: Vec<String> = before.iter().take(1).cloned().collect();
    let old = images.insert(named[0].clone(), found["images"][0]["id"].clone()).unwrap();
    assert_ne!(images[&named[0]], old);
    let upgrade = mark(spec, 8);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.upgrade(&upgrade, spec, &to, &named).await).await.unwrap();
    assert_eq!(cloud.images(spec).await, images);

    let replace = mark(spec, 9);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.replace_node(&replace, spec, &named[0]).await).await.unwrap();
    let after = cloud.minions(spec).await;
    assert!(after.len() == before.len() && before.difference(&after).eq(&named), "{named:?} {before:?} {after:?}");
    assert!(cloud.images(spec).await.values().all(|image| *image == old));
    assert!(!cloud.things().await["servers"].contains(&named[0]));
}

/// A load balancer in the cluster's subnet, as its cloud provider makes one for a service; `None`, and said so, where there is no Octavia.
async fn burdened(cloud: &Cloud, spec: &ClusterSpec) -> Option<Balancer> {
    let subnets: Value = cloud.session.get(Target::NEUTRON, &format!("/subnets?tags=jeroboam.cluster%3D{}", spec.id)).await.unwrap();
    let description = format!("Kubernetes external service default/web from cluster {}", spec.id);
    let wish = json!({"loadbalancer": {"name": "web", "description": description, "vip_subnet_id": subnets["subnets"][0]["id"]}});
    let made = cloud.session.call(Target::OCTAVIA, Method::POST, "/lbaas/loadbalancers", Some(&wish)).await;
    if matches!(made, Err(openstack::Error::NoEndpoint { .. })) {
        println!("SKIPPED: the load balancer of a service, for this cloud has no Octavia; `make openstack` has one");
        return None;
    }
    let made: Value = serde_json::from_slice(&made.unwrap().body).unwrap();
    let balancer: Balancer = serde_json::from_value(made["loadbalancer"].clone()).unwrap();
    cloud.balancer_is(&balancer.id, Some("ACTIVE")).await;
    Some(balancer)
}

/// A deletion begins with that load balancer, and leaves the stack alone as long as it sees it.
async fn unburdened(cloud: &Cloud, spec: &ClusterSpec, balancer: &Balancer) {
    cloud.balancer_is(&balancer.id, Some("ACTIVE")).await;
    assert!(matches!(cloud.provisioner.delete(&mark(spec, 100), spec).await.unwrap(), Progress::Working { .. }));
    cloud.balancer_is(&balancer.id, None).await;
    assert_eq!(cloud.provisioner.look(spec).await.unwrap().unwrap().phase, Phase::Ready);
    // Elsewhere its port goes with it; here a little later (`scripts/openstack/vip_ports.py`), which is not waited for.
    let port = format!("/ports/{}", balancer.vip_port_id.as_ref().unwrap());
    let answer = cloud.session.ask(Target::NEUTRON, Method::DELETE, &port, None, &[]).await.unwrap();
    assert!(matches!(answer.status.as_u16(), 204 | 404), "{}", answer.message());
}

/// Machines without a hypervisor are asked for with ports of their kind and a config drive. There is no Ironic: Nova's fake plays them, too.
async fn bare(cloud: &Cloud) {
    let mut spec = spec("swarm", 6);
    (spec.template.server_type, spec.wish.docker_volume_size) = ("bm".to_owned(), None);
    assert_eq!(cloud.made(&spec, 1, Boot::Well).await.phase, Phase::Ready);
    let servers = cloud.images(&spec).await;
    assert_eq!(servers.len(), 2);
    for server in servers.keys() {
        let ports: Value = cloud.session.get(Target::NEUTRON, &format!("/ports?device_id={server}")).await.unwrap();
        assert_eq!(ports["ports"][0]["binding:vnic_type"], "baremetal");
        let shown: Value = cloud.session.get(Target::NOVA, &format!("/servers/{server}")).await.unwrap();
        assert_eq!(shown["server"]["config_drive"], "True");
    }
    cloud.gone(&spec).await;
}

/// Two volumes of a container, of which one is lent, are attached once, whoever owns the cluster, and go; that of another container goes with the
/// cluster, which is the caller's matter.
async fn kept(cloud: &Cloud, spec: &ClusterSpec) {
    let project_id = cloud.session.granted().await.unwrap().token.project.as_ref().unwrap().id.clone();
    let wish = Wish { name: "lent", size: 1, volume_type: None, zone: None, marks: &BTreeMap::new() };
    let lent = cinder::create(&cloud.session, wish).await.unwrap().id;
    let at = |path: &str| Volume { mount_path: path.to_owned(), driver: Some(CINDER.to_owned()), ..Volume::default() };
    let (made, borrowed) = (Volume { size: Some(1), ..at("/made") }, Volume { id: Some(lent.clone()), ..at("/lent") });
    let container = |number: u128, volumes: Vec<Volume>| ContainerSpec {
        id: Uuid::from_u128((u128::from(std::process::id()) << 64) + number).into(),
        wish: ContainerWish { volumes, ..ContainerWish::default() },
        project_id: project_id.clone(),
        machine: Some("minion-000000".to_owned()),
    };
    let attached = async |epoch: u64, container: &ContainerSpec| {
        let mark = Mark { epoch, ..mark(spec, 10) };
        cloud.settled(spec, Boot::Well, async || cloud.provisioner.attach_volumes(&mark, spec, container).await).await.unwrap()
    };
    let first = container(101, vec![made.clone(), borrowed]);
    let told = attached(1, &first).await;
    assert_eq!(attached(2, &first).await, told, "the next owner finds all done");
    assert!(told.wish.volumes[0].id.is_some() && told.machine == first.machine, "{told:?}");
    let removal = mark(spec, 11);
    cloud.settled(spec, Boot::Well, async || cloud.provisioner.remove_volumes(&removal, spec, &first).await).await.unwrap();
    assert_eq!(cinder::show(&cloud.session, told.wish.volumes[0].id.as_ref().unwrap()).await.unwrap(), None);
    assert_eq!(cinder::show(&cloud.session, &lent).await.unwrap().unwrap().status, "available", "what was lent stays");
    cinder::remove(&cloud.session, &lent).await.unwrap();
    attached(2, &container(102, vec![made])).await;
}

/// Held by a test: in its end the project must hold what it held before.
static PROJECT: Mutex<()> = Mutex::const_new(());

#[tokio::test]
async fn a_kubernetes_lives_in_a_real_cloud_and_leaves_nothing_behind() {
    let Some(cloud) = Cloud::find() else { return };
    let _alone = PROJECT.lock().await;
    let before = cloud.things().await;
    let mut kubernetes = spec("kubernetes", 1);
    kubernetes.groups[1].node_count = 2;
    let made = cloud.made(&kubernetes, 1, Boot::Well).await;
    assert_eq!((&made.phase, made.master_addresses.len(), made.node_addresses.len()), (&Phase::Ready, 1, 2));
    assert_eq!(made.api_address, Some(format!("https://{}:6443", made.master_addresses[0])));
    for (kind, by, count) in
        [("networks", "tags", 1), ("subnets", "tags", 1), ("routers", "tags", 1), ("security-groups", "description", 3)]
    {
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

    let mut kubernetes = spec("kubernetes", 5);
    kubernetes.groups[1].node_count = 2;
    assert_eq!(cloud.made(&kubernetes, 1, Boot::Well).await.phase, Phase::Ready);
    let balancer = burdened(&cloud, &kubernetes).await;
    pooled(&cloud, &mut kubernetes).await;
    turned(&cloud, &kubernetes).await;
    renewed(&cloud, &kubernetes).await;
    if let Some(balancer) = &balancer {
        unburdened(&cloud, &kubernetes, balancer).await;
    }
    cloud.gone(&kubernetes).await;

    for (number, coe) in [(2, "swarm-mode"), (3, "mesos")] {
        let spec = spec(coe, number);
        assert_eq!(cloud.made(&spec, 1, Boot::Well).await.phase, Phase::Ready, "{coe}");
        if coe == "swarm-mode" {
            turned(&cloud, &spec).await;
            kept(&cloud, &spec).await;
        }
        cloud.gone(&spec).await;
    }

    // What a machine says of its boot is why the cluster failed; when it has come up after all, another operation finds it well.
    let swarm = spec("swarm", 4);
    let words = "the image lacks the program dockerd";
    let Phase::Failed(reason) = cloud.made(&swarm, 1, Boot::Fails(words)).await.phase else { panic!("it is said to be ready") };
    assert!(reason.contains(words), "{reason}");
    cloud.speak(&swarm, Boot::Well).await;
    assert_eq!(cloud.made(&swarm, 2, Boot::Well).await.phase, Phase::Ready);
    cloud.gone(&swarm).await;

    bare(&cloud).await;

    assert_eq!(cloud.things().await, before);
}
