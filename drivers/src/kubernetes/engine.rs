//! The engine trait over a Kubernetes API: bounds here, the doing in the neighbouring files.

use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use http::Method;
use model::{
    id::{ClusterId, WorkloadId},
    workload::WorkloadKind,
};
use serde_json::Value;

use crate::{
    docker,
    engine::{Bytes, Engine, Execution, LogOptions, Watch},
    error::Error,
    kubernetes::{
        apply,
        client::{Client, Content, encoded, within},
        fault::{Answer, Fault},
        object::{self, DEFAULT, list, text},
        output, pod_security, sight, watch,
    },
    limit,
    mark::Mark,
    provision::Progress,
    seen::EngineSeen,
    workload::{WorkloadName, WorkloadSeen, WorkloadSpec},
};

/// Things in one portion of a list.
const PORTION: usize = 500;
/// How often a list is begun anew because the server has forgotten its beginning.
const LISTS: u32 = 3;

/// One cluster's Kubernetes API.
#[derive(Clone, Debug)]
pub struct KubernetesEngine {
    client: Arc<Client>,
    cluster: ClusterId,
    /// The one namespace that the cluster has on a server that others use, too.
    home: Option<String>,
    /// Whether manifests must pass [`pod_security`].
    enforce_pod_security: bool,
}

impl KubernetesEngine {
    /// An engine for the cluster's server; `home`: the one namespace that it has there, if it shares it.
    pub fn new(client: Arc<Client>, cluster: ClusterId, home: Option<String>) -> Self {
        Self { client, cluster, enforce_pod_security: home.is_some(), home }
    }

    /// Turns off the pod security check that applies on a shared server.
    #[must_use]
    pub fn allow_privileged(self) -> Self {
        Self { enforce_pod_security: false, ..self }
    }

    /// The name as the server has it.
    fn outside(&self, name: &WorkloadName) -> Result<WorkloadName, Error> {
        match &self.home {
            None => Ok(name.clone()),
            Some(home) if name.namespace == DEFAULT => Ok(WorkloadName { namespace: home.clone(), ..name.clone() }),
            Some(_) => Err(Error::Refused(format!(
                "this cluster shares its Kubernetes API with others and has only the namespace {DEFAULT}, not {}",
                name.namespace
            ))),
        }
    }

    /// What the users of the cluster call a namespace; `None`: it is not theirs.
    fn inside<'a>(&self, namespace: &'a str) -> Option<&'a str> {
        match &self.home {
            None => Some(namespace),
            Some(home) => (home == namespace).then_some(DEFAULT),
        }
    }

    fn seen(&self, kind: WorkloadKind, object: &Value) -> Option<WorkloadSeen> {
        sight::workload(kind, object, self.inside(text(object, "/metadata/namespace")?)?)
    }

    async fn describe(&self) -> Result<EngineSeen, Fault> {
        let version = self.client.object(Method::GET, "/version", &Content::Nothing).await?;
        let readiness = match self.client.bytes(Method::GET, "/readyz", &Content::Nothing).await {
            Ok(_) => "ok".to_owned(),
            // It answers, and says that it is not well.
            Err(Fault::Answer(Answer { status: 500.., words, .. })) => words,
            Err(fault) => return Err(fault),
        };
        let nodes = self.listed("/api/v1/nodes?").await?;
        Ok(sight::engine(&version, &readiness, &nodes))
    }

    /// A whole list, portion by portion; `path` with a query begun. One that takes so long that the server forgets where it began is begun anew.
    async fn listed(&self, path: &str) -> Result<Vec<Value>, Fault> {
        let mut attempt = 1;
        loop {
            match self.portions(path).await {
                Err(fault) if fault.is(410) && attempt < LISTS => attempt += 1,
                listed => return listed,
            }
        }
    }

    async fn portions(&self, path: &str) -> Result<Vec<Value>, Fault> {
        let mut things = Vec::new();
        let mut next = String::new();
        loop {
            let portion = self.client.object(Method::GET, &format!("{path}limit={PORTION}{next}"), &Content::Nothing).await?;
            things.extend_from_slice(list(&portion, "/items"));
            if things.len() > limit::WORKLOADS {
                return Err(Error::Broken(format!("there are more than {} things of one kind", limit::WORKLOADS)).into());
            }
            match text(&portion, "/metadata/continue") {
                Some(more) => next = format!("&continue={}", encoded(more)),
                None => return Ok(things),
            }
        }
    }

    async fn all(&self, cluster: ClusterId) -> Result<Vec<WorkloadSeen>, Fault> {
        let mut seen = Vec::new();
        for kind in WorkloadKind::ALL {
            let listed = self.listed(&format!("{}&", object::ours(kind, cluster))).await?;
            seen.extend(listed.iter().filter_map(|object| self.seen(kind, object)));
        }
        seen.sort_by_key(|seen| seen.id);
        Ok(seen)
    }
}

#[async_trait]
impl Engine for KubernetesEngine {
    async fn look(&self) -> Result<EngineSeen, Error> {
        within(limit::LOOK, "describe itself", self.describe()).await
    }

    fn watch(&self) -> Option<Watch> {
        let endpoint = format!("{} {}", self.client.address(), self.cluster);
        Some(Watch { endpoint, hints: watch::hints(&self.client, self.cluster) })
    }

    async fn workloads(&self, cluster: ClusterId) -> Result<Vec<WorkloadSeen>, Error> {
        within(limit::LOOK, "list what runs", self.all(cluster)).await
    }

    async fn workload(&self, id: WorkloadId, name: &WorkloadName) -> Result<Option<WorkloadSeen>, Error> {
        let outside = self.outside(name)?;
        let path = object::path(&outside);
        let found = within(limit::LOOK, "show what runs", self.client.get(&path)).await?;
        let seen = found.and_then(|object| self.seen(name.kind, &object));
        Ok(seen.filter(|seen| seen.id == id && seen.cluster == self.cluster))
    }

    async fn apply(&self, mark: &Mark, workload: &WorkloadSpec) -> Result<Progress<WorkloadSeen>, Error> {
        let outside = WorkloadSpec { name: self.outside(&workload.name)?, ..workload.clone() };
        if self.enforce_pod_security {
            pod_security::check(workload.name.kind, &workload.manifest)?;
        }
        let object = within(limit::CHANGE, "apply the manifest", apply::apply(&self.client, mark, &outside)).await?;
        let unmarked = || Error::Broken("the Kubernetes API shows no marks on what it was told to mark".to_owned());
        self.seen(workload.name.kind, &object).map(Progress::Done).ok_or_else(unmarked)
    }

    async fn withdraw(&self, mark: &Mark, id: WorkloadId, name: &WorkloadName) -> Result<Progress<()>, Error> {
        let outside = self.outside(name)?;
        within(limit::REMOVE, "remove what runs", apply::withdraw(&self.client, mark, id, &outside)).await
    }

    async fn pod_logs(
        &self,
        name: &WorkloadName,
        container: Option<&str>,
        options: &LogOptions,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let outside = self.outside(name)?;
        within(limit::OPEN, "open the logs", output::logs(&self.client, &outside, container, options)).await
    }

    async fn pod_execute(&self, _mark: &Mark, name: &WorkloadName, container: Option<&str>, command: &str) -> Result<Execution, Error> {
        let (outside, words) = (self.outside(name)?, docker::words(command)?);
        within(limit::OPEN, "begin the command", output::execute(&self.client, &outside, container, words)).await
    }
}
