//! Serves RPCs from other members: leases and plans on the leader; live status, logs, executions and booting
//! nodes on a cluster's owner.
//!
//! A member that is not the owner, or has no lease, returns a retryable error. The caller then looks up the
//! owner again.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use drivers_core::{DesiredCluster, Engine, LogOptions, WorkloadName};
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use model::{
    Command, MemberId,
    cluster::adoption::Stage,
    command::Balance,
    container,
    id::{ClusterId, ContainerId, WorkloadId},
    nodegroup, operation,
    peer::{
        Dependents, Ended, ExecuteRequest, Grant, GrantRequest, Granted, LogsRequest, ObserveClusterRequest,
        ObserveClusterResponse, ObserveContainerRequest, ObserveContainerResponse, Obstacles, Output,
        OwnershipStatus, PodLogsRequest, ReleaseRequest,
        join::{JoinRequest, JoinResponse},
        method,
        plan::{PlanRequest, PlanResponse, Question},
        session::SessionOpen,
    },
    workload,
};
use prost::Message;
use raft::{ByteStream, CallHandler, Refused, handle::SharedView};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;

use crate::{
    cluster::{observe, obstacles},
    orphans,
    ownership::{grants::Grants, preview},
    reconcile::{
        cluster_view::{ClusterView, Scope},
        poll,
        worker_handle::{WorkerHandle, WorkerHandles},
    },
    shared::Shared,
    tunnels::Tunnels,
    workload::sessions::Sessions,
};

/// Most moves listed in the response to a rebalance.
const MAX_MOVES_SHOWN: u32 = 100;
const RECORDS_POLL: Duration = Duration::from_millis(250);

/// The conductor's handler of peer RPCs.
#[derive(Debug)]
pub(crate) struct PeerService {
    pub(crate) shared: Arc<Shared>,
    pub(crate) grants: Arc<Grants>,
    pub(crate) handles: Arc<WorkerHandles>,
    pub(crate) tunnels: Arc<Tunnels>,
    pub(crate) sessions: Arc<Sessions>,
}

/// A container of a cluster that this member may act for.
struct OwnedContainer {
    cluster_view: ClusterView,
    record: container::Container,
    worker: Arc<WorkerHandle>,
}

#[async_trait::async_trait]
impl CallHandler for PeerService {
    async fn call(&self, from: MemberId, name: &str, body: Bytes) -> Result<Bytes, Refused> {
        match name {
            method::GRANT => self.grant(from, decode(body)?).await.map(encode),
            method::RELEASE => self.release(decode(body)?).map(|()| Bytes::new()),
            method::STATUS => Ok(encode(self.status())),
            method::PLAN => self.plan(&decode(body)?).await.map(encode),
            method::REBALANCE => self.rebalance().await.map(encode),
            method::STRAYS => orphans::find(&self.shared).await.map(encode).map_err(transient),
            method::LOOK_CONTAINER => {
                self.container_status(decode::<ObserveContainerRequest>(body)?.container).await.map(encode)
            }
            method::LOOK_CLUSTER => {
                self.cluster_status(decode::<ObserveClusterRequest>(body)?.cluster).await.map(encode)
            }
            method::OWNER_READY => {
                self.connect(decode::<ObserveClusterRequest>(body)?.cluster).await.map(|_| Bytes::new())
            }
            method::OBSTACLES => {
                self.obstacles(decode::<ObserveClusterRequest>(body)?.cluster).await.map(encode)
            }
            method::DEPENDENTS => {
                self.dependents(decode::<ObserveClusterRequest>(body)?.cluster).await.map(encode)
            }
            method::INSPECT => self.inspect(decode::<ObserveClusterRequest>(body)?.cluster).await,
            method::SURVEY => self.survey(decode::<ObserveClusterRequest>(body)?.cluster).await.map(encode),
            method::RENEW_ADDRESS => self
                .renew_address(decode::<ObserveClusterRequest>(body)?.cluster)
                .await
                .map(|()| Bytes::new()),
            method::JOIN => self.join(&decode(body)?).await.map(encode),
            method::TUNNEL_WRITE => self.tunnels.write(from, decode(body)?).await.map(|()| Bytes::new()),
            method::SESSION_INPUT => self.sessions.write(decode(body)?).await.map(|()| Bytes::new()),
            other => Err(Refused::new(format!("unknown peer RPC {other}"))),
        }
    }

    fn is_urgent(&self, name: &str) -> bool {
        name == method::GRANT
    }

    async fn stream(&self, from: MemberId, name: &str, body: Bytes) -> Result<ByteStream<Refused>, Refused> {
        match name {
            method::TUNNEL_OPEN => self.tunnels.relay(from, decode(body)?).await,
            method::LOGS => self.logs(decode(body)?).await,
            method::POD_LOGS => self.pod_logs(decode(body)?).await,
            method::EXECUTE => self.execute(decode(body)?).await,
            method::SESSION_OPEN => self.session(decode(body)?).await,
            other => Err(Refused::new(format!("unknown peer stream {other}"))),
        }
    }
}

impl PeerService {
    /// Leader only: grants a lease at the index of a read-index round that began after the request arrived.
    async fn grant(&self, from: MemberId, request: GrantRequest) -> Result<Grant, Refused> {
        let denied = |error: &dyn std::fmt::Display| {
            self.shared.metrics.granted(false);
            Refused::transient(error.to_string())
        };
        // Recorded before the round: from here on the leader waits a whole lease for this member, even if the
        // response is lost.
        let term = self
            .grants
            .request(from, request.incarnation, request.leaving)
            .map_err(|error| denied(&error))?;
        model::fault_point!("lease::grant::noted");
        let deadline = Instant::now() + self.shared.settings.lease / 2;
        let index = self.shared.handle.confirm_leadership(deadline).await.map_err(|error| denied(&error))?;
        // The round may have been in a later term, whose table does not have this request.
        // (`Bug::GrantWithoutReadIndex` in the model.)
        let leads = {
            let now = self.shared.handle.leadership();
            let now = now.borrow();
            now.leader == Some(self.shared.member()) && now.term == term
        };
        if !leads || self.grants.term() != Some(term) {
            return Err(denied(&"the leader has changed"));
        }
        model::fault_point!("lease::grant::made", Err(Refused::transient("the grant was lost")));
        self.shared.metrics.granted(true);
        let lease_ms = u64::try_from(self.shared.settings.lease.as_millis()).unwrap_or(u64::MAX);
        Ok(Grant { index, lease_ms })
    }

    /// Accepts the leader's request for a handover. The worker releases the cluster once no step is running.
    fn release(&self, request: ReleaseRequest) -> Result<(), Refused> {
        match self.handles.of(request.cluster) {
            Some(worker) if worker.epoch == request.epoch => {
                model::fault_point!("owner::handover::asked", Err(not_the_owner()));
                worker.request_handover(request.reason);
                Ok(())
            }
            _ => Err(not_the_owner()),
        }
    }

    /// Leader only: returns a plan without executing it.
    async fn plan(&self, request: &PlanRequest) -> Result<PlanResponse, Refused> {
        if self.grants.term().is_none() {
            return Err(Refused::transient("this member is not the leader"));
        }
        preview::plan_for(&self.shared, &self.grants, request).await.map_err(permanent)
    }

    /// Leader only: records a rebalance request in the log, so that it survives a leader change, and returns
    /// the expected moves.
    async fn rebalance(&self) -> Result<PlanResponse, Refused> {
        let request = PlanRequest { question: Question::Even.into(), member: 0, limit: MAX_MOVES_SHOWN };
        let plan = self.plan(&request).await?;
        let outcome = self.shared.write(Command::Balance(Balance::default())).await.map_err(transient)?;
        outcome.map_err(|refusal| Refused::new(refusal.message))?;
        Ok(plan)
    }

    fn status(&self) -> OwnershipStatus {
        let ms = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        let grants = self.grants.list().into_iter();
        OwnershipStatus {
            member: self.shared.member().0,
            incarnation: self.shared.handle.incarnation(),
            lease_left_ms: ms(self.shared.lease.left()),
            clusters: self.handles.owned(),
            grants: grants
                .map(|grant| Granted {
                    member: grant.member.0,
                    ago_ms: ms(grant.ago),
                    suspect: grant.suspect,
                })
                .collect(),
        }
    }

    async fn view(&self) -> Result<SharedView, Refused> {
        self.shared.view().await.map_err(transient)
    }

    fn cluster_view(&self, view: &SharedView, cluster: ClusterId) -> Result<ClusterView, Refused> {
        let cluster_view = self.shared.cluster_view(&**view, cluster, Scope::Spec).map_err(permanent)?;
        cluster_view.ok_or_else(|| Refused::new(format!("cluster {cluster} not found")))
    }

    /// Returns this member's worker for a cluster. Fails unless the member may act for the cluster now.
    fn owned(&self, view: &SharedView, cluster: ClusterId) -> Result<Arc<WorkerHandle>, Refused> {
        let worker = self.handles.of(cluster).ok_or_else(not_the_owner)?;
        let current = self.shared.epoch_in(view, cluster).map_err(transient)?;
        let may_act = self.shared.lease.may_act(worker.epoch).is_some() && !worker.park.is_cancelled();
        if current == Some(worker.epoch) && may_act { Ok(worker) } else { Err(not_the_owner()) }
    }

    async fn owned_container(&self, id: ContainerId) -> Result<OwnedContainer, Refused> {
        let view = self.view().await?;
        let container = container::query::by_id(&*view, id).map_err(permanent)?;
        let container = container
            .ok_or_else(|| Refused::transient(format!("container {id} not found on this member")))?;
        let worker = self.owned(&view, container.cluster)?;
        let cluster_view = self.cluster_view(&view, container.cluster)?;
        Ok(OwnedContainer { cluster_view, record: container, worker })
    }

    async fn engine(&self, cluster_view: &ClusterView) -> Result<Arc<dyn Engine>, Refused> {
        poll::engine(&self.shared, cluster_view).await.map_err(|error| to_refusal(&error))
    }

    /// Returns a cluster's engine and worker.
    async fn connect(&self, cluster: ClusterId) -> Result<(Arc<dyn Engine>, Arc<WorkerHandle>), Refused> {
        let view = self.view().await?;
        let worker = self.owned(&view, cluster)?;
        let cluster_view = self.cluster_view(&view, cluster)?;
        drop(view);
        Ok((self.engine(&cluster_view).await?, worker))
    }

    /// Returns a pod's cluster and name.
    async fn pod(&self, id: WorkloadId) -> Result<(ClusterId, WorkloadName), Refused> {
        let pod = workload::query::by_id(&*self.view().await?, id).map_err(permanent)?;
        let pod = pod.ok_or_else(|| Refused::transient(format!("pod {id} not found on this member")))?;
        Ok((pod.cluster, WorkloadName::from(&pod.spec)))
    }

    async fn container_status(&self, id: ContainerId) -> Result<ObserveContainerResponse, Refused> {
        let OwnedContainer { cluster_view, record, worker } = self.owned_container(id).await?;
        // After a retryable refusal, the caller would show the last status as the current one.
        let failed = |error: drivers_core::Error| Refused::new(error.to_string());
        let engine = poll::engine(&self.shared, &cluster_view).await.map_err(failed)?;
        let call = self.shared.caller(record.cluster, worker.epoch, "show").makes(engine.container(id));
        let seen =
            timeout(self.shared.settings.live_read, call).await.map_err(|_| timed_out())?.map_err(failed)?;
        let Some(seen) = seen else { return Ok(ObserveContainerResponse::default()) };
        let seen = seen.with_record(&record);
        let status = ObserveContainerResponse {
            exists: true,
            status: seen.status.into(),
            reason: seen.reason,
            engine_id: Some(seen.external_id),
            address: seen.address,
            exit_code: seen.exit_code,
            serving: seen.serving,
        };
        if status.status != record.status {
            worker.request_poll();
        }
        Ok(status)
    }

    async fn cluster_status(&self, id: ClusterId) -> Result<ObserveClusterResponse, Refused> {
        let view = self.view().await?;
        let worker = self.owned(&view, id)?;
        let cluster_view = self.cluster_view(&view, id)?;
        let call = self
            .shared
            .caller(id, worker.epoch, "show")
            .makes(observe::cluster(&self.shared, &cluster_view.desired));
        let current = timeout(self.shared.settings.live_read, call)
            .await
            .map_err(|_| timed_out())?
            .map_err(|error| to_refusal(&error))?;
        let recorded = cluster_view.cluster.observed.as_ref();
        if recorded.is_none_or(|recorded| recorded.health != current.observed.health) {
            worker.request_poll();
        }
        Ok(ObserveClusterResponse { observed: current.observed })
    }

    async fn obstacles(&self, id: ClusterId) -> Result<Obstacles, Refused> {
        let view = self.view().await?;
        let worker = self.owned(&view, id)?;
        let cluster_view = self.cluster_view(&view, id)?;
        drop(view);
        let call = self
            .shared
            .caller(id, worker.epoch, "show")
            .makes(obstacles::find(&self.shared, &cluster_view.desired));
        let found = timeout(drivers_core::limit::LOOK, call)
            .await
            .map_err(|_| timed_out())?
            .map_err(|error| to_refusal(&error))?;
        Ok(Obstacles { obstacles: found })
    }

    async fn dependents(&self, id: ClusterId) -> Result<Dependents, Refused> {
        let view = self.view().await?;
        let worker = self.owned(&view, id)?;
        let desired = self.cluster_view(&view, id)?.desired;
        drop(view);
        let list = async { self.shared.registry.provisioner(&desired)?.dependents(&desired).await };
        self.shared.caller(id, worker.epoch, "show").makes(list).await.map_err(|error| to_refusal(&error))
    }

    /// Returns an encoded [`model::peer::inspection::Inspection`].
    async fn inspect(&self, id: ClusterId) -> Result<Bytes, Refused> {
        let (engine, worker) = self.connect(id).await?;
        let caller = self.shared.caller(id, worker.epoch, "show");
        // Another attempt would only get the same result, because it is shared for some seconds.
        let (inspection, has_changed) =
            caller.makes(worker.inspector.inspect(&*engine)).await.map_err(permanent)?;
        if has_changed {
            worker.request_poll();
        }
        let inspection =
            inspection.ok_or_else(|| Refused::new("the cluster has no Kubernetes API of its own"))?;
        Ok(inspection.encode_to_vec().into())
    }

    async fn survey(&self, id: ClusterId) -> Result<model::cluster::resync::Findings, Refused> {
        let view = self.view().await?;
        let worker = self.owned(&view, id)?;
        let desired = self.cluster_view(&view, id)?.desired;
        drop(view);
        let survey = async {
            let provisioner = self.shared.registry.provisioner(&desired)?;
            let upkeep = provisioner.upkeep().ok_or_else(|| desired.unsupported("resync a cluster"))?;
            upkeep.survey(worker.epoch, &desired).await
        };
        let caller = self.shared.caller(id, worker.epoch, "show");
        let findings = caller.makes(survey).await.map_err(|error| to_refusal(&error))?;
        if desired.adoption.as_ref().is_some_and(|adoption| adoption.stage() == Stage::Held)
            && findings.notes.is_empty()
        {
            self.await_node_records(&worker, &desired).await?;
        }
        Ok(findings)
    }

    async fn renew_address(&self, id: ClusterId) -> Result<(), Refused> {
        let view = self.view().await?;
        let worker = self.owned(&view, id)?;
        let desired = self.cluster_view(&view, id)?.desired;
        drop(view);
        let proof =
            self.shared.lease.prove(worker.epoch).ok_or_else(|| transient("the owner has no lease"))?;
        let renew = async {
            let provisioner = self.shared.registry.provisioner(&desired)?;
            let upkeep =
                provisioner.upkeep().ok_or_else(|| desired.unsupported("renew a cluster's address"))?;
            upkeep.renew_address(worker.epoch, &desired).await
        };
        let caller = self.shared.caller(id, worker.epoch, "repair");
        let renewed = Box::pin(self.shared.lease.guard(proof, caller.makes(renew))).await;
        renewed
            .map_err(|_| transient("the owner's lease has expired"))?
            .map_err(|error| to_refusal(&error))?;
        worker.request_poll();
        Ok(())
    }

    /// A resize names nodes by their records, which only a poll makes for an adopted cluster.
    async fn await_node_records(
        &self,
        worker: &WorkerHandle,
        desired: &DesiredCluster,
    ) -> Result<(), Refused> {
        let listed = async { self.shared.registry.provisioner(desired)?.list_nodes(desired).await };
        let listed = listed.await.map_err(|error| to_refusal(&error))?.unwrap_or_default();
        let recorded = async {
            loop {
                let nodes =
                    model::node::query::of_cluster(&*self.view().await?, desired.id).map_err(permanent)?;
                let ids = BTreeSet::from_iter(nodes.iter().filter_map(|node| node.external_id.as_ref()));
                if listed.iter().all(|node| ids.contains(&node.external_id)) {
                    return Ok(());
                }
                worker.request_poll();
                tokio::time::sleep(RECORDS_POLL).await;
            }
        };
        timeout(self.shared.settings.live_read, recorded)
            .await
            .map_err(|_| Refused::transient("its nodes have not been polled yet"))?
    }

    async fn join(&self, request: &JoinRequest) -> Result<JoinResponse, Refused> {
        let view = self.view().await?;
        let id = request.cluster;
        let worker = self.owned(&view, id)?;
        let mut desired =
            self.shared.endpoint_view(&*view, id).map_err(permanent)?.ok_or_else(not_the_owner)?.desired;
        desired.set_groups(nodegroup::query::of_cluster(&*view, id).map_err(permanent)?);
        drop(view);
        let join = async {
            let provisioner = self.shared.registry.provisioner(&desired)?;
            provisioner.require_nodes(&desired)?.join(worker.epoch, &desired, request).await
        };
        let caller = self.shared.caller(id, worker.epoch, "join");
        let response =
            timeout(drivers_core::limit::LOOK, caller.makes(join)).await.map_err(|_| timed_out())?;
        response
            .inspect_err(|error| tracing::warn!(cluster = %id, %error, "failed to respond to a booting node"))
            .map_err(|error| to_refusal(&error))
    }

    async fn logs(&self, request: LogsRequest) -> Result<ByteStream<Refused>, Refused> {
        let OwnedContainer { cluster_view, record: container, worker } =
            self.owned_container(request.container).await?;
        let engine = self.engine(&cluster_view).await?;
        let options = LogOptions {
            stdout: !request.no_stdout,
            stderr: !request.no_stderr,
            timestamps: request.timestamps,
            follow: request.follow,
            tail: request.tail,
            since: request.since,
            replica: request.replica,
        };
        let caller = self.shared.caller(container.cluster, worker.epoch, "logs");
        let logs = caller.makes(engine.logs(container.id, &options)).await.map(outputs);
        if !request.follow && !request.is_relayed {
            return chunks(logs);
        }
        // The first message ends the caller's wait for a silent container, and the last tells its exit from a
        // lost connection.
        let first = futures::stream::iter([Ok(Output::default())]);
        let last = futures::stream::iter([Ok(Output { ended: Some(Ended::default()), ..Output::default() })]);
        chunks(logs.map(|logs| first.chain(logs).chain(last).boxed()))
    }

    async fn session(&self, request: SessionOpen) -> Result<ByteStream<Refused>, Refused> {
        let opened = if let Some(pod) = request.key.pod {
            let (cluster, name) = self.pod(pod).await?;
            let (engine, worker) = self.connect(cluster).await?;
            let caller = self.shared.caller(cluster, worker.epoch, "session");
            caller.makes(engine.pod_session(&name, &request)).await
        } else {
            let OwnedContainer { cluster_view, record, worker } =
                self.owned_container(request.key.container).await?;
            let engine = self.engine(&cluster_view).await?;
            let caller = self.shared.caller(record.cluster, worker.epoch, "session");
            caller.makes(engine.session(record.cluster, &request)).await
        };
        let output = match opened {
            Ok(session) => self.sessions.add(request.key, session),
            // The command may have started, so no failure invites another attempt.
            Err(error) => futures::stream::iter([Ok(failure(&error))]).boxed(),
        };
        chunks(Ok(output))
    }

    async fn pod_logs(&self, request: PodLogsRequest) -> Result<ByteStream<Refused>, Refused> {
        let (cluster, name) = self.pod(request.workload).await?;
        let (engine, worker) = self.connect(cluster).await?;
        let caller = self.shared.caller(cluster, worker.epoch, "logs");
        // The kubelet serves only the newest file of a log, which it rotates by size.
        let options = LogOptions::default();
        let logs = caller.makes(engine.pod_logs(&name, request.container.as_deref(), &options)).await;
        chunks(logs.map(outputs))
    }

    /// Registers the caller as the receiver of the output. The worker runs the command, at most once.
    async fn execute(&self, request: ExecuteRequest) -> Result<ByteStream<Refused>, Refused> {
        let deadline = Instant::now() + self.shared.settings.live_read;
        self.shared.handle.wait_applied(request.index, deadline).await.map_err(transient)?;
        let view = self.view().await?;
        let operation = operation::query::by_id(&*view, request.operation).map_err(permanent)?;
        let operation =
            operation.ok_or_else(|| Refused::new(format!("operation {} not found", request.operation)))?;
        if !operation.kind().executes() || !operation.open() || !operation.steps.is_empty() {
            return Err(Refused::new(format!("operation {} is not waiting to be executed", operation.id)));
        }
        let worker = self.owned(&view, operation.cluster)?;
        // That caller may be a dead member whose connection has not timed out yet.
        let taken = || {
            Refused::transient(format!(
                "another caller is already reading the output of operation {}",
                operation.id
            ))
        };
        let receiver = worker.register_caller(operation.id).ok_or_else(taken)?;
        let stream: BoxStream<'static, _> =
            ReceiverStream::new(receiver).map(|output| Ok(encode(output))).boxed();
        Ok(stream)
    }
}

fn decode<M: Message + Default>(body: Bytes) -> Result<M, Refused> {
    M::decode(body).map_err(|error| Refused::new(format!("failed to decode the request: {error}")))
}

fn encode(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

fn outputs(
    bytes: BoxStream<'static, Result<Bytes, drivers_core::Error>>,
) -> BoxStream<'static, Result<Output, drivers_core::Error>> {
    bytes.map_ok(|data| Output { data, ..Output::default() }).boxed()
}

fn failure(error: &drivers_core::Error) -> Output {
    Output {
        ended: Some(Ended {
            exit_code: None,
            reason: Some(error.to_string()),
            failure: error.failure().into(),
        }),
        ..Output::default()
    }
}

/// Encodes an output stream. A permanent error in opening it is sent as the stream's only item.
fn chunks(
    opened: Result<BoxStream<'static, Result<Output, drivers_core::Error>>, drivers_core::Error>,
) -> Result<ByteStream<Refused>, Refused> {
    let stream = match opened {
        Ok(stream) => stream,
        Err(error) if error.is_final() => futures::stream::iter([Err(error)]).boxed(),
        Err(error) => return Err(to_refusal(&error)),
    };
    Ok(stream.map(chunk).boxed())
}

/// Encodes one chunk of output. A permanent engine error becomes a final chunk that carries the kind of
/// failure.
fn chunk(chunk: Result<Output, drivers_core::Error>) -> Result<Bytes, Refused> {
    match chunk {
        Ok(output) => Ok(encode(output)),
        Err(error) if error.is_final() => Ok(encode(failure(&error))),
        Err(error) => Err(to_refusal(&error)),
    }
}

/// Puts an error into a response that invites another attempt.
fn transient(error: impl std::fmt::Display) -> Refused {
    Refused::transient(error.to_string())
}

/// Puts an error into a response that invites no other attempt.
fn permanent(error: impl std::fmt::Display) -> Refused {
    Refused::new(error.to_string())
}

fn not_the_owner() -> Refused {
    Refused::transient("this member is not the cluster's owner")
}

fn timed_out() -> Refused {
    Refused::transient("timed out waiting for the cluster's engine")
}

fn to_refusal(error: &drivers_core::Error) -> Refused {
    Refused { reason: error.to_string(), retryable: !error.is_final() }
}
