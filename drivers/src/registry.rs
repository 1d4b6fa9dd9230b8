//! The one list of what this program can drive.
//!
//! Driver and coe names are words, not an enum of the model: a member announces those it has, and a cluster is given only to a member
//! that can serve it, so a rolling upgrade may bring a driver that the older members lack.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use model::driver::Capabilities;

use crate::{
    attach::{self, Attach},
    docker::{Client, DockerConnector},
    engine::{Connector, Engine},
    engine_id,
    error::Error,
    heat::{self, Heat},
    kubernetes::KubernetesConnector,
    local::{self, Local},
    mesos::{self, Marathon, MesosConnector},
    provision::Provisioner,
    seen::Provisioned,
    spec::ClusterSpec,
    swarm::SwarmConnector,
    trust::{self, Trusts},
};

/// The declarations of all drivers, enabled or not. For a template without a driver, an earlier one is preferred.
pub const CATALOG: &[&dyn Capabilities] =
    &[&local::LocalCapabilities, &mesos::MarathonCapabilities, &heat::HeatCapabilities, &attach::AttachCapabilities];

/// What the drivers are told at start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Address of the Docker Engine for the provisioner `local`, such as `unix:///var/run/docker.sock`; none turns it off.
    pub local: Option<String>,
    /// The cloud for the provisioner `heat`; none turns it off.
    pub heat: Option<heat::Settings>,
    /// The servers for the provisioner `attach`; none turns it off.
    pub attach: Option<attach::Settings>,
    /// The Marathons for the provisioner `marathon`; none turns it off.
    pub marathon: Option<mesos::Settings>,
    /// Where clusters are lent trusts; none turns it off.
    pub trusts: Option<trust::Settings>,
}

/// Provisioners by driver name, engines by coe, and who lends trusts.
#[derive(Clone, Default)]
pub struct Registry {
    provisioners: BTreeMap<String, Arc<dyn Provisioner>>,
    connectors: BTreeMap<String, Arc<dyn Connector>>,
    trusts: Option<Arc<dyn Trusts>>,
    /// The last result of [`Self::query_engine_id`] for each driver; shared between clones.
    engine_ids: Arc<Mutex<BTreeMap<String, Option<String>>>>,
}

impl Registry {
    /// An empty list, to be filled with [`Self::with_provisioner`] and [`Self::with_connector`]: what tests and simulations do.
    pub fn new() -> Self {
        Self::default()
    }

    /// All drivers of this program, as far as `settings` turn them on. Errors are about the settings and name them; nothing is opened.
    pub fn standard(settings: &Settings) -> Result<Self, Error> {
        let mut registry = Self::new();
        let mut own = None;
        if let Some(address) = &settings.local {
            let client = Arc::new(Client::new(address).map_err(|error| about("drivers.docker.endpoint", &error))?);
            own = Some(Arc::clone(&client));
            registry = registry.with_provisioner(local::NAME, Arc::new(Local::new(client)));
        }
        if let Some(settings) = &settings.heat {
            registry = registry
                .with_provisioner(heat::NAME, Arc::new(Heat::new(settings.clone()).map_err(|error| about("drivers.heat", &error))?));
        }
        if let Some(settings) = &settings.trusts {
            let trusts = trust::Keystone::new(settings.clone()).map_err(|error| about("keystone.cafile", &error))?;
            registry = registry.with_trusts(Arc::new(trusts));
        }
        let mut kubernetes = KubernetesConnector::default();
        if let Some(settings) = &settings.attach {
            let attach = Attach::new(settings.clone()).map_err(|error| about("drivers.attach", &error))?;
            kubernetes = KubernetesConnector::new(&attach);
            registry = registry.with_provisioner(attach::NAME, Arc::new(attach));
        }
        let marathon = settings.marathon.clone().map(Marathon::new).transpose().map_err(|error| about("drivers.marathon", &error))?;
        registry = registry.with_connector("mesos", Arc::new(MesosConnector::new(marathon.as_ref())));
        if let Some(marathon) = marathon {
            registry = registry.with_provisioner(mesos::NAME, Arc::new(marathon));
        }
        let registry = registry.with_connector("kubernetes", Arc::new(kubernetes));
        let registry = registry.with_connector("swarm-mode", Arc::new(SwarmConnector::new(own.clone())));
        Ok(registry.with_connector("swarm", Arc::new(DockerConnector::new(own))))
    }

    /// With one more provisioner; a second of the same name replaces the first.
    #[must_use]
    pub fn with_provisioner(mut self, name: &str, provisioner: Arc<dyn Provisioner>) -> Self {
        self.provisioners.insert(name.to_owned(), provisioner);
        self
    }

    /// With one more engine; a second of the same coe replaces the first.
    #[must_use]
    pub fn with_connector(mut self, coe: &str, connector: Arc<dyn Connector>) -> Self {
        self.connectors.insert(coe.to_owned(), connector);
        self
    }

    /// With somebody who lends trusts.
    #[must_use]
    pub fn with_trusts(mut self, trusts: Arc<dyn Trusts>) -> Self {
        self.trusts = Some(trusts);
        self
    }

    /// Who lends trusts, and takes them back.
    pub fn trusts(&self) -> Result<Arc<dyn Trusts>, Error> {
        let none =
            "this member lends no trusts and takes none back: name the domain of trustees in its section [keystone], as on the others";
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

    /// Whether `driver` can make a cluster of `coe` and the coe can be spoken to.
    pub fn serves(&self, driver: &str, coe: &str) -> bool {
        self.provisioners.get(driver).is_some_and(|provisioner| provisioner.coes().contains(&coe)) && self.connectors.contains_key(coe)
    }

    /// Names of the provisioners that make nothing but what trusts the clusters' own authorities.
    pub fn securing(&self) -> impl Iterator<Item = &str> {
        self.provisioners().filter(|(_, provisioner)| provisioner.coes().iter().all(|coe| provisioner.secures(coe))).map(|(name, _)| name)
    }

    /// Whether what is made for this cluster trusts its authorities.
    pub fn secures(&self, cluster: &ClusterSpec) -> bool {
        !cluster.template.tls_disabled
            && self.provisioners.get(&cluster.driver).is_some_and(|provisioner| provisioner.secures(&cluster.coe))
    }

    /// The provisioner of this cluster.
    pub fn provisioner(&self, cluster: &ClusterSpec) -> Result<Arc<dyn Provisioner>, Error> {
        let found = self.provisioners.get(&cluster.driver);
        let found = found.ok_or_else(|| Error::Refused(format!("this member has no driver called {:?}", cluster.driver)))?;
        if !found.coes().contains(&cluster.coe.as_str()) {
            return Err(Error::Refused(format!("the driver {:?} makes no clusters of the coe {:?}", cluster.driver, cluster.coe)));
        }
        Ok(Arc::clone(found))
    }

    /// An engine for what was provisioned for this cluster.
    pub fn connect(&self, cluster: &ClusterSpec, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        let found = self.connectors.get(&cluster.coe);
        let found = found.ok_or_else(|| Error::Refused(format!("this member cannot speak to the coe {:?}", cluster.coe)))?;
        if let Some(provisioner) = self.provisioners.get(&cluster.driver) {
            provisioner.check_addresses(provisioned)?;
        }
        found.connect(cluster, provisioned)
    }
}

/// An error with the settings that it is about.
fn about(key: &str, error: &Error) -> Error {
    Error::Refused(format!("{key}: {error}"))
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("provisioners", &self.names()).field("coes", &self.connectors.keys()).finish()
    }
}
