//! Finds a cluster's provisioner and engine.
//!
//! Driver and COE names are strings, not an enum of the model. A member announces its drivers and is assigned
//! only clusters that it can serve, so a rolling upgrade can introduce a driver.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use model::driver::Capabilities;

use crate::{
    components::Components,
    desired::DesiredCluster,
    engine::{Connector, Engine},
    engine_id,
    error::Error,
    observed::Provisioned,
    provision::Provisioner,
    trust::Trusts,
    tunnel::Dialer,
};

/// Provisioners by driver name, connectors by COE, and the trust service.
#[derive(Clone, Default)]
pub struct Registry {
    catalog: &'static [&'static dyn Capabilities],
    provisioners: BTreeMap<String, Arc<dyn Provisioner>>,
    connectors: BTreeMap<String, Arc<dyn Connector>>,
    trusts: Option<Arc<dyn Trusts>>,
    dialer: Option<Arc<dyn Dialer>>,
    /// The last result of [`Self::query_engine_id`] for each driver; shared between clones.
    engine_ids: Arc<Mutex<BTreeMap<String, Option<String>>>>,
}

impl Registry {
    /// Creates a registry that knows these drivers, and has none enabled.
    pub fn new(catalog: &'static [&'static dyn Capabilities]) -> Self {
        Self { catalog, ..Self::default() }
    }

    /// Returns the declaration of a driver, enabled or not.
    pub fn capabilities(&self, driver: &str) -> Option<&'static dyn Capabilities> {
        self.catalog.iter().copied().find(|declared| declared.name() == driver)
    }

    /// Adds the parts of a driver.
    pub fn add(&mut self, name: &str, Components { provisioner, connectors }: Components) {
        if let Some(provisioner) = provisioner {
            self.provisioners.insert(name.to_owned(), provisioner);
        }
        for (coe, connector) in connectors {
            self.connectors.insert(coe.to_owned(), connector);
        }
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
        let none = "this member cannot create or revoke Keystone trusts; set keystone.trustee_domain_name \
                    as on the other members";
        self.trusts.clone().ok_or_else(|| Error::Broken(none.to_owned()))
    }

    /// The drivers that a member announces: the names of its provisioners, `NAME@ENGINE` for each whose
    /// engine ID is known, and `NAME@SERVER` for each existing server.
    pub fn names(&self) -> Vec<String> {
        let ids = self.engine_ids();
        let engines = ids
            .iter()
            .filter(|(_, id)| id.is_some())
            .map(|(driver, id)| engine_id::join(driver, id.as_deref()));
        let servers = self.provisioners().flat_map(|(driver, provisioner)| {
            provisioner.servers().into_iter().map(|server| engine_id::join(driver, Some(server)))
        });
        self.provisioners.keys().cloned().chain(engines).chain(servers).collect()
    }

    /// The ID of the Docker Engine behind a driver, if it has one. Queries the engine only if it has never
    /// responded before.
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
        self.provisioners.get(driver).is_some_and(|provisioner| provisioner.coes().contains(&coe))
            && self.connectors.contains_key(coe)
    }

    /// Returns whether this cluster's endpoint trusts the cluster's CAs.
    pub fn secures(&self, cluster: &DesiredCluster) -> bool {
        !cluster.template.tls_disabled
            && self
                .provisioners
                .get(&cluster.driver)
                .is_some_and(|provisioner| provisioner.secures(&cluster.coe))
    }

    /// Returns the cluster's provisioner.
    pub fn provisioner(&self, cluster: &DesiredCluster) -> Result<Arc<dyn Provisioner>, Error> {
        let found = self.provisioners.get(&cluster.driver);
        let found = found.ok_or_else(|| {
            Error::Refused(format!("the driver {:?} is not enabled on this member", cluster.driver))
        })?;
        if !found.coes().contains(&cluster.coe.as_str()) {
            return Err(Error::Refused(format!(
                "the driver {:?} does not support the COE {:?}",
                cluster.driver, cluster.coe
            )));
        }
        Ok(Arc::clone(found))
    }

    /// Validates the cluster's addresses and returns an engine for its endpoint.
    pub fn connect(
        &self,
        cluster: &DesiredCluster,
        provisioned: &Provisioned,
    ) -> Result<Arc<dyn Engine>, Error> {
        let found = self.connectors.get(&cluster.coe);
        let found = found.ok_or_else(|| {
            Error::Refused(format!("this member does not support the COE {:?}", cluster.coe))
        })?;
        if let Some(provisioner) = self.provisioners.get(&cluster.driver) {
            provisioner.check_addresses(provisioned)?;
        }
        found.connect(cluster, provisioned)
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry")
            .field("provisioners", &self.names())
            .field("coes", &self.connectors.keys())
            .finish()
    }
}
