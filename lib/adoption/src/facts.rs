//! The evidence in parsed form. The checks and the description read nothing else.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use crate::{
    Evidence, Resource,
    foreign::{
        Invalid, Objects, Text, kubernetes,
        kubernetes::{Node, StaticPod},
        openstack::{
            Balancer, FloatingIp, Identified, Listener, MagnumCluster, MagnumGroup, Port, Server,
            ServerGroup, Stack,
        },
        parse,
    },
};

#[derive(Default)]
pub(crate) struct Facts {
    pub(crate) cluster: MagnumCluster,
    pub(crate) groups: Vec<MagnumGroup>,
    /// Of the cluster and its node groups.
    pub(crate) label_names: BTreeSet<String>,
    pub(crate) objects: Objects,
    /// The kinds of add-ons that can be paused.
    pub(crate) pausable_kinds: Vec<String>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) static_pods: Vec<StaticPod>,
    /// kubeadm's `ClusterConfiguration`.
    pub(crate) configuration: Value,
    pub(crate) stacks: Vec<Stack>,
    pub(crate) servers: Vec<Server>,
    pub(crate) ports: Vec<Port>,
    pub(crate) balancers: Vec<Balancer>,
    /// That of the API.
    pub(crate) listener: Option<Listener>,
    pub(crate) floating_ips: Vec<FloatingIp>,
    pub(crate) server_groups: Vec<ServerGroup>,
    /// The kind and the ID of each of the cloud's resources.
    resources: Vec<(Resource, String)>,
    /// The objects that are left out, because they cannot be parsed.
    pub(crate) invalid: Vec<Invalid>,
}

/// A CustomResourceDefinition as [`Evidence::add_object`] records it.
#[derive(Deserialize)]
struct Definition {
    spec: DefinitionSpec,
}

#[derive(Deserialize)]
struct DefinitionSpec {
    kind: String,
    can_pause: bool,
}

impl Facts {
    pub(crate) fn of(evidence: &Evidence) -> Self {
        let mut facts = Self {
            nodes: evidence.nodes.clone(),
            static_pods: evidence.static_pods.clone(),
            configuration: evidence.configuration.clone(),
            label_names: evidence.label_names.clone(),
            ..Self::default()
        };
        match MagnumCluster::parse(&evidence.cluster) {
            Ok(cluster) => facts.cluster = cluster,
            Err(invalid) => {
                // The report must still name the cluster.
                facts.cluster.uuid = Text(evidence.cluster["uuid"].as_str().unwrap_or_default().to_owned());
                facts.invalid.push(invalid);
            }
        }
        for group in &evidence.groups {
            match MagnumGroup::parse(group) {
                Ok(group) => facts.groups.push(group),
                Err(invalid) => facts.invalid.push(invalid),
            }
        }
        for object in &evidence.objects {
            if let Err(invalid) = facts.add_object(object) {
                facts.invalid.push(invalid);
            }
        }
        for (kind, resources) in &evidence.resources {
            for resource in resources {
                if let Err(invalid) = facts.add_resource(*kind, resource) {
                    facts.invalid.push(invalid);
                }
            }
        }
        facts
    }

    fn add_object(&mut self, object: &Value) -> Result<(), Invalid> {
        if object["kind"] == "CustomResourceDefinition" {
            let Definition { spec } = kubernetes::parse("object", object)?;
            if spec.can_pause {
                self.pausable_kinds.push(spec.kind);
            }
        }
        self.objects.add(object.clone())
    }

    fn add_resource(&mut self, kind: Resource, resource: &Value) -> Result<(), Invalid> {
        let Identified { id } = parse(&format!("a {}", kind.word()), resource)?;
        let title = format!("the {} {id}", kind.word());
        match kind {
            Resource::Stack => self.stacks.push(parse(&title, resource)?),
            Resource::Server => self.servers.push(parse(&title, resource)?),
            Resource::Port => self.ports.push(parse(&title, resource)?),
            Resource::Balancer => self.balancers.push(parse(&title, resource)?),
            Resource::Listener => self.listener = Some(parse(&title, resource)?),
            Resource::FloatingIp => self.floating_ips.push(parse(&title, resource)?),
            Resource::ServerGroup => self.server_groups.push(parse(&title, resource)?),
            Resource::Network | Resource::Subnet | Resource::Router | Resource::SecurityGroup => {}
        }
        self.resources.push((kind, id));
        Ok(())
    }

    pub(crate) fn exists(&self, kind: Resource, id: &str) -> bool {
        self.resources.iter().any(|(found_kind, found_id)| *found_kind == kind && found_id == id)
    }

    pub(crate) fn server(&self, id: &str) -> Option<&Server> {
        self.servers.iter().find(|server| server.id == id)
    }

    pub(crate) fn ports_of(&self, server: &str) -> Vec<&Port> {
        self.ports.iter().filter(|port| port.device_id.as_deref() == Some(server)).collect()
    }
}
