//! The list of all drivers. Each is a crate in this directory, and implements the traits of [`drivers_core`].

use std::sync::Arc;

use drivers_core::{Error, Registry, trust};
use model::driver::{Capabilities, Subject, TrustDemand};

/// Derives [`CATALOG`], [`Settings`] and [`registry`] from one entry per driver:
/// `settings field: settings type, config key for errors, capabilities, build function;`.
macro_rules! drivers {
    ($($field:ident: $settings:ty, $key:literal, $capabilities:expr, $build:path;)*) => {
        /// The capabilities of all drivers, enabled or not. For a template without a driver, an earlier one
        /// is preferred.
        pub const CATALOG: &[&dyn Capabilities] = &[$(&$capabilities),*];

        /// The configuration of all drivers.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Settings {
            $(
                #[doc = concat!("The settings under `", $key, "`; `None` disables the driver.")]
                pub $field: Option<$settings>,
            )*
            /// The settings for Keystone trusts; `None` disables trusts.
            pub trusts: Option<trust::Settings>,
        }

        /// Builds the drivers that `settings` enable, without connecting. An error names the invalid setting.
        pub fn registry(settings: &Settings) -> Result<Registry, Error> {
            let mut registry = Registry::new(CATALOG);
            $(
                let components = $build(settings.$field.clone()).map_err(invalid_setting($key))?;
                registry.add($capabilities.name(), components);
            )*
            let Some(trusts) = settings.trusts.clone() else { return Ok(registry) };
            let keystone = trust::Keystone::new(trusts).map_err(invalid_setting("keystone.cafile"))?;
            Ok(registry.with_trusts(Arc::new(keystone)))
        }
    };
}

drivers! {
    local: String, "drivers.docker.endpoint",
        drivers_local::LocalCapabilities, drivers_local::build;
    marathon: drivers_marathon::Settings, "drivers.marathon",
        drivers_marathon::MarathonCapabilities, drivers_marathon::build;
    openstack: drivers_openstack::Settings, "drivers.openstack",
        drivers_openstack::OpenStackCapabilities, drivers_openstack::build;
    heat: drivers_heat::Settings, "drivers.heat",
        drivers_heat::HeatCapabilities, drivers_heat::build;
    attach: drivers_attach::Settings, "drivers.attach",
        drivers_attach::AttachCapabilities, drivers_attach::build;
}

impl TrustDemand for Settings {
    /// Another member may have a driver that is off here, or a label may be invalid. Both count as a need.
    fn needs_trust(&self, driver: &str, subject: Subject<'_>) -> bool {
        let cluster = drivers_cloud::capabilities::desired(subject);
        let needs = match (&self.openstack, &self.heat) {
            (Some(settings), _) if driver == drivers_openstack::NAME => settings.needs_trust(&cluster),
            // This driver also reads the key pair with the trust.
            (_, Some(settings))
                if driver == drivers_heat::HeatCapabilities.name()
                    && settings.trust_nodes == trust::Recipients::AsNeeded
                    && subject.cluster.keypair.is_none() =>
            {
                settings.addons.needs_trust(&cluster)
            }
            _ => Ok(true),
        };
        needs.unwrap_or(true)
    }
}

/// Prefixes an error with the config key that caused it.
fn invalid_setting(key: &str) -> impl Fn(Error) -> Error {
    move |error| Error::Refused(format!("{key}: {error}"))
}
