//! The calls of one cluster's autoscaler.
//!
//! It asks about every node in each of its loops, so calls share a snapshot, which the call `Refresh` at the
//! start of a loop replaces. A change is computed from a new snapshot, and is proposed for the cluster's
//! revision in it.

use std::{fmt::Display, time::Duration};

use bytes::Bytes;
use drivers_openstack::{
    MAX_NODES, OpenStackCapabilities,
    scaling::{self, Group, Resize},
};
use model::{
    Actor, Class, Command, View,
    cluster::{self, Cluster, adoption::Need},
    command::ClusterResize,
    driver::Capabilities as _,
    id::{ClusterId, OperationId},
    ledger,
    network::ClusterRanges,
    nodegroup, operation, template,
};
use prost::Message;
use raft::{Consistency, Handle, Write};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until},
};
use tonic::Status;

use super::wire;

/// The user in the events and the audit log.
const USER: &str = "cluster-autoscaler";
const TIMEOUT: Duration = Duration::from_secs(10);
/// The least time between two snapshots, which also limits a cluster's writes.
const MIN_AGE: Duration = Duration::from_millis(200);
const MAX_AGE: Duration = Duration::from_secs(10);
/// Attempts at a resize that loses to other changes of the cluster.
const ATTEMPTS: usize = 10;

/// One cluster's cloud provider.
pub(super) struct Provider {
    handle: Handle,
    cluster: ClusterId,
    /// Calls take turns.
    snapshot: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    /// When the last read began. It outlasts the snapshot, so that reads stay `MIN_AGE` apart.
    read_at: Option<Instant>,
    snapshot: Option<Snapshot>,
}

struct Snapshot {
    cluster: Cluster,
    groups: Vec<Group>,
    /// The size of all groups, the masters included.
    nodes: u32,
    ranges: Option<ClusterRanges>,
}

fn unavailable(error: impl Display) -> Status {
    Status::unavailable(error.to_string())
}

fn decode<T: Message + Default>(body: Bytes) -> Result<T, Status> {
    T::decode(body).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Returns the size of a change, which must have this sign.
fn magnitude(delta: i32, sign: i32) -> Result<u32, Status> {
    if delta.signum() == sign {
        Ok(delta.unsigned_abs())
    } else {
        Err(Status::invalid_argument(format!("{delta} is not a valid delta")))
    }
}

impl Snapshot {
    fn read(view: &dyn View, id: ClusterId) -> Result<Self, Status> {
        let cluster = cluster::query::by_id(view, id)
            .map_err(unavailable)?
            .ok_or_else(|| Status::not_found("the cluster is deleted"))?;
        let all = nodegroup::query::of_cluster(view, id).map_err(unavailable)?;
        let changes = operation::query::open(view, id)
            .map_err(unavailable)?
            .into_iter()
            .filter(|open| open.kind().leads());
        let leaving = Vec::from_iter(
            changes.filter_map(|change| change.roll).flat_map(|roll| [roll.batch, roll.waiting].concat()),
        );
        let rows = ledger::rows(view, id, "").map_err(unavailable)?;
        let mut groups = scaling::groups(&all, &rows, &leaving).map_err(unavailable)?;
        // It would drain nodes that it may not remove.
        if !cluster.permits(Need::Workers) {
            groups.clear();
        }
        let template =
            template::query::by_id(view, cluster.template_id).map_err(unavailable)?.unwrap_or_default();
        let ranges = OpenStackCapabilities.ranges(cluster.in_effect(&template.spec).subject());
        Ok(Self {
            cluster,
            groups,
            nodes: all.iter().fold(0, |sum, group| group.node_count.saturating_add(sum)),
            ranges,
        })
    }

    fn group(&self, name: &str) -> Result<&Group, Status> {
        let missing = || Status::not_found(format!("there is no autoscaled node group {name:.100}"));
        self.groups.iter().find(|group| group.spec.name == name).ok_or_else(missing)
    }

    /// Makes the checks of the REST API that apply does not.
    fn check_growth(&self, added: u32) -> Result<(), String> {
        if added == 0 {
            return Ok(());
        }
        let nodes = self.nodes.saturating_add(added);
        if nodes > MAX_NODES {
            return Err(format!("a cluster can have at most {MAX_NODES} nodes"));
        }
        match self.ranges {
            Some(ranges) => ranges.check_capacity(nodes),
            None => Ok(()),
        }
    }

    /// Responds to a call that changes nothing.
    fn respond(&self, method: &str, body: Bytes) -> Result<Vec<u8>, Status> {
        let group = |body| self.group(&decode::<wire::GroupRequest>(body)?.id);
        Ok(match method {
            "NodeGroups" => wire::Groups::of(self.groups.iter()).encode_to_vec(),
            "NodeGroupForNode" => {
                let id = decode::<wire::NodesRequest>(body)?.nodes.pop().unwrap_or_default().provider_id;
                let has_node = |group: &&Group| group.instances.iter().any(|instance| instance.id == id);
                wire::Groups::of(self.groups.iter().find(has_node).into_iter()).encode_to_vec()
            }
            "NodeGroupTargetSize" => wire::TargetSize::of(group(body)?).encode_to_vec(),
            "NodeGroupNodes" => wire::Instances::of(group(body)?).encode_to_vec(),
            // The autoscaler skips a group for this code. Older releases give up their whole loop for any
            // other.
            "NodeGroupTemplateNodeInfo" => wire::NodeTemplate::of(group(body)?)
                .ok_or_else(|| Status::unimplemented("the group's flavor is not known"))?
                .encode_to_vec(),
            _ => Vec::new(),
        })
    }
}

impl Provider {
    pub(super) fn new(handle: Handle, cluster: ClusterId) -> Self {
        Self { handle, cluster, snapshot: Mutex::default() }
    }

    /// Returns the encoded response.
    pub(super) async fn call(&self, method: String, body: Bytes) -> Result<Vec<u8>, Status> {
        match method.as_str() {
            "Refresh" => self.with_snapshot(Duration::ZERO, |_| Ok(Vec::new())).await,
            "NodeGroups"
            | "NodeGroupForNode"
            | "NodeGroupTargetSize"
            | "NodeGroupNodes"
            | "NodeGroupTemplateNodeInfo" => {
                self.with_snapshot(MAX_AGE, |snapshot| snapshot.respond(&method, body)).await
            }
            "NodeGroupIncreaseSize" => {
                let wire::SizeRequest { delta, id } = decode(body)?;
                let nodes = magnitude(delta, 1)?;
                self.resize(&id, |group| Ok(Some(group.increase(nodes)))).await
            }
            "NodeGroupDecreaseTargetSize" => {
                let wire::SizeRequest { delta, id } = decode(body)?;
                let nodes = magnitude(delta, -1)?;
                self.resize(&id, |group| group.decrease(nodes).map(Some)).await
            }
            "NodeGroupDeleteNodes" => {
                let wire::NodesRequest { nodes, id } = decode(body)?;
                let ids = Vec::from_iter(nodes.into_iter().map(|node| node.provider_id));
                self.resize(&id, |group| group.delete(&ids)).await
            }
            // Empty responses: no GPU label or types, the default options, and nothing to release.
            "GPULabel" | "GetAvailableGPUTypes" | "NodeGroupGetOptions" | "Cleanup" => Ok(Vec::new()),
            _ => Err(Status::unimplemented("this provider has no such call")),
        }
    }

    async fn with_snapshot<T>(
        &self,
        max_age: Duration,
        read: impl FnOnce(&Snapshot) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let mut guard = self.snapshot.lock().await;
        let Cache { read_at, snapshot: cached } = &mut *guard;
        let is_fresh = read_at.is_some_and(|at| at.elapsed() < max_age);
        if is_fresh && let Some(snapshot) = cached {
            return read(snapshot);
        }
        *cached = None;
        if let Some(at) = *read_at {
            sleep_until(at + MIN_AGE).await;
        }
        *read_at = Some(Instant::now());
        let view = self
            .handle
            .read(Consistency::Linearizable, Instant::now() + TIMEOUT)
            .await
            .map_err(unavailable)?
            .view;
        read(cached.insert(Snapshot::read(&*view, self.cluster)?))
    }

    async fn resize(
        &self,
        name: &str,
        plan: impl Fn(&Group) -> Result<Option<Resize>, String>,
    ) -> Result<Vec<u8>, Status> {
        for _ in 0..ATTEMPTS {
            let write =
                self.with_snapshot(Duration::ZERO, |snapshot| self.command(snapshot, name, &plan)).await?;
            let Some(write) = write else {
                return Ok(Vec::new());
            };
            let written = self.handle.write(write, Instant::now() + TIMEOUT).await;
            self.snapshot.lock().await.snapshot = None;
            match written.map_err(unavailable)?.outcome.into_result() {
                Ok(_) => return Ok(Vec::new()),
                Err(refusal) if refusal.class() == Class::Precondition => {}
                Err(refusal) => return Err(Status::failed_precondition(refusal.message)),
            }
        }
        Err(Status::aborted("the cluster keeps changing"))
    }

    fn command(
        &self,
        snapshot: &Snapshot,
        name: &str,
        plan: impl Fn(&Group) -> Result<Option<Resize>, String>,
    ) -> Result<Option<Write>, Status> {
        let group = snapshot.group(name)?;
        let platform = self.handle.platform();
        let Some(Resize { node_count, remove }) = plan(group).map_err(Status::failed_precondition)? else {
            return Ok(None);
        };
        snapshot
            .check_growth(node_count.saturating_sub(group.spec.node_count))
            .map_err(Status::failed_precondition)?;
        let resize = ClusterResize {
            id: self.cluster,
            expected_revision: snapshot.cluster.revision,
            group: Some(group.spec.id),
            node_count,
            remove,
            max_batch_size: 0,
            operation: OperationId::new(platform.id()),
        };
        let project_id = snapshot.cluster.project_id.clone();
        let request_id = format!("req-{}", platform.rng.uuid());
        let actor = Actor { project_id, user_id: USER.to_owned(), request_id, ..Actor::default() };
        Ok(Some(Write { command: Command::ClusterResize(resize), actor: Some(actor), key: None }))
    }
}
