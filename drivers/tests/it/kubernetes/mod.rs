//! The Kubernetes engine and the `attach` provisioner, against the test kit's fake API and, if available, a
//! real one.

mod api_contract;
mod connections;
mod engine_contract;
mod fault_proxy;
mod faults;
mod mock_contract;
mod nodes;
mod pod_security;
pub(crate) mod server;

use std::sync::Arc;

use drivers_contract::Fixture;
use drivers_core::{Access, DesiredWorkload, Engine, Mark, WorkloadName};
use drivers_engines::kubernetes::{Client, KubernetesEngine};
use model::{
    id::{ClusterId, OperationId},
    workload::WorkloadKind,
};
use serde_json::json;
use testkit::backend::kubernetes::{FakeKubernetes, Node};
use uuid::Uuid;

fn cluster(number: u128) -> ClusterId {
    ClusterId::new(Uuid::from_u128(number))
}

fn mark(epoch: u64) -> Mark {
    Mark { cluster: cluster(7), epoch, operation: OperationId::new(Uuid::from_u128(9)) }
}

/// Starts the fake with the nodes `n1` and `n2`.
fn start() -> FakeKubernetes {
    let fake = FakeKubernetes::start().unwrap();
    fake.with(|api| api.set_nodes(&["n1", "n2"].map(Node::new)));
    fake
}

fn exists(fake: &FakeKubernetes, path: &str) -> bool {
    fake.with(|api| api.get(path).is_object())
}

fn engine(address: &str) -> Arc<dyn Engine> {
    Arc::new(KubernetesEngine::new(
        Arc::new(Client::new(address, Access::default()).unwrap()),
        cluster(7),
        None,
    ))
}

fn place(engine: Arc<dyn Engine>, image: &str, cluster: ClusterId, seed: u128) -> Fixture {
    Fixture { engine, image: image.to_owned(), cluster, seed }
}

fn pod(name: &str) -> DesiredWorkload {
    let manifest = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let name =
        WorkloadName { kind: WorkloadKind::Pod, namespace: "default".to_owned(), name: name.to_owned() };
    DesiredWorkload { id: Uuid::from_u128(11).into(), name, manifest }
}
