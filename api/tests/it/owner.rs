//! A mock conductor: owns every cluster, ends operations according to the container's image name, and serves
//! peer RPCs.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures::StreamExt;
use model::{
    Actor, Command, MemberId,
    cluster::{Observed, obstacle::Obstacle, resync::Findings},
    command::{
        Assign, Assignment, ContainerObservation, Observation, OperationEnd, SnapshotCreate, StepBegin,
        WorkloadObservation,
    },
    container::{self, ContainerStatus},
    operation::{self, Failure, Kind, Operation, State, Subject},
    ownership::{self, Reason},
    peer::{
        Ended, ExecuteRequest, ObserveClusterRequest, ObserveContainerRequest, ObserveContainerResponse,
        Obstacles, Orphan, OrphanReport, Output, StatusRequest,
        join::{JoinOutcome, JoinResponse},
        method,
        plan::{PlanNote, PlanRequest, PlanResponse},
    },
    snapshot::Trigger,
    workload::{self, WorkloadStatus},
};
use prost::Message;
use raft::{ByteStream, CallHandler, Consistency, Handle, Refused, Write};

use crate::server::{Server, soon};

/// A node count for which every update fails.
pub(crate) const TOO_MANY: u32 = 613;

pub(crate) struct Owner {
    handle: Handle,
    /// A command that begins with `delayed` loses its first reader before it starts. These have lost it.
    delayed: Mutex<BTreeSet<String>>,
}

/// Starts the mock, which runs until the test ends.
pub(crate) fn start(server: &Server) {
    let handle = server.handle.clone();
    handle.serve(Arc::new(Owner { handle: handle.clone(), delayed: Mutex::default() }));
    tokio::spawn(async move {
        let mut changes = handle.changes();
        loop {
            let reading = handle.read(Consistency::Stale, soon()).await.unwrap();
            for cluster in ownership::query::unowned(&*reading.view, 100).unwrap() {
                let assignment = Assignment {
                    cluster: cluster.cluster,
                    member: 1,
                    incarnation: handle.incarnation(),
                    expected_epoch: cluster.epoch,
                    reason: Reason::New.into(),
                };
                write(&handle, Command::Assign(Assign { assignments: vec![assignment], term: 0 })).await;
            }
            for operation in operation::query::all_open(&*reading.view, usize::MAX).unwrap() {
                let owned = ownership::query::of(&*reading.view, operation.cluster)
                    .unwrap()
                    .filter(|row| row.owner().is_some());
                if let Some(owned) = owned.filter(|_| !operation.kind().executes()) {
                    end(&handle, &operation, owned.epoch).await;
                }
            }
            drop(reading);
            changes.recv().await;
        }
    });
}

async fn write(handle: &Handle, command: Command) {
    handle.write(Write::system(command), soon()).await.unwrap();
}

/// Records a scheduled snapshot, whatever the cluster's driver, and returns its ID.
pub(crate) async fn snapshot(server: &Server, cluster: &str) -> String {
    let cluster = cluster.parse().unwrap();
    let snapshot = server.handle.platform().id().into();
    let create =
        Command::SnapshotCreate(SnapshotCreate { cluster, snapshot, trigger: Trigger::Schedule.into() });
    let write =
        Write { actor: Some(Actor { all_projects: true, ..Actor::default() }), ..Write::system(create) };
    server.handle.write(write, soon()).await.unwrap().outcome.into_result().unwrap();
    snapshot.to_string()
}

/// Derives the outcome from the image name.
fn verdict(image: &str) -> Result<(), (Failure, &'static str)> {
    match image {
        "missing" => Err((Failure::Refused, "No such image: missing:latest")),
        "away" => Err((Failure::Broken, "the engine cannot be reached")),
        "mute" => Err((Failure::Unanswered, "the engine broke off")),
        _ => Ok(()),
    }
}

async fn end(handle: &Handle, operation: &Operation, epoch: u64) {
    let reading = handle.read(Consistency::Stale, soon()).await.unwrap();
    let container = operation.container.and_then(|id| container::query::by_id(&*reading.view, id).unwrap());
    let workload = operation.workload.and_then(|id| workload::query::by_id(&*reading.view, id).unwrap());
    // An image named like `k34` runs that version of Kubernetes.
    let cluster =
        model::cluster::query::by_id(&*reading.view, operation.cluster).unwrap().unwrap_or_default();
    let template =
        model::template::query::by_id(&*reading.view, operation.template.unwrap_or(cluster.template_id))
            .unwrap();
    let minor = template.and_then(|template| template.spec.image_id.strip_prefix('k')?.parse::<u16>().ok());
    drop(reading);
    let image = container.as_ref().map(|container| container.spec.image.clone());
    let image = image.or(workload.as_ref().and_then(|workload| workload.spec.images.first().cloned()));
    let outcome = image.map_or(Ok(()), |image| verdict(&image));
    let outcome = match (operation.kind(), container.as_ref().map(|container| container.status())) {
        (Kind::ContainerUnpause, Some(status)) if status != ContainerStatus::Paused => {
            Err((Failure::State, "Container is not paused"))
        }
        (Kind::ContainerDelete | Kind::WorkloadDelete, _) => Ok(()),
        (Kind::ClusterUpdate, _) if operation.node_count == Some(TOO_MANY) => {
            Err((Failure::Refused, "no room"))
        }
        _ => outcome,
    };
    let seen = Observation {
        cluster: operation.cluster,
        epoch,
        observed: (operation.subject() == Subject::Cluster).then(|| Observed {
            backend_id: Some("net-1@engine".to_owned()),
            api_address: Some("tcp://192.0.2.1:2376".to_owned()),
            coe_version: minor.map(|minor| format!("v1.{minor}.3")),
            node_addresses: vec!["192.0.2.1".to_owned()],
            ..Observed::default()
        }),
        containers: match (&container, operation.kind(), &outcome) {
            (Some(container), Kind::ContainerCreate, Ok(())) => vec![ContainerObservation {
                id: container.id,
                status: ContainerStatus::Stopped.into(),
                reason: None,
                engine_id: Some("e1".to_owned()),
                ..Default::default()
            }],
            _ => Vec::new(),
        },
        workloads: match (&workload, &outcome) {
            (Some(workload), Ok(())) => vec![WorkloadObservation {
                id: workload.id,
                status: WorkloadStatus::Running.into(),
                engine_id: Some("uid-1".to_owned()),
                host: Some("n1".to_owned()),
                address: Some("10.254.0.7".to_owned()),
                ..WorkloadObservation::default()
            }],
            _ => Vec::new(),
        },
        ..Observation::default()
    };
    let command = OperationEnd {
        operation: operation.id,
        epoch,
        state: if outcome.is_ok() { State::Succeeded } else { State::Failed }.into(),
        reason: outcome.err().map(|(_, words)| words.to_owned()),
        seen: Some(seen),
        failure: outcome.err().map_or(Failure::None, |(failure, _)| failure).into(),
    };
    write(handle, Command::OperationEnd(command)).await;
}

#[async_trait::async_trait]
impl CallHandler for Owner {
    async fn call(&self, _: MemberId, called: &str, body: Bytes) -> Result<Bytes, Refused> {
        match called {
            method::JOIN => Ok(JoinResponse { data: vec![b'x'; 2 << 20], ..JoinOutcome::Part.into() }
                .encode_to_vec()
                .into()),
            method::SESSION_INPUT => Ok(Bytes::new()),
            // A node group named `retired` is an obstacle.
            method::OBSTACLES => {
                let view = self.handle.read(Consistency::Stale, soon()).await.unwrap().view;
                let groups = model::nodegroup::query::of_cluster(
                    &*view,
                    ObserveClusterRequest::decode(body).unwrap().cluster,
                )
                .unwrap();
                let retired = groups.into_iter().filter(|group| group.name == "retired");
                let obstacle = |name| Obstacle {
                    reason: "its flavor is gone".to_owned(),
                    group: Some(name),
                    ..Obstacle::default()
                };
                Ok(Obstacles { obstacles: retired.map(|group| obstacle(group.name)).collect() }
                    .encode_to_vec()
                    .into())
            }
            // A cluster named `drifted` differs from its records.
            method::SURVEY => {
                let view = self.handle.read(Consistency::Stale, soon()).await.unwrap().view;
                let cluster = model::cluster::query::by_id(
                    &*view,
                    ObserveClusterRequest::decode(body).unwrap().cluster,
                )
                .unwrap()
                .unwrap();
                let notes = Vec::from_iter(
                    (cluster.wanted.name == "drifted").then(|| "the router is missing".to_owned()),
                );
                Ok(Findings { notes, ..Findings::default() }.encode_to_vec().into())
            }
            method::STATUS => {
                StatusRequest::decode(body).map_err(|error| Refused::new(error.to_string()))?;
                Ok(Bytes::new())
            }
            method::LOOK_CONTAINER => {
                let asked =
                    ObserveContainerRequest::decode(body).map_err(|error| Refused::new(error.to_string()))?;
                let reading = self.handle.read(Consistency::Stale, soon()).await.unwrap();
                let container = container::query::by_id(&*reading.view, asked.container).unwrap().unwrap();
                if container.spec.name == "unreachable" {
                    return Err(Refused::new("the engine does not answer"));
                }
                let exists = container.engine_id.is_some() && container.spec.name != "vanished";
                let looked = ObserveContainerResponse {
                    exists,
                    status: container.status,
                    ..ObserveContainerResponse::default()
                };
                Ok(Bytes::from(looked.encode_to_vec()))
            }
            method::PLAN | method::REBALANCE => {
                let asked = PlanRequest::decode(body).map_err(|error| Refused::new(error.to_string()))?;
                let reading = self.handle.read(Consistency::Stale, soon()).await.unwrap();
                let rows = ownership::query::all(&*reading.view).unwrap();
                let unmet = rows.iter().filter(|row| row.pin != 0).map(|row| PlanNote {
                    cluster: row.cluster,
                    why: format!("pinned to member {}, which drains", row.pin),
                    ..PlanNote::default()
                });
                let text = format!("{called} {:?} {} {}", asked.question(), asked.member, asked.limit);
                Ok(Bytes::from(
                    PlanResponse { text, unmet: unmet.collect(), ..PlanResponse::default() }.encode_to_vec(),
                ))
            }
            method::STRAYS => {
                let thing = Orphan { what: "network".to_owned(), id: "n1".to_owned(), ..Orphan::default() };
                Ok(Bytes::from(
                    OrphanReport { things: vec![thing], unseen: vec!["heat: no answer".to_owned()] }
                        .encode_to_vec(),
                ))
            }
            other => Err(Refused::new(format!("{other} is not known here"))),
        }
    }

    async fn stream(&self, _: MemberId, called: &str, body: Bytes) -> Result<ByteStream<Refused>, Refused> {
        let output = |data: &str, ended| {
            Ok(Bytes::from(
                Output { data: Bytes::copy_from_slice(data.as_bytes()), ended, stderr: false }
                    .encode_to_vec(),
            ))
        };
        match called {
            method::LOGS | method::POD_LOGS => {
                Ok(futures::stream::iter([output("line 1\n", None), output("line 2\n", None)]).boxed())
            }
            method::SESSION_OPEN => {
                let ended = Some(Ended { exit_code: Some(3), ..Ended::default() });
                Ok(futures::stream::iter([output("", None), output("hi", None), output("", ended)]).boxed())
            }
            method::EXECUTE => {
                let asked = ExecuteRequest::decode(body).map_err(|error| Refused::new(error.to_string()))?;
                let reading = self.handle.read(Consistency::AtLeast(asked.index), soon()).await.unwrap();
                let operation = operation::query::by_id(&*reading.view, asked.operation).unwrap().unwrap();
                let command = operation.command.unwrap_or_default();
                let epoch = ownership::query::of(&*reading.view, operation.cluster).unwrap().unwrap().epoch;
                if command == "abandoned" {
                    let end = OperationEnd {
                        operation: operation.id,
                        epoch,
                        state: State::Failed.into(),
                        ..OperationEnd::default()
                    };
                    write(&self.handle, Command::OperationEnd(end)).await;
                }
                if command == "abandoned"
                    || (command.starts_with("delayed")
                        && self.delayed.lock().unwrap().insert(command.clone()))
                {
                    return Ok(futures::stream::empty().boxed());
                }
                let begin = StepBegin {
                    operation: operation.id,
                    epoch,
                    name: "execute".to_owned(),
                    ..StepBegin::default()
                };
                write(&self.handle, Command::StepBegin(begin)).await;
                if command == "silent" {
                    return Ok(futures::stream::pending().boxed());
                }
                let ended = if command.ends_with("fail") {
                    Ended {
                        exit_code: None,
                        reason: Some("Container is not running".to_owned()),
                        failure: Failure::State.into(),
                    }
                } else {
                    Ended { exit_code: Some(0), ..Ended::default() }
                };
                let state = if ended.exit_code.is_some() { State::Succeeded } else { State::Failed }.into();
                let end = OperationEnd {
                    operation: operation.id,
                    epoch,
                    state,
                    reason: ended.reason.clone(),
                    ..OperationEnd::default()
                };
                write(&self.handle, Command::OperationEnd(end)).await;
                Ok(futures::stream::iter([
                    output(&format!("ran {command}\n"), None),
                    output("", Some(ended)),
                ])
                .boxed())
            }
            other => Err(Refused::new(format!("{other} is not known here"))),
        }
    }
}
