//! A cluster on the fake cloud, and checks that read the cloud directly.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use infrastructure::{
    Cache, Change, Owner, Reconciler, Report, Role, Spec,
    spec::{Network, Tier},
};
use openstack_client::{Credentials, Rate, Scope, Secret, Session, Throttle, User};
use serde_json::{Value, json};
use testkit::backend::cloud::{Cloud, CloudRequest, PASSWORD};
use tokio::time::{Instant, sleep};

use crate::{
    link::{Fate, Link},
    sample::{CLUSTER, CommitError, Member},
};

pub(crate) const PER_SECOND: u32 = 10;
pub(crate) const POLL: Duration = Duration::from_secs(2);
const KINDS: [&str; 10] = [
    "networks",
    "subnets",
    "routers",
    "security_groups",
    "server_groups",
    "loadbalancers",
    "ports",
    "volumes",
    "servers",
    "floatingips",
];

#[derive(Clone)]
pub(crate) struct World {
    pub link: Link,
    pub owner: Member,
    session: Arc<Session>,
    cache: Arc<tokio::sync::Mutex<Cache>>,
    /// The resources of others by ID, as they must stay.
    foreign: BTreeMap<String, Value>,
}

fn session(link: &Link) -> Arc<Session> {
    let rate = Rate {
        per_second: PER_SECOND.try_into().unwrap(),
        concurrent: 10.try_into().unwrap(),
        max_wait: Duration::from_secs(10),
    };
    let user = User::Id("demo".to_owned());
    let scope = Scope::Project("demo".to_owned());
    let credentials = Credentials::Password { user, password: Secret::new(PASSWORD), scope };
    Arc::new(Session::new(
        "http://cloud.test/identity/v3",
        credentials,
        Arc::new(Throttle::new(Arc::new(link.clone()), rate)),
    ))
}

impl World {
    pub(crate) fn new() -> Self {
        let owner = Member::first();
        let link = Link::new(owner.log.clone());
        Self { session: session(&link), link, owner, cache: Arc::default(), foreign: BTreeMap::new() }
    }

    /// Another member takes over. Clones of this world remain the former owner.
    pub(crate) fn fail_over(&mut self) {
        self.owner = self.owner.successor();
        self.session = session(&self.link);
        self.cache = Arc::default();
    }

    pub(crate) fn cloud<T>(&self, access: impl FnOnce(&mut Cloud) -> T) -> T {
        access(&mut self.link.shared().cloud)
    }

    pub(crate) fn script(&self, script: impl FnMut(&CloudRequest, &Value) -> Fate + Send + 'static) {
        self.link.shared().script = Box::new(script);
    }

    /// Gives this fate to the next `times` requests whose line and body contain `text`.
    pub(crate) fn inject(&self, text: &'static str, mut times: u32, fate: Fate) {
        self.script(move |request, body| {
            let hits = times > 0
                && format!("{} {body}", request.line.replace("http://cloud.test", "")).contains(text);
            times -= u32::from(hits);
            if hits { fate } else { Fate::Normal }
        });
    }

    pub(crate) fn id(&self, role: &Role) -> String {
        self.owner.ledger().live(role).unwrap().id.clone().unwrap()
    }

    pub(crate) fn resource(&self, kind: &str, role: &Role) -> Value {
        self.cloud(|cloud| cloud.resources.find(kind, &self.id(role)).unwrap().clone())
    }

    /// Deletes a resource behind the owner's back.
    pub(crate) fn remove(&self, kind: &'static str, id: &str) {
        self.cloud(|cloud| cloud.resources.all(kind).retain(|resource| resource["id"] != id));
    }

    /// Adds a resource of the user's, and returns its ID.
    pub(crate) fn plant(&mut self, kind: &'static str, resource: Value) -> String {
        let planted = self.cloud(|cloud| {
            if kind == "ports" { cloud.add_port(resource) } else { cloud.resources.add(kind, resource) }
        });
        let id = planted["id"].as_str().unwrap().to_owned();
        self.foreign.insert(id.clone(), planted);
        id
    }

    pub(crate) fn unplant(&mut self, kind: &'static str, id: &str) {
        self.remove(kind, id);
        self.foreign.remove(id);
    }

    /// Plants a network with a router, to borrow.
    pub(crate) fn existing_network(&mut self) -> Network {
        let network = self.plant("networks", json!({"name": "mine"}));
        let subnet = self.plant("subnets", json!({"network_id": network, "cidr": "10.0.0.0/16"}));
        let router = self.plant("routers", json!({"name": "mine"}));
        self.plant(
            "ports",
            json!({
                "device_id": router,
                "device_owner": "network:router_interface",
                "fixed_ips": [{"subnet_id": subnet}],
            }),
        );
        Network::Existing { network, subnet }
    }

    /// Plants a copy of one of the cluster's resources of each kind, with its name, tags and mark.
    pub(crate) fn plant_copies(&mut self) {
        let recorded: Vec<_> = self.owner.ledger().entries().filter_map(|entry| entry.id.clone()).collect();
        for kind in KINDS {
            let is_ours = |resource: &&Value| recorded.iter().any(|id| resource["id"] == *id);
            let Some(original) = self.cloud(|cloud| cloud.resources.list(kind).iter().find(is_ours).cloned())
            else {
                continue;
            };
            let mut copy = json!({"status": "ACTIVE", "provisioning_status": "ACTIVE"});
            for field in ["name", "description", "tags", "metadata"]
                .into_iter()
                .filter(|field| !original[field].is_null())
            {
                copy[field] = original[field].clone();
            }
            self.plant(kind, copy);
        }
    }

    pub(crate) async fn pass(&self, spec: Option<&Spec>) -> Result<Report, CommitError> {
        let mut cache = self.cache.lock().await;
        let report = Reconciler::new(&self.session, CLUSTER)
            .pass(&self.owner, spec, &self.owner.ledger(), &mut cache)
            .await;
        if !report.as_ref().is_ok_and(|report| report.progressed || report.is_settled()) {
            sleep(POLL).await;
        }
        report
    }

    /// Makes passes for this long, and returns the last report.
    pub(crate) async fn run_for(&self, spec: Option<&Spec>, seconds: u64) -> Report {
        let end = Instant::now() + Duration::from_secs(seconds);
        loop {
            let report = self.pass(spec).await.unwrap();
            if Instant::now() >= end {
                return report;
            }
            if report.is_settled() {
                sleep(POLL).await;
            }
        }
    }

    pub(crate) async fn settle(&self, spec: Option<&Spec>) -> Report {
        let end = Instant::now() + Duration::from_secs(900);
        loop {
            let report = self.pass(spec).await;
            assert!(Instant::now() < end, "not settled: {report:#?}\n{:#?}", self.owner.ledger());
            match report {
                Ok(report) if report.is_settled() => return report,
                _ => {}
            }
        }
    }

    /// Clears all failures, as a new operation does.
    pub(crate) async fn retry(&self) {
        let changes = self.owner.ledger().failures().keys().cloned().map(Change::Retry).collect();
        assert_ne!(self.owner.commit(changes).await.err(), Some(CommitError::Deposed));
    }

    /// Settles, and checks that the cloud has exactly the spec's resources beside the foreign ones.
    pub(crate) async fn converge(&self, spec: Option<&Spec>) -> Report {
        let report = self.settle(spec).await;
        assert_eq!(report.problems, []);
        let shared = self.link.shared();
        let all = |kind| shared.cloud.resources.list(kind).iter();
        let (foreign, own): (Vec<_>, Vec<_>) = KINDS
            .into_iter()
            .flat_map(|kind| all(kind).map(move |resource| (kind, resource)))
            .partition(|(_, resource)| self.foreign.contains_key(resource["id"].as_str().unwrap()));
        let foreign: BTreeMap<_, _> = foreign
            .into_iter()
            .map(|(_, found)| (found["id"].as_str().unwrap().to_owned(), found.clone()))
            .collect();
        assert_eq!(foreign, self.foreign, "foreign resources were touched");
        let of = |wanted| {
            own.iter()
                .filter(move |(kind, _)| *kind == wanted)
                .map(|(_, resource)| *resource)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            KINDS.map(|kind| of(kind).len()),
            spec.map_or([0; 10], expected_counts),
            "{KINDS:?}\n{own:#?}"
        );
        if let Some(spec) = spec {
            check_wiring(spec, &report, of);
        }
        report
    }
}

/// In the order of [`KINDS`].
fn expected_counts(spec: &Spec) -> [usize; 10] {
    let own = usize::from(matches!(spec.network, Network::Own { .. }));
    let nodes = || spec.nodes.values();
    let balancers = usize::from(spec.balancer.is_some());
    let volumes = nodes().flat_map(|node| [&node.boot_volume, &node.data_volume]).flatten().count();
    let addresses = nodes().filter(|node| node.floating_ip).count()
        + spec.balancer.iter().filter(|balancer| balancer.floating_ip).count();
    let subnets = own + spec.ipv6_subnet.iter().len();
    let in_octavia = spec.balancer.iter().filter(|balancer| !balancer.is_virtual_ip).count();
    [
        own,
        subnets,
        own,
        2,
        spec.server_groups.len(),
        in_octavia,
        subnets + balancers + nodes().len(),
        volumes,
        nodes().len(),
        addresses,
    ]
}

fn check_wiring<'a>(spec: &Spec, report: &Report, of: impl Fn(&'static str) -> Vec<&'a Value>) {
    let servers = of("servers");
    let ports = of("ports");
    let addresses = of("floatingips");
    let groups = of("security_groups");
    let floating = |port: &Value| {
        addresses.iter().find(|found| found["port_id"] == *port).map(|found| &found["floating_ip_address"])
    };
    let mut masters = Vec::new();
    for (id, node) in &spec.nodes {
        let server = servers.iter().find(|server| server["name"] == node.name).unwrap();
        let port = ports.iter().find(|port| port["device_id"] == server["id"]).unwrap();
        let shown = &report.nodes[id];
        let address = &port["fixed_ips"][0]["ip_address"];
        assert_eq!(
            json!([
                server["status"],
                server["id"],
                address,
                floating(&port["id"]),
                floating(&port["id"]).is_some()
            ]),
            json!([
                "ACTIVE",
                shown.server,
                shown.addresses.fixed,
                shown.addresses.floating,
                node.floating_ip
            ]),
            "{id}"
        );
        let has_pair = node.tier == Tier::Masters
            && spec.balancer.as_ref().is_some_and(|balancer| balancer.is_virtual_ip);
        assert_eq!(
            port["allowed_address_pairs"][0]["ip_address"].as_str(),
            report.balancer.fixed.as_deref().filter(|_| has_pair),
            "{id}"
        );
        assert_eq!(shown.addresses.ipv6.is_some(), spec.ipv6_subnet.is_some(), "{id}");
        let group = groups.iter().find(|group| group["id"] == port["security_groups"][0]).unwrap();
        let rules = group["security_group_rules"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|rule| rule["description"].is_string());
        assert_eq!(
            rules.count(),
            spec.rules.iter().filter(|rule| rule.tier == node.tier).count(),
            "{group:#}"
        );
        masters.extend((node.tier == Tier::Masters).then(|| address.to_string()));
    }
    for balancer in of("loadbalancers") {
        let mut members: Vec<_> = balancer["members"]
            .as_array()
            .unwrap()
            .iter()
            .map(|member| member["address"].to_string())
            .collect();
        members.sort();
        masters.sort();
        assert_eq!(
            json!([
                balancer["provisioning_status"],
                members,
                balancer["vip_address"],
                floating(&balancer["vip_port_id"])
            ]),
            json!(["ACTIVE", masters, report.balancer.fixed, report.balancer.floating])
        );
    }
}
