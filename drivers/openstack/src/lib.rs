//! The `openstack` provisioner: Kubernetes on servers that it creates in Nova itself, in the tenant's
//! project.
//!
//! The cluster's [ledger](drivers_core::ledger) holds all state (`state`): a *slot* for each intended node,
//! an entry for each cloud resource, and the digests of the join tokens. A call (`step`) `edit`s the slots,
//! commits them, and lets the crate `infrastructure` make one pass over the resources that they imply
//! (`spec`). It is repeated until every new node has booted or failed (`progress`).
//!
//! User data holds only a one-time token (`user_data`). The node redeems it at any member for its boot script
//! (`join`, `script`, `kubeadm`), and reports the result the same way. After that it contacts the members
//! only during a CA rotation (`rotation`). A poll makes no call to the cloud: Kubernetes tells whether a node
//! is alive. [`scaling`] translates for the cluster autoscaler.
//!
//! A `change` replaces the nodes whose `definition` differs from its target, and `forecast` predicts that for
//! dry runs. Snapshots of etcd go through the cluster's API (`api`) to the operator's `store` (`snapshot`),
//! and from there to a new first master on the join route.
//!
//! A master's server is given up only in `masters`, and `succession` has its states until the next one has
//! booted. Between operations, `upkeep` repairs drift and stores the `health`. An `audit` holds a cluster
//! whose records are older than the cloud, until a `resync`. A cluster that Magnum has created is `adopted`.
//! A [`trial`] boots one server for `jeroboam doctor`.
//!
//! # Invariants
//! * Only the first master of a cluster in which no master has ever booted starts an empty etcd.
//! * The port, floating IP and volume of an only master are deleted only with the cluster, or its volume by a
//!   restore.
//! * A worker that has booted is removed only if the conductor names it, or its group has too many.
//! * A node that has failed ends only the operations that wait for it.

mod access;
mod admission;
mod adopted;
mod api;
mod api_server;
mod audit;
mod caches;
mod capabilities;
mod change;
mod cleanup;
mod control_plane;
mod definition;
mod describe;
mod downloads;
mod dual_stack;
mod edit;
mod forecast;
mod health;
mod join;
mod keepalived;
mod kubeadm;
mod kubelet_tls;
mod masters;
mod members;
mod networks;
mod overdue;
mod owner;
mod progress;
mod region;
mod resolve;
mod restarts;
mod restorable;
mod resync;
mod root_ca;
mod rotation;
mod safe_default;
pub mod scaling;
mod script;
mod settings;
mod slots;
mod snapshot;
mod spec;
mod state;
mod step;
mod store;
mod succession;
pub mod trial;
mod trust;
mod upkeep;
mod user_data;
mod zones;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use drivers_cloud::{
    addresses,
    capabilities::KUBERNETES,
    services,
    sweep::{SWEEP_TIME, Sweep},
    tenants::Tenants,
};
use drivers_core::{
    Components, Credentials, DesiredCluster, Error, Mark, NodeEdit, Nodes, ObservedNode, Pending, Progress,
    Provisioned, Provisioner, Snapshots, TaggedResource, Upkeep,
    caller::CallerTransport,
    limit::{self, with_timeout},
    provision::Condition,
    trust::Token,
};
use model::{
    cluster::{adoption::Stage, master::MIN_MASTERS, obstacle::Obstacle, resync::Findings, upgrade::relabel},
    id::OperationId,
    operation::Kind,
    peer::join::{JoinRequest, JoinResponse},
    snapshot::{Contents, Snapshot},
    template::TemplateSpec,
};
use openstack_client::{HttpTransport, Limits, Rate, Session, Throttle, Transport, keystone, nova};
use tokio::time::Instant;

use self::adopted::handover;
use self::{
    api::Api, caches::Caches, edit::Edit, owner::Owner, progress::Verdict, resolve::failed, step::Step,
    store::Objects,
};
pub use self::{capabilities::OpenStackCapabilities, settings::Settings, store::Store};

/// The driver name.
pub const NAME: &str = drivers_engines::kubernetes::connector::OPENSTACK_DRIVER;

/// The most nodes of a cluster. A change of all their slots must fit into one log entry.
pub const MAX_NODES: u32 = 1000;
/// Limits of one request.
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(20), connect: Duration::from_secs(5), bytes: 16 << 20 };
/// The longest time that a request waits for its turn.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Builds the driver.
pub fn build(settings: Option<Settings>) -> Result<Components, Error> {
    let build = |settings: Settings| {
        let wire = HttpTransport::new(LIMITS, settings.cloud.authorities.as_deref())
            .map_err(|error| Error::Refused(error.to_string()))?;
        OpenStack::new(settings, wire)
    };
    Ok(Components::new(settings.map(build).transpose()?))
}

/// Builds the provisioner on another transport to the cloud, for simulations.
pub fn with_transport(settings: Settings, transport: impl Transport) -> Result<Arc<dyn Provisioner>, Error> {
    Ok(Arc::new(OpenStack::new(settings, transport)?))
}

/// Provisions clusters with Nova, Neutron, Cinder and Octavia.
#[derive(Debug)]
struct OpenStack {
    settings: Settings,
    /// In the driver's own project. All sessions share its throttle.
    session: Session,
    transport: Arc<dyn Transport>,
    tenants: Tenants<Session>,
    sweep: Sweep<TaggedResource>,
    caches: Caches,
    objects: Option<Objects>,
    downloads: downloads::Downloads,
}

impl OpenStack {
    fn new(settings: Settings, wire: impl Transport) -> Result<Self, Error> {
        let cloud = &settings.cloud;
        let rate = Rate {
            per_second: settings.requests_per_second,
            concurrent: settings.concurrent_requests,
            max_wait: MAX_WAIT,
        };
        let transport: Arc<dyn Transport> = Arc::new(Throttle::new(Arc::new(CallerTransport(wire)), rate));
        let session = Session::new(&cloud.auth_url, cloud.credentials.clone(), Arc::clone(&transport))
            .at(cloud.interface, cloud.region.clone());
        let objects = settings
            .snapshots
            .as_ref()
            .map(|store| Objects::open(store, cloud.authorities.as_deref()))
            .transpose()?;
        Ok(Self {
            settings,
            objects,
            downloads: downloads::Downloads::default(),
            session,
            transport,
            tenants: Tenants::default(),
            sweep: Sweep::default(),
            caches: Caches::default(),
        })
    }

    fn session(&self, project: &str) -> Result<Arc<Session>, Error> {
        let session = self.tenants.get(&self.settings.cloud.credentials, project, |credentials| {
            self.session.with_credentials(credentials)
        });
        session.ok_or_else(|| Error::Refused("drivers.openstack needs a user with a password".to_owned()))
    }

    async fn pass(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: Edit<'_>,
    ) -> Result<Progress<Provisioned>, Error> {
        let call =
            Box::pin(async { Box::pin(Step::load(self, mark.epoch, cluster).await?.run(mark, edit)).await });
        Ok(
            match with_timeout(limit::PROVISION, "respond to one pass over the cluster's resources", call)
                .await?
            {
                Progress::Done(state) => Progress::Done(require(describe::provisioned(cluster, &state))?),
                Progress::Working { poll_after } => Progress::Working { poll_after },
            },
        )
    }

    fn objects(&self) -> Result<&Objects, Error> {
        self.objects.as_ref().ok_or_else(|| {
            Error::Refused(
                "the cluster's owner lacks the setting drivers.openstack.snapshot_store".to_owned(),
            )
        })
    }

    /// Reads all parts of a snapshot once, so that no master is deleted for one that cannot be restored.
    async fn verify(&self, mark: &Mark, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<(), Error> {
        if owner::read(cluster).await?.head.operation == mark.operation.to_string() {
            return Ok(());
        }
        for part in 0..snapshot.contents.as_ref().map_or(0, |contents| contents.parts) {
            snapshot::read(self.objects()?, cluster, &store::prefix(snapshot, snapshot.attempts), part)
                .await?;
        }
        Box::pin(restorable::check(&self.settings, cluster, snapshot)).await
    }

    /// A rotation would strand the nodes that the records lack. Without a sign of those, it does not wait for
    /// the cloud.
    async fn prepare_rotation(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<(), Error> {
        let head = owner::read(cluster).await?.head;
        let operation = mark.operation.to_string();
        let is_suspect = head.is_suspect(cluster, mark.epoch);
        if head.rotation.is_some_and(|rotation| rotation.operation == operation) && !is_suspect {
            return Ok(());
        }
        let prepare = async {
            let mut step = Step::load(self, mark.epoch, cluster).await?;
            step.take_over(&operation).await?;
            step.state.head.expect_change();
            step.save().await
        };
        with_timeout(limit::CHANGE, "list the cluster's resources", Box::pin(prepare))
            .await
            .or_else(|error| if is_suspect || error.is_final() { Err(error) } else { Ok(()) })
    }

    /// Stores the public key of a new cluster's key pair, which only its creator can read.
    async fn store_public_key(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        creator: &str,
    ) -> Result<(), Error> {
        let cloud = &self.settings.cloud;
        let owner = Owner::load(cluster, mark.epoch, &self.settings).await?;
        let mut state = owner.state();
        let Some(name) = cluster
            .spec
            .keypair
            .as_ref()
            .filter(|_| state.config.is_none() && state.head.public_key.is_none())
        else {
            return Ok(());
        };
        let session = Session::guest(&cloud.auth_url, Token::new(creator), None, Arc::clone(&self.transport));
        let key = nova::public_key(&session.at(cloud.interface, cloud.region.clone()), name)
            .await
            .map_err(failed("the key pair"))?;
        state.head.public_key =
            Some(key.ok_or_else(|| Error::Refused(format!("the key pair {name:?} was not found")))?);
        owner.save(state, None).await.map(drop)
    }

    async fn marked(&self, project: String) -> Result<Vec<TaggedResource>, Error> {
        let marked = infrastructure::marked(&*self.session(&project)?)
            .await
            .map_err(failed("a project's resources"))?;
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

/// Returns the cluster as an upgrade to `to` leaves it, for defining its new nodes.
fn upgraded(cluster: &DesiredCluster, to: &TemplateSpec) -> DesiredCluster {
    let mut upgraded = cluster.clone();
    relabel(&mut upgraded.spec.labels, &cluster.template, to, true);
    upgraded.template.image_id.clone_from(&to.image_id);
    upgraded
}

fn require<T>(found: Option<T>) -> Result<T, Error> {
    found.ok_or_else(|| Error::Gone("the cluster has no resources in the cloud".to_owned()))
}

#[async_trait]
impl Provisioner for OpenStack {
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
        self.pass(mark, cluster, Edit::Create).await
    }

    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.pass(mark, cluster, Edit::Update).await
    }

    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let mut state = owner::read(cluster).await?;
        if adopted::stage(cluster) == Some(Stage::Returned) {
            state.hand_back();
        }
        // The load balancers of services may outlast the ledger's resources.
        if state.ledger.is_empty() && !state.head.initialized && state.head.origin.is_none() {
            return Ok(Progress::Done(()));
        }
        let call = Box::pin(async { Step::load(self, mark.epoch, cluster).await?.delete(mark).await });
        with_timeout(limit::PROVISION, "respond to one pass over the cluster's resources", call).await
    }

    async fn kept(&self, operation: OperationId, cluster: &DesiredCluster) -> Option<String> {
        if adopted::stage(cluster) == Some(Stage::Returned) {
            return Some("handed back to Magnum; the cluster keeps running".to_owned());
        }
        let mut state = owner::read(cluster).await.ok()?;
        let own = operation.to_string();
        let kept =
            state.head.kept.iter().filter(|(operation, _)| *operation == own || state.config.is_none());
        let mut parts = vec![progress::summary(kept.map(|(_, sentence)| sentence.clone()), "; ")];
        // A cluster that has never run has no volumes, and its project may be out of reach.
        if state.config.is_none() && (state.head.initialized || state.head.origin.is_some()) {
            let list = async {
                let session = self.session_of(cluster, &mut state).await?;
                services::describe_volumes(&session, &state.cloud_name(cluster))
                    .await
                    .map_err(failed("Cinder's volumes"))
            };
            let listed = with_timeout(limit::LOOK, "list the volumes", list).await;
            parts.extend(listed.unwrap_or_else(|error| {
                Some(format!("any persistent volumes were kept, but cannot be named: {error}"))
            }));
        }
        parts.into_iter().filter(|part| !part.is_empty()).reduce(|first, second| format!("{first}; {second}"))
    }

    async fn obstacles(&self, cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        let head = cluster
            .ledger
            .store()?
            .row(cluster.id, state::HEAD)
            .await?
            .as_ref()
            .map(state::decode::<state::Head>)
            .transpose()?;
        let hold =
            head.and_then(|head| head.hold(cluster)).map(|reason| Obstacle { reason, ..Obstacle::default() });
        Ok(hold.into_iter().chain(Box::pin(handover::obstacles(&self.settings, cluster)).await?).collect())
    }

    async fn pending(&self, cluster: &DesiredCluster, kind: Kind) -> Result<Pending, Error> {
        let state = owner::read(cluster).await?;
        let verdict = if kind == Kind::ClusterRotate {
            state.rotation_verdict(cluster.ledger.store()?.now_ms())
        } else {
            state.verdict()
        };
        let Verdict::Working(description) = verdict else {
            return Ok(Pending {
                description: state.awaited_restarts(&state.head.operation),
                join_token: None,
            });
        };
        Ok(Pending { description: Some(description), join_token: None })
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        let deadline = Instant::now() + SWEEP_TIME;
        let projects = with_timeout(SWEEP_TIME, "list the projects", async {
            keystone::own_projects(&self.session).await.map_err(failed("the projects"))
        });
        self.sweep.advance(projects.await?, deadline, |project| self.marked(project.to_owned())).await
    }

    fn nodes(&self) -> Option<&dyn Nodes> {
        Some(self)
    }

    fn credentials(&self) -> Option<&dyn Credentials> {
        Some(self)
    }

    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn upkeep(&self) -> Option<&dyn Upkeep> {
        Some(self)
    }
}

#[async_trait]
impl Nodes for OpenStack {
    async fn list(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        let is_stack = cluster.adoption.as_ref().is_some_and(|adoption| adoption.is_stack());
        Ok(if is_stack { None } else { Some(describe::nodes(&owner::read(cluster).await?)) })
    }

    async fn edit(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error> {
        let cluster = if let NodeEdit::Surge(to, _) | NodeEdit::Upgrade(to, _) = edit {
            &upgraded(cluster, to)
        } else {
            cluster
        };
        Ok(self.pass(mark, cluster, Edit::Nodes(edit)).await?.map(drop))
    }

    async fn check_control(&self, cluster: &DesiredCluster) -> Result<(), Error> {
        handover::check_control(&self.settings, cluster).await
    }

    async fn replaces_masters(&self, cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(owner::read(cluster).await?.masters().count() >= MIN_MASTERS as usize)
    }

    async fn check_changed(&self, cluster: &DesiredCluster) -> Result<(), Error> {
        change::check_masters(cluster, &owner::read(cluster).await?)
    }

    async fn publish_settings(&self, cluster: &DesiredCluster) -> Result<(), Error> {
        let state = owner::read(cluster).await?;
        let Some(config) = state.config.as_ref().filter(|config| !config.addons.manifest.is_empty()) else {
            return Ok(());
        };
        let api = Api::new(&self.settings, cluster, &state).await?;
        // A restored state may have a trust that has been revoked since.
        if let Some(trust) = cluster.ledger.store()?.trust(cluster.id).await?.filter(|_| config.needs_trust) {
            trust::install(&api, &trust).await?;
        }
        api.write_secret("jeroboam-addons", "manifest", &config.addons.manifest_for(&api.version().await?))
            .await
    }

    async fn join(
        &self,
        epoch: u64,
        cluster: &DesiredCluster,
        request: &JoinRequest,
    ) -> Result<JoinResponse, Error> {
        Box::pin(join::respond(
            &self.settings,
            epoch,
            cluster,
            self.objects.as_ref(),
            &self.downloads,
            request,
        ))
        .await
    }
}

#[async_trait]
impl Credentials for OpenStack {
    async fn rotate(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        _credentials: u64,
    ) -> Result<Progress<()>, Error> {
        Box::pin(self.prepare_rotation(mark, cluster)).await?;
        Box::pin(self.rotate_ca(mark, cluster)).await
    }

    async fn trustor(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        requester: &str,
    ) -> Result<Option<Token>, Error> {
        let call = Box::pin(async {
            self.store_public_key(mark, cluster, requester).await?;
            let granted = self.session(&cluster.project_id)?.granted().await;
            Ok(Some(
                granted
                    .map_err(failed("a token of the driver's user for the cluster's project"))?
                    .secret
                    .clone(),
            ))
        });
        with_timeout(limit::CHANGE, "issue a token", call).await
    }

    async fn install_trust(&self, _mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let state = owner::read(cluster).await?;
        if let Some(trust) =
            cluster.trust.as_ref().filter(|_| state.config.as_ref().is_some_and(|config| config.needs_trust))
        {
            trust::install(&Api::new(&self.settings, cluster, &state).await?, trust).await?;
        }
        Ok(Progress::Done(()))
    }
}

#[async_trait]
impl Snapshots for OpenStack {
    fn has_store(&self) -> bool {
        self.objects.is_some()
    }

    async fn take_snapshot(&self, cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<Contents, Error> {
        let objects = self.objects()?;
        let state = owner::read(cluster).await?;
        let api = Api::new(&self.settings, cluster, &state).await?;
        with_timeout(
            limit::SNAPSHOT,
            "deliver a snapshot",
            Box::pin(snapshot::take(objects, &api, &state, snapshot)),
        )
        .await
    }

    async fn delete_snapshot(&self, _cluster: &DesiredCluster, snapshot: &Snapshot) -> Result<(), Error> {
        with_timeout(limit::SNAPSHOT, "delete a snapshot", self.objects()?.delete(snapshot)).await
    }

    async fn restore(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        snapshot: &Snapshot,
    ) -> Result<Progress<()>, Error> {
        with_timeout(limit::SNAPSHOT, "deliver a snapshot", self.verify(mark, cluster, snapshot)).await?;
        Ok(self.pass(mark, cluster, Edit::Restore(snapshot)).await?.map(drop))
    }

    async fn finish_restore(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        Box::pin(self.restart_restored_pods(mark, cluster)).await
    }
}

#[async_trait]
impl Upkeep for OpenStack {
    async fn repair(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Vec<String>, Error> {
        Box::pin(self.keep_up(epoch, cluster)).await
    }

    async fn repair_access(&self, epoch: u64, cluster: &DesiredCluster) -> Result<(), Error> {
        let call =
            Box::pin(async { Box::pin(Step::load(self, epoch, cluster).await?.repair_access()).await });
        with_timeout(limit::PROVISION, "respond to a check for drift", call).await
    }

    async fn condition(
        &self,
        epoch: Option<u64>,
        cluster: &DesiredCluster,
    ) -> Result<Option<Condition>, Error> {
        let Some(mut condition) = health::condition(epoch, cluster).await? else { return Ok(None) };
        Box::pin(handover::add_condition(&self.settings, cluster, epoch.is_some(), &mut condition)).await?;
        Ok(Some(condition))
    }

    async fn survey(&self, epoch: u64, cluster: &DesiredCluster) -> Result<Findings, Error> {
        let call = Box::pin(async {
            let step = Step::load(self, epoch, cluster).await?;
            match adopted::stage(cluster) {
                Some(Stage::Held) => Box::pin(handover::first_plan(step)).await,
                _ => Box::pin(resync::survey(step)).await,
            }
        });
        with_timeout(limit::PROVISION, "list the cluster's resources", call).await
    }
}
