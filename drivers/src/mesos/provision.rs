//! The provisioner `marathon`: a cluster on a Marathon that is there already and that somebody else looks after.
//!
//! A cluster is a group of apps of its own there, named after its id; the agents are its machines, whatever node counts were asked for. An operator
//! names the Marathons; a template or a cluster says which one by the label `attach_to`, which it may leave out where there is only one.
//! Clusters on one Marathon are kept apart by their ids and labels, which is no wall between tenants who distrust each other.
//!
//! What is made is the cluster's record: an app of no instance, whose labels say whose it is. It is made first, and removed when nothing else of the
//! cluster is left and no deployment works on anything of it. An app of that id without our labels is somebody else's: it is never
//! adopted and never removed.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use model::{id::ClusterId, template::TemplateWish};
use serde_json::json;

use super::{
    app::App,
    client::{Client, within},
    lead, name, wish,
};
use crate::{
    access::Access,
    error::Error,
    limit,
    mark::{self, Mark},
    provision::{Progress, Provisioner},
    seen::{Phase, Provisioned, Tagged},
    spec::ClusterSpec,
};

/// Its name: what clusters and members call it.
pub const NAME: &str = "marathon";

/// The label by which a cluster or its template names one of the Marathons.
pub const LABEL: &str = "attach_to";

/// How often a create that met another one looks again.
const LOOKS: u32 = 15;
/// When to call again for what is going.
const SOON: Duration = Duration::from_millis(250);

/// A Marathon, and the masters of Mesos behind it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Server {
    /// Marathon's address, such as `http://host:8080`.
    pub address: String,
    /// Hosts of the masters; where there are none, one beside Marathon.
    pub masters: Vec<String>,
    /// What it is shown.
    pub access: Access,
}

/// Which Marathons there are, by the names that labels may say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Them.
    pub servers: BTreeMap<String, Server>,
}

/// Clusters on Marathons that are there already.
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

    fn honours(&self, _subject: model::driver::Subject<'_>, setting: model::driver::Setting<'_>) -> bool {
        setting == model::driver::Setting::Field("volume_driver")
    }
}

impl Marathon {
    /// Clusters on these. Errors are about their addresses.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let mut servers = BTreeMap::new();
        for (name, Server { address, masters, access }) in settings.servers {
            servers.insert(name, Arc::new(Client::new(&address, &masters, access)?));
        }
        Ok(Self { servers })
    }

    /// The clients of all of them, so that the engine uses the same ones, with the same credentials.
    pub(super) fn clients(&self) -> Vec<Arc<Client>> {
        self.servers.values().cloned().collect()
    }

    fn server(&self, cluster: &ClusterSpec) -> Result<&Arc<Client>, Error> {
        let named = cluster.wish.labels.get(LABEL).or_else(|| cluster.template.labels.get(LABEL));
        let mut all = self.servers.values();
        match (named, all.next(), all.next()) {
            (Some(name), ..) => self.servers.get(name).ok_or_else(|| Error::Refused(format!("there is no Marathon called {name:?}"))),
            (None, Some(only), None) => Ok(only),
            (None, ..) => Err(Error::Refused(format!("the label {LABEL} must say on which Marathon the cluster is"))),
        }
    }

    async fn find(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error> {
        let client = self.server(cluster)?;
        let found = lead::find(client, &name::cluster(cluster.id)).await?;
        Ok(found.filter(|app| is_of(app, cluster.id)).map(|app| provisioned(client, &app)))
    }

    async fn make(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        let client = self.server(cluster)?;
        let id = name::cluster(cluster.id);
        let record = json!({
            "id": id, "instances": 0, "cmd": "true", "cpus": wish::PROCESSORS, "mem": wish::LEAST_MIB, "labels": wish::labels(mark),
        });
        for _ in 0..LOOKS {
            match lead::find(client, &id).await? {
                Some(app) if is_of(&app, cluster.id) => return Ok(Progress::Done(provisioned(client, &app))),
                Some(_) => return Err(Error::Refused(format!("Marathon has an app {id} which is not this cluster's; it is left alone"))),
                None => {}
            }
            if lead::make(client, &record).await? == lead::Asked::Locked {
                tokio::time::sleep(lead::PAUSE).await;
            }
        }
        Ok(Progress::Working { look_again: SOON })
    }

    async fn clear(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        let client = self.server(cluster)?;
        let record = name::cluster(cluster.id);
        let apps = lead::of_cluster(client, cluster.id).await?;
        let (own, others): (Vec<App>, Vec<App>) = apps.into_iter().partition(|app| app.id == record);
        let group = name::group(cluster.id);
        let at_work = lead::at_work(client, |app| app.starts_with(&group)).await?;
        if own.is_empty() && others.is_empty() && at_work.is_empty() {
            return Ok(Progress::Done(()));
        }
        // What goes is of this cluster, which goes as a whole: the marks of its parts are older.
        for app in &others {
            lead::remove(client, app, mark).await?;
        }
        if others.is_empty() && at_work.is_empty() {
            for app in &own {
                lead::remove(client, app, mark).await?;
            }
        }
        Ok(Progress::Working { look_again: SOON })
    }

    async fn all(&self) -> Result<Vec<Tagged>, Error> {
        let mut all = Vec::new();
        for client in self.servers.values() {
            let apps = lead::labelled(client, mark::CLUSTER).await?;
            all.extend(apps.into_iter().filter_map(|app| {
                let cluster = app.label(mark::CLUSTER)?;
                Some(Tagged { cluster, what: "app", name: app.id.clone(), id: app.id })
            }));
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

    async fn look(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error> {
        within(limit::LOOK, "show the cluster's record", self.find(cluster)).await
    }

    async fn create(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        within(limit::PROVISION, "make the cluster's record", self.make(mark, cluster)).await
    }

    async fn update(&self, _mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        let found = self.look(cluster).await?;
        found.map(Progress::Done).ok_or_else(|| Error::Gone(format!("Marathon has no record of the cluster {}", cluster.id)))
    }

    async fn delete(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        within(limit::PROVISION, "remove the cluster's apps", self.clear(mark, cluster)).await
    }

    async fn tagged(&self) -> Result<Vec<Tagged>, Error> {
        within(limit::LOOK, "list what carries our labels", self.all()).await
    }

    async fn remove_nodes(&self, _mark: &Mark, _cluster: &ClusterSpec, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Err(cannot("its machines are the agents of Mesos, which stay as long as their owner likes"))
    }

    async fn replace_node(&self, _mark: &Mark, _cluster: &ClusterSpec, _node: &str) -> Result<Progress<()>, Error> {
        Err(cannot("its machines are the agents of Mesos; whoever looks after them replaces them"))
    }

    async fn upgrade(&self, _mark: &Mark, _cluster: &ClusterSpec, _to: &TemplateWish, _nodes: &[String]) -> Result<Progress<()>, Error> {
        Err(cannot("Mesos is upgraded by whoever looks after it, for all clusters there at once"))
    }

    async fn rotate(&self, _mark: &Mark, _cluster: &ClusterSpec, _credentials: u64) -> Result<Progress<()>, Error> {
        Err(cannot("its credentials are replaced by whoever looks after it"))
    }
}

/// What cannot be done for one cluster on somebody's Marathon.
fn cannot(why: &str) -> Error {
    Error::Refused(format!("a cluster of the driver {NAME:?} is a part of somebody's Marathon: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marathons(names: &[&str]) -> Marathon {
        let server = |name: &&str| ((*name).to_owned(), Server { address: format!("http://{name}:8080"), ..Server::default() });
        Marathon::new(Settings { servers: names.iter().map(server).collect() }).unwrap()
    }

    #[test]
    fn a_label_says_which_marathon_where_there_are_several() {
        let named = |name: Option<&str>| {
            let mut spec = ClusterSpec::default();
            spec.template.labels.extend(name.map(|name| (LABEL.to_owned(), name.to_owned())));
            spec
        };
        let address = |all: &Marathon, name| all.server(&named(name)).map(|client| client.address().to_owned()).ok();
        assert_eq!(address(&marathons(&["a"]), None).as_deref(), Some("http://a:8080"));
        let two = marathons(&["a", "b"]);
        assert_eq!(address(&two, Some("b")).as_deref(), Some("http://b:8080"));
        assert_eq!((address(&two, None), address(&two, Some("c"))), (None, None));
    }
}
