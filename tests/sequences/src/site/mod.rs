//! The world outside the product: the cloud, the guests on its servers, and their Kubernetes.
//!
//! It knows the product only by its calls, and judges each of them ([`Site::on_our_behalf`]).

pub(crate) mod adoption;
mod clock;
mod etcd;
mod faults;
mod keys;
mod kubelets;
mod network;
pub(crate) mod nodes;
mod objects;
mod tenant;
mod transport;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use serde_json::{Value, json};
use testkit::backend::{
    cloud::{Cloud, Pace, Scope, describe_token},
    kubernetes::Kubernetes,
};
use tokio_util::sync::CancellationToken;

use self::{adoption::Adoption, clock::Clock, etcd::Etcd, nodes::Guest, tenant::Edit};
use crate::sequence::Action;

/// The images with their versions. Each has a template of the same name.
pub(crate) const IMAGES: [(&str, &str); 4] =
    [("old", "v1.33.6"), ("new", "v1.34.2"), ("patched", "v1.34.3"), (BROKEN, "v1.34.4")];
/// The image whose kubelet does not start.
pub(crate) const BROKEN: &str = "broken";
pub(crate) const FLAVORS: [(&str, u64); 3] = [("small", 2), ("medium", 4), ("large", 8)];
const ZONES: [&str; 3] = ["a", "b", "c"];
/// A floating IP that the user has allocated.
pub(crate) const USER_ADDRESS: &str = "172.24.200.1";
/// The duration of the cloud's actions.
const ACTION_NS: u64 = 3_000_000_000;

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) struct Site {
    pub clock: Arc<Clock>,
    pub cloud: Cloud,
    /// By the ID of their server.
    pub guests: BTreeMap<String, Guest>,
    pub etcd: Etcd,
    pub faults: BTreeSet<Action>,
    /// Whether the plan of an unfinished operation has announced that the API stops.
    pub may_pause: bool,
    /// Whether the user has asked for the cluster's data to be replaced or deleted.
    pub may_discard: bool,
    /// Whether the user has asked for a hibernation, which may exchange etcd's data for a current snapshot.
    pub may_sleep: bool,
    /// The times that a hibernation has stopped the API.
    sleeps: usize,
    /// Whether the product has stopped the API, and it has not returned.
    pub is_paused: bool,
    /// The first violation of an invariant.
    pub violation: Option<String>,
    /// The collections and IDs of the resources that must never be deleted.
    pub protected: Vec<(&'static str, String)>,
    /// Set if Magnum has created the cluster.
    pub adoption: Option<Adoption>,
    /// The budget allows no eviction while fewer workers have joined.
    pub needed_workers: usize,
    /// The collection whose deletions `RefuseDeletions` concerns.
    undeletable: &'static str,
    /// The choice of `FoundersDie`.
    founders_fate: usize,
    edits: Vec<Edit>,
    /// Whether the owner has read kubeadm's objects. It restores only those that it has seen.
    pub has_shown_objects: bool,
    /// The calls so far that may have changed something.
    pub changes: usize,
    kubernetes: Kubernetes,
    /// The API's address in the subnet, and its latest floating IP.
    endpoint: (String, String),
    /// The server and the CA key behind the open connections, and the token that closes them.
    connections: (Option<(String, String)>, CancellationToken),
    /// The inputs of the kubelets' last reports. Most ticks change none.
    reported: String,
    last_cas: String,
    is_verbose: bool,
}

#[derive(Clone)]
pub(crate) struct SharedSite(Arc<Mutex<Site>>);

impl fmt::Debug for SharedSite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedSite")
    }
}

impl SharedSite {
    pub(crate) fn new(hosts: usize, is_verbose: bool) -> Self {
        let mut cloud = Cloud::with_all_services();
        let mut kubernetes = Kubernetes::default();
        cloud.hosts = hosts;
        kubernetes.page_size = 500;
        cloud.identity.add_token("demo", describe_token("demo", Scope::Project("demo"), &["member"]));
        cloud.identity.add_token("admin", describe_token("admin", Scope::Project("admin"), &["admin"]));
        cloud.resources.add("networks", json!({"name": "public", "router:external": true}));
        for (name, version) in IMAGES {
            cloud.resources.add(
                "images",
                json!({
                    "name": name,
                    "os_distro": "ubuntu",
                    "kube_version": version,
                    "status": "active",
                    "keepalived": "true",
                }),
            );
        }
        for (name, cores) in FLAVORS {
            cloud
                .resources
                .add("flavors", json!({"name": name, "vcpus": cores, "ram": 2048 * cores, "disk": 20}));
        }
        cloud.zones.extend(ZONES.map(|zone| (zone, true)));
        let users = [
            ("networks", json!({"name": "storage"})),
            ("balancer_flavors", json!({"name": "pair"})),
            (
                "security_groups",
                json!({"name": "monitoring", "security_group_rules": [{"direction": "egress"}]}),
            ),
            ("floatingips", json!({"floating_ip_address": USER_ADDRESS, "project_id": "demo"})),
        ];
        let protected = users
            .map(|(kind, resource)| (kind, text(&cloud.resources.add(kind, resource)["id"]).to_owned()))
            .into();
        kubernetes.set_nodes(&[]);
        let mut site = Site {
            clock: Arc::default(),
            cloud,
            guests: BTreeMap::new(),
            etcd: Etcd::default(),
            faults: BTreeSet::new(),
            may_pause: false,
            may_discard: false,
            may_sleep: false,
            sleeps: 0,
            is_paused: false,
            violation: None,
            protected,
            adoption: None,
            needed_workers: 0,
            undeletable: "",
            founders_fate: 0,
            edits: Vec::new(),
            has_shown_objects: false,
            changes: 0,
            kubernetes,
            endpoint: Default::default(),
            connections: Default::default(),
            reported: String::new(),
            last_cas: String::new(),
            is_verbose,
        };
        site.install_objects(|_| true);
        site.create_secret();
        Self(Arc::new(Mutex::new(site)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Site> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Site {
    pub(crate) fn log(&self, line: impl fmt::Display) {
        if self.is_verbose {
            println!("{:5} {line}", self.clock.elapsed().as_secs());
        }
    }

    fn violate(&mut self, message: String) {
        self.violation.get_or_insert(message);
    }

    /// Runs a call of the product or a part of its scripts, and checks invariants 1, 2 and 6.
    fn on_our_behalf<T>(&mut self, call: &str, effect: impl FnOnce(&mut Self) -> T) -> T {
        let state =
            |site: &Self| [site.api_works(), site.has_quorum(), site.has_data(), site.pool_has_user_member()];
        self.changes += 1;
        let before = state(self);
        let guarded = self.guarded_resources();
        let result = effect(self);
        self.follow_servers();
        self.check_guarded(&guarded, call);
        if self.balancer().is_some_and(|balancer| !items(&balancer["members_of_user"]).is_empty()) {
            self.violate(format!("invariant 2, the user's pool was changed: {call}"));
        }
        let after = state(self);
        let [api, quorum, data, member] = [0, 1, 2, 3].map(|part| before[part] && !after[part]);
        self.log(format_args!("  {call}"));
        self.is_paused |= api;
        self.sleeps += usize::from(self.may_sleep && (api || quorum || data));
        if data && !self.may_discard && !(self.may_sleep && self.has_current_snapshot()) {
            self.violate(format!("invariant 1, etcd's data was destroyed: {call}"));
        }
        if (api || quorum) && !self.may_pause && !self.may_sleep {
            self.violate(format!(
                "invariant 1, {}: {call}",
                if quorum { "etcd lost its quorum" } else { "the API was cut off" }
            ));
        }
        if member || self.protected.iter().any(|(kind, id)| self.cloud.resources.find(kind, id).is_none()) {
            self.violate(format!("invariant 2, a user's resource was deleted: {call}"));
        }
        result
    }

    pub(crate) fn has_only_master_in_full_zone(&self) -> bool {
        let masters = Vec::from_iter(self.masters());
        matches!(masters[..], [only] if self.cloud.zones.get(only.zone.as_str()) == Some(&false))
    }

    /// Lets the cloud and the cluster catch up with the clock.
    pub(crate) fn pass(&mut self) {
        self.cloud.pass(Pace {
            now: self.clock.elapsed().as_nanos().try_into().unwrap_or(u64::MAX),
            takes: ACTION_NS,
            fails: false,
        });
        self.hold_balancer_status();
        self.follow_servers();
        self.guests.values_mut().filter(|guest| self.clock.has_expired(guest)).for_each(Guest::notice_expiry);
        self.is_paused &= !self.api_works();
        self.report_to_kubernetes();
    }

    fn follow_servers(&mut self) {
        self.follow_address();
        self.expire_edits();
        self.update_guests();
        let serving =
            self.serving_master().map(|guest| (guest.server.clone(), guest.file("ca.key").to_owned()));
        if serving != self.connections.0 {
            std::mem::replace(&mut self.connections, (serving, CancellationToken::new())).1.cancel();
        }
    }

    /// The guests that have joined and whose servers exist.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Guest> {
        self.guests.values().filter(|guest| guest.has_joined && !guest.is_deleted)
    }

    pub(crate) fn masters(&self) -> impl Iterator<Item = &Guest> {
        self.nodes().filter(|guest| guest.is_master)
    }

    /// Returns the last bundle of CAs that a rotation has given a node, and then the progress of an adoption
    /// with the hibernations and the resources that lack their mark.
    pub(crate) fn milestones(&self) -> (String, String) {
        let moves = self.adoption.as_ref().map(|adoption| adoption.moves);
        (self.last_cas.clone(), format!("{moves:?} {} {:?}", self.sleeps, self.unmarked_resources()))
    }

    pub(crate) fn nodes_work(&self) -> bool {
        self.api_works()
            && self.nodes().all(|node| self.runs_kubelet(node) && (!node.is_master || self.runs_etcd(node)))
    }

    /// The nodes that run pods.
    pub(crate) fn working_nodes(&self) -> impl Iterator<Item = &Guest> {
        self.nodes().filter(|node| self.runs_kubelet(node) && !node.is_podless)
    }

    /// Names a part of the cluster that does not work, of those that its API can tell.
    pub(crate) fn defect(&self) -> Option<&'static str> {
        let defects = [
            (!self.api_works(), "the API is down"),
            (!self.nodes_work(), "a node or its etcd is down"),
            (self.nodes().any(|node| node.is_podless && !node.is_master), "a worker runs no pod"),
            (self.masters().any(|master| master.lacks_scheduler), "a scheduler is down"),
            (self.etcd.is_full(), "etcd is full"),
            (!self.has_dns(), "DNS is down"),
            (!self.has_proxy(), "kube-proxy is down"),
            (self.ca_days_left().is_some_and(|days| days < 25), "the CA is about to expire"),
        ];
        defects.into_iter().find_map(|(applies, defect)| applies.then_some(defect))
    }
}
