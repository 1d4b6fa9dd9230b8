//! The IDs of the cloud resources that a cluster names.
//!
//! A name can be reused or become ambiguous, so the API resolves it once, when a request introduces it.
//! Clients keep seeing the names that they sent, and drivers see only the IDs. A name without an ID is passed
//! on: the cluster is older than cluster version 12, or the lookup was off.

use prost::Message;

use crate::{cluster::ClusterSpec, nodegroup::NodeGroup, template::TemplateSpec};

/// The IDs behind the references of a cluster and its template.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ResolvedIds {
    /// The template's image. An upgrade changes it.
    #[prost(string, optional, tag = "1")]
    pub image: Option<String>,
    /// The flavor of the default workers.
    #[prost(string, optional, tag = "2")]
    pub flavor: Option<String>,
    /// The flavor of the masters.
    #[prost(string, optional, tag = "3")]
    pub master_flavor: Option<String>,
    /// The network of floating IPs.
    #[prost(string, optional, tag = "4")]
    pub external_network: Option<String>,
    /// The user's network.
    #[prost(string, optional, tag = "5")]
    pub fixed_network: Option<String>,
    /// The user's subnet.
    #[prost(string, optional, tag = "6")]
    pub fixed_subnet: Option<String>,
}

impl ResolvedIds {
    /// Replaces the names in a cluster's spec and template.
    pub fn substitute(&self, spec: &mut ClusterSpec, template: &mut TemplateSpec) {
        if let Some(image) = &self.image {
            template.image_id.clone_from(image);
        }
        replace(&mut template.external_network_id, self.external_network.as_ref());
        replace(&mut spec.flavor_id, self.flavor.as_ref());
        replace(&mut spec.master_flavor_id, self.master_flavor.as_ref());
        replace(&mut spec.fixed_network, self.fixed_network.as_ref());
        replace(&mut spec.fixed_subnet, self.fixed_subnet.as_ref());
    }
}

/// Returns a group with IDs instead of the names of its image and flavor.
pub fn group(mut group: NodeGroup) -> NodeGroup {
    replace(&mut group.image_id, group.resolved_image.as_ref());
    replace(&mut group.flavor_id, group.resolved_flavor.as_ref());
    group
}

fn replace(name: &mut Option<String>, id: Option<&String>) {
    if let Some(id) = id {
        *name = Some(id.clone());
    }
}
