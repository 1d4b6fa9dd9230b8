//! Pauses, resumes and removes the controllers of one cluster in the management cluster. Each change can be
//! repeated.
//!
//! Cluster API's own pause stops neither ClusterResourceSets, nor the add-on provider, nor the autoscaler.
//! Each object that is changed here gets [`PAUSE_ANNOTATION`] in the same request, so that exactly these are
//! changed back.

use std::collections::{BTreeMap, BTreeSet};

use adoption::{Driver, PAUSE_ANNOTATION};
use drivers_core::Error;
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use input::percent::encoded;
use serde_json::{Value, json};

use super::management::{
    ADDON_LABEL, ADDONS, BOOTSTRAP, CLUSTER_LABEL, CONTROL_PLANE, CORE, INFRASTRUCTURE, Management, name_of,
    namespace_of, of_kind,
};

const RESOURCE_SETS: &str = "/apis/addons.cluster.x-k8s.io/v1beta1";
const APPS: &str = "/apis/apps/v1";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
const BUILT_IN: &str = "/api/v1";
const SERVERS: (&str, &str) = ("/apis/infrastructure.cluster.x-k8s.io/v1alpha1", "openstackservers");
const PAUSED: &str = "cluster.x-k8s.io/paused";
/// The value of the Cluster's annotation once the members' records are the newer ones.
const MANAGED: &str = "managed";

/// All kinds that the drivers create for a cluster, children first. The Cluster is deleted after them,
/// because it holds the pause.
const KINDS: [(&str, &str); 20] = [
    (APPS, "deployments"),
    (ADDONS, "helmreleases"),
    (ADDONS, "manifests"),
    (RESOURCE_SETS, "clusterresourcesets"),
    (CORE, "machinehealthchecks"),
    SERVERS,
    (INFRASTRUCTURE, "openstackmachines"),
    (BOOTSTRAP, "kubeadmconfigs"),
    (CORE, "machines"),
    (CORE, "machinesets"),
    (CORE, "machinedeployments"),
    (CONTROL_PLANE, "kubeadmcontrolplanes"),
    (BOOTSTRAP, "kubeadmconfigtemplates"),
    (INFRASTRUCTURE, "openstackmachinetemplates"),
    (INFRASTRUCTURE, "openstackclusters"),
    (RBAC, "rolebindings"),
    (RBAC, "roles"),
    (BUILT_IN, "serviceaccounts"),
    (BUILT_IN, "configmaps"),
    (BUILT_IN, "secrets"),
];

/// A cluster's objects as last read.
pub(super) struct Controllers<'a> {
    management: &'a Management,
    uuid: &'a str,
    name: &'a str,
    namespace: String,
    pub(super) objects: Vec<Value>,
}

fn annotation(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"][PAUSE_ANNOTATION].as_str()
}

pub(super) fn is_master(machine: &Value) -> bool {
    machine["metadata"]["labels"].get("cluster.x-k8s.io/control-plane").is_some()
}

/// Returns the name of a Machine's server, and of its two objects of the OpenStack provider.
pub(super) fn server_name(machine: &Value) -> &str {
    machine["spec"]["infrastructureRef"]["name"].as_str().unwrap_or(name_of(machine))
}

pub(super) fn node_of(machine: &Value) -> Option<&str> {
    machine["status"]["nodeRef"]["name"].as_str()
}

/// Returns the names of the masters' Nodes.
pub(super) fn masters(objects: &[Value]) -> Vec<String> {
    of_kind(objects, "Machine")
        .filter(|machine| is_master(machine))
        .filter_map(node_of)
        .map(str::to_owned)
        .collect()
}

impl<'a> Controllers<'a> {
    /// Returns `None` if there is no such Cluster. Fails unless it is the only one with its name.
    pub(super) async fn read(
        management: &'a Management,
        uuid: &'a str,
        name: &'a str,
    ) -> Result<Option<Self>, Error> {
        let mut objects = Vec::new();
        management.read(name, &mut objects).await?;
        let namespace = match Vec::from_iter(of_kind(&objects, "Cluster"))[..] {
            [] => return Ok(None),
            [cluster] => namespace_of(cluster),
            _ => return Err(Error::Refused(format!("several clusters have the name {name}"))),
        };
        Ok(Some(Self { management, uuid, name, namespace, objects }))
    }

    fn cluster(&self) -> &Value {
        of_kind(&self.objects, "Cluster").next().unwrap_or(&Value::Null)
    }

    pub(super) fn machines(&self) -> impl Iterator<Item = &Value> {
        of_kind(&self.objects, "Machine")
    }

    pub(super) fn is_paused(&self) -> bool {
        self.cluster()["spec"]["paused"] == true
    }

    /// Whether a pause has begun here, and has not been undone.
    pub(super) fn is_ours(&self) -> bool {
        annotation(self.cluster()).is_some()
    }

    /// Whether the members may have changed the workers since the pause.
    pub(super) fn was_managed(&self) -> bool {
        annotation(self.cluster()) == Some(MANAGED)
    }

    fn collection(&self, (api, plural): (&str, &str)) -> String {
        format!("{api}/{}/{plural}", self.namespace)
    }

    async fn patch(&self, kind: (&str, &str), object: &Value, patch: Value) -> Result<(), Error> {
        self.management
            .change(
                Method::PATCH,
                &format!("{}/{}", self.collection(kind), encoded(name_of(object))),
                &Payload::Merge(patch),
            )
            .await
    }

    async fn resource_sets(&self) -> Result<Vec<Value>, Error> {
        let mut sets =
            self.management.list_optional(&self.collection((RESOURCE_SETS, "clusterresourcesets"))).await?;
        sets.retain(|set| {
            let selector = &set["spec"]["clusterSelector"]["matchLabels"];
            selector["cluster-uuid"] == self.uuid || selector[CLUSTER_LABEL] == self.name
        });
        Ok(sets)
    }

    async fn autoscalers(&self) -> Result<Vec<Value>, Error> {
        let mut deployments = self.management.list_optional(&self.collection((APPS, "deployments"))).await?;
        deployments.retain(|found| {
            name_of(found)
                .strip_prefix(self.name)
                .is_some_and(|rest| rest.starts_with('-') && rest.contains("autoscaler"))
        });
        Ok(deployments)
    }

    fn addons(&self) -> impl Iterator<Item = ((&'static str, &'static str), &Value)> {
        let of = |(kind, plural)| of_kind(&self.objects, kind).map(move |addon| ((ADDONS, plural), addon));
        [("HelmRelease", "helmreleases"), ("Manifests", "manifests")].into_iter().flat_map(of)
    }

    /// The Cluster comes first, so that its annotation shows a pause that was interrupted.
    pub(super) async fn pause(&self) -> Result<(), Error> {
        let marked = |value: &str, spec: Value| {
            json!({
                "metadata": {"annotations": {PAUSE_ANNOTATION: value}},
                "spec": spec,
            })
        };
        let value = annotation(self.cluster()).unwrap_or("paused");
        self.patch((CORE, "clusters"), self.cluster(), marked(value, json!({"paused": true}))).await?;
        for deployment in self.autoscalers().await?.iter().filter(|found| found["spec"]["replicas"] != 0) {
            self.patch(
                (APPS, "deployments"),
                deployment,
                marked(&deployment["spec"]["replicas"].to_string(), json!({"replicas": 0})),
            )
            .await?;
        }
        for (kind, addon) in self.addons().filter(|(_, addon)| addon["spec"]["paused"] != true) {
            self.patch(kind, addon, marked("paused", json!({"paused": true}))).await?;
        }
        for set in self
            .resource_sets()
            .await?
            .iter()
            .filter(|set| set["metadata"]["annotations"].get(PAUSED).is_none())
        {
            let patch = json!({"metadata": {"annotations": {PAUSE_ANNOTATION: "paused", PAUSED: "true"}}});
            self.patch((RESOURCE_SETS, "clusterresourcesets"), set, patch).await?;
        }
        Ok(())
    }

    /// Names a controller that has not confirmed its pause. Cluster API has a condition for that from version
    /// 1.9 on.
    pub(super) async fn running(&self) -> Result<Option<String>, Error> {
        let is_running = |object: &&Value| {
            let mut conditions = object["status"]["v1beta2"]["conditions"].as_array().into_iter().flatten();
            conditions.any(|condition| condition["type"] == "Paused" && condition["status"] != "True")
        };
        let mut addons = self
            .addons()
            .map(|(_, addon)| addon)
            .chain([self.cluster()])
            .filter(|object| object["spec"]["paused"] != true);
        let sets = self.resource_sets().await?;
        let autoscalers = self.autoscalers().await?;
        let mut sets = sets.iter().filter(|set| set["metadata"]["annotations"].get(PAUSED).is_none());
        let mut autoscalers = autoscalers
            .iter()
            .filter(|found| found["spec"]["replicas"] != 0 || found["status"]["replicas"].as_u64() > Some(0));
        let first =
            addons.next().or(sets.next()).or(autoscalers.next()).or(self.objects.iter().find(is_running));
        Ok(first.map(|object| {
            format!("the {} {} is not paused", object["kind"].as_str().unwrap_or("object"), name_of(object))
        }))
    }

    pub(super) async fn mark_managed(&self) -> Result<(), Error> {
        self.patch(
            (CORE, "clusters"),
            self.cluster(),
            json!({"metadata": {"annotations": {PAUSE_ANNOTATION: MANAGED}}}),
        )
        .await
    }

    /// Returns the MachineDeployment of one of Magnum's node groups; the masters have none.
    pub(super) fn deployment(&self, group: &str) -> Option<&Value> {
        let driver = if self.cluster()["spec"]["topology"].is_object() {
            Driver::ClusterApi
        } else {
            Driver::CapiHelm
        };
        of_kind(&self.objects, "MachineDeployment").find(|deployment| driver.deploys(deployment, group))
    }

    /// Gives the groups of workers these sizes. A size in the topology overrides that of its
    /// MachineDeployment.
    pub(super) async fn resize(&self, sizes: &BTreeMap<String, u32>) -> Result<(), Error> {
        for (deployment, size) in
            sizes.iter().filter_map(|(group, size)| Some((self.deployment(group)?, size)))
        {
            self.patch((CORE, "machinedeployments"), deployment, json!({"spec": {"replicas": size}})).await?;
        }
        let mut groups = self.cluster()["spec"]["topology"]["workers"]["machineDeployments"].clone();
        let Some(list) = groups.as_array_mut() else { return Ok(()) };
        for group in list.iter_mut().filter(|group| group["replicas"].is_number()) {
            if let Some(size) = group["name"].as_str().and_then(|name| sizes.get(name)) {
                group["replicas"] = json!(size);
            }
        }
        self.patch(
            (CORE, "clusters"),
            self.cluster(),
            json!({"spec": {"topology": {"workers": {"machineDeployments": groups}}}}),
        )
        .await
    }

    /// Also deletes its two objects of the OpenStack provider, which would otherwise create the server's port
    /// again, and then leak it.
    pub(super) async fn delete_machine(&self, machine: &Value) -> Result<(), Error> {
        let server = server_name(machine);
        for (kind, name) in [
            ((CORE, "machines"), name_of(machine)),
            ((INFRASTRUCTURE, "openstackmachines"), server),
            (SERVERS, server),
        ] {
            self.management
                .change(
                    Method::DELETE,
                    &format!("{}/{}", self.collection(kind), encoded(name)),
                    &Payload::Nothing,
                )
                .await?;
        }
        Ok(())
    }

    /// Returns the workers' Machines that have never had a Node and that the OpenStack provider has given up,
    /// each with its reason.
    pub(super) async fn failed_machines(&self) -> Result<Vec<(&Value, String)>, Error> {
        let mut failed = Vec::new();
        let is_pending = |machine: &&Value| {
            node_of(machine).is_none() && machine["metadata"]["deletionTimestamp"].is_null()
        };
        for machine in self.machines().filter(|machine| !is_master(machine)).filter(is_pending) {
            let server = self
                .management
                .get(&format!("{}/{}", self.collection(SERVERS), encoded(server_name(machine))))
                .await?;
            let Some(status) = server
                .map(|mut server| server["status"].take())
                .filter(|status| status["instanceState"] == "ERROR")
            else {
                continue;
            };
            let reason = status["conditions"]
                .as_array()
                .into_iter()
                .flatten()
                .find_map(|condition| condition["message"].as_str());
            failed.push((machine, format!("{:.300}", reason.unwrap_or("its server is in ERROR"))));
        }
        Ok(failed)
    }

    /// Returns the ID of the nodes' network.
    pub(super) fn network(&self) -> Option<&str> {
        of_kind(&self.objects, "OpenStackCluster").next()?["status"]["network"]["id"].as_str()
    }

    /// The Cluster comes last, so that its annotation shows that this was interrupted.
    pub(super) async fn resume(&self) -> Result<(), Error> {
        let unmarked =
            |spec: Value| json!({"metadata": {"annotations": {PAUSE_ANNOTATION: null}}, "spec": spec});
        for set in self.resource_sets().await?.iter().filter(|set| annotation(set).is_some()) {
            self.patch(
                (RESOURCE_SETS, "clusterresourcesets"),
                set,
                json!({"metadata": {"annotations": {PAUSE_ANNOTATION: null, PAUSED: null}}}),
            )
            .await?;
        }
        for (kind, addon) in self.addons().filter(|(_, addon)| annotation(addon).is_some()) {
            self.patch(kind, addon, unmarked(json!({"paused": false}))).await?;
        }
        for deployment in &self.autoscalers().await? {
            let Some(replicas) = annotation(deployment) else { continue };
            self.patch(
                (APPS, "deployments"),
                deployment,
                unmarked(json!({"replicas": replicas.parse::<u32>().unwrap_or(1)})),
            )
            .await?;
        }
        self.patch((CORE, "clusters"), self.cluster(), unmarked(json!({"paused": null}))).await
    }

    /// Deletes an object without letting its controller act. Cluster API would put back a finalizer that is
    /// removed before the deletion.
    async fn remove(&self, kind: (&str, &str), name: &str) -> Result<(), Error> {
        let path = format!("{}/{}", self.collection(kind), encoded(name));
        self.management.change(Method::DELETE, &path, &Payload::Nothing).await?;
        self.management
            .change(Method::PATCH, &path, &Payload::Merge(json!({"metadata": {"finalizers": null}})))
            .await?;
        match self.management.get(&path).await? {
            Some(_) => Err(Error::State(format!("{path} still exists after its deletion"))),
            None => Ok(()),
        }
    }

    /// Deletes the Secrets with which the controllers reach the cloud and the cluster.
    ///
    /// This must precede every other deletion. The janitor of magnum-capi-helm ignores the pause, and would
    /// answer the deletion of the OpenStackCluster by deleting the tenant's volumes and load balancers.
    /// Without credentials, no controller can do harm.
    pub(super) async fn revoke_access(&self) -> Result<(), Error> {
        let identities =
            self.objects.iter().filter_map(|object| object["spec"]["identityRef"]["name"].as_str());
        let of_cluster = ["ca", "kubeconfig", "etcd"].map(|suffix| format!("{}-{suffix}", self.name));
        for name in BTreeSet::from_iter(identities).into_iter().chain(of_cluster.iter().map(String::as_str)) {
            if !name.starts_with(&format!("{}-", self.name)) {
                return Err(Error::Refused(format!("other clusters may use the Secret {name}")));
            }
            self.remove((BUILT_IN, "secrets"), name).await?;
        }
        Ok(())
    }

    /// Deletes all of the cluster's objects. It calls [`Self::revoke_access`] again, because a restore may
    /// have brought a Secret back.
    pub(super) async fn remove_all(&self) -> Result<(), Error> {
        self.revoke_access().await?;
        let by_name = [
            CLUSTER_LABEL,
            ADDON_LABEL,
            "capi.stackhpc.com/cluster",
            "app.kubernetes.io/instance",
            "owner%3Dhelm,name",
        ];
        let by_uuid = ["magnum.openstack.org/cluster-uuid", "cluster-uuid"].map(|label| (label, self.uuid));
        let selectors = Vec::from_iter(by_name.map(|label| (label, self.name)).into_iter().chain(by_uuid));
        for set in self.resource_sets().await? {
            let resources = set["spec"]["resources"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|resource| resource["kind"] == "Secret");
            for name in resources
                .filter_map(|resource| resource["name"].as_str())
                .filter(|name| name.contains(self.uuid) || name.contains(self.name))
            {
                self.remove((BUILT_IN, "secrets"), name).await?;
            }
            self.remove((RESOURCE_SETS, "clusterresourcesets"), name_of(&set)).await?;
        }
        for kind in KINDS {
            let mut names = BTreeSet::new();
            for (label, value) in &selectors {
                let listed = self
                    .management
                    .list_optional(&format!(
                        "{}?labelSelector={label}%3D{}",
                        self.collection(kind),
                        encoded(value)
                    ))
                    .await?;
                names.extend(listed.iter().map(|object| name_of(object).to_owned()));
            }
            for name in names {
                self.remove(kind, &name).await?;
            }
        }
        self.remove((CORE, "clusters"), self.name).await
    }
}
