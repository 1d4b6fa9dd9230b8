//! Reaches, drains and removes the nodes of a swarm.
//!
//! A drain sets the availability to `drain`, and stores its record in a node label. Updates carry the version
//! that was read. A swarm does not report boots, so a rebuilt node that keeps its swarm ID counts as back as
//! soon as it is ready.

use std::{collections::HashMap, sync::Arc};

use bollard::{
    models::{
        Node, NodeSpec, NodeSpecAvailabilityEnum as Availability, NodeSpecRoleEnum as Role, NodeState, Task,
        TaskState,
    },
    query_parameters::{DeleteNodeOptionsBuilder, ListTasksOptionsBuilder, UpdateNodeOptionsBuilder},
};
use drivers_core::{
    Error, Mark,
    engine::{Cordon, Drain, EngineNode, NodeDrain, NodeReport},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{address::NodeClients, services::manager_error};
use crate::docker::{CallError, Client};

/// The label of a node that we have drained.
const LABEL: &str = "jeroboam.drain";

/// The label's value, as JSON.
#[derive(Debug, Serialize, Deserialize)]
struct Record {
    server: String,
    epoch: u64,
    /// The availability before the drain.
    availability: Option<Availability>,
}

fn record(node: &Node) -> Option<Record> {
    serde_json::from_str(node.spec.as_ref()?.labels.as_ref()?.get(LABEL)?).ok()
}

fn engine_node(node: &Node) -> EngineNode {
    let status = node.status.as_ref();
    EngineNode {
        id: node.id.clone().unwrap_or_default(),
        name: node
            .description
            .as_ref()
            .and_then(|description| description.hostname.clone())
            .unwrap_or_default(),
        address: status.and_then(|status| status.addr.clone()).filter(|address| !address.is_empty()),
        ready: status.and_then(|status| status.state) == Some(NodeState::READY),
        is_uninitialized: false,
        cordon: record(node).map(|record| Cordon { server: record.server, restarted: true }),
    }
}

async fn list(manager: &Client) -> Result<Vec<Node>, Error> {
    manager.docker()?.list_nodes(None).await.map_err(|failure| manager_error(failure.into()))
}

async fn inspect(manager: &Client, id: &str) -> Result<Option<Node>, Error> {
    match manager.docker()?.inspect_node(id).await.map_err(CallError::from) {
        Ok(node) => Ok(Some(node)),
        Err(CallError::Response(404, _)) => Ok(None),
        Err(failure) => Err(manager_error(failure)),
    }
}

/// Returns the ID of the manager's own node.
pub(super) async fn own_id(manager: &Client) -> Result<Option<String>, Error> {
    let info = manager.docker()?.info().await.map_err(|failure| manager_error(failure.into()))?;
    Ok(info.swarm.and_then(|swarm| swarm.node_id))
}

/// Returns the client for a task's node, and the ID of its container there.
pub(super) async fn container_of(
    manager: &Arc<Client>,
    clients: &NodeClients,
    task: &Task,
) -> Result<(Arc<Client>, String), Error> {
    let id = task.status.as_ref().and_then(|status| status.container_status.as_ref()?.container_id.clone());
    let unplaced = || Error::State("the container is on no node".to_owned());
    let id = id.ok_or_else(unplaced)?;
    let node = task.node_id.as_deref().ok_or_else(unplaced)?;
    let own = own_id(manager).await?;
    if own.as_deref() == Some(node) {
        return Ok((Arc::clone(manager), id));
    }
    let node = inspect(manager, node).await?.unwrap_or_default();
    let client = clients.of(manager, &node, &clients.recorded().await?)?.ok_or_else(|| {
        Error::Refused(
            "the container runs on a node for which the swarm reports no usable IP address".to_owned(),
        )
    })?;
    Ok((client, id))
}

/// Lists the nodes. A manager without a quorum returns an error instead.
pub(super) async fn report(manager: &Client) -> Result<NodeReport, Error> {
    Ok(NodeReport { api_problem: None, nodes: list(manager).await?.iter().map(engine_node).collect() })
}

/// Sets the nodes' availability to `drain`, and checks whether their tasks have stopped. A node that is down
/// is not waited for.
pub(super) async fn drain(manager: &Client, mark: &Mark, requests: &[NodeDrain]) -> Result<Drain, Error> {
    let mut ready = Vec::new();
    for node in list(manager).await? {
        let known = engine_node(&node);
        let Some(request) = requests.iter().find(|request| request.name == known.name) else { continue };
        let mut spec = node.spec.clone().unwrap_or_default();
        let availability = record(&node).map_or(spec.availability, |before| before.availability);
        let label =
            json!(Record { server: request.server.clone(), epoch: mark.epoch, availability }).to_string();
        spec.labels.get_or_insert_default().insert(LABEL.to_owned(), label);
        update(manager, mark, &node, NodeSpec { availability: Some(Availability::DRAIN), ..spec }).await?;
        if known.ready {
            ready.push(known);
        }
    }
    for node in ready {
        let options = ListTasksOptionsBuilder::new()
            .filters(&HashMap::from([("node".to_owned(), vec![node.id])]))
            .build();
        let tasks = manager
            .docker()?
            .list_tasks(Some(options))
            .await
            .map_err(|failure| manager_error(failure.into()))?;
        let running = tasks
            .into_iter()
            .find(|task| task.status.as_ref().and_then(|status| status.state) == Some(TaskState::RUNNING));
        if let Some(task) = running {
            return Ok(Drain::Waiting(format!(
                "task {} on node {} is still running",
                task.id.unwrap_or_default(),
                node.name
            )));
        }
    }
    Ok(Drain::Done)
}

/// Gives a node the availability that it had before the drain.
pub(super) async fn restore(manager: &Client, mark: &Mark, id: &str) -> Result<(), Error> {
    let Some(node) = inspect(manager, id).await? else { return Ok(()) };
    let Some(before) = record(&node) else { return Ok(()) };
    let mut spec = node.spec.clone().unwrap_or_default();
    spec.labels.get_or_insert_default().remove(LABEL);
    update(manager, mark, &node, NodeSpec { availability: before.availability, ..spec }).await
}

async fn update(manager: &Client, mark: &Mark, node: &Node, spec: NodeSpec) -> Result<(), Error> {
    let known = engine_node(node);
    if let Some(Record { epoch, .. }) = record(node).filter(|before| before.epoch > mark.epoch) {
        return Err(Error::Refused(format!("node {} was drained under the newer epoch {epoch}", known.name)));
    }
    if node.spec.as_ref() == Some(&spec) {
        return Ok(());
    }
    let version = node
        .version
        .as_ref()
        .and_then(|version| version.index)
        .and_then(|index| i64::try_from(index).ok())
        .unwrap_or_default();
    let options = UpdateNodeOptionsBuilder::new().version(version).build();
    manager
        .docker()?
        .update_node(&known.id, spec, options)
        .await
        .map_err(|failure| manager_error(failure.into()))
}

/// Removes a worker. A manager is left alone: it would have to be demoted first, which changes the quorum.
pub(super) async fn remove(manager: &Client, id: &str) -> Result<(), Error> {
    let role = inspect(manager, id).await?.and_then(|node| node.spec?.role);
    if role != Some(Role::WORKER) {
        return Ok(());
    }
    // Forced, because the swarm needs some seconds to notice that the server has gone.
    let options = DeleteNodeOptionsBuilder::new().force(true).build();
    match manager.docker()?.delete_node(id, Some(options)).await.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(404, _)) => Ok(()),
        Err(failure) => Err(manager_error(failure)),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use axum::{
        Json, Router,
        extract::State,
        http::{Method, StatusCode, Uri},
    };
    use model::id::{ClusterId, OperationId};
    use serde_json::Value;

    use super::*;

    /// A swarm with at most one node, which has one task.
    struct Swarm {
        node: Value,
        task_state: &'static str,
    }

    async fn answer(
        State(swarm): State<Arc<Mutex<Swarm>>>,
        method: Method,
        uri: Uri,
        body: String,
    ) -> (StatusCode, Json<Value>) {
        let mut swarm = swarm.lock().unwrap();
        let version = swarm.node["Version"]["Index"].as_u64().unwrap_or_default();
        let response = match (method.as_str(), uri.path().rsplit('/').next().unwrap()) {
            _ if swarm.node.is_null() => {
                return (StatusCode::NOT_FOUND, Json(json!({"message": "no such node"})));
            }
            ("GET", "nodes") => json!([swarm.node]),
            ("GET", "n1") => swarm.node.clone(),
            ("GET", "tasks") => json!([{"ID": "t1", "Status": {"State": swarm.task_state}}]),
            ("POST", "update") if uri.query() == Some(&format!("version={version}")) => {
                swarm.node["Spec"] = serde_json::from_str(&body).unwrap();
                swarm.node["Version"]["Index"] = json!(version + 1);
                json!({})
            }
            ("DELETE", "n1") => swarm.node.take(),
            _ => {
                return (
                    StatusCode::INTERNAL_SERVER_ERROR,
                    Json(json!({"message": format!("unexpected {method} {uri}")})),
                );
            }
        };
        (StatusCode::OK, Json(response))
    }

    #[tokio::test]
    async fn a_worker_is_drained_restored_and_removed() {
        let spec = json!({"Role": "worker", "Availability": "pause", "Labels": {"zone": "a"}});
        let node = json!({
            "ID": "n1",
            "Version": {"Index": 7},
            "Spec": spec,
            "Description": {"Hostname": "w"},
            "Status": {"State": "ready"},
        });
        let swarm = Arc::new(Mutex::new(Swarm { node, task_state: "running" }));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let manager = Client::new(&format!("tcp://{}", listener.local_addr().unwrap())).unwrap();
        let router = Router::new().fallback(answer).with_state(Arc::clone(&swarm));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let mark = |epoch| Mark { cluster: ClusterId::default(), epoch, operation: OperationId::default() };
        let requests = [NodeDrain {
            name: "w".to_owned(),
            server: "s".to_owned(),
            leaves_balancers: true,
            ignores_budgets: false,
        }];

        assert_eq!(
            drain(&manager, &mark(1), &requests).await,
            Ok(Drain::Waiting("task t1 on node w is still running".to_owned()))
        );
        assert_eq!(swarm.lock().unwrap().node["Spec"]["Availability"], "drain");
        swarm.lock().unwrap().task_state = "shutdown";
        assert_eq!(drain(&manager, &mark(2), &requests).await, Ok(Drain::Done));
        assert!(report(&manager).await.unwrap().nodes.iter().any(|node| node.ready && node.cordon.is_some()));
        assert!(matches!(restore(&manager, &mark(1), "n1").await, Err(Error::Refused(_))));
        restore(&manager, &mark(2), "n1").await.unwrap();
        assert_eq!(swarm.lock().unwrap().node["Spec"], spec);

        for (role, removed) in [("manager", false), ("worker", true)] {
            swarm.lock().unwrap().node["Spec"]["Role"] = json!(role);
            remove(&manager, "n1").await.unwrap();
            assert_eq!(swarm.lock().unwrap().node.is_null(), removed);
        }
        remove(&manager, "n1").await.unwrap();
    }
}
