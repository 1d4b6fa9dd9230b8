//! Implements [`Engine`] for Kubernetes. This file sets the timeouts; its siblings do the work.

use std::sync::Arc;

use async_trait::async_trait;
use drivers_core::{
    Bytes, DesiredWorkload, Engine, Error, Execution, Hint, LogOptions, Mark, NodeCoverage, ObservedEngine,
    ObservedWorkload, Progress, Watch, WorkloadName,
    engine::{Drain, EngineNode, JoinToken, NodeDrain, NodeReport, Session},
    limit,
    untrusted::select::Fields,
};
use futures::{future::join_all, stream::BoxStream};
use http::Method;
use model::{
    id::{ClusterId, WorkloadId},
    peer::{inspection::Inspection, session::SessionOpen},
    workload::WorkloadKind,
};
use serde_json::Value;

use crate::{
    docker,
    kubernetes::{
        addons, apply,
        client::{Client, Payload, with_timeout},
        cordon, drain,
        error::{CallError, ErrorResponse},
        inspection, kubeadm,
        list::{fetch, find, list_all},
        object::{self, DEFAULT, text},
        observe::{self, NodeStatus},
        output, pod_security, session,
        system::{self, System},
        watch,
    },
};

/// The list of nodes.
const NODES: &str = "/api/v1/nodes?";

/// One cluster's Kubernetes API.
#[derive(Clone, Debug)]
pub struct KubernetesEngine {
    client: Arc<Client>,
    cluster: ClusterId,
    /// The cluster's only namespace, if the server is shared.
    namespace_on_server: Option<String>,
    /// Whether manifests must pass [`pod_security`].
    enforce_pod_security: bool,
    /// Whether kubeadm has installed the cluster, so that [`system`] applies.
    checks_system: bool,
}

impl KubernetesEngine {
    /// Creates an engine. `namespace_on_server` confines the cluster to one namespace of a shared server.
    pub fn new(client: Arc<Client>, cluster: ClusterId, namespace_on_server: Option<String>) -> Self {
        Self {
            client,
            cluster,
            enforce_pod_security: namespace_on_server.is_some(),
            namespace_on_server,
            checks_system: false,
        }
    }

    pub(super) fn checking_system(self, checks_system: bool) -> Self {
        Self { checks_system, ..self }
    }

    /// Turns off the pod security check that applies on a shared server.
    #[must_use]
    pub fn allow_privileged(self) -> Self {
        Self { enforce_pod_security: false, ..self }
    }

    /// Maps a tenant's workload name to the name on the server.
    fn server_name(&self, name: &WorkloadName) -> Result<WorkloadName, Error> {
        match &self.namespace_on_server {
            None => Ok(name.clone()),
            Some(namespace_on_server) if name.namespace == DEFAULT => {
                Ok(WorkloadName { namespace: namespace_on_server.clone(), ..name.clone() })
            }
            Some(_) => Err(Error::Refused(format!(
                "this cluster shares its Kubernetes API with others and has only the namespace {DEFAULT}, \
                 not {}",
                name.namespace
            ))),
        }
    }

    /// Maps a namespace on the server to the tenant's name for it. Returns `None` for a foreign namespace.
    fn tenant_namespace<'a>(&self, namespace: &'a str) -> Option<&'a str> {
        match &self.namespace_on_server {
            None => Some(namespace),
            Some(namespace_on_server) => (namespace_on_server == namespace).then_some(DEFAULT),
        }
    }

    fn observed(&self, kind: WorkloadKind, object: &Value) -> Option<ObservedWorkload> {
        let namespace = self.tenant_namespace(text(object, "/metadata/namespace")?)?;
        observe::workload(kind, object, namespace)
    }

    /// Returns `ok`, or why the server is not ready.
    async fn readiness(&self) -> Result<String, CallError> {
        match self.client.bytes(Method::GET, "/readyz", &Payload::Nothing).await {
            Ok(_) => Ok("ok".to_owned()),
            Err(CallError::Response(ErrorResponse { status: 500.., message, .. })) => Ok(message),
            Err(failure) => Err(failure),
        }
    }

    async fn describe(&self) -> Result<ObservedEngine, CallError> {
        // The first request opens the connection. The others share it, and are sent together.
        let version = fetch(&self.client, "/version", Fields::new(&[&["gitVersion"]])).await?;
        let addons = async {
            if self.namespace_on_server.is_none() { self.client.get(addons::PATH).await } else { Ok(None) }
        };
        let nodes = list_all(&self.client, NODES, observe::NODE, |node| Some(NodeStatus::read(node)));
        let system =
            async { if self.checks_system { System::read(&self.client).await.map(Some) } else { Ok(None) } };
        // A request that is dropped would cost the connection, so a failure does not end the others.
        let (readiness, nodes, addons, system) =
            tokio::join!(self.readiness(), nodes, addons, Box::pin(system));
        let readiness = readiness?;
        let nodes = nodes?;
        let mut observed = observe::engine(&version, &readiness, &nodes);
        if let Some(system) = system? {
            let now = jiff::Timestamp::now();
            system.add_health(&mut observed, nodes.iter().filter(|node| node.is_starting(now)).count());
        }
        if let Some(config_map) = addons? {
            addons::add_health(&mut observed, &config_map);
        }
        Ok(observed)
    }

    async fn report(&self) -> Result<NodeReport, CallError> {
        let readiness = self.readiness().await?;
        let api_problem = (readiness != "ok").then(|| observe::shortened(&readiness));
        let mut nodes =
            list_all(&self.client, NODES, cordon::LISTED, |node| Some(cordon::engine_node(node))).await?;
        // No change may count on a master whose etcd is down.
        if self.checks_system {
            let pods = system::ControlPlane::read(&self.client).await?;
            for node in &mut nodes {
                if pods.has_failed("etcd", &node.name) {
                    node.ready = false;
                }
            }
        }
        Ok(NodeReport { api_problem, nodes })
    }

    /// Returns the client for a change to nodes. Those of a shared server are not the cluster's.
    fn node_client(&self) -> Result<&Client, Error> {
        match self.namespace_on_server {
            None => Ok(&self.client),
            Some(_) => Err(Error::Refused(
                "this cluster shares its Kubernetes API with others and has no nodes of its own".to_owned(),
            )),
        }
    }

    async fn all(&self, cluster: ClusterId) -> Result<Vec<ObservedWorkload>, CallError> {
        let list = async |kind| {
            let path = format!("{}&", object::list_path(kind, cluster));
            list_all(&self.client, &path, observe::WORKLOAD, |object| self.observed(kind, object)).await
        };
        let mut observed = Vec::new();
        for workloads in join_all(WorkloadKind::ALL.map(list)).await {
            observed.extend(workloads?);
        }
        observed.sort_by_key(|observed| observed.id);
        Ok(observed)
    }
}

#[async_trait]
impl Engine for KubernetesEngine {
    async fn look(&self) -> Result<ObservedEngine, Error> {
        let mut observed = with_timeout(limit::LOOK, "report its status", self.describe()).await?;
        if self.drains() {
            observed.coverage = NodeCoverage::All;
        }
        observed.bounded()
    }

    fn watch(&self) -> Option<Watch> {
        let endpoint = format!("{} {}", self.client.address(), self.cluster);
        Some(Watch {
            endpoint,
            hints: watch::hints(&self.client, self.cluster, self.namespace_on_server.is_none()),
        })
    }

    async fn watch_nodes(&self) -> Result<Option<BoxStream<'static, Result<Hint, Error>>>, Error> {
        // On a shared server, one failed node would hint at all its clusters.
        if self.namespace_on_server.is_some() {
            return Ok(None);
        }
        with_timeout(limit::LOOK, "list its nodes", watch::nodes(&self.client, self.cluster)).await.map(Some)
    }

    async fn inspect(&self) -> Result<Option<Inspection>, Error> {
        // The other pods of a shared server are other tenants'.
        if self.namespace_on_server.is_some() {
            return Ok(None);
        }
        let read = inspection::read(&self.client, jiff::Timestamp::now());
        with_timeout(limit::LOOK, "list its workloads", Box::pin(read)).await.map(Some)
    }

    fn drains(&self) -> bool {
        self.namespace_on_server.is_none()
    }

    async fn node_report(&self) -> Result<NodeReport, Error> {
        with_timeout(limit::LOOK, "list the nodes", self.report()).await
    }

    async fn drain(&self, mark: &Mark, nodes: &[NodeDrain]) -> Result<Drain, Error> {
        with_timeout(
            limit::CHANGE,
            "evict the pods",
            Box::pin(drain::drain(self.node_client()?, mark, nodes)),
        )
        .await
    }

    async fn uncordon(&self, mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        with_timeout(
            limit::CHANGE,
            "uncordon the node",
            cordon::uncordon(self.node_client()?, mark, &node.name),
        )
        .await
    }

    async fn remove_node(&self, _mark: &Mark, node: &EngineNode) -> Result<(), Error> {
        with_timeout(limit::REMOVE, "delete the node", cordon::delete(self.node_client()?, node)).await
    }

    async fn accept_join_token(&self, token: &JoinToken) -> Result<(), Error> {
        with_timeout(
            limit::CHANGE,
            "store the join token",
            kubeadm::accept_join_token(self.node_client()?, token),
        )
        .await
    }

    async fn prepare_master_upgrade(&self) -> Result<(), Error> {
        with_timeout(
            limit::CHANGE,
            "create a role binding",
            kubeadm::bind_kubelet_client(self.node_client()?),
        )
        .await
    }

    async fn workloads(&self, cluster: ClusterId) -> Result<Vec<ObservedWorkload>, Error> {
        let listed = with_timeout(limit::LOOK, "list the workloads", self.all(cluster)).await;
        if let Err(error) = &listed {
            tracing::warn!(%cluster, %error, "failed to list the workloads; their statuses are not updated");
        }
        listed
    }

    async fn workload(&self, id: WorkloadId, name: &WorkloadName) -> Result<Option<ObservedWorkload>, Error> {
        let server_name = self.server_name(name)?;
        let path = object::path(&server_name);
        let found =
            with_timeout(limit::LOOK, "return the workload", find(&self.client, &path, observe::WORKLOAD))
                .await?;
        let observed = found.and_then(|object| self.observed(name.kind, &object));
        Ok(observed.filter(|observed| observed.id == id && observed.cluster == self.cluster))
    }

    async fn apply(
        &self,
        mark: &Mark,
        workload: &DesiredWorkload,
    ) -> Result<Progress<ObservedWorkload>, Error> {
        let server_name = DesiredWorkload { name: self.server_name(&workload.name)?, ..workload.clone() };
        if self.enforce_pod_security {
            pod_security::check(workload.name.kind, &workload.manifest)?;
        }
        let object =
            with_timeout(limit::CHANGE, "apply the manifest", apply::apply(&self.client, mark, &server_name))
                .await?;
        let unmarked = || {
            Error::Broken(
                "the Kubernetes API returned the applied object without Jeroboam's labels".to_owned(),
            )
        };
        self.observed(workload.name.kind, &object).map(Progress::Done).ok_or_else(unmarked)
    }

    async fn withdraw(
        &self,
        mark: &Mark,
        id: WorkloadId,
        name: &WorkloadName,
    ) -> Result<Progress<()>, Error> {
        let server_name = self.server_name(name)?;
        with_timeout(
            limit::REMOVE,
            "delete the workload",
            apply::withdraw(&self.client, mark, id, &server_name),
        )
        .await
    }

    async fn pod_logs(
        &self,
        name: &WorkloadName,
        container: Option<&str>,
        options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let server_name = self.server_name(name)?;
        with_timeout(
            limit::OPEN,
            "open the logs",
            output::logs(&self.client, &server_name, container, options),
        )
        .await
    }

    async fn pod_execute(
        &self,
        _mark: &Mark,
        name: &WorkloadName,
        container: Option<&str>,
        command: &str,
    ) -> Result<Execution, Error> {
        let command = command.to_owned();
        let pod_container = container.map(str::to_owned);
        let request = SessionOpen { command, pod_container, no_input: true, ..SessionOpen::default() };
        self.pod_session(name, &request).await.map(output::into_execution)
    }

    async fn pod_session(&self, name: &WorkloadName, request: &SessionOpen) -> Result<Session, Error> {
        let server_name = self.server_name(name)?;
        let words = docker::split_command(&request.command)?;
        with_timeout(
            limit::OPEN,
            "start the command",
            session::open(&self.client, &server_name, request, &words),
        )
        .await
    }
}
