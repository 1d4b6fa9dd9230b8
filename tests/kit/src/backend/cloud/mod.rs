//! The fake cloud: Keystone, Heat, Nova, Cinder, Glance, Neutron, Octavia and Barbican, as far as the product
//! calls them.
//!
//! Resources are JSON objects in [`Resources`], which tests read and change directly. Actions on stacks,
//! servers, load balancers and volumes end later, as the [`Pace`] says. Each service can be given a
//! [`Fault`]. `lib/openstack-client/tests/it/contract.rs` runs the same tests on this fake and on a real
//! cloud.

mod block_storage;
mod catalog;
mod compute;
mod faults;
mod hypervisors;
mod identity;
mod listeners;
mod networking;
mod orchestration;
mod provisioning;
mod request;
mod resources;
mod response;
mod seed;
mod stack;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
};

use serde_json::Value;

pub use catalog::{Endpoint, REGION, Service};
pub use faults::{Fault, Faults};
pub use identity::{Identity, Scope, describe_token};
pub use request::CloudRequest;
pub use resources::Resources;
pub use seed::{PASSWORD, PROJECT, SECRET};
pub use stack::{Server, Stack};

use response::Reply;

/// The duration of new actions, and whether the next one fails.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    /// Now, nanoseconds on the run's clock.
    pub now: u64,
    /// The duration of an action started now, in nanoseconds.
    pub takes: u64,
    /// Whether it fails in the end.
    pub fails: bool,
}

/// A setting or a state of real clouds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quirk {
    /// Nova has unified limits, and shows those that are not registered as 0 (`nova/limit/placement.py`).
    UnifiedLimits,
    /// New networks have no port security (`neutron/plugins/ml2/plugin.py`).
    NoPortSecurity,
    /// Each port also gets an IPv6 address, which is listed first (`neutron/db/ipam_pluggable_backend.py`).
    Slaac,
    /// Octavia's default provider is OVN, which has one algorithm.
    OvnByDefault,
    /// New pool members end in `ERROR`, while their load balancer becomes `ACTIVE` again.
    MembersFail,
    /// Keystone's policy does not let users list their projects (`keystone/api/auth.py`).
    NoProjectList,
    /// Only `admin` may change users, as before 2024.2 (`keystone/common/policies/user.py`).
    NoDomainManager,
    /// New security groups have no rules (`neutron/db/securitygroups_db.py`).
    NoDefaultEgress,
}

/// The state of the fake cloud.
#[derive(Clone, Debug)]
pub struct Cloud {
    /// The tokens.
    pub identity: Identity,
    /// The service catalog.
    pub catalog: Vec<Endpoint>,
    /// The public URL of Swift in the catalog. The fake does not serve it.
    pub object_store: Option<String>,
    /// Everything but tokens and stacks.
    pub resources: Resources,
    /// The injected faults, and the log of requests.
    pub faults: Faults,
    /// The servers of stacks that were deleted in Nova.
    pub deleted_servers: BTreeSet<String>,
    /// While Nova lists no flavor, every flavor exists but these.
    pub retired_flavors: BTreeSet<String>,
    /// The most resources that requests may create in a collection of Neutron, or in `servers`; their
    /// `cores`; and the `gigabytes` of all volumes.
    pub quotas: BTreeMap<&'static str, u64>,
    /// The number of hypervisors.
    pub hosts: usize,
    /// The zones of Nova and Cinder, each with whether it can build a server.
    pub zones: BTreeMap<&'static str, bool>,
    /// The zones of Cinder, if they are not Nova's. It then refuses any other.
    pub volume_zones: Option<BTreeSet<String>>,
    /// The ways in which this cloud differs from a plain one.
    pub quirks: BTreeSet<Quirk>,
    /// The address of the next floating IP.
    pub next_floating_ip: Ipv4Addr,
    /// The ends of actions on servers and load balancers: the time, collection, ID and new status.
    transitions: BTreeSet<(u64, &'static str, String, &'static str)>,
    /// By ID, including the deleted ones.
    stacks: BTreeMap<String, Stack>,
    volume_actions: BTreeMap<String, block_storage::Action>,
    /// The number of servers and the ID of the newest, when the volumes were last settled. One of them
    /// changes with each deletion.
    last_servers: (usize, String),
    next: u64,
    pace: Pace,
}

impl Cloud {
    /// Advances time and returns the clusters whose stacks were deleted.
    pub fn pass(&mut self, pace: Pace) -> Vec<String> {
        self.pace = pace;
        let mut gone = Vec::new();
        for stack in self.stacks.values_mut() {
            if stack.settle(pace.now, &mut self.next) {
                gone.push(stack.cluster().to_owned());
            }
        }
        self.settle_transitions();
        self.settle_volumes();
        gone
    }

    /// Executes a request. `docker` is the engine address that every stack reports.
    pub fn execute(&mut self, request: &CloudRequest, docker: &str) -> Reply {
        if let Some(reply) = self.faults.reply(request) {
            return reply;
        }
        if let (Service::Keystone, ("POST", ["auth", "tokens"])) =
            (request.service, (request.method(), &request.path()[..]))
        {
            return self.log_in(request);
        }
        let Some(token) = self.identity.find(request.header("x-auth-token"), self.pace.now) else {
            return request.service.error(401, identity::UNAUTHORIZED);
        };
        // No rule of the tests names another service. Each skips the rules for a request that a service sends.
        let is_from_service = self.identity.find(request.header("x-service-token"), self.pace.now).is_some();
        if identity::has_access_rules(&token) && request.service != Service::Keystone && !is_from_service {
            return request.service.error(401, identity::UNAUTHORIZED);
        }
        if request.project.as_deref().is_some_and(|project| token["project"]["id"] != project) {
            return request.service.error(403, "You are not authorized to access this project.");
        }
        let reply = match request.service {
            Service::Keystone => self.keystone(request, &token),
            Service::Heat => self.orchestration(request, docker),
            Service::Nova => self
                .act_on_host(request)
                .or_else(|| self.own_servers(request))
                .or_else(|| self.compute(request, &token)),
            Service::Cinder => self.block_storage(request),
            Service::Neutron => self.networking(request),
            Service::Octavia => self.listeners(request).or_else(|| self.load_balancing(request)),
            Service::Glance | Service::Barbican => None,
        };
        reply
            .or_else(|| self.resources.execute(request))
            .unwrap_or_else(|| request.service.error(404, "The resource could not be found."))
    }
}

fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}
