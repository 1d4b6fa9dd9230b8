//! Forms a swarm from node containers: the first manager initializes it, the others join, and stale nodes are
//! removed.
//!
//! Each step reads the engines' state first, so any owner can repeat it. The first manager is the
//! lowest-numbered master that is in a swarm, or else the lowest-numbered master. So two owners pick the same
//! node, and an engine in a swarm refuses to initialize another.

use std::sync::Arc;

use bollard::{
    models::{LocalNodeState as State, NodeState, SwarmInfo, SwarmInitRequest, SwarmJoinRequest},
    query_parameters::DeleteNodeOptionsBuilder,
};
use drivers_core::Error;
use drivers_engines::docker::{CallError, Client, DockerConnector};

use super::machines::{Group, Machine};

/// The port of a node's Docker API.
const PORT: u16 = 2375;
/// The swarm management port.
const CLUSTER_PORT: u16 = 2377;

/// Returns the address of a node's Docker API.
pub(super) fn endpoint(address: &str) -> String {
    format!("tcp://{address}:{PORT}")
}

/// A node with its swarm state.
struct Member<'a> {
    machine: &'a Machine,
    address: &'a str,
    client: Arc<Client>,
    swarm: SwarmInfo,
}

impl Member<'_> {
    fn state(&self) -> State {
        self.swarm.local_node_state.unwrap_or(State::EMPTY)
    }

    fn manages(&self) -> bool {
        self.machine.group == Group::Master
            && self.state() == State::ACTIVE
            && self.swarm.control_available == Some(true)
    }
}

/// Advances the swarm by one step. Returns whether it consists of exactly these nodes.
pub(super) async fn join(clients: &DockerConnector, machines: &[Machine]) -> Result<bool, Error> {
    let mut members = Vec::with_capacity(machines.len());
    for machine in machines {
        let Some(address) = machine.address.as_deref() else { return Ok(false) };
        let client = clients.client(&endpoint(address), None)?;
        match client.docker()?.info().await.map_err(CallError::from) {
            Ok(reported) => {
                members.push(Member { machine, address, client, swarm: reported.swarm.unwrap_or_default() })
            }
            // The node's engine has not started yet.
            Err(CallError::Error(Error::Broken(_) | Error::Timeout(_))) => return Ok(false),
            Err(failure) => return Err(failure.into()),
        }
    }
    let Some(first) = members.iter().find(|member| member.manages()) else {
        let first = members.iter().find(|member| member.machine.group == Group::Master);
        init_swarm(first).await?;
        return Ok(false);
    };
    let mut all_joined = true;
    for member in &members {
        all_joined &= join_member(first, member).await?;
    }
    let known: Vec<&str> = members.iter().filter_map(|member| member.swarm.node_id.as_deref()).collect();
    Ok(remove_stale_nodes(&first.client, &known).await? && all_joined)
}

async fn init_swarm(first: Option<&Member<'_>>) -> Result<(), Error> {
    let Some(first) = first.filter(|first| first.state() != State::PENDING) else { return Ok(()) };
    let spec = SwarmInitRequest {
        listen_addr: Some(format!("0.0.0.0:{CLUSTER_PORT}")),
        advertise_addr: Some(first.address.to_owned()),
        ..SwarmInitRequest::default()
    };
    match first.client.docker()?.init_swarm(spec).await.map_err(CallError::from) {
        // The node is already in a swarm: another owner was faster.
        Ok(_) | Err(CallError::Response(503, _)) => Ok(()),
        Err(failure) => Err(failure.into()),
    }
}

/// Joins a node to the first manager's swarm. Returns whether it is a member.
async fn join_member(first: &Member<'_>, member: &Member<'_>) -> Result<bool, Error> {
    match member.state() {
        State::ACTIVE => return Ok(true),
        State::PENDING => return Ok(false),
        State::ERROR | State::LOCKED => {
            let why = member.swarm.error.clone().unwrap_or_default();
            return Err(Error::Broken(format!(
                "node {} failed to join the swarm: {why}",
                member.machine.name
            )));
        }
        State::EMPTY | State::INACTIVE => {}
    }
    let swarm = first.client.docker()?.inspect_swarm().await.map_err(CallError::from)?;
    let tokens = swarm.join_tokens.unwrap_or_default();
    let token = if member.machine.group == Group::Master { tokens.manager } else { tokens.worker };
    let join_token =
        token.ok_or_else(|| Error::Broken("the swarm manager returned no join tokens".to_owned()))?;
    let spec = SwarmJoinRequest {
        listen_addr: format!("0.0.0.0:{CLUSTER_PORT}"),
        advertise_addr: Some(member.address.to_owned()),
        remote_addrs: vec![format!("{}:{CLUSTER_PORT}", first.address)],
        join_token,
        ..SwarmJoinRequest::default()
    };
    match member.client.docker()?.join_swarm(spec).await.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(503, _)) => Ok(false),
        Err(failure) => Err(failure.into()),
    }
}

/// Removes swarm nodes that are not in `known`; names do not help, because a replacement reuses them. The
/// swarm needs some seconds to mark a node as down. Returns whether no stale node is left.
async fn remove_stale_nodes(manager: &Client, known: &[&str]) -> Result<bool, Error> {
    let docker = manager.docker()?;
    let nodes = docker.list_nodes(None).await.map_err(CallError::from)?;
    let mut forgotten = true;
    for node in nodes {
        let Some(id) = node.id.filter(|id| !known.contains(&id.as_str())) else { continue };
        if node.status.and_then(|status| status.state) != Some(NodeState::DOWN) {
            forgotten = false;
            continue;
        }
        let options = DeleteNodeOptionsBuilder::new().force(true).build();
        match docker.delete_node(&id, Some(options)).await.map_err(CallError::from) {
            Ok(()) | Err(CallError::Response(404, _)) => {}
            Err(failure) => return Err(failure.into()),
        }
    }
    Ok(forgotten)
}
