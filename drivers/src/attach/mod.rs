//! The provisioner `attach`: a cluster on a Kubernetes API that is there already and that somebody else looks after.
//!
//! A cluster is a namespace of its own there, named after its id, with a network policy that keeps the pods of others out; the server's machines
//! are its machines, whatever node counts were asked for. An operator names the servers and gives a kubeconfig for each; a template or a
//! cluster says which one by the label `attach_to`, which it may leave out where there is only one.
//!
//! The namespace is the whole of what is made, and everything else lies in it: so it is made first, adopted by its label, and with it all goes.
//! A namespace of that name without the label is somebody else's: it is never adopted and never removed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use http::Method;
use model::{id::ClusterId, template::TemplateWish};
use serde_json::{Value, json};

use crate::{
    error::Error,
    kubernetes::{
        Client,
        client::{Content, encoded, within},
        fault::Fault,
        kubeconfig::Server,
        object::{MANAGER, Marks, list, text},
        pod_security, policy,
    },
    limit,
    mark::{self, Mark},
    provision::{Progress, Provisioner},
    seen::{Phase, Provisioned, Tagged},
    spec::ClusterSpec,
};

/// Its name: what clusters and members call it.
pub const NAME: &str = "attach";

/// The label by which a cluster or its template names one of the servers.
pub const LABEL: &str = "attach_to";

/// When to call again for a namespace that is going.
const SOON: Duration = Duration::from_secs(2);
/// How often a call that met another one looks again.
const LOOKS: u32 = 5;

/// Which servers there are, by the names that labels may say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Them.
    pub servers: BTreeMap<String, Server>,
    /// Turns pod security off: manifests are not checked, and namespaces are not labelled.
    pub allow_privileged: bool,
}

/// The namespace of a cluster.
pub(crate) fn namespace(cluster: ClusterId) -> String {
    format!("jeroboam-{cluster}")
}

/// Clusters on servers that are there already.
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
    /// Clusters on these servers. Errors are about their addresses.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let clients = settings
            .servers
            .into_iter()
            .map(|(name, server)| Ok::<_, Error>((name, Arc::new(Client::new(&server.address, server.access)?))));
        Ok(Self { servers: clients.collect::<Result<_, Error>>()?, allow_privileged: settings.allow_privileged })
    }

    /// The clients of all servers, so that the engine uses the same ones.
    pub(crate) fn clients(&self) -> Vec<Arc<Client>> {
        self.servers.values().cloned().collect()
    }

    pub(crate) fn allows_privileged(&self) -> bool {
        self.allow_privileged
    }

    fn server(&self, cluster: &ClusterSpec) -> Result<&Arc<Client>, Error> {
        let named = cluster.wish.labels.get(LABEL).or_else(|| cluster.template.labels.get(LABEL));
        let mut all = self.servers.values();
        match (named, all.next(), all.next()) {
            (Some(name), ..) => {
                self.servers.get(name).ok_or_else(|| Error::Refused(format!("there is no server called {name:?} to attach to")))
            }
            (None, Some(only), None) => Ok(only),
            (None, ..) => Err(Error::Refused(format!("the label {LABEL} must say which of the servers the cluster is on"))),
        }
    }

    async fn find(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Fault> {
        let client = self.server(cluster)?;
        let Some(found) = client.get(&path(cluster.id)).await? else { return Ok(None) };
        let marks = Marks::read(&found);
        if marks.cluster != Some(cluster.id) {
            return Ok(None);
        }
        Ok(Some(provisioned(client, cluster.id, &marks)))
    }

    async fn make(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Fault> {
        let client = self.server(cluster)?;
        for _ in 0..LOOKS {
            let made = match client.get(&path(cluster.id)).await? {
                Some(found) => Ok(found),
                None => {
                    let namespace = Content::Object(wanted(mark, self.allow_privileged));
                    client.object(Method::POST, &format!("/api/v1/namespaces?fieldManager={MANAGER}"), &namespace).await
                }
            };
            let made = match made {
                Err(fault) if fault.is(409) => continue,
                made => made?,
            };
            let marks = Marks::read(&made);
            if marks.cluster != Some(cluster.id) {
                let words =
                    format!("there is a namespace {} already that was not made by this service; it is left alone", namespace(cluster.id));
                return Err(Error::Refused(words).into());
            }
            if marks.leaving {
                return Ok(Progress::Working { look_again: SOON });
            }
            if !self.allow_privileged {
                label_pod_security(client, cluster.id, &made).await?;
            }
            let pods = pods(client).await?;
            policy::apply(client, mark, &namespace(cluster.id), &pods).await?;
            return Ok(Progress::Done(provisioned(client, cluster.id, &marks)));
        }
        Ok(Progress::Working { look_again: SOON })
    }

    async fn clear(&self, cluster: &ClusterSpec) -> Result<Progress<()>, Fault> {
        let client = self.server(cluster)?;
        for _ in 0..LOOKS {
            let Some(found) = client.get(&path(cluster.id)).await? else { return Ok(Progress::Done(())) };
            let marks = Marks::read(&found);
            if marks.cluster != Some(cluster.id) {
                return Ok(Progress::Done(()));
            }
            if marks.leaving {
                break;
            }
            let options = json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": marks.uid}});
            match client.bytes(Method::DELETE, &path(cluster.id), &Content::Object(options)).await {
                Ok(_) => {}
                Err(fault) if fault.is(404) || fault.is(409) => {}
                Err(fault) => return Err(fault),
            }
        }
        Ok(Progress::Working { look_again: SOON })
    }

    async fn all(&self) -> Result<Vec<Tagged>, Fault> {
        let mut all = Vec::new();
        for client in self.servers.values() {
            let selector = encoded(mark::CLUSTER);
            let listed = client.object(Method::GET, &format!("/api/v1/namespaces?labelSelector={selector}"), &Content::Nothing).await?;
            all.extend(list(&listed, "/items").iter().filter_map(tagged));
        }
        Ok(all)
    }
}

fn path(cluster: ClusterId) -> String {
    format!("/api/v1/namespaces/{}", namespace(cluster))
}

/// The namespace as it is made.
fn wanted(mark: &Mark, allow_privileged: bool) -> Value {
    let mut labels = BTreeMap::from([(mark::CLUSTER, mark.cluster.to_string())]);
    if !allow_privileged {
        labels.insert(pod_security::LABEL.0, pod_security::LABEL.1.to_owned());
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

/// Adds the pod security label to a namespace that has none. A level that the server's administrator has chosen stays.
async fn label_pod_security(client: &Client, cluster: ClusterId, namespace: &Value) -> Result<(), Fault> {
    let (name, level) = pod_security::LABEL;
    if namespace.pointer("/metadata/labels").is_some_and(|labels| labels.get(name).is_some()) {
        return Ok(());
    }
    let patch = Content::Merge(json!({"metadata": {"labels": {name: level}}}));
    match client.object(Method::PATCH, &format!("{}?fieldManager={MANAGER}", path(cluster)), &patch).await {
        // Version 0.1.0 needed no right to patch namespaces, and the engine checks manifests without the label too.
        Err(fault) if fault.is(403) => {
            tracing::warn!(%cluster, "cannot add the pod security label: the kubeconfig may not patch namespaces");
            Ok(())
        }
        patched => patched.map(drop),
    }
}

fn provisioned(client: &Client, cluster: ClusterId, marks: &Marks) -> Provisioned {
    Provisioned {
        backend_id: marks.uid.clone(),
        phase: if marks.leaving { Phase::Deleting } else { Phase::Ready },
        api_address: Some(client.address().to_owned()),
        network: Some(namespace(cluster)),
        master_addresses: Vec::new(),
        node_addresses: Vec::new(),
        epoch: Some(marks.epoch),
    }
}

fn tagged(object: &Value) -> Option<Tagged> {
    let marks = Marks::read(object);
    let name = text(object, "/metadata/name")?.to_owned();
    Some(Tagged { cluster: marks.cluster?, what: "namespace", name, id: marks.uid })
}

/// The addresses of pods, as far as the machines say which are theirs: all machines, and both ranges of one that speaks IPv4 and IPv6. What is
/// left out here is taken for the outside, and let in.
async fn pods(client: &Client) -> Result<Vec<String>, Fault> {
    let mut ranges = BTreeSet::new();
    let mut next = String::new();
    loop {
        let nodes = client.object(Method::GET, &format!("/api/v1/nodes?limit=500{next}"), &Content::Nothing).await?;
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

    async fn look(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error> {
        within(limit::LOOK, "show the namespace", self.find(cluster)).await
    }

    async fn create(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        within(limit::PROVISION, "make the namespace", self.make(mark, cluster)).await
    }

    async fn update(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        if self.look(cluster).await?.is_none() {
            return Err(Error::Gone(format!("there is no namespace of the cluster {}", cluster.id)));
        }
        self.create(mark, cluster).await
    }

    async fn delete(&self, _mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        within(limit::PROVISION, "remove the namespace", self.clear(cluster)).await
    }

    async fn tagged(&self) -> Result<Vec<Tagged>, Error> {
        within(limit::LOOK, "list what carries our labels", self.all()).await
    }

    async fn remove_nodes(&self, _mark: &Mark, _cluster: &ClusterSpec, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Err(cannot("its machines are those of the server, which stay as long as their owner likes"))
    }

    async fn replace_node(&self, _mark: &Mark, _cluster: &ClusterSpec, _node: &str) -> Result<Progress<()>, Error> {
        Err(cannot("its machines are those of the server; whoever looks after that replaces them"))
    }

    async fn upgrade(&self, _mark: &Mark, _cluster: &ClusterSpec, _to: &TemplateWish, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Err(cannot("the server is upgraded by whoever looks after it, for all clusters there at once"))
    }

    async fn rotate(&self, _mark: &Mark, _cluster: &ClusterSpec, _credentials: u64) -> Result<Progress<()>, Error> {
        Err(cannot("the certificates of the server are replaced by whoever looks after it"))
    }
}

/// What cannot be done for one cluster on somebody's server.
fn cannot(why: &str) -> Error {
    Error::Refused(format!("a cluster of the driver \"attach\" is a part of somebody's Kubernetes: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Access;

    fn attach(names: &[&str]) -> Attach {
        let server = |name: &&str| ((*name).to_owned(), Server { address: format!("https://{name}:6443"), access: Access::default() });
        Attach::new(Settings { servers: names.iter().map(server).collect(), ..Settings::default() }).unwrap()
    }

    fn named(name: Option<&str>) -> ClusterSpec {
        let mut spec = ClusterSpec::default();
        spec.template.labels.extend(name.map(|name| (LABEL.to_owned(), name.to_owned())));
        spec
    }

    #[test]
    fn a_label_says_which_server_where_there_are_several() {
        let address = |attach: &Attach, name| attach.server(&named(name)).map(|client| client.address().to_owned()).ok();
        assert_eq!(address(&attach(&["a"]), None).as_deref(), Some("https://a:6443"));
        let two = attach(&["a", "b"]);
        assert_eq!(address(&two, Some("b")).as_deref(), Some("https://b:6443"));
        assert_eq!((address(&two, None), address(&two, Some("c"))), (None, None));
    }
}
