//! A cluster's objects in the management cluster, by their kinds.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    Invalid,
    cluster_api::{
        CONTROL_PLANE, Cluster, ControlPlaneSpec, DEPLOYMENT, GroupObject, KubeadmSpec, Machine,
        MachineDeploymentSpec, MachineGroup, MachineHealthCheck, OpenStackCluster, OpenStackMachine,
        Reference, Role, ServerSpec, Template,
    },
    kubernetes::{Object, Secret, parse},
    versions,
};

/// Each object is in `all`, and also in the list of its kind if there is one.
#[derive(Default)]
pub struct Objects {
    pub all: Vec<Object>,
    pub clusters: Vec<Cluster>,
    pub openstack_clusters: Vec<OpenStackCluster>,
    pub control_planes: Vec<MachineGroup>,
    pub deployments: Vec<MachineGroup>,
    pub machines: Vec<Machine>,
    pub servers: Vec<OpenStackMachine>,
    pub health_checks: Vec<MachineHealthCheck>,
    pub server_templates: Vec<Template<ServerSpec>>,
    pub kubeadm_templates: Vec<Template<KubeadmSpec>>,
    pub secrets: Vec<Secret>,
}

/// Returns the object of a kind of which there must be exactly one.
pub fn only<T>(objects: &[T]) -> Option<&T> {
    match objects {
        [object] => Some(object),
        _ => None,
    }
}

impl Objects {
    /// Parses an object, and adds it.
    ///
    /// # Errors
    /// Names the first field that is missing or of another type. The object is then left out.
    pub fn add(&mut self, original: Value) -> Result<(), Invalid> {
        let mut whole = versions::as_v1beta1(&original);
        let object: Object = parse("object", &whole)?;
        let kind = object.kind.as_str();
        match kind {
            "Cluster" => self.clusters.push(parse(kind, &whole)?),
            "OpenStackCluster" => self.openstack_clusters.push(parse(kind, &whole)?),
            CONTROL_PLANE => {
                let group: GroupObject<ControlPlaneSpec> = parse(kind, &whole)?;
                self.control_planes.push(group.into());
            }
            DEPLOYMENT => {
                let group: GroupObject<MachineDeploymentSpec> = parse(kind, &whole)?;
                self.deployments.push(group.into());
            }
            "Machine" => self.machines.push(parse(kind, &whole)?),
            "OpenStackMachine" => self.servers.push(parse(kind, &whole)?),
            "MachineHealthCheck" => self.health_checks.push(parse(kind, &whole)?),
            "OpenStackMachineTemplate" => self.server_templates.push(parse(kind, &whole)?),
            "KubeadmConfigTemplate" => self.kubeadm_templates.push(parse(kind, &whole)?),
            "Secret" => self.secrets.push(parse(kind, &whole)?),
            _ => {}
        }
        let settings = whole.get_mut("spec").map(Value::take).unwrap_or_default();
        self.all.push(Object { whole: original, settings, ..object });
        Ok(())
    }

    /// Adds several objects.
    ///
    /// # Errors
    /// Stops at the first that cannot be parsed.
    pub fn add_all(&mut self, objects: impl IntoIterator<Item = Value>) -> Result<(), Invalid> {
        for object in objects {
            self.add(object)?;
        }
        Ok(())
    }

    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Object> {
        self.all.iter().filter(move |object| object.kind.is(kind))
    }

    pub fn secret(&self, name: &str) -> Option<&Secret> {
        self.secrets.iter().find(|secret| secret.metadata.name == name)
    }

    /// The control plane, and then the MachineDeployments.
    pub fn groups(&self) -> impl Iterator<Item = &MachineGroup> {
        self.control_planes.iter().chain(&self.deployments)
    }

    pub fn machines_of<'a>(&'a self, group: &'a MachineGroup) -> impl Iterator<Item = &'a Machine> {
        self.machines.iter().filter(move |machine| group.owns(machine))
    }

    /// The names of the masters' Nodes.
    pub fn master_nodes(&self) -> Vec<&str> {
        self.machines.iter().filter(|machine| machine.is_master()).filter_map(Machine::node).collect()
    }

    /// The IDs of the server groups that new servers join.
    pub fn server_groups(&self) -> BTreeSet<&str> {
        self.server_templates.iter().filter_map(|template| template.content().server_group.id.get()).collect()
    }

    /// kubeadm's settings for the nodes of a group.
    pub fn kubeadm_of<'a>(&'a self, group: &'a MachineGroup) -> Option<&'a KubeadmSpec> {
        match &group.role {
            Role::Masters { kubeadm, .. } => Some(kubeadm),
            Role::Workers { kubeadm_template, .. } => {
                content(&self.kubeadm_templates, "KubeadmConfigTemplate", kubeadm_template.as_ref()?)
            }
        }
    }

    /// The settings for the servers of a group.
    pub(crate) fn server_of(&self, group: &MachineGroup) -> Option<&ServerSpec> {
        content(&self.server_templates, "OpenStackMachineTemplate", &group.server_template)
    }

    /// The settings with which a Machine's server was created.
    pub(crate) fn server_of_machine(&self, machine: &Machine) -> Option<&ServerSpec> {
        let server = self.servers.iter().find(|server| server.metadata.name == machine.server_name())?;
        Some(&server.spec)
    }

    /// Whether the object that a reference names exists.
    pub(crate) fn has(&self, reference: &Reference) -> bool {
        self.all.iter().any(|object| reference.names(object.kind.as_str(), &object.metadata))
    }
}

fn content<'a, T: Default>(templates: &'a [Template<T>], kind: &str, reference: &Reference) -> Option<&'a T> {
    templates.iter().find(|template| reference.names(kind, &template.metadata)).map(Template::content)
}
