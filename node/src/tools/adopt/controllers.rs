//! Pauses, resumes and removes the controllers of one cluster in the management cluster. Each change can be
//! repeated.
//!
//! Cluster API's own pause stops neither ClusterResourceSets, nor the add-on provider, nor the autoscaler.
//! Each object that is changed here gets [`PAUSE_ANNOTATION`] in the same request, so that exactly these are
//! changed back.

use std::collections::{BTreeMap, BTreeSet};

use adoption::{
    Driver, PAUSE_ANNOTATION,
    foreign::{
        Objects,
        cluster_api::{Cluster, ClusterResourceSet, Machine, MachineGroup, OpenStackServer},
        kubernetes::{self, Deployment, Metadata, Object},
    },
};
use anyhow::{Result, bail};
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use input::percent::encoded;
use serde::Deserialize;
use serde_json::{Value, json};

use super::management::{
    ADDON_LABEL, ADDONS, Api, BOOTSTRAP, CLUSTER_LABEL, CONTROL_PLANES, CORE, INFRASTRUCTURE,
    KUBEADM_TEMPLATES, Kind, Management, OPENSTACK_CLUSTERS, SERVER_TEMPLATES, namespace_of,
};

const RBAC_PATH: &str = "/apis/rbac.authorization.k8s.io/v1";
const RBAC: Api = Api::Fixed(RBAC_PATH);
const BUILT_IN: Api = Api::Fixed("/api/v1");

const CLUSTERS: Kind = Kind::new(CORE, "clusters");
const MACHINES: Kind = Kind::new(CORE, "machines");
const MACHINE_DEPLOYMENTS: Kind = Kind::new(CORE, "machinedeployments");
const OPENSTACK_MACHINES: Kind = Kind::new(INFRASTRUCTURE, "openstackmachines");
const SERVERS: Kind =
    Kind::new(Api::Fixed("/apis/infrastructure.cluster.x-k8s.io/v1alpha1"), "openstackservers");
const RESOURCE_SETS: Kind = Kind::new(Api::OfCore("addons.cluster.x-k8s.io"), "clusterresourcesets");
const HELM_RELEASES: Kind = Kind::new(ADDONS, "helmreleases");
const MANIFESTS: Kind = Kind::new(ADDONS, "manifests");
const DEPLOYMENTS: Kind = Kind::new(Api::Fixed("/apis/apps/v1"), "deployments");
const SECRETS: Kind = Kind::new(BUILT_IN, "secrets");

const PAUSED: &str = "cluster.x-k8s.io/paused";
/// The value of the Cluster's annotation once the members' records are the newer ones.
const MANAGED: &str = "managed";

/// All kinds that the drivers create for a cluster, children first. The Cluster is deleted after them,
/// because it has the pause.
const KINDS: [Kind; 20] = [
    DEPLOYMENTS,
    HELM_RELEASES,
    MANIFESTS,
    RESOURCE_SETS,
    Kind::new(CORE, "machinehealthchecks"),
    SERVERS,
    OPENSTACK_MACHINES,
    Kind::new(BOOTSTRAP, "kubeadmconfigs"),
    MACHINES,
    Kind::new(CORE, "machinesets"),
    MACHINE_DEPLOYMENTS,
    CONTROL_PLANES,
    KUBEADM_TEMPLATES,
    SERVER_TEMPLATES,
    OPENSTACK_CLUSTERS,
    Kind::new(RBAC, "rolebindings"),
    Kind::new(RBAC, "roles"),
    Kind::new(BUILT_IN, "serviceaccounts"),
    Kind::new(BUILT_IN, "configmaps"),
    SECRETS,
];

/// A cluster's objects as last read.
pub(super) struct Controllers<'a> {
    management: &'a Management,
    uuid: &'a str,
    name: &'a str,
    namespace: String,
    /// They have exactly one Cluster.
    pub(super) objects: Objects,
}

/// A worker that the OpenStack provider has given up.
pub(super) struct FailedMachine<'a> {
    pub(super) machine: &'a Machine,
    pub(super) reason: String,
}

/// An object of which only the name matters, whatever its spec.
#[derive(Deserialize)]
struct Named {
    metadata: Metadata,
}

fn name_of(object: &Value) -> Result<String> {
    let Named { metadata } = kubernetes::parse("object", object)?;
    Ok(metadata.name)
}

fn annotation(metadata: &Metadata) -> Option<&str> {
    metadata.annotation(PAUSE_ANNOTATION)
}

/// Returns a patch that changes a spec, and sets or removes [`PAUSE_ANNOTATION`].
fn annotated(value: Option<&str>, spec: Value) -> Value {
    json!({"metadata": {"annotations": {PAUSE_ANNOTATION: value}}, "spec": spec})
}

fn is_paused(set: &ClusterResourceSet) -> bool {
    set.metadata.annotation(PAUSED).is_some()
}

/// Cluster API has a condition for its pause from version 1.9 on.
fn denies_pause(object: &Object) -> bool {
    let conditions = &object.status.v1beta2.conditions;
    conditions.iter().any(|condition| condition.kind == "Paused" && condition.status != "True")
}

impl<'a> Controllers<'a> {
    /// Returns `None` if there is no such Cluster. Fails unless it is the only one with its name.
    pub(super) async fn read(
        management: &'a Management,
        uuid: &'a str,
        name: &'a str,
    ) -> Result<Option<Self>> {
        let mut objects = Objects::default();
        management.read(name, &mut objects).await?;
        let namespace = match objects.clusters.as_slice() {
            [] => return Ok(None),
            [cluster] => namespace_of(&cluster.metadata),
            _ => bail!("several clusters have the name {name}"),
        };
        Ok(Some(Self { management, uuid, name, namespace, objects }))
    }

    fn cluster(&self) -> &Cluster {
        &self.objects.clusters[0]
    }

    pub(super) fn is_paused(&self) -> bool {
        self.cluster().spec.paused
    }

    /// Whether a pause has begun here, and has not been undone.
    pub(super) fn is_ours(&self) -> bool {
        annotation(&self.cluster().metadata).is_some()
    }

    /// Whether the members may have changed the workers since the pause.
    pub(super) fn was_managed(&self) -> bool {
        annotation(&self.cluster().metadata) == Some(MANAGED)
    }

    fn collection(&self, kind: Kind) -> String {
        self.management.collection(kind, &self.namespace)
    }

    fn path(&self, kind: Kind, name: &str) -> String {
        format!("{}/{}", self.collection(kind), encoded(name))
    }

    async fn patch(&self, kind: Kind, name: &str, patch: Value) -> Result<()> {
        self.management.change(Method::PATCH, &self.path(kind, name), &Payload::Merge(patch)).await
    }

    async fn delete(&self, kind: Kind, name: &str) -> Result<()> {
        self.management.change(Method::DELETE, &self.path(kind, name), &Payload::Nothing).await
    }

    async fn resource_sets(&self) -> Result<Vec<ClusterResourceSet>> {
        let mut sets = Vec::new();
        for object in self.management.list_optional(&self.collection(RESOURCE_SETS)).await? {
            let set: ClusterResourceSet = kubernetes::parse("ClusterResourceSet", &object)?;
            let labels = &set.spec.cluster_selector.match_labels;
            let selects = |label: &str, value: &str| labels.get(label).is_some_and(|found| found == value);
            if selects("cluster-uuid", self.uuid) || selects(CLUSTER_LABEL, self.name) {
                sets.push(set);
            }
        }
        Ok(sets)
    }

    async fn autoscalers(&self) -> Result<Vec<Deployment>> {
        let mut autoscalers = Vec::new();
        for object in self.management.list_optional(&self.collection(DEPLOYMENTS)).await? {
            let name = name_of(&object)?;
            let Some(suffix) = name.strip_prefix(self.name) else { continue };
            if suffix.starts_with('-') && suffix.contains("autoscaler") {
                autoscalers.push(kubernetes::parse("Deployment", &object)?);
            }
        }
        Ok(autoscalers)
    }

    fn addons(&self) -> Vec<(Kind, &Object)> {
        let releases = self.objects.of_kind("HelmRelease").map(|addon| (HELM_RELEASES, addon));
        let manifests = self.objects.of_kind("Manifests").map(|addon| (MANIFESTS, addon));
        releases.chain(manifests).collect()
    }

    /// The Cluster comes first, so that its annotation shows a pause that was interrupted.
    pub(super) async fn pause(&self) -> Result<()> {
        let value = annotation(&self.cluster().metadata).unwrap_or("paused");
        self.patch(CLUSTERS, self.name, annotated(Some(value), json!({"paused": true}))).await?;
        for Deployment { metadata, spec, .. } in self.autoscalers().await? {
            if spec.replicas != 0 {
                // `resume` takes the size from the annotation.
                let patch = annotated(Some(&spec.replicas.to_string()), json!({"replicas": 0}));
                self.patch(DEPLOYMENTS, &metadata.name, patch).await?;
            }
        }
        for (kind, addon) in self.addons() {
            if !addon.spec.paused {
                let patch = annotated(Some("paused"), json!({"paused": true}));
                self.patch(kind, &addon.metadata.name, patch).await?;
            }
        }
        for set in self.resource_sets().await? {
            if !is_paused(&set) {
                let patch =
                    json!({"metadata": {"annotations": {PAUSE_ANNOTATION: "paused", PAUSED: "true"}}});
                self.patch(RESOURCE_SETS, &set.metadata.name, patch).await?;
            }
        }
        Ok(())
    }

    /// Names a controller that has not confirmed its pause.
    pub(super) async fn running(&self) -> Result<Option<String>> {
        let sets = self.resource_sets().await?;
        let autoscalers = self.autoscalers().await?;
        let found = |kind: &str, name: &str| Ok(Some(format!("the {kind} {name} is not paused")));
        for (_, addon) in self.addons() {
            if !addon.spec.paused {
                return found(addon.kind.as_str(), &addon.metadata.name);
            }
        }
        if !self.is_paused() {
            return found("Cluster", self.name);
        }
        if let Some(set) = sets.iter().find(|set| !is_paused(set)) {
            return found("ClusterResourceSet", &set.metadata.name);
        }
        for Deployment { metadata, spec, status } in &autoscalers {
            if spec.replicas != 0 || status.replicas != 0 {
                return found("Deployment", &metadata.name);
            }
        }
        match self.objects.all.iter().find(|object| denies_pause(object)) {
            Some(object) => found(object.kind.as_str(), &object.metadata.name),
            None => Ok(None),
        }
    }

    pub(super) async fn mark_managed(&self) -> Result<()> {
        let patch = json!({"metadata": {"annotations": {PAUSE_ANNOTATION: MANAGED}}});
        self.patch(CLUSTERS, self.name, patch).await
    }

    /// Returns the MachineDeployment of one of Magnum's node groups; the masters have none.
    pub(super) fn deployment(&self, group: &str) -> Option<&MachineGroup> {
        let has_topology = self.cluster().spec.topology.is_some();
        let driver = if has_topology { Driver::ClusterApi } else { Driver::CapiHelm };
        self.objects.deployments.iter().find(|deployment| driver.deploys(deployment, group))
    }

    /// Gives the groups of workers these sizes. A size in the topology overrides that of its
    /// MachineDeployment.
    pub(super) async fn resize(&self, sizes: &BTreeMap<String, u32>) -> Result<()> {
        for (group, size) in sizes {
            let Some(deployment) = self.deployment(group) else { continue };
            let patch = json!({"spec": {"replicas": size}});
            self.patch(MACHINE_DEPLOYMENTS, &deployment.metadata.name, patch).await?;
        }
        let Some(mut groups) = self.topology_groups() else { return Ok(()) };
        for group in &mut groups {
            let size = group["name"].as_str().and_then(|name| sizes.get(name));
            if let Some(size) = size
                && group["replicas"].is_number()
            {
                group["replicas"] = json!(size);
            }
        }
        let patch = json!({"spec": {"topology": {"workers": {"machineDeployments": groups}}}});
        self.patch(CLUSTERS, self.name, patch).await
    }

    /// A merge patch replaces a whole list, so these keep all of their fields.
    fn topology_groups(&self) -> Option<Vec<Value>> {
        let cluster = self.objects.of_kind("Cluster").next()?;
        cluster.whole.pointer("/spec/topology/workers/machineDeployments")?.as_array().cloned()
    }

    /// Also deletes its two objects of the OpenStack provider, which would otherwise create the server's port
    /// again, and then leak it.
    pub(super) async fn delete_machine(&self, machine: &Machine) -> Result<()> {
        self.delete(MACHINES, &machine.metadata.name).await?;
        self.delete(OPENSTACK_MACHINES, machine.server_name()).await?;
        self.delete(SERVERS, machine.server_name()).await
    }

    /// Returns the workers' Machines that have never had a Node and that the OpenStack provider has given up.
    pub(super) async fn failed_machines(&self) -> Result<Vec<FailedMachine<'_>>> {
        let mut failed = Vec::new();
        for machine in &self.objects.machines {
            if machine.is_master() || machine.node().is_some() || machine.metadata.is_being_deleted() {
                continue;
            }
            let path = self.path(SERVERS, machine.server_name());
            let Some(server) = self.management.get(&path).await? else { continue };
            let OpenStackServer { status } = kubernetes::parse("OpenStackServer", &server)?;
            if status.instance_state.is("ERROR") {
                let message = status.conditions.iter().find_map(|condition| condition.message.as_deref());
                let reason = format!("{:.300}", message.unwrap_or("its server is in ERROR"));
                failed.push(FailedMachine { machine, reason });
            }
        }
        Ok(failed)
    }

    /// Returns the ID of the nodes' network.
    pub(super) fn network(&self) -> Option<&str> {
        self.objects.openstack_clusters.first()?.status.network.id.get()
    }

    /// The Cluster comes last, so that its annotation shows that this was interrupted.
    pub(super) async fn resume(&self) -> Result<()> {
        for set in self.resource_sets().await? {
            if annotation(&set.metadata).is_some() {
                let patch = json!({"metadata": {"annotations": {PAUSE_ANNOTATION: null, PAUSED: null}}});
                self.patch(RESOURCE_SETS, &set.metadata.name, patch).await?;
            }
        }
        for (kind, addon) in self.addons() {
            if annotation(&addon.metadata).is_some() {
                self.patch(kind, &addon.metadata.name, annotated(None, json!({"paused": false}))).await?;
            }
        }
        for Deployment { metadata, .. } in self.autoscalers().await? {
            let Some(replicas) = annotation(&metadata) else { continue };
            let replicas = replicas.parse::<u32>().unwrap_or(1);
            self.patch(DEPLOYMENTS, &metadata.name, annotated(None, json!({"replicas": replicas}))).await?;
        }
        self.patch(CLUSTERS, self.name, annotated(None, json!({"paused": null}))).await
    }

    /// Deletes an object without letting its controller act. Cluster API would put back a finalizer that is
    /// removed before the deletion.
    async fn remove(&self, kind: Kind, name: &str) -> Result<()> {
        self.delete(kind, name).await?;
        self.patch(kind, name, json!({"metadata": {"finalizers": null}})).await?;
        let path = self.path(kind, name);
        if self.management.get(&path).await?.is_some() {
            bail!("{path} still exists after its deletion");
        }
        Ok(())
    }

    /// Deletes the Secrets with which the controllers reach the cloud and the cluster.
    ///
    /// This must precede every other deletion. The janitor of magnum-capi-helm ignores the pause, and would
    /// answer the deletion of the OpenStackCluster by deleting the tenant's volumes and load balancers.
    /// Without credentials, no controller can do harm.
    pub(super) async fn revoke_access(&self) -> Result<()> {
        let prefix = format!("{}-", self.name);
        let identities = self.objects.all.iter().filter_map(|object| object.spec.identity_ref.name.get());
        for name in BTreeSet::from_iter(identities) {
            if !name.starts_with(&prefix) {
                bail!("other clusters may use the Secret {name}");
            }
            self.remove(SECRETS, name).await?;
        }
        for suffix in ["ca", "kubeconfig", "etcd"] {
            self.remove(SECRETS, &format!("{prefix}{suffix}")).await?;
        }
        Ok(())
    }

    /// Deletes all of the cluster's objects. It calls [`Self::revoke_access`] again, because a restore may
    /// have brought a Secret back.
    pub(super) async fn remove_all(&self) -> Result<()> {
        self.revoke_access().await?;
        for set in self.resource_sets().await? {
            for resource in &set.spec.resources {
                let is_own = resource.name.contains(self.uuid) || resource.name.contains(self.name);
                if resource.kind == "Secret" && is_own {
                    self.remove(SECRETS, &resource.name).await?;
                }
            }
            self.remove(RESOURCE_SETS, &set.metadata.name).await?;
        }
        for kind in KINDS {
            for name in self.labelled(kind).await? {
                self.remove(kind, &name).await?;
            }
        }
        if self.cluster().spec.topology.is_some() {
            self.remove_rest_of_autoscaler().await?;
        }
        self.remove(CLUSTERS, self.name).await
    }

    /// Only magnum-cluster-api's autoscaler has objects of these kinds, so the other driver's user need not be
    /// allowed to delete them.
    async fn remove_rest_of_autoscaler(&self) -> Result<()> {
        let name = format!("{}-autoscaler", self.name);
        self.remove(Kind::new(BUILT_IN, "services"), &name).await?;
        self.remove(Kind::new(Api::Fixed("/apis/policy/v1"), "poddisruptionbudgets"), &name).await?;
        for plural in ["clusterrolebindings", "clusterroles"] {
            let path = format!("{RBAC_PATH}/{plural}/{}", encoded(&name));
            self.management.change(Method::DELETE, &path, &Payload::Nothing).await?;
        }
        Ok(())
    }

    /// Returns the names of the objects that have the cluster's name or UUID in one of the drivers' labels.
    async fn labelled(&self, kind: Kind) -> Result<BTreeSet<String>> {
        let selectors = [
            (CLUSTER_LABEL, self.name),
            (ADDON_LABEL, self.name),
            ("capi.stackhpc.com/cluster", self.name),
            ("app.kubernetes.io/instance", self.name),
            ("owner%3Dhelm,name", self.name),
            ("magnum.openstack.org/cluster-uuid", self.uuid),
            ("cluster-uuid", self.uuid),
        ];
        let mut names = BTreeSet::new();
        for (label, value) in selectors {
            let path = format!("{}?labelSelector={label}%3D{}", self.collection(kind), encoded(value));
            for object in self.management.list_optional(&path).await? {
                names.insert(name_of(&object)?);
            }
        }
        Ok(names)
    }
}
