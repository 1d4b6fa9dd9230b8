//! The parts that a driver contributes to the registry.

use std::sync::Arc;

use crate::{engine::Connector, provision::Provisioner};

/// The result of a driver's `build` function.
pub(crate) struct Components {
    /// The provisioner, if the driver is enabled.
    pub(crate) provisioner: Option<Arc<dyn Provisioner>>,
    /// Connectors by COE. They are registered even if the driver is disabled, because other drivers' clusters use them too.
    pub(crate) connectors: Vec<(&'static str, Arc<dyn Connector>)>,
}

impl Components {
    pub(crate) fn new(provisioner: Option<impl Provisioner + 'static>) -> Self {
        Self { provisioner: provisioner.map(|provisioner| -> Arc<dyn Provisioner> { Arc::new(provisioner) }), connectors: Vec::new() }
    }

    pub(crate) fn with_connector(mut self, coe: &'static str, connector: impl Connector + 'static) -> Self {
        self.connectors.push((coe, Arc::new(connector)));
        self
    }
}
