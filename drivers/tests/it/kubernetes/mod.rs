//! The Kubernetes engine and the `attach` provisioner, against a mock server and, if available, a real one.

mod fake;
mod fault_proxy;
mod faults;
mod mock_contract;
mod nodes;
mod pod_security;
mod real;

use std::sync::Arc;

use drivers::{
    Access, DesiredWorkload, Engine, Mark, WorkloadName,
    contract::Fixture,
    kubernetes::{Client, KubernetesEngine},
};
use model::{
    id::{ClusterId, OperationId},
    workload::WorkloadKind,
};
use serde_json::json;
use uuid::Uuid;

fn cluster(number: u128) -> ClusterId {
    ClusterId::new(Uuid::from_u128(number))
}

fn mark(epoch: u64) -> Mark {
    Mark { cluster: cluster(7), epoch, operation: OperationId::new(Uuid::from_u128(9)) }
}

fn engine(address: &str) -> Arc<dyn Engine> {
    Arc::new(KubernetesEngine::new(Arc::new(Client::new(address, Access::default()).unwrap()), cluster(7), None))
}

fn place(engine: Arc<dyn Engine>, image: &str, cluster: ClusterId, seed: u128) -> Fixture {
    Fixture { engine, image: image.to_owned(), cluster, seed }
}

fn pod(name: &str) -> DesiredWorkload {
    let manifest = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let name = WorkloadName { kind: WorkloadKind::Pod, namespace: "default".to_owned(), name: name.to_owned() };
    DesiredWorkload { id: Uuid::from_u128(11).into(), name, manifest }
}
