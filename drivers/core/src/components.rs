//! The parts that a driver contributes to the registry.

use std::sync::Arc;

use crate::{engine::Connector, provision::Provisioner};

/// The result of a driver's `build` function.
pub struct Components {
    /// The provisioner, if the driver is enabled.
    pub provisioner: Option<Arc<dyn Provisioner>>,
    /// Connectors by COE. They are registered even if the driver is disabled, because other drivers' clusters
    /// use them too.
    pub(crate) connectors: Vec<(&'static str, Arc<dyn Connector>)>,
}

impl Components {
    /// Starts without connectors.
    pub fn new(provisioner: Option<impl Provisioner + 'static>) -> Self {
        Self {
            provisioner: provisioner.map(|provisioner| -> Arc<dyn Provisioner> { Arc::new(provisioner) }),
            connectors: Vec::new(),
        }
    }

    /// Adds the connector for a COE.
    pub fn with_connector(mut self, coe: &'static str, connector: impl Connector + 'static) -> Self {
        self.connectors.push((coe, Arc::new(connector)));
        self
    }
}
