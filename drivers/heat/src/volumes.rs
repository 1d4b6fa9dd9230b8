//! Creates, attaches, detaches and deletes Cinder volumes for containers.
//!
//! A volume that we create has its Docker name, and is found by the cluster and container in its metadata. If
//! a late call creates a duplicate, the older one is used, and both are deleted with the container. An
//! existing volume that the user names by ID is never marked or deleted, only detached.
//!
//! Each call starts whatever it can and returns [`Progress::Working`] until nothing is left, so a new owner
//! resumes without any history.
//!
//! The driver's credentials see all volumes in the stacks' project, or as an administrator in the whole
//! cloud. So an existing volume is accepted only if it is in the container's project and has no mark, which
//! excludes the nodes' own volumes.

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, DesiredContainer, Error, Mark, Progress, TaggedResource, mark};
use drivers_engines::docker::name;
use openstack_client::{
    Error as Cause, Removal,
    cinder::{self, Spec, Volume},
    nova,
};

use super::{
    cloud::{OVERLOAD_BACKOFF, if_accessible, transport_error},
    parameters::VOLUME_ZONES,
    project::Project,
    server_group::ServerGroup,
    stack::Stack,
};

/// Node names by server ID.
type Machines = BTreeMap<String, String>;

impl Project {
    /// Creates or finds a container's volumes and attaches them to one node. Returns the container with the
    /// node and the volume IDs filled in.
    pub(super) async fn attach(
        &self,
        mark: &Mark,
        desired: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<DesiredContainer>, Error> {
        let stack = self.require_stack(desired).await?;
        let machines = machines(&stack);
        let zone = zone(&stack, server(&stack, &machines, container).as_deref());
        let volumes = self.volumes(mark, container, zone.as_deref()).await?;
        // Once one volume is attached, the others follow it, whichever node would be chosen now.
        let server = volumes
            .iter()
            .find_map(|volume| attached_server(volume, &machines))
            .or_else(|| server(&stack, &machines, container));
        let server = server.ok_or_else(|| self.busy("the container's node is not in the stack's outputs"))?;
        let mut done = true;
        for volume in &volumes {
            done &= self.ensure_attached(volume, &server).await?;
        }
        if !done {
            return Ok(self.working());
        }
        let mut attached = DesiredContainer { machine: machines.get(&server).cloned(), ..container.clone() };
        for (spec, volume) in attached.spec.volumes.iter_mut().filter(|spec| spec.is_attached()).zip(volumes)
        {
            spec.id = Some(volume.id);
        }
        Ok(Progress::Done(attached))
    }

    /// Detaches a container's volumes, and deletes those that were created for it.
    pub(super) async fn release(
        &self,
        desired: &DesiredCluster,
        container: &DesiredContainer,
    ) -> Result<Progress<()>, Error> {
        let machines = self.find(desired).await?.as_ref().map(machines).unwrap_or_default();
        let mut volumes = self.marked(mark::CONTAINER, &container.id.to_string()).await?;
        for id in container.spec.volumes.iter().filter_map(|spec| spec.id.as_ref()) {
            volumes.extend(self.existing_volume(container, id).await?);
        }
        let mut done = true;
        for volume in &volumes {
            done &= self.release_volume(volume, &machines).await?;
        }
        Ok(if done { Progress::Done(()) } else { self.working() })
    }

    /// Deletes the container volumes of a cluster whose nodes are gone. Returns whether none is left.
    pub(super) async fn sweep_volumes(&self, desired: &DesiredCluster) -> Result<bool, Error> {
        let mut done = true;
        for volume in self.marked(mark::CLUSTER, &desired.id.to_string()).await? {
            done &= self.removed(&volume).await?;
        }
        Ok(done)
    }

    /// Lists the container volumes of all clusters.
    pub(super) async fn tagged_volumes(&self) -> Result<Vec<TaggedResource>, Error> {
        let row = |volume: Volume| {
            volume.metadata.get(mark::CONTAINER)?;
            let cluster = volume.metadata.get(mark::CLUSTER)?.parse().ok()?;
            Some(TaggedResource {
                cluster,
                what: "volume",
                name: volume.name.unwrap_or_default(),
                id: volume.id,
            })
        };
        Ok(listed(cinder::all(&self.cloud.session).await)?.into_iter().filter_map(row).collect())
    }

    async fn marked(&self, key: &str, value: &str) -> Result<Vec<Volume>, Error> {
        listed(cinder::marked(&self.cloud.session, key, value).await)
    }

    /// Finds or creates the volumes to attach, in the order of the container's spec.
    async fn volumes(
        &self,
        mark: &Mark,
        container: &DesiredContainer,
        zone: Option<&str>,
    ) -> Result<Vec<Volume>, Error> {
        let created = self.marked(mark::CONTAINER, &container.id.to_string()).await?;
        let mut volumes = Vec::new();
        for (place, spec) in container.spec.volumes.iter().enumerate() {
            if !spec.is_attached() {
                continue;
            }
            if let Some(id) = &spec.id {
                let missing = || {
                    Error::Refused(format!(
                        "volume {id} does not exist in the container's project, or is managed by Jeroboam"
                    ))
                };
                volumes.push(self.existing_volume(container, id).await?.ok_or_else(missing)?);
                continue;
            }
            let name = name::own_volume(container.id, place);
            let existing = created
                .iter()
                .filter(|volume| volume.name.as_ref() == Some(&name) && !volume.status.ends_with("deleting"));
            let oldest = existing.min_by(|a, b| (&a.created_at, &a.id).cmp(&(&b.created_at, &b.id)));
            if let Some(volume) = oldest {
                volumes.push(volume.clone());
                continue;
            }
            let mut marks: BTreeMap<String, String> =
                mark.labels().into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
            marks.insert(mark::CONTAINER.to_owned(), container.id.to_string());
            let size = spec.size.unwrap_or_default().into();
            let volume_type = spec.volume_type.as_deref();
            let spec = Spec { name: &name, size, volume_type, zone, marks: &marks };
            volumes.push(cinder::create(&self.cloud.session, spec).await.map_err(volume_error)?);
        }
        Ok(volumes)
    }

    /// Returns the volume with this ID, if the container may use it.
    async fn existing_volume(&self, container: &DesiredContainer, id: &str) -> Result<Option<Volume>, Error> {
        let reported = listed(cinder::show(&self.cloud.session, id).await.map(Vec::from_iter))?;
        let theirs = |volume: &Volume| volume.project_id.as_ref() == Some(&container.project_id);
        Ok(reported.into_iter().find(|volume| theirs(volume) && !volume.metadata.contains_key(mark::CLUSTER)))
    }

    /// Starts attaching a volume if necessary. Returns whether it is attached to `server`.
    async fn ensure_attached(&self, volume: &Volume, server: &str) -> Result<bool, Error> {
        match volume.status.as_str() {
            "available" => {
                self.start_attach(volume, server).await?;
                Ok(false)
            }
            "in-use" if has(server, volume) => Ok(true),
            "in-use" => {
                Err(Error::Refused(format!("the volume {} is attached to another server", volume.id)))
            }
            status if status.starts_with("error") => {
                let reported = cinder::error_message(&self.cloud.session, &volume.id).await.ok().flatten();
                // Delete it, so that a retry creates a new one.
                if volume.metadata.contains_key(mark::CONTAINER) {
                    self.removed(volume).await?;
                }
                let why = reported.unwrap_or_else(|| format!("its status is {status}"));
                Err(Error::Refused(format!("the volume {} cannot be used: {why}", volume.id)))
            }
            _ => Ok(false),
        }
    }

    /// Starts attaching a volume that was just observed as available.
    async fn start_attach(&self, volume: &Volume, server: &str) -> Result<(), Error> {
        let session = &self.cloud.session;
        let Err(error) = nova::attach(session, server, &volume.id).await else { return Ok(()) };
        // An earlier call may have attached it meanwhile.
        let now = cinder::show(session, &volume.id).await.map_err(volume_error)?;
        if now.is_some_and(|now| now.status != volume.status) { Ok(()) } else { Err(volume_error(error)) }
    }

    /// Detaches a volume from the cluster's nodes, and deletes it if we created it. Returns whether that is
    /// finished.
    async fn release_volume(&self, volume: &Volume, machines: &Machines) -> Result<bool, Error> {
        match (volume.status.as_str(), attached_server(volume, machines)) {
            ("in-use", Some(server)) => {
                match nova::detach(&self.cloud.session, &server, &volume.id).await.map_err(volume_error)? {
                    Removal::InUse(message) => Err(self.busy(message)),
                    Removal::Gone | Removal::Going => Ok(false),
                }
            }
            ("creating" | "reserved" | "attaching" | "detaching", _) => Ok(false),
            _ if volume.metadata.contains_key(mark::CONTAINER) => self.removed(volume).await,
            _ => Ok(true),
        }
    }

    /// Deletes a volume. Returns whether it is gone.
    async fn removed(&self, volume: &Volume) -> Result<bool, Error> {
        match cinder::remove(&self.cloud.session, &volume.id).await.map_err(volume_error)? {
            Removal::Gone => Ok(true),
            Removal::Going => Ok(false),
            Removal::InUse(message) => Err(self.busy(message)),
        }
    }
}

fn machines(stack: &Stack) -> Machines {
    let mut machines = Machines::new();
    for server_group in ServerGroup::all(stack) {
        for (number, id) in server_group.ids(stack) {
            machines.insert(id, server_group.machine(number));
        }
    }
    machines
}

/// Returns the server that a volume is attached to, if it is one of `machines`.
fn attached_server(volume: &Volume, machines: &Machines) -> Option<String> {
    machines.keys().find(|server| has(server, volume)).cloned()
}

fn has(server: &str, volume: &Volume) -> bool {
    volume.attachments.iter().any(|attachment| attachment.server_id.as_deref() == Some(server))
}

/// Returns the server of the container's node, by default the first master.
fn server(stack: &Stack, machines: &Machines, container: &DesiredContainer) -> Option<String> {
    match &container.machine {
        Some(name) => machines.iter().find(|(_, machine)| *machine == name).map(|(server, _)| server.clone()),
        None => ServerGroup::Masters.ids(stack).into_values().next(),
    }
}

/// Returns the availability zone of a server, if Cinder has it too.
fn zone(stack: &Stack, server: Option<&str>) -> Option<String> {
    let group = ServerGroup::all(stack)
        .into_iter()
        .find(|group| group.ids(stack).values().any(|id| Some(id.as_str()) == server))?;
    stack.parameter(&group.key("availability_zone")).filter(|zone| stack.list(VOLUME_ZONES).contains(zone))
}

/// Treats a missing or forbidden Cinder as having no volumes.
fn listed(volumes: Result<Vec<Volume>, Cause>) -> Result<Vec<Volume>, Error> {
    Ok(if_accessible(volumes)?.unwrap_or_default())
}

/// Classifies a Cinder or Nova error.
fn volume_error(error: Cause) -> Error {
    match error {
        // An exceeded quota is permanent.
        Cause::Refused { status: 413, .. } => Error::Refused(error.to_string()),
        // The server is busy with another task.
        Cause::Refused { status: 409, .. } => {
            Error::Busy { reason: error.to_string(), retry_after: OVERLOAD_BACKOFF }
        }
        error => transport_error(error),
    }
}
