//! The [`Provisioner`] of fleets. Its calls are recorded, and take faults, like those of the
//! [`ScriptedBackend`] that it wraps.

use std::time::Duration;

use async_trait::async_trait;
use drivers_core::{
    Credentials, DesiredCluster, Error, Mark, NodeEdit, Nodes, ObservedNode, Pending, Progress, Provisioned,
    Provisioner, TaggedResource,
};
use model::{cluster::obstacle::Obstacle, nodegroup::ROLE_MASTER, operation::Kind};

use super::{Fleet, Profile};
use crate::scripted::{ScriptedBackend, World};

pub(crate) struct FleetProvisioner {
    pub(crate) backend: ScriptedBackend,
    pub(crate) profile: Profile,
}

fn fleet_of<'a>(world: &'a mut World, cluster: &DesiredCluster, profile: Profile) -> &'a mut Fleet {
    let fleet = world.fleets.entry(cluster.id).or_insert_with(|| Fleet { profile, ..Fleet::default() });
    fleet.tick();
    fleet
}

impl FleetProvisioner {
    fn read<T>(&self, cluster: &DesiredCluster, work: impl FnOnce(&mut Fleet) -> T) -> T {
        self.backend.world(|world| work(fleet_of(world, cluster, self.profile)))
    }

    /// Makes a call that changes these nodes, or the fleet as a whole, as a stack action.
    async fn change(
        &self,
        what: &'static str,
        mark: &Mark,
        cluster: &DesiredCluster,
        nodes: &[String],
        change: impl FnOnce(&mut Fleet, &DesiredCluster, &[String]) + Send + 'static,
    ) -> Result<Progress<()>, Error> {
        let cluster = cluster.clone();
        let nodes = nodes.to_vec();
        let profile = self.profile;
        let call = move |world: &mut World| {
            if !world.created_for(cluster.id) {
                return Err(Error::Gone("no such stack".to_owned()));
            }
            Ok(fleet_of(world, &cluster, profile).action(&nodes, |fleet| change(fleet, &cluster, &nodes)))
        };
        self.backend.call(what, mark.epoch, call).await
    }

    /// Fails a change that has ended without the servers that it needs.
    fn unless_full(&self, cluster: &DesiredCluster, progress: Progress<()>) -> Result<Progress<()>, Error> {
        match progress {
            Progress::Done(()) if self.read(cluster, |fleet| fleet.full) => {
                Err(Error::Refused("no valid host was found".to_owned()))
            }
            progress => Ok(progress),
        }
    }

    async fn resize(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        if self.read(cluster, |fleet| fleet.stalled.is_some()) {
            return Ok(Progress::Working { poll_after: Duration::from_secs(2) });
        }
        self.unless_full(
            cluster,
            self.change("fleet.resize", mark, cluster, &[], |fleet, cluster, _| fleet.resize(cluster))
                .await?,
        )
    }
}

fn with_group_ids(cluster: &DesiredCluster, provisioned: Provisioned) -> Provisioned {
    let workers = cluster.groups.iter().filter(|group| group.role != ROLE_MASTER);
    Provisioned {
        group_backend_ids: workers
            .map(|group| (group.name.clone(), format!("stack-{}", group.name)))
            .collect(),
        ..provisioned
    }
}

fn finished(cluster: &DesiredCluster, progress: Progress<Provisioned>) -> Progress<Provisioned> {
    if let Progress::Done(provisioned) = progress {
        Progress::Done(with_group_ids(cluster, provisioned))
    } else {
        progress
    }
}

#[async_trait]
impl Provisioner for FleetProvisioner {
    fn coes(&self) -> &[&'static str] {
        &["kubernetes", "swarm"]
    }
    async fn kept(&self, _: model::id::OperationId, _: &DesiredCluster) -> Option<String> {
        self.backend.world(|world| world.kept.clone())
    }
    /// Tagged resources are listed by the wrapped provisioner.
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        Ok(Vec::new())
    }
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        Ok(self.backend.look(cluster).await?.map(|provisioned| with_group_ids(cluster, provisioned)))
    }
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        let created = self.backend.create(mark, cluster).await?;
        Ok(match self.resize(mark, cluster).await? {
            Progress::Done(()) if self.read(cluster, |fleet| fleet.all_run()) => finished(cluster, created),
            Progress::Done(()) => Progress::Working { poll_after: self.profile.action },
            Progress::Working { poll_after } => Progress::Working { poll_after },
        })
    }
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        Ok(match self.resize(mark, cluster).await? {
            Progress::Done(()) => finished(cluster, self.backend.update(mark, cluster).await?),
            Progress::Working { poll_after } => Progress::Working { poll_after },
        })
    }
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let progress = self.backend.delete(mark, cluster).await?;
        self.read(cluster, |fleet| fleet.servers.clear());
        Ok(progress)
    }
    async fn obstacles(&self, cluster: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        Ok(self.read(cluster, |fleet| fleet.obstacles.clone()))
    }
    async fn pending(&self, cluster: &DesiredCluster, _kind: Kind) -> Result<Pending, Error> {
        Ok(Pending { description: self.read(cluster, |fleet| fleet.stalled.clone()), join_token: None })
    }

    fn nodes(&self) -> Option<&dyn Nodes> {
        Some(self)
    }

    fn credentials(&self) -> Option<&dyn Credentials> {
        Some(self)
    }
}

#[async_trait]
impl Nodes for FleetProvisioner {
    async fn list(&self, cluster: &DesiredCluster) -> Result<Option<Vec<ObservedNode>>, Error> {
        self.backend.call("nodes", 0, |_| Ok(())).await?;
        self.read(cluster, |fleet| {
            if fleet.busy() {
                return Err(Error::Busy {
                    reason: "an action is in progress".to_owned(),
                    retry_after: Duration::from_secs(2),
                });
            }
            fleet.listings += 1;
            Ok(Some(fleet.listed()))
        })
    }

    async fn edit(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        edit: NodeEdit<'_>,
    ) -> Result<Progress<()>, Error> {
        match edit {
            NodeEdit::Remove(nodes) => {
                self.change("nodes.remove", mark, cluster, nodes, Fleet::remove_nodes).await
            }
            NodeEdit::Replace(node) => {
                let nodes = [node.to_owned()];
                let progress = self
                    .change("nodes.replace", mark, cluster, &nodes, |fleet, cluster, nodes| {
                        fleet.replace(cluster, &nodes[0])
                    })
                    .await?;
                self.unless_full(cluster, progress)
            }
            NodeEdit::Surge(to, nodes) => {
                let nodes = nodes.to_vec();
                let image = to.image_id.clone();
                self.change("nodes.surge", mark, cluster, &[], move |fleet, _, _| fleet.surge(&nodes, &image))
                    .await
            }
            NodeEdit::Upgrade(to, nodes) => {
                let what = if nodes.is_empty() { "fleet.upgrade" } else { "nodes.upgrade" };
                let image = to.image_id.clone();
                self.change(what, mark, cluster, nodes, move |fleet, _, nodes| fleet.upgrade(nodes, &image))
                    .await
            }
            NodeEdit::AddSuccessors(_) => Ok(Progress::Done(())),
            NodeEdit::Retire(_) => Err(cluster.unsupported("change a running cluster")),
        }
    }

    async fn replaces_masters(&self, cluster: &DesiredCluster) -> Result<bool, Error> {
        Ok(!self.read(cluster, |fleet| fleet.profile.fixed_masters))
    }
}

#[async_trait]
impl Credentials for FleetProvisioner {
    async fn rotate(
        &self,
        mark: &Mark,
        cluster: &DesiredCluster,
        _credentials: u64,
    ) -> Result<Progress<()>, Error> {
        self.change("rotate", mark, cluster, &[], |_, _, _| {}).await
    }

    async fn install_trust(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        let id = cluster.id;
        let trust = cluster.trust.clone();
        let install = move |world: &mut World| {
            if !world.created_for(id) {
                return Err(Error::Gone("no such stack".to_owned()));
            }
            world.told.extend(trust);
            Ok(Progress::Done(()))
        };
        self.backend.call("entrust", mark.epoch, install).await
    }
}
