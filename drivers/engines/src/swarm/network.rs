//! The overlay network on which a swarm's containers reach each other by name.
//!
//! A name resolves to the addresses of the running replicas. A virtual address would need IPVS.

use bollard::models::{EndpointSpecModeEnum as Mode, NetworkAttachmentConfig, ServiceSpec};
use drivers_core::{Error, Mark};
use model::network::Cidr;

use super::services::manager_error;
use crate::docker::{CallError, Client, name, networks};

/// Creates the network unless it exists, and returns its name, which a swarm keeps unique.
pub(super) async fn create(manager: &Client, mark: &Mark, range: Cidr) -> Result<String, Error> {
    match manager.docker()?.create_network(networks::overlay(mark, range)).await.map_err(CallError::from) {
        Ok(_) | Err(CallError::Response(409, _)) => Ok(name::network(mark.cluster)),
        Err(failure) => Err(manager_error(failure)),
    }
}

pub(super) fn attach(service: &mut ServiceSpec, target: Option<String>, aliases: Option<Vec<String>>) {
    service.task_template.get_or_insert_default().networks =
        Some(vec![NetworkAttachmentConfig { target, aliases, driver_opts: None }]);
    service.endpoint_spec.get_or_insert_default().mode = Some(Mode::DNSRR);
}
