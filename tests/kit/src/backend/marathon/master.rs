//! The Mesos master behind the scripted Marathon.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::backend::{
    request::Routed,
    world::{Answer, Effect, looked, nothing, unchanged},
};

const CPUS: f64 = 4.0;
const MEMORY_MIB: f64 = 8192.0;
const PORTS: std::ops::RangeInclusive<u64> = 31_000..=32_000;

/// The master's view of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentState {
    /// It takes tasks.
    Active,
    /// Its connection has broken, but it is still listed.
    Disconnected,
    /// It has been silent for 75 s, and is only counted.
    Unreachable,
}

/// The state of the scripted master.
#[derive(Clone, Debug)]
pub struct Master {
    /// The agents by host name.
    pub agents: BTreeMap<String, AgentState>,
    /// The values of the attribute `jeroboam.node` by host name.
    pub node_names: BTreeMap<String, String>,
    /// The required `Authorization` header, if any.
    pub authorization: Option<String>,
    /// The `Authorization` header of the last request.
    pub last_authorization: String,
    /// The `host:port` of the leader, if that is another master.
    pub leader: Option<String>,
}

impl Default for Master {
    /// Starts with two agents.
    fn default() -> Self {
        Self {
            agents: ["agent-1", "agent-2"].map(|name| (name.to_owned(), AgentState::Active)).into(),
            node_names: BTreeMap::new(),
            authorization: None,
            last_authorization: String::new(),
            leader: None,
        }
    }
}

impl Master {
    pub(super) fn agents_in(&self, wanted: AgentState) -> Vec<&String> {
        self.agents.iter().filter(|(_, state)| **state == wanted).map(|(name, _)| name).collect()
    }

    /// Answers `GET /state`.
    pub(super) fn state(&mut self, request: &Routed) -> (Answer, Effect) {
        self.last_authorization.clone_from(&request.authorization);
        if self.authorization.as_ref().is_some_and(|wanted| *wanted != request.authorization) {
            return nothing(401, "");
        }
        if let Some(leader) = &self.leader {
            return unchanged(307, format!("//{leader}/state").into());
        }
        let agent = |(index, (name, state)): (usize, (&String, &AgentState))| {
            let attributes =
                Value::from_iter(self.node_names.get(name).map(|node| ("jeroboam.node", &**node)));
            let agent = json!({
                "id": format!("S{index}"),
                "hostname": name,
                "pid": format!("slave(1)@10.1.0.{}:5051", index + 1),
                "active": *state == AgentState::Active,
                "attributes": attributes,
                "unreserved_resources": {"cpus": CPUS, "mem": MEMORY_MIB},
                "resources": {"cpus": CPUS, "mem": MEMORY_MIB, "disk": 1000.0, "ports": "[31000-32000]"},
            });
            (*state != AgentState::Unreachable).then_some(agent)
        };
        looked(json!({
            "version": "1.11.0",
            "pid": "master@10.1.0.100:5050",
            "leader": "master@10.1.0.100:5050",
            "slaves": self.agents.iter().enumerate().filter_map(agent).collect::<Value>(),
            "unreachable_slaves": self.agents_in(AgentState::Unreachable).len(),
        }))
    }
}

/// Returns Marathon's word for why it declines the offer of an idle agent.
pub(super) fn shortage(definition: &Map<String, Value>) -> Option<&'static str> {
    let exceeds =
        |key: &str, most: f64| definition.get(key).and_then(Value::as_f64).is_some_and(|n| n > most);
    if exceeds("cpus", CPUS) {
        return Some("InsufficientCpus");
    }
    if exceeds("mem", MEMORY_MIB) {
        return Some("InsufficientMemory");
    }
    let is_offered = |port: u64| port == 0 || PORTS.contains(&port);
    (!host_ports(definition).into_iter().all(is_offered)).then_some("InsufficientPorts")
}

/// Returns the host port of each port mapping, or 0 for any.
pub(super) fn host_ports(definition: &Map<String, Value>) -> Vec<u64> {
    let mappings = definition.get("container").and_then(|container| container["portMappings"].as_array());
    mappings.into_iter().flatten().map(|mapping| mapping["hostPort"].as_u64().unwrap_or(0)).collect()
}
