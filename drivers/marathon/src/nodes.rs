//! Observes Marathon's version, and the agents of the leading Mesos master.

use std::collections::BTreeMap;

use drivers_core::{Error, ObservedEngine, ObservedNode};
use model::cluster::Health;
use serde::Deserialize;

use super::client::Client;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Info {
    version: Option<String>,
}

/// The fields of a master's `GET /state` that we use.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct State {
    version: Option<String>,
    /// This master's PID.
    pid: String,
    /// The leader's PID, according to this master.
    leader: Option<String>,
    slaves: Vec<Agent>,
    /// Agents that have not re-registered since this master became leader.
    recovered_slaves: Vec<Agent>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Agent {
    id: String,
    hostname: String,
    /// `slave(1)@10.0.0.5:5051`.
    pid: String,
    active: bool,
    resources: Resources,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Resources {
    cpus: f64,
    /// In MiB.
    mem: f64,
}

/// Returns the versions, the health and the nodes.
pub(super) async fn look(client: &Client) -> Result<ObservedEngine, Error> {
    let info: Option<Info> = client.show("/v2/info").await?;
    let info = info.ok_or_else(|| {
        Error::Broken("the endpoint is not a Marathon server: /v2/info was not found".to_owned())
    })?;
    let state = leading(client).await?;
    observed(info.version, state).bounded()
}

/// Fetches the state of the leading master; the others know no agents.
async fn leading(client: &Client) -> Result<State, Error> {
    let mut last = Error::Broken("no Mesos master is the leader".to_owned());
    for master in client.masters() {
        match client.master::<State>(master, "/state").await {
            Ok(state) if state.leader.as_ref() == Some(&state.pid) => return Ok(state),
            Ok(_) => {}
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn observed(version: Option<String>, state: State) -> ObservedEngine {
    let lost = state.recovered_slaves.into_iter().map(|agent| Agent { active: false, ..agent });
    let mut nodes: Vec<ObservedNode> = state.slaves.into_iter().chain(lost).map(node).collect();
    nodes.sort_by(|a, b| (&a.name, &a.external_id).cmp(&(&b.name, &b.external_id)));
    let word = |ready: bool| if ready { "True" } else { "False" }.to_owned();
    let mut health_reason: BTreeMap<String, String> =
        nodes.iter().map(|node| (format!("{}.Ready", node.name), word(node.ready))).collect();
    health_reason.insert("api".to_owned(), "ok".to_owned());
    let healthy = !nodes.is_empty() && nodes.iter().all(|node| node.ready);
    ObservedEngine {
        coe_version: version,
        container_version: state.version,
        health: Some(if healthy { Health::Healthy } else { Health::Unhealthy }),
        health_reason,
        nodes,
    }
}

fn node(agent: Agent) -> ObservedNode {
    let address =
        agent.pid.split_once('@').and_then(|(_, at)| at.rsplit_once(':')).map(|(host, _)| host.to_owned());
    ObservedNode {
        external_id: agent.id,
        name: agent.hostname,
        address,
        image: None,
        group: None,
        zone: None,
        master: false,
        ready: agent.active,
        processors: u32::try_from(whole(agent.resources.cpus)).unwrap_or(u32::MAX),
        memory_bytes: whole(agent.resources.mem).saturating_mul(1 << 20),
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
        let observed = observed(Some("1.11.24".to_owned()), serde_json::from_value(state).unwrap());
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
