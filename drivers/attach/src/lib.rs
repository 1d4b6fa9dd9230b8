//! The `attach` provisioner: clusters on an existing, externally managed Kubernetes.
//!
//! A cluster is a namespace named after its ID, with a network policy that isolates it from other pods. Its
//! nodes are the server's nodes, whatever node counts were requested. The operator configures a kubeconfig
//! for each server. The label `attach_to` on a template or cluster selects one, and is optional if there is
//! only one.
//!
//! The namespace contains all other resources, so it is created first, adopted by its label, and deleting it
//! deletes everything. A namespace of that name without the label is never adopted or deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use drivers_core::{
    Components, DesiredCluster, Error, Mark, Phase, Progress, Provisioned, Provisioner, TaggedResource,
    limit, mark,
};
use drivers_engines::kubernetes::{
    Client, KubernetesConnector,
    client::{Payload, with_timeout},
    connector::{ATTACH_DRIVER, namespace},
    error::CallError,
    kubeconfig::Server,
    object::{MANAGER, Metadata, list, text},
    pod_security, policy,
};
use http::Method;
use input::percent::encoded;
use model::id::ClusterId;
use serde_json::{Value, json};

/// The driver name.
pub const NAME: &str = ATTACH_DRIVER;

/// The cluster or template label that selects a server.
pub const LABEL: &str = labels::ATTACH_TO.name;

/// Poll interval for a terminating namespace.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Attempts after conflicts with concurrent calls.
const MAX_ATTEMPTS: u32 = 5;

/// The configuration of the driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The servers, by the name that [`LABEL`] refers to.
    pub servers: BTreeMap<String, Server>,
    /// Turns pod security off: manifests are not checked, and namespaces are not labelled.
    pub allow_privileged: bool,
}

/// Builds the driver, and the Kubernetes connector that shares its clients.
pub fn build(settings: Option<Settings>) -> Result<Components, Error> {
    let attach = settings.map(Attach::new).transpose()?;
    let connector = attach.as_ref().map(|attach| {
        KubernetesConnector::new(attach.servers.values().cloned().collect(), attach.allow_privileged)
    });
    Ok(Components::new(attach).with_connector("kubernetes", connector.unwrap_or_default()))
}

/// Provisions namespaces on existing Kubernetes servers.
#[derive(Debug)]
pub struct Attach {
    servers: BTreeMap<String, Arc<Client>>,
    allow_privileged: bool,
}

/// The declaration of the driver `attach`.
#[derive(Debug)]
pub struct AttachCapabilities;

impl model::driver::Capabilities for AttachCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &["kubernetes"]
    }
}

impl Attach {
    /// Creates the provisioner. Fails if a server's address is invalid.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let mut servers = BTreeMap::new();
        for (name, server) in settings.servers {
            servers.insert(name, Arc::new(Client::new(&server.address, server.access)?));
        }
        Ok(Self { servers, allow_privileged: settings.allow_privileged })
    }

    fn server(&self, cluster: &DesiredCluster) -> Result<&Arc<Client>, Error> {
        let named = cluster.spec.labels.get(LABEL).or_else(|| cluster.template.labels.get(LABEL));
        if let Some(name) = named {
            return self.servers.get(name).ok_or_else(|| {
                Error::Refused(format!(
                    "label {LABEL} names the unknown server {name:?}; use one from \
                     drivers.attach.kubeconfigs"
                ))
            });
        }
        match self.servers.values().next() {
            Some(only) if self.servers.len() == 1 => Ok(only),
            _ => Err(Error::Refused(format!(
                "set the label {LABEL} to one of the servers in drivers.attach.kubeconfigs"
            ))),
        }
    }

    async fn find(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, CallError> {
        let client = self.server(cluster)?;
        let Some(found) = client.get(&path(cluster.id)).await? else { return Ok(None) };
        let meta = Metadata::read(&found);
        if meta.cluster != Some(cluster.id) {
            return Ok(None);
        }
        Ok(Some(provisioned(client, cluster.id, &meta)))
    }

    async fn create_namespace(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
    ) -> Result<Progress<Provisioned>, CallError> {
        let client = self.server(cluster)?;
        for _ in 0..MAX_ATTEMPTS {
            let created = match client.get(&path(cluster.id)).await? {
                Some(found) => Ok(found),
                None => {
                    let namespace = Payload::Object(namespace_manifest(mark, self.allow_privileged));
                    let collection = format!("/api/v1/namespaces?fieldManager={MANAGER}");
                    client.object(Method::POST, &collection, &namespace).await
                }
            };
            let created = match created {
                Err(failure) if failure.is(409) => continue,
                created => created?,
            };
            let meta = Metadata::read(&created);
            if meta.cluster != Some(cluster.id) {
                let message = format!(
                    "namespace {} already exists and was not created by Jeroboam; it is left alone",
                    namespace(cluster.id)
                );
                return Err(Error::Refused(message).into());
            }
            if meta.deleting {
                return Ok(Progress::Working { poll_after: RETRY_AFTER });
            }
            if !self.allow_privileged {
                label_pod_security(client, cluster.id, &created).await?;
            }
            let pods = pods(client).await?;
            policy::apply(client, mark, &namespace(cluster.id), &pods).await?;
            return Ok(Progress::Done(provisioned(client, cluster.id, &meta)));
        }
        Ok(Progress::Working { poll_after: RETRY_AFTER })
    }

    async fn delete_namespace(&self, cluster: &DesiredCluster) -> Result<Progress<()>, CallError> {
        let client = self.server(cluster)?;
        for _ in 0..MAX_ATTEMPTS {
            let Some(found) = client.get(&path(cluster.id)).await? else { return Ok(Progress::Done(())) };
            let meta = Metadata::read(&found);
            if meta.cluster != Some(cluster.id) {
                return Ok(Progress::Done(()));
            }
            if meta.deleting {
                break;
            }
            let options =
                json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": meta.uid}});
            match client.bytes(Method::DELETE, &path(cluster.id), &Payload::Object(options)).await {
                Ok(_) => {}
                Err(failure) if failure.is(404) || failure.is(409) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(Progress::Working { poll_after: RETRY_AFTER })
    }

    async fn all(&self) -> Result<Vec<TaggedResource>, CallError> {
        let mut all = Vec::new();
        for client in self.servers.values() {
            let selector = encoded(mark::CLUSTER);
            let listed = client.trusted_list(&format!("/api/v1/namespaces?labelSelector={selector}")).await?;
            all.extend(list(&listed, "/items").iter().filter_map(tagged));
        }
        Ok(all)
    }
}

fn path(cluster: ClusterId) -> String {
    format!("/api/v1/namespaces/{}", namespace(cluster))
}

/// Returns the manifest of a new namespace.
fn namespace_manifest(mark: &Mark, allow_privileged: bool) -> Value {
    let mut labels = BTreeMap::from([(mark::CLUSTER, mark.cluster.to_string())]);
    if !allow_privileged {
        let (name, level) = pod_security::LABEL;
        labels.insert(name, level.to_owned());
    }
    json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {
            "name": namespace(mark.cluster),
            "labels": labels,
            "annotations": {mark::EPOCH: mark.epoch.to_string(), mark::OPERATION: mark.operation.to_string()},
        },
    })
}

/// Adds the pod security label to a namespace that has none. A level that the server's administrator has
/// chosen stays.
async fn label_pod_security(client: &Client, cluster: ClusterId, namespace: &Value) -> Result<(), CallError> {
    let (name, level) = pod_security::LABEL;
    if namespace.pointer("/metadata/labels").is_some_and(|labels| labels.get(name).is_some()) {
        return Ok(());
    }
    let patch = Payload::Merge(json!({"metadata": {"labels": {name: level}}}));
    match client.object(Method::PATCH, &format!("{}?fieldManager={MANAGER}", path(cluster)), &patch).await {
        // Version 0.1.0 needed no right to patch namespaces, and the engine checks manifests without the
        // label too.
        Err(failure) if failure.is(403) => {
            tracing::warn!(
                %cluster,
                "cannot add the pod security label: the kubeconfig may not patch namespaces"
            );
            Ok(())
        }
        patched => patched.map(drop),
    }
}

fn provisioned(client: &Client, cluster: ClusterId, meta: &Metadata) -> Provisioned {
    Provisioned {
        backend_id: meta.uid.clone(),
        group_backend_ids: BTreeMap::new(),
        phase: if meta.deleting { Phase::Deleting } else { Phase::Ready },
        api_address: Some(client.address().to_owned()),
        network: Some(namespace(cluster)),
        master_addresses: Vec::new(),
        node_addresses: Vec::new(),
        epoch: Some(meta.epoch),
    }
}

fn tagged(object: &Value) -> Option<TaggedResource> {
    let meta = Metadata::read(object);
    let name = text(object, "/metadata/name")?.to_owned();
    Some(TaggedResource { cluster: meta.cluster?, what: "namespace", name, id: meta.uid })
}

/// Returns the pod CIDRs of all nodes, both families for dual-stack nodes. The network policy treats any
/// other address as external, and admits it.
async fn pods(client: &Client) -> Result<Vec<String>, CallError> {
    let mut ranges = BTreeSet::new();
    let mut next = String::new();
    loop {
        let nodes = client.trusted_list(&format!("/api/v1/nodes?limit=500{next}")).await?;
        for node in list(&nodes, "/items") {
            let all = list(node, "/spec/podCIDRs").iter().filter_map(Value::as_str);
            ranges.extend(all.chain(text(node, "/spec/podCIDR")).map(str::to_owned));
        }
        match text(&nodes, "/metadata/continue") {
            Some(more) => next = format!("&continue={}", encoded(more)),
            None => return Ok(ranges.into_iter().collect()),
        }
    }
}

#[async_trait]
impl Provisioner for Attach {
    fn coes(&self) -> &[&'static str] {
        &["kubernetes"]
    }

    fn servers(&self) -> Vec<&str> {
        self.servers.keys().map(String::as_str).collect()
    }

    async fn check_server(&self, name: &str) -> Result<(), Error> {
        let client =
            self.servers.get(name).ok_or_else(|| Error::Refused(format!("there is no server {name:?}")))?;
        // Unlike the version, a namespace needs valid credentials.
        with_timeout(limit::LOOK, "get a namespace", client.get("/api/v1/namespaces/default")).await.map(drop)
    }

    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        with_timeout(limit::LOOK, "get the namespace", self.find(cluster)).await
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        with_timeout(limit::PROVISION, "create the namespace", self.create_namespace(mark, cluster)).await
    }

    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        if self.look(cluster).await?.is_none() {
            return Err(Error::Gone(format!("the namespace of cluster {} does not exist", cluster.id)));
        }
        self.create(mark, cluster).await
    }

    async fn delete(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        with_timeout(limit::PROVISION, "remove the namespace", self.delete_namespace(cluster)).await
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        with_timeout(limit::LOOK, "list the resources of all clusters", self.all()).await
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::Access;

    use super::*;

    fn attach(names: &[&str]) -> Attach {
        let server = |name: &&str| {
            (
                (*name).to_owned(),
                Server { address: format!("https://{name}:6443"), access: Access::default() },
            )
        };
        Attach::new(Settings { servers: names.iter().map(server).collect(), ..Settings::default() }).unwrap()
    }

    fn named(name: Option<&str>) -> DesiredCluster {
        let mut desired = DesiredCluster::default();
        desired.template.labels.extend(name.map(|name| (LABEL.to_owned(), name.to_owned())));
        desired
    }

    #[test]
    fn label_selects_among_several_servers() {
        let address = |attach: &Attach, name| {
            attach.server(&named(name)).map(|client| client.address().to_owned()).ok()
        };
        assert_eq!(address(&attach(&["a"]), None).as_deref(), Some("https://a:6443"));
        let two = attach(&["a", "b"]);
        assert_eq!(address(&two, Some("b")).as_deref(), Some("https://b:6443"));
        assert_eq!((address(&two, None), address(&two, Some("c"))), (None, None));
    }
}
