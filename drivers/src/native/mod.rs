//! The `openstack` provisioner: Kubernetes on servers that it creates in Nova itself, in the tenant's project.
//!
//! The cluster's [ledger](crate::ledger) holds all state (`state`): a *slot* for each intended node, an entry for each cloud resource, and
//! the digests of the join tokens. A call (`step`) edits the slots, commits them, and lets the crate `infrastructure` make one pass over
//! the resources that they imply (`spec`). It is repeated until every new node has booted or failed (`progress`).
//!
//! User data holds only a one-time token (`user_data`). The node redeems it at any member for its boot script (`join`, `script`,
//! `kubeadm`), and reports the result the same way. After that it never contacts the members, and an idle cluster causes no call to the
//! cloud: Kubernetes tells whether a node is alive.
//!
//! # Invariants
//! * Only the first master of a cluster in which no master has ever booted starts an empty etcd.
//! * The port, floating IP and volume of an only master are deleted only with the cluster.
//! * A worker that has booted is removed only if the conductor names it, or its group has too many.
//! * A node that has failed ends only the operations that wait for it.

mod capabilities;
mod describe;
mod join;
mod kubeadm;
mod owner;
mod progress;
mod resolve;
mod script;
mod settings;
mod slots;
mod spec;
mod state;
mod step;
mod trust;
mod user_data;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use model::{
    cluster::master::MIN_MASTERS,
    operation::Kind,
    peer::join::{JoinRequest, JoinResponse},
    template::TemplateSpec,
};
use openstack::{HttpTransport, Limits, Rate, Session, Throttle, keystone};
use tokio::time::Instant;

pub use self::{capabilities::NativeCapabilities, settings::Settings};
use self::{
    progress::Verdict,
    resolve::failed,
    step::{Edit, Step},
};
use crate::{
    caller::CallerTransport,
    cloud::{
        addresses,
        capabilities::KUBERNETES,
        sweep::{SWEEP_TIME, Sweep},
        tenants::Tenants,
    },
    components::Components,
    desired::DesiredCluster,
    error::Error,
    limit::{self, with_timeout},
    mark::Mark,
    observed::{ObservedNode, Provisioned, TaggedResource},
    provision::{Pending, Progress, Provisioner},
};

/// The driver name.
pub const NAME: &str = "openstack";

/// The most nodes of a cluster. A change of all their slots must fit into one log entry.
const MAX_NODES: u32 = 1000;
/// Limits of one request.
const LIMITS: Limits = Limits { whole: Duration::from_secs(20), connect: Duration::from_secs(5), bytes: 16 << 20 };
/// The longest time that a request waits for its turn.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Builds the driver.
pub(crate) fn build(settings: Option<Settings>) -> Result<Components, Error> {
    Ok(Components::new(settings.map(Native::new).transpose()?))
}

/// Provisions clusters with Nova, Neutron, Cinder and Octavia.
#[derive(Debug)]
struct Native {
    settings: Settings,
    /// In the driver's own project. All sessions share its throttle.
    session: Session,
    tenants: Tenants<Session>,
    sweep: Sweep<TaggedResource>,
}

impl Native {
    fn new(settings: Settings) -> Result<Self, Error> {
        let cloud = &settings.cloud;
        let wire = HttpTransport::new(LIMITS, cloud.authorities.as_deref()).map_err(|error| Error::Refused(error.to_string()))?;
        let rate = Rate { per_second: settings.requests_per_second, concurrent: settings.concurrent_requests, max_wait: MAX_WAIT };
        let transport = Arc::new(Throttle::new(Arc::new(CallerTransport(wire)), rate));
        let session = Session::new(&cloud.auth_url, cloud.credentials.clone(), transport).at(cloud.interface, cloud.region.clone());
        Ok(Self { settings, session, tenants: Tenants::default(), sweep: Sweep::default() })
    }

    fn session(&self, project: &str) -> Result<Arc<Session>, Error> {
        let session = self.tenants.get(&self.settings.cloud.credentials, project, |credentials| self.session.with_credentials(credentials));
        session.ok_or_else(|| Error::Refused("drivers.openstack needs a user with a password".to_owned()))
    }

    async fn edit(&self, mark: &Mark, cluster: &DesiredCluster, edit: Edit<'_>) -> Result<Progress<Provisioned>, Error> {
        let session = self.session(&cluster.project_id)?;
        let call = Box::pin(async { Step::begin(&session, &self.settings, mark, cluster).await?.run(edit).await });
        Ok(match with_timeout(limit::PROVISION, "respond to one pass over the cluster's resources", call).await? {
            Progress::Done(state) => Progress::Done(require(describe::provisioned(cluster, &state))?),
            Progress::Working { poll_after } => Progress::Working { poll_after },
        })
    }

    async fn edit_nodes(&self, mark: &Mark, cluster: &DesiredCluster, edit: Edit<'_>) -> Result<Progress<()>, Error> {
        Ok(match self.edit(mark, cluster, edit).await? {
            Progress::Done(_) => Progress::Done(()),
            Progress::Working { poll_after } => Progress::Working { poll_after },
        })
    }

    async fn marked(&self, project: String) -> Result<Vec<TaggedResource>, Error> {
        let marked = infrastructure::marked(&*self.session(&project)?).await.map_err(failed("a project's resources"))?;
        let tagged = |found: infrastructure::Marked| {
            Some(TaggedResource {
                cluster: uuid::Uuid::try_parse(&found.cluster).ok()?.into(),
                what: found.kind.word(),
                name: found.name,
                id: found.id,
            })
        };
        Ok(marked.into_iter().filter_map(tagged).collect())
    }
}

fn require<T>(found: Option<T>) -> Result<T, Error> {
    found.ok_or_else(|| Error::Gone("the cluster has no resources in the cloud".to_owned()))
}

#[async_trait]
impl Provisioner for Native {
    fn coes(&self) -> &[&'static str] {
        &[KUBERNETES]
    }

    fn secures(&self, _coe: &str) -> bool {
        true
    }

    fn check_addresses(&self, provisioned: &Provisioned) -> Result<(), Error> {
        addresses::check("cluster", provisioned, &self.settings.cloud.api_cidr)
    }

    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        Ok(describe::provisioned(cluster, &owner::read(cluster).await?))
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.edit(mark, cluster, Edit::Create).await
    }

    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.edit(mark, cluster, Edit::Update).await
    }

    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let session = self.session(&cluster.project_id)?;
        let call = Box::pin(async { Step::begin(&session, &self.settings, mark, cluster).await?.delete().await });
        with_timeout(limit::PROVISION, "respond to one pass over the cluster's resources", call).await
    }

    async fn pending(&self, cluster: &DesiredCluster, _kind: Kind) -> Result<Pending, Error> {
        let Verdict::Working(description) = owner::read(cluster).await?.verdict() else { return Ok(Pending::default()) };
        Ok(Pending { description: Some(description), join_token: None })
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        let deadline = Instant::now() + SWEEP_TIME;
        let projects = with_timeout(SWEEP_TIME, "list the projects", async {
            keystone::own_projects(&self.session).await.map_err(failed("the projects"))
        });
        self.sweep.advance(projects.await?, deadline, |project| self.marked(project.to_owned())).await
    }

    async fn nodes(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        Ok(Some(describe::nodes(&owner::read(cluster).await?)))
    }

    async fn remove_nodes(&self, mark: &Mark, cluster: &DesiredCluster, nodes: &[String]) -> Result<Progress<()>, Error> {
        self.edit_nodes(mark, cluster, Edit::Remove(nodes)).await
    }

    async fn replace_node(&self, mark: &Mark, cluster: &DesiredCluster, node: &str) -> Result<Progress<()>, Error> {
        self.edit_nodes(mark, cluster, Edit::Replace(&[node.to_owned()])).await
    }

    async fn replaces_masters(&self, cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(owner::read(cluster).await?.masters().count() >= MIN_MASTERS as usize)
    }

    async fn surge(&self, mark: &Mark, cluster: &DesiredCluster, to: &TemplateSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        self.edit_nodes(mark, cluster, Edit::Surge(to, nodes)).await
    }

    async fn upgrade(&self, mark: &Mark, cluster: &DesiredCluster, to: &TemplateSpec, nodes: &[String]) -> Result<Progress<()>, Error> {
        self.edit_nodes(mark, cluster, Edit::Upgrade(to, nodes)).await
    }

    async fn install_trust(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let state = owner::read(cluster).await?;
        if let Some(trust) = cluster.trust.as_ref().filter(|_| state.config.as_ref().is_some_and(|config| config.needs_trust)) {
            let provisioned = require(describe::provisioned(cluster, &state))?;
            self.check_addresses(&provisioned)?;
            with_timeout(limit::CHANGE, "store the trust", trust::install(cluster, &require(provisioned.api_address)?, trust)).await?;
        }
        Ok(Progress::Done(()))
    }

    async fn join(&self, epoch: u64, cluster: &DesiredCluster, request: &JoinRequest) -> Result<JoinResponse, Error> {
        Box::pin(join::respond(epoch, cluster, request)).await
    }
}
