//! The `marathon` provisioner: clusters on an existing, externally managed Marathon.
//!
//! A cluster is an app group named after its ID. Its nodes are the Mesos agents, whatever node counts were
//! requested. The label `attach_to` on a template or cluster selects one of the configured servers, and is
//! optional if there is only one. IDs and labels separate clusters, but do not isolate untrusted tenants.
//!
//! Provisioning creates only the cluster's record, a labelled app without instances. It is deleted when no
//! other app or deployment of the cluster is left, and the group after it. An app with that ID but without our labels is never
//! adopted or deleted.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use drivers_core::{
    Access, DesiredCluster, Error, Identity, Mark, Phase, Progress, Provisioned, Provisioner, TaggedResource,
    limit, mark,
};
use model::id::ClusterId;

use super::{
    app::App,
    apps,
    client::{Client, with_timeout},
    deployments, groups, name, spec,
};

/// The driver name.
pub const NAME: &str = "marathon";

/// The cluster or template label that selects a server.
pub const LABEL: &str = labels::ATTACH_TO.name;

/// Attempts after conflicts with concurrent creates.
const MAX_ATTEMPTS: u32 = 15;
/// The most deployments that a cluster's deletion has at a time, so that Marathon's limit leaves room for its
/// other users.
const MAX_REMOVALS: usize = 20;
/// Poll interval for unfinished work.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// A Marathon server and its Mesos masters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Server {
    /// Marathon's address, such as `http://host:8080`.
    pub address: String,
    /// The masters' hosts; if empty, Marathon's host.
    pub masters: Vec<String>,
    /// The CA, and the credentials for Marathon.
    pub access: Access,
    /// The credentials for the masters.
    pub master_identity: Identity,
}

/// The configuration of the driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The servers, by the name that [`LABEL`] refers to.
    pub servers: BTreeMap<String, Server>,
}

/// Provisions app groups on existing Marathon servers.
#[derive(Debug)]
pub struct Marathon {
    servers: BTreeMap<String, Arc<Client>>,
}

/// The declaration of the driver `marathon`.
#[derive(Debug)]
pub struct MarathonCapabilities;

impl model::driver::Capabilities for MarathonCapabilities {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coes(&self) -> &'static [&'static str] {
        &["mesos"]
    }

    fn is_default_for(&self, _coe: &str) -> bool {
        true
    }
}

impl Marathon {
    /// Creates the provisioner. Fails if a server's address is invalid.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let mut servers = BTreeMap::new();
        for (name, Server { address, masters, access, master_identity }) in settings.servers {
            let client = Client::new(&address, &masters, access)?.with_trusted_masters(&master_identity)?;
            servers.insert(name, Arc::new(client));
        }
        Ok(Self { servers })
    }

    /// Returns the clients of all servers, which the engine shares.
    pub(super) fn clients(&self) -> Vec<Arc<Client>> {
        self.servers.values().cloned().collect()
    }

    fn server(&self, cluster: &DesiredCluster) -> Result<&Arc<Client>, Error> {
        let named = cluster.spec.labels.get(LABEL).or_else(|| cluster.template.labels.get(LABEL));
        if let Some(name) = named {
            return self.servers.get(name).ok_or_else(|| {
                Error::Refused(format!(
                    "label {LABEL} names the unknown server {name:?}; use one from drivers.marathon.servers"
                ))
            });
        }
        match self.servers.values().next() {
            Some(only) if self.servers.len() == 1 => Ok(only),
            _ => Err(Error::Refused(format!(
                "set the label {LABEL} to one of the servers in drivers.marathon.servers"
            ))),
        }
    }

    async fn find(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        let client = self.server(cluster)?;
        let found = apps::find(client, &name::cluster(cluster.id)).await?;
        Ok(found.filter(|app| is_of(app, cluster.id)).map(|app| provisioned(client, &app)))
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let client = self.server(cluster)?;
        let id = name::cluster(cluster.id);
        let record = spec::record(&id, &spec::labels(mark));
        for _ in 0..MAX_ATTEMPTS {
            match apps::find(client, &id).await? {
                Some(app) if is_of(&app, cluster.id) => return Ok(Progress::Done(provisioned(client, &app))),
                Some(_) => {
                    return Err(Error::Refused(format!(
                        "Marathon app {id} already exists and does not belong to this cluster; it is left \
                         alone"
                    )));
                }
                None => {}
            }
            if apps::create(client, &record).await? == apps::Outcome::Locked {
                tokio::time::sleep(apps::POLL_INTERVAL).await;
            }
        }
        Ok(Progress::Working { poll_after: RETRY_AFTER })
    }

    async fn delete_apps(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let client = self.server(cluster)?;
        let record = name::cluster(cluster.id);
        let apps = apps::of_cluster(client, cluster.id).await?;
        let (own, others): (Vec<App>, Vec<App>) = apps.into_iter().partition(|app| app.id == record);
        let prefix = format!("{}/", name::group(cluster.id));
        let deployments = deployments::of(client, |app| app.starts_with(&prefix)).await?;
        if own.is_empty() && others.is_empty() && deployments.is_empty() {
            groups::remove_if_empty(client, cluster.id).await?;
            return Ok(Progress::Done(()));
        }
        // The removal of a locked app takes the place of its deployment, which may never end by itself.
        let (locked, unlocked): (Vec<&App>, Vec<&App>) = others.iter().partition(|app| app.is_locked());
        let room = MAX_REMOVALS.saturating_sub(deployments.len());
        // The whole cluster is being deleted, and the marks of its apps are older than this one.
        for app in locked.into_iter().take(MAX_REMOVALS).chain(unlocked.into_iter().take(room)) {
            apps::remove(client, app, mark).await?;
        }
        if others.is_empty() && deployments.is_empty() {
            for app in &own {
                apps::remove(client, app, mark).await?;
            }
        }
        Ok(Progress::Working { poll_after: RETRY_AFTER })
    }

    async fn all(&self) -> Result<Vec<TaggedResource>, Error> {
        let mut all = Vec::new();
        for client in self.servers.values() {
            for app in apps::labelled(client, mark::CLUSTER).await? {
                let Some(cluster) = app.label(mark::CLUSTER) else { continue };
                all.push(TaggedResource { cluster, what: "app", name: app.id.clone(), id: app.id });
            }
        }
        Ok(all)
    }
}

fn is_of(app: &App, cluster: ClusterId) -> bool {
    app.label(mark::CLUSTER) == Some(cluster)
}

fn provisioned(client: &Client, record: &App) -> Provisioned {
    Provisioned {
        backend_id: record.id.clone(),
        group_backend_ids: BTreeMap::new(),
        phase: Phase::Ready,
        api_address: Some(client.address().to_owned()),
        network: None,
        master_addresses: client.hosts().to_vec(),
        node_addresses: Vec::new(),
        epoch: Some(record.epoch()),
    }
}

#[async_trait]
impl Provisioner for Marathon {
    fn coes(&self) -> &[&'static str] {
        &["mesos"]
    }

    fn servers(&self) -> Vec<&str> {
        self.servers.keys().map(String::as_str).collect()
    }

    async fn check_server(&self, name: &str) -> Result<(), Error> {
        let client =
            self.servers.get(name).ok_or_else(|| Error::Refused(format!("there is no server {name:?}")))?;
        let info = client.show::<serde::de::IgnoredAny>("/v2/info");
        with_timeout(limit::LOOK, "describe itself", info).await.map(drop)
    }

    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        with_timeout(limit::LOOK, "return the cluster's record", self.find(cluster)).await
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        with_timeout(limit::PROVISION, "create the cluster's record", self.create(mark, cluster)).await
    }

    async fn update(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let found = self.look(cluster).await?;
        found
            .map(Progress::Done)
            .ok_or_else(|| Error::Gone(format!("Marathon has no record of the cluster {}", cluster.id)))
    }

    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        with_timeout(limit::PROVISION, "remove the cluster's apps", self.delete_apps(mark, cluster)).await
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        with_timeout(limit::LOOK, "list the resources of all clusters", self.all()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marathons(names: &[&str]) -> Marathon {
        let server = |name: &&str| {
            ((*name).to_owned(), Server { address: format!("http://{name}:8080"), ..Server::default() })
        };
        Marathon::new(Settings { servers: names.iter().map(server).collect() }).unwrap()
    }

    #[test]
    fn label_selects_among_several_marathons() {
        let named = |name: Option<&str>| {
            let mut desired = DesiredCluster::default();
            desired.template.labels.extend(name.map(|name| (LABEL.to_owned(), name.to_owned())));
            desired
        };
        let address =
            |all: &Marathon, name| all.server(&named(name)).map(|client| client.address().to_owned()).ok();
        assert_eq!(address(&marathons(&["a"]), None).as_deref(), Some("http://a:8080"));
        let two = marathons(&["a", "b"]);
        assert_eq!(address(&two, Some("b")).as_deref(), Some("http://b:8080"));
        assert_eq!((address(&two, None), address(&two, Some("c"))), (None, None));
    }
}
