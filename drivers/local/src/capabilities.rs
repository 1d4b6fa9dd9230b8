//! The requests that the local driver supports.

use model::{
    driver::{Capabilities, Setting, Subject},
    nodegroup::NodeGroup,
};

use super::{COES, KUBERNETES, MODE, NAME, machines};

/// The declaration of the driver `local`.
#[derive(Debug)]
pub struct LocalCapabilities;

/// Whether a cluster has node containers; a plain `swarm` cluster is only a network on the host's engine.
fn has_nodes(coe: &str) -> bool {
    [MODE, KUBERNETES].contains(&coe)
}

impl Capabilities for LocalCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &COES
    }

    fn is_default_for(&self, coe: &str) -> bool {
        coe != KUBERNETES
    }

    fn has_privileged_nodes(&self, coe: &str) -> bool {
        has_nodes(coe)
    }

    fn shares_host(&self, coe: &str) -> bool {
        !has_nodes(coe)
    }

    fn max_group_size(&self, coe: &str) -> Option<u32> {
        has_nodes(coe).then_some(machines::MAX_GROUP_SIZE)
    }

    fn honours(&self, subject: Subject<'_>, setting: Setting<'_>) -> bool {
        match setting {
            Setting::Field("volume_driver") => {
                subject.template.volume_driver.as_deref() == Some(model::container::volume::REXRAY)
            }
            _ => labels::honours(NAME, subject, setting),
        }
    }

    fn check_create(&self, subject: Subject<'_>, master_count: u32) -> Result<(), String> {
        match subject.template.coe.as_str() {
            KUBERNETES if subject.template.tls_disabled => {
                Err("Kubernetes requires TLS; use a template without tls_disabled".to_owned())
            }
            KUBERNETES if master_count > 1 => {
                Err("driver local supports one Kubernetes master; omit master_count".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn check_new_group(&self, subject: Subject<'_>, _group: &NodeGroup) -> Result<(), String> {
        if !has_nodes(&subject.template.coe) {
            return Ok(());
        }
        Err(format!(
            "driver local supports only the two default node groups for the COE {}",
            subject.template.coe
        ))
    }

    fn check_ca_rotation(&self) -> Result<(), String> {
        Ok(())
    }

    fn check_kubeconfig(&self) -> Result<(), String> {
        Ok(())
    }
}
