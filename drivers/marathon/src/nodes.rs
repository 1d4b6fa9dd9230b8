//! Observes Marathon's version, and the agents of the leading Mesos master.
//!
//! Mesos drops an agent from its list after 75 s of silence, and from then on only counts it as unreachable.
//! That count also has every agent whose server we have deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use drivers_core::{Error, NodeCoverage, ObservedEngine, ObservedNode};
use model::{cluster::Health, container::serving::Endpoint};
use serde::Deserialize;

use super::{
    client::Client,
    master::{Agent, State},
};

/// Whose servers the agents run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Agents {
    /// The operator's.
    External,
    /// The cluster's own, of which there are this many.
    Provisioned(usize),
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Info {
    version: Option<String>,
}

/// The names of a cluster's own nodes by the host names of their agents, as of the last look. They save a
/// second `/state` in each poll.
#[derive(Debug, Default)]
pub(super) struct NodeNames(Mutex<BTreeMap<String, String>>);

impl NodeNames {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, state: &State) {
        let names =
            |agent: &Agent| (agent.hostname.clone(), agent.node_name().unwrap_or(&agent.hostname).to_owned());
        *self.lock() = state.slaves.iter().map(names).collect();
    }

    /// Gives each published port the name of its node, from which the API takes the node's public address.
    /// Marathon knows only the agent's host name.
    pub(super) async fn apply(&self, client: &Client, endpoints: Vec<&mut Endpoint>) -> Result<(), Error> {
        if endpoints.iter().any(|endpoint| !self.lock().contains_key(&endpoint.host)) {
            self.update(&State::fetch(client).await?);
        }
        for endpoint in endpoints {
            if let Some(name) = self.lock().get(&endpoint.host) {
                endpoint.node.clone_from(name);
            }
        }
        Ok(())
    }
}

/// Returns the versions, the health and the nodes.
pub(super) async fn look(
    client: &Client,
    agents: Agents,
    names: &NodeNames,
) -> Result<ObservedEngine, Error> {
    let info: Option<Info> = client.show("/v2/info").await?;
    let info = info.ok_or_else(|| {
        Error::Broken("the endpoint is not a Marathon server: /v2/info was not found".to_owned())
    })?;
    let state = State::fetch(client).await?;
    names.update(&state);
    observed(info.version, state, agents).bounded()
}

fn observed(version: Option<String>, state: State, agents: Agents) -> ObservedEngine {
    let recovered = state.recovered_slaves.into_iter().map(|agent| Agent { active: false, ..agent });
    let listed: Vec<Agent> = state.slaves.into_iter().chain(recovered).collect();
    // The agents of earlier releases lack the attribute.
    let lists_workers = agents != Agents::External && listed.iter().all(|agent| agent.node_name().is_some());
    let mut nodes: Vec<ObservedNode> = listed.into_iter().map(|agent| node(agent, agents)).collect();
    // An agent that has registered again is listed twice for a while.
    let ready: BTreeSet<String> =
        nodes.iter().filter(|node| node.ready).map(|node| node.name.clone()).collect();
    nodes.retain(|node| node.ready || !ready.contains(&node.name));
    nodes.sort_by(|a, b| (&a.name, &a.external_id).cmp(&(&b.name, &b.external_id)));
    let word = |ready: bool| if ready { "True" } else { "False" }.to_owned();
    let mut health_reason: BTreeMap<String, String> =
        nodes.iter().map(|node| (format!("{}.Ready", node.name), word(node.ready))).collect();
    health_reason.insert("api".to_owned(), "ok".to_owned());
    let unreachable = whole(state.unreachable_slaves);
    let missing = match agents {
        Agents::External if unreachable > 0 => Some(format!(
            "{unreachable} unreachable; start them again, or call Mesos' MARK_AGENT_GONE for those that are \
             gone for good"
        )),
        Agents::Provisioned(expected) if nodes.len() < expected => {
            Some(format!("only {} of {expected} are registered with the Mesos master", nodes.len()))
        }
        _ if nodes.is_empty() => Some("none is registered with the Mesos master".to_owned()),
        _ => None,
    };
    let healthy = missing.is_none() && nodes.iter().all(|node| node.ready);
    health_reason.extend(missing.map(|reason| ("agents".to_owned(), reason)));
    ObservedEngine {
        coe_version: version,
        container_version: state.version,
        health: Some(if healthy { Health::Healthy } else { Health::Unhealthy }),
        health_reason,
        nodes,
        coverage: if lists_workers { NodeCoverage::Workers } else { NodeCoverage::Unknown },
    }
}

fn node(agent: Agent, agents: Agents) -> ObservedNode {
    let name = agent.node_name().filter(|_| agents != Agents::External).unwrap_or(&agent.hostname).to_owned();
    let address =
        agent.pid.split_once('@').and_then(|(_, at)| at.rsplit_once(':')).map(|(host, _)| host.to_owned());
    ObservedNode {
        external_id: agent.id,
        name,
        address,
        image: None,
        group: None,
        zone: None,
        master: false,
        ready: agent.active,
        processors: u32::try_from(whole(agent.resources.cpus)).unwrap_or(u32::MAX),
        memory_bytes: whole(agent.resources.mem).saturating_mul(1 << 20),
        kube_version: None,
    }
}

/// Truncates a fractional amount.
fn whole(amount: f64) -> u64 {
    format!("{:.0}", amount.trunc()).parse().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn agents_map_to_nodes_and_lost_ones_are_unhealthy() {
        let agent = |id: &str, active: bool| {
            json!({
                "id": id,
                "hostname": format!("host-{id}"),
                "pid": format!("slave(1)@10.0.0.{id}:5051"),
                "active": active,
                "resources": {"cpus": 3.9, "mem": 1024.0, "ports": "[1-2]"},
            })
        };
        let state = json!({"version": "1.11.0", "pid": "master@a:5050", "leader": "master@a:5050",
            "slaves": [agent("2", true), agent("1", true)], "recovered_slaves": [agent("3", true)]});
        let observed =
            observed(Some("1.11.24".to_owned()), serde_json::from_value(state).unwrap(), Agents::External);
        let nodes: Vec<_> = observed.nodes.iter().map(|node| (node.name.as_str(), node.ready)).collect();
        assert_eq!(nodes, [("host-1", true), ("host-2", true), ("host-3", false)]);
        let first = observed.nodes.first().unwrap();
        assert_eq!(
            (first.address.as_deref(), first.processors, first.memory_bytes),
            (Some("10.0.0.1"), 3, 1 << 30)
        );
        assert_eq!(
            (observed.health, observed.health_reason.get("host-3.Ready").map(String::as_str)),
            (Some(Health::Unhealthy), Some("False"))
        );
    }
}
