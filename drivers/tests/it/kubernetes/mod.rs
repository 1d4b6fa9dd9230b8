//! The engine for Kubernetes and the provisioner `attach`: against a server that plays one and its faults, and against a real one where there is one.

mod between;
mod fake;
mod faults;
mod played;
mod pod_security;
mod real;

use std::sync::Arc;

use drivers::{
    Access, Engine, Mark, WorkloadName, WorkloadSpec,
    contract::Place,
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

fn place(engine: Arc<dyn Engine>, image: &str, cluster: ClusterId, seed: u128) -> Place {
    Place { engine, image: image.to_owned(), cluster, seed }
}

fn pod(name: &str) -> WorkloadSpec {
    let manifest = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let name = WorkloadName { kind: WorkloadKind::Pod, namespace: "default".to_owned(), name: name.to_owned() };
    WorkloadSpec { id: Uuid::from_u128(11).into(), name, manifest }
}
