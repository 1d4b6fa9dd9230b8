//! The list of all drivers.
//!
//! To add a driver, give its module a [`Capabilities`] type and a `build` function, and add one line to `drivers!` in this file.
//!
//! Driver and COE names are strings, not an enum of the model. A member announces its drivers and is assigned only clusters that it can
//! serve, so a rolling upgrade can introduce a driver.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use model::driver::Capabilities;

use crate::{
    attach,
    components::Components,
    desired::DesiredCluster,
    engine::{Connector, Engine},
    engine_id,
    error::Error,
    heat, local, mesos, native,
    observed::Provisioned,
    provision::Provisioner,
    trust::{self, Trusts},
    tunnel::Dialer,
};

/// Derives [`CATALOG`], [`Settings`] and the registration from one line per driver:
/// `settings field: settings type, config key for errors, capabilities, build function;`.
macro_rules! drivers {
    ($($field:ident: $settings:ty, $key:literal, $capabilities:expr, $build:path;)*) => {
        /// The capabilities of all drivers, enabled or not. For a template without a driver, an earlier one is preferred.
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

        fn build_drivers(settings: &Settings) -> Result<Vec<(&'static str, Components)>, Error> {
            Ok(vec![$(($capabilities.name(), $build(settings.$field.clone()).map_err(|error| invalid_setting($key, &error))?)),*])
        }
    };
}

drivers! {
    local: String, "drivers.docker.endpoint", local::LocalCapabilities, local::build;
    marathon: mesos::Settings, "drivers.marathon", mesos::MarathonCapabilities, mesos::build;
    openstack: native::Settings, "drivers.openstack", native::NativeCapabilities, native::build;
    heat: heat::Settings, "drivers.heat", heat::HeatCapabilities, heat::build;
    attach: attach::Settings, "drivers.attach", attach::AttachCapabilities, attach::build;
}

/// Provisioners by driver name, connectors by COE, and the trust service.
#[derive(Clone, Default)]
pub struct Registry {
    provisioners: BTreeMap<String, Arc<dyn Provisioner>>,
    connectors: BTreeMap<String, Arc<dyn Connector>>,
    trusts: Option<Arc<dyn Trusts>>,
    dialer: Option<Arc<dyn Dialer>>,
    /// The last result of [`Self::query_engine_id`] for each driver; shared between clones.
    engine_ids: Arc<Mutex<BTreeMap<String, Option<String>>>>,
}

impl Registry {
    /// Creates an empty registry, which tests and simulations fill with [`Self::with_provisioner`] and [`Self::with_connector`].
    pub fn new() -> Self {
        Self::default()
    }

    /// Builds the drivers that `settings` enable, without connecting. An error names the invalid setting.
    pub fn standard(settings: &Settings) -> Result<Self, Error> {
        let mut registry = Self::new();
        for (name, Components { provisioner, connectors }) in build_drivers(settings)? {
            registry.provisioners.extend(provisioner.map(|provisioner| (name.to_owned(), provisioner)));
            registry.connectors.extend(connectors.into_iter().map(|(coe, connector)| (coe.to_owned(), connector)));
        }
        if let Some(settings) = &settings.trusts {
            let trusts = trust::Keystone::new(settings.clone()).map_err(|error| invalid_setting("keystone.cafile", &error))?;
            registry = registry.with_trusts(Arc::new(trusts));
        }
        Ok(registry)
    }

    /// Adds a provisioner, replacing any of the same name.
    #[must_use]
    pub fn with_provisioner(mut self, name: &str, provisioner: Arc<dyn Provisioner>) -> Self {
        self.provisioners.insert(name.to_owned(), provisioner);
        self
    }

    /// Adds a connector, replacing any for the same COE.
    #[must_use]
    pub fn with_connector(mut self, coe: &str, connector: Arc<dyn Connector>) -> Self {
        self.connectors.insert(coe.to_owned(), connector);
        self
    }

    /// Sets the trust service.
    #[must_use]
    pub fn with_trusts(mut self, trusts: Arc<dyn Trusts>) -> Self {
        self.trusts = Some(trusts);
        self
    }

    /// Makes `dialer` the way to the APIs of all clusters that have their own CA, for simulations.
    #[must_use]
    pub fn with_dialer(mut self, dialer: Arc<dyn Dialer>) -> Self {
        self.dialer = Some(dialer);
        self
    }

    /// Returns the dialer of [`Self::with_dialer`].
    pub fn dialer(&self) -> Option<Arc<dyn Dialer>> {
        self.dialer.clone()
    }

    /// Returns the trust service. Fails if this member has none configured.
    pub fn trusts(&self) -> Result<Arc<dyn Trusts>, Error> {
        let none = "this member cannot create or revoke Keystone trusts; set keystone.trustee_domain_name as on the other members";
        self.trusts.clone().ok_or_else(|| Error::Broken(none.to_owned()))
    }

    /// The drivers that a member announces: the names of its provisioners, and `NAME@ENGINE` for each whose engine ID is known.
    pub fn names(&self) -> Vec<String> {
        let ids = self.engine_ids();
        let engines = ids.iter().filter(|(_, id)| id.is_some()).map(|(driver, id)| engine_id::join(driver, id.as_deref()));
        self.provisioners.keys().cloned().chain(engines).collect()
    }

    /// The ID of the Docker Engine behind a driver, if it has one. Queries the engine only if it has never responded before.
    pub async fn engine_id(&self, driver: &str) -> Result<Option<String>, Error> {
        let cached = self.engine_ids().get(driver).cloned();
        match cached {
            Some(id) => Ok(id),
            None => self.query_engine_id(driver).await,
        }
    }

    /// Queries and caches the ID of the Docker Engine behind a driver. A failed query keeps the cached ID.
    pub async fn query_engine_id(&self, driver: &str) -> Result<Option<String>, Error> {
        let Some(provisioner) = self.provisioners.get(driver) else { return Ok(None) };
        let mut id = provisioner.engine_id().await?;
        let known = self.engine_ids().get(driver) == Some(&id);
        // Podman's Docker API returns a random ID for each request, which identifies nothing.
        if !known && id != provisioner.engine_id().await? {
            id = None;
        }
        self.engine_ids().insert(driver.to_owned(), id.clone());
        Ok(id)
    }

    /// Queries the engine IDs of all drivers, so that [`Self::names`] is current.
    pub async fn refresh_engine_ids(&self) {
        for driver in self.provisioners.keys() {
            if let Err(error) = self.query_engine_id(driver).await {
                tracing::debug!(driver, %error, "cannot query the engine ID");
            }
        }
    }

    fn engine_ids(&self) -> MutexGuard<'_, BTreeMap<String, Option<String>>> {
        self.engine_ids.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All provisioners with their names.
    pub fn provisioners(&self) -> impl Iterator<Item = (&str, &Arc<dyn Provisioner>)> {
        self.provisioners.iter().map(|(name, provisioner)| (name.as_str(), provisioner))
    }

    /// Returns whether this member has both the driver, with support for `coe`, and a connector for `coe`.
    pub fn serves(&self, driver: &str, coe: &str) -> bool {
        self.provisioners.get(driver).is_some_and(|provisioner| provisioner.coes().contains(&coe)) && self.connectors.contains_key(coe)
    }

    /// Returns the names of the provisioners that use the cluster's CAs for all their COEs.
    pub fn securing(&self) -> impl Iterator<Item = &str> {
        self.provisioners().filter(|(_, provisioner)| provisioner.coes().iter().all(|coe| provisioner.secures(coe))).map(|(name, _)| name)
    }

    /// Returns whether this cluster's endpoint trusts the cluster's CAs.
    pub fn secures(&self, cluster: &DesiredCluster) -> bool {
        !cluster.template.tls_disabled
            && self.provisioners.get(&cluster.driver).is_some_and(|provisioner| provisioner.secures(&cluster.coe))
    }

    /// Returns the cluster's provisioner.
    pub fn provisioner(&self, cluster: &DesiredCluster) -> Result<Arc<dyn Provisioner>, Error> {
        let found = self.provisioners.get(&cluster.driver);
        let found = found.ok_or_else(|| Error::Refused(format!("the driver {:?} is not enabled on this member", cluster.driver)))?;
        if !found.coes().contains(&cluster.coe.as_str()) {
            return Err(Error::Refused(format!("the driver {:?} does not support the COE {:?}", cluster.driver, cluster.coe)));
        }
        Ok(Arc::clone(found))
    }

    /// Validates the cluster's addresses and returns an engine for its endpoint.
    pub fn connect(&self, cluster: &DesiredCluster, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let found = self.connectors.get(&cluster.coe);
        let found = found.ok_or_else(|| Error::Refused(format!("this member does not support the COE {:?}", cluster.coe)))?;
        if let Some(provisioner) = self.provisioners.get(&cluster.driver) {
            provisioner.check_addresses(provisioned)?;
        }
        found.connect(cluster, provisioned)
    }
}

/// Prefixes an error with the config key that caused it.
fn invalid_setting(key: &str, error: &Error) -> Error {
    Error::Refused(format!("{key}: {error}"))
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("provisioners", &self.names()).field("coes", &self.connectors.keys()).finish()
    }
}
