//! A cluster whose owner is the test itself, for requests that depend on observed nodes.

use model::{
    Command,
    command::{Assign, Assignment, MemberStarted, Observation, Observe, OperationEnd},
    id::{ClusterId, NodeId},
    member,
    node::Node,
    operation::{self, Operation, State},
};
use raft::{Consistency, Write};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::server::{Answer, Server, soon};

pub(crate) struct OwnedCluster {
    pub(crate) server: Server,
    pub(crate) path: String,
    pub(crate) id: ClusterId,
    pub(crate) epoch: u64,
}

/// Returns a node with a name and a server ID like Heat's.
pub(crate) fn node(master: bool, index: u8) -> Node {
    let (prefix, group) = if master { ("master", "default-master") } else { ("minion", "default-worker") };
    let server = Uuid::from_bytes([index + if master { 0xa0 } else { 0xb0 }; 16]);
    Node {
        id: NodeId::new(server),
        name: Some(format!("{prefix}-{index:06}")),
        external_id: Some(server.to_string()),
        group: Some(group.to_owned()),
        master,
        ..Node::default()
    }
}

pub(crate) async fn write(server: &Server, command: Command) -> u64 {
    let written = server.handle.write(Write::system(command), soon()).await.unwrap();
    written.outcome.into_result().unwrap();
    written.index
}

/// Requests a cluster with these fields on a new server.
pub(crate) async fn request(driver: &str, coe: &str, mut fields: Value) -> (Server, Answer) {
    let server = Server::start_with(|settings| settings.snapshots = true).await;
    let reading = server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
    let mut member = member::query::all(&*reading.view).unwrap().remove(0);
    member.drivers.extend(["heat", "openstack"].map(str::to_owned));
    write(&server, Command::MemberStarted(MemberStarted { member })).await;
    let template = json!({"name": "t", "coe": coe, "image_id": "i", "driver": driver, "flavor_id": "small"});
    server.post("/v1/clustertemplates", &template.to_string()).at("1.10").send().await.is(201);
    fields["cluster_template_id"] = json!("t");
    let answer = server.post("/v1/clusters", &fields.to_string()).at("latest").send().await;
    (server, answer)
}

impl OwnedCluster {
    /// Creates a complete cluster with these fields.
    pub(crate) async fn create(driver: &str, coe: &str, fields: Value) -> Self {
        let (server, answer) = request(driver, coe, fields).await;
        let id = ClusterId::new(answer.is(202).json()["uuid"].as_str().unwrap().parse().unwrap());
        let assignment = Assignment {
            cluster: id,
            member: 1,
            incarnation: server.handle.incarnation(),
            ..Assignment::default()
        };
        let epoch = write(&server, Command::Assign(Assign { assignments: vec![assignment], term: 0 })).await;
        let cluster = Self { server, path: format!("/v1/clusters/{id}"), id, epoch };
        cluster.end(State::Succeeded).await;
        cluster
    }

    pub(crate) async fn observe(&self, observation: Observation) {
        let observations = vec![Observation { cluster: self.id, epoch: self.epoch, ..observation }];
        write(&self.server, Command::Observe(Observe { observations })).await;
    }

    pub(crate) async fn see(&self, nodes: Vec<Node>) {
        self.observe(Observation { nodes, nodes_seen: true, ..Observation::default() }).await;
    }

    /// Ends the running operation, and returns it as it was before.
    pub(crate) async fn end(&self, state: State) -> Operation {
        let reading = self.server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
        let operation = operation::query::open(&*reading.view, self.id).unwrap().remove(0);
        let end = OperationEnd {
            operation: operation.id,
            epoch: self.epoch,
            state: state.into(),
            ..OperationEnd::default()
        };
        write(&self.server, Command::OperationEnd(end)).await;
        operation
    }

    pub(crate) async fn get(&self, rest: &str) -> Value {
        self.server.get(&format!("{}{rest}", self.path)).at("latest").send().await.is(200).json()
    }

    pub(crate) async fn resize(&self, body: Value) -> Answer {
        self.server
            .post(&format!("{}/actions/resize", self.path), &body.to_string())
            .at("latest")
            .send()
            .await
    }
}
