//! The traits that the conductor and the API call. Each method sets the time limit of its call, and passes
//! it on to a lower layer.
//!
//! This module has the cluster's life cycle. `nodes`, `credentials` and `maintenance` have the optional
//! traits, `join` responds to booting nodes, and `capabilities` answers the API without any call.

pub(crate) mod capabilities;
mod credentials;
mod hibernation;
mod join;
mod maintenance;
mod nodes;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use drivers_cloud::{
    addresses,
    capabilities::KUBERNETES,
    services,
    sweep::{SWEEP_TIME, Sweep},
};
use drivers_core::{
    Components, Credentials, DesiredCluster, Error, Hibernation, Mark, Nodes, Pending, Progress, Provisioned,
    Provisioner, Snapshots, TaggedResource, Upkeep, limit, limit::with_timeout,
};
use model::{
    cluster::{adoption::Stage, finding::Code, obstacle::Obstacle},
    id::OperationId,
    operation::Kind,
    peer::Dependents,
};
use openstack_client::{HttpTransport, Limits, Transport, keystone};
use tokio::time::Instant;

use crate::{
    adopted::handover,
    base::{
        Verdict,
        errors::{failed, require},
        settings::Settings,
        stage,
        store::Objects,
        text::summary,
    },
    kubernetes::restarts,
    operations,
    operations::{delete, edit::Edit, verdict},
    owner::{OwnedCluster, audit, cloud::Cloud},
    records::{describe, head::Head, rows, rows::HEAD, state::State},
    rotation::progress,
    snapshots::downloads::Downloads,
    upkeep::condition,
};
/// Limits of one request.
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(20), connect: Duration::from_secs(5), bytes: 16 << 20 };

const ONE_PASS: &str = "respond to one pass over the cluster's resources";

/// Builds the driver.
pub fn build(settings: Option<Settings>) -> Result<Components, Error> {
    let Some(settings) = settings else { return Ok(Components::new(None::<OpenStack>)) };
    let wire = HttpTransport::new(LIMITS, settings.cloud.authorities.as_deref());
    let wire = wire.map_err(|error| Error::Refused(error.to_string()))?;
    Ok(Components::new(Some(OpenStack::new(settings, wire)?)))
}

/// Builds the provisioner on another transport to the cloud, for simulations.
pub fn with_transport(settings: Settings, transport: impl Transport) -> Result<Arc<dyn Provisioner>, Error> {
    Ok(Arc::new(OpenStack::new(settings, transport)?))
}

/// Provisions clusters with Nova, Neutron, Cinder and Octavia.
#[derive(Debug)]
pub(crate) struct OpenStack {
    cloud: Cloud,
    sweep: Sweep<TaggedResource>,
    objects: Option<Objects>,
    downloads: Downloads,
}

impl OpenStack {
    fn new(settings: Settings, wire: impl Transport) -> Result<Self, Error> {
        let objects = match &settings.snapshots {
            Some(store) => Some(Objects::open(store, settings.cloud.authorities.as_deref())?),
            None => None,
        };
        Ok(Self {
            cloud: Cloud::new(settings, wire),
            sweep: Sweep::default(),
            objects,
            downloads: Downloads::default(),
        })
    }

    fn settings(&self) -> &Settings {
        &self.cloud.settings
    }

    /// Makes one call of an operation.
    async fn apply(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: Edit<'_>,
    ) -> Result<Progress<Provisioned>, Error> {
        let call = Box::pin(async {
            let owned = OwnedCluster::load(&self.cloud, mark.epoch, cluster).await?;
            Box::pin(operations::run(owned, mark, edit)).await
        });
        match with_timeout(limit::PROVISION, ONE_PASS, call).await? {
            Progress::Done(state) => Ok(Progress::Done(require(describe::provisioned(cluster, &state))?)),
            Progress::Working { poll_after } => Ok(Progress::Working { poll_after }),
        }
    }

    async fn marked(&self, project: String) -> Result<Vec<TaggedResource>, Error> {
        let session = self.cloud.session(&project)?;
        let marked = infrastructure::marked(&session).await.map_err(failed("a project's resources"))?;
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

    /// Names the persistent volumes that a deleted cluster leaves, if it leaves any.
    async fn describe_volumes(&self, cluster: &DesiredCluster, mut state: State) -> Option<String> {
        let list = async {
            let session = self.cloud.session_of(cluster, &mut state).await?;
            let described = services::describe_volumes(&session, &state.cloud_name(cluster)).await;
            described.map_err(failed("Cinder's volumes"))
        };
        match with_timeout(limit::LOOK, "list the volumes", list).await {
            Ok(description) => description,
            Err(error) => Some(format!("any persistent volumes were kept, but cannot be named: {error}")),
        }
    }
}

fn has_ever_run(state: &State) -> bool {
    state.head.initialized || state.head.origin.is_some()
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
        addresses::check("cluster", provisioned, &self.settings().cloud.api_cidr)
    }

    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        Ok(describe::provisioned(cluster, &rows::read(cluster).await?))
    }

    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.apply(mark, cluster, Edit::Create).await
    }

    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.apply(mark, cluster, Edit::Update).await
    }

    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let mut state = rows::read(cluster).await?;
        if stage::of(cluster) == Some(Stage::Returned) {
            handover::hand_back(&mut state);
        }
        // If it has run, the load balancers of services may outlast the ledger's resources.
        if state.ledger.is_empty() && !has_ever_run(&state) {
            return Ok(Progress::Done(()));
        }
        let call = Box::pin(async {
            let owned = OwnedCluster::load(&self.cloud, mark.epoch, cluster).await?;
            Box::pin(delete::advance(owned, mark)).await
        });
        with_timeout(limit::PROVISION, ONE_PASS, call).await
    }

    async fn dependents(&self, cluster: &DesiredCluster) -> Result<Dependents, Error> {
        let mut state = rows::read(cluster).await?;
        if !has_ever_run(&state) {
            return Ok(Dependents::default());
        }
        let list = Box::pin(async {
            let session = self.cloud.session_of(cluster, &mut state).await?;
            let listed = services::dependents(&session, &state.cloud_name(cluster)).await;
            listed.map_err(failed("the volumes and load balancers"))
        });
        with_timeout(limit::LOOK, "list the volumes and load balancers", list).await
    }

    async fn delete_persistent_volumes(&self, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let mut state = rows::read(cluster).await?;
        if !has_ever_run(&state) {
            return Ok(Progress::Done(()));
        }
        let delete = Box::pin(async {
            let session = self.cloud.session_of(cluster, &mut state).await?;
            let deleted = services::delete_volumes(&session, &state.cloud_name(cluster)).await;
            deleted.map_err(|error| Error::from_openstack("failed to delete the persistent volumes", &error))
        });
        if with_timeout(limit::PROVISION, "delete the volumes", delete).await? {
            return Ok(Progress::Done(()));
        }
        Ok(Progress::Working { poll_after: self.settings().cloud.poll })
    }

    async fn kept(&self, operation: OperationId, cluster: &DesiredCluster) -> Option<String> {
        if stage::of(cluster) == Some(Stage::Returned) {
            return Some("handed back to Magnum; the cluster keeps running".to_owned());
        }
        let state = rows::read(cluster).await.ok()?;
        let is_deleted = state.config.is_none();
        let own = operation.to_string();
        // A deletion is the last chance to name what earlier operations have left.
        let kept = state.head.kept.iter().filter(|kept| is_deleted || kept.operation == own);
        let mut parts = vec![summary(kept.map(|kept| kept.sentence.clone()), "; ")];
        parts.extend(restarts::abandoned(&state, &own));
        if state.head.operation == own {
            parts.push(summary(state.head.undeletable.iter().cloned(), "; "));
        }
        // A cluster that has never run has no volumes, and its project may be out of reach.
        if is_deleted && has_ever_run(&state) {
            parts.extend(self.describe_volumes(cluster, state).await);
        }
        parts.retain(|part| !part.is_empty());
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    async fn obstacles(&self, cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        let mut obstacles = Vec::new();
        if let Some(row) = cluster.ledger.store()?.row(cluster.id, HEAD).await? {
            let head: Head = rows::decode(&row)?;
            let obstacle = |code: Code, reason| Obstacle {
                reason,
                code: Some(code.word().to_owned()),
                ..Obstacle::default()
            };
            if let Some(reason) = audit::freeze_reason(&head, cluster) {
                obstacles.push(obstacle(Code::RecordsOutdated, reason));
            }
            // No node could join or be drained. With an expired CA the finding cannot be updated, and must
            // not keep out the rotation.
            let is_stuck = head.etcd_lacks_room && !condition::has_ca_expired(cluster)?;
            if let Some(finding) = head.findings.get(Code::EtcdFull.part()).filter(|_| is_stuck) {
                obstacles
                    .push(Obstacle { ends_with_restore: true, ..obstacle(Code::EtcdFull, finding.clone()) });
            }
        }
        obstacles.extend(Box::pin(handover::obstacles(self.settings(), cluster)).await?);
        Ok(obstacles)
    }

    async fn pending(&self, cluster: &DesiredCluster, kind: Kind) -> Result<Pending, Error> {
        let state = rows::read(cluster).await?;
        let current = match kind {
            Kind::ClusterRotate => progress::verdict(&state, cluster.ledger.store()?.now_ms()),
            _ => verdict::of(&state),
        };
        let description = match current {
            Verdict::Working(description) => Some(description),
            // A restore restarts pods after its nodes are done.
            Verdict::Done | Verdict::Failed(_) => restarts::awaited(&state, &state.head.operation),
        };
        Ok(Pending { description, join_token: None })
    }

    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        let deadline = Instant::now() + SWEEP_TIME;
        let list =
            async { keystone::own_projects(&self.cloud.own_session).await.map_err(failed("the projects")) };
        let projects = with_timeout(SWEEP_TIME, "list the projects", list).await?;
        let projects = projects.into_iter().map(|project| project.id).collect();
        self.sweep.advance(projects, deadline, |project| self.marked(project.to_owned())).await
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

    fn hibernation(&self) -> Option<&dyn Hibernation> {
        Some(self)
    }

    fn upkeep(&self) -> Option<&dyn Upkeep> {
        Some(self)
    }
}
