//! Volumes of Cinder for containers: made, attached to the machine that runs their container, and gone after it.
//!
//! One that is made for a container is called as its engine calls it, and marked with cluster and container. By these marks it is found, whoever made
//! it; should a late call have made a second one of a name, the older one counts, and both go with the container. One that is lent belongs to
//! somebody: it has no mark of ours, and is taken off and left alone in the end.
//!
//! A call begins what can be begun now and answers "working" until nothing is left to do. So whoever comes after somebody who died in between goes on
//! where things stand, and needs to know nothing of what was done before.
//!
//! These credentials see volumes of the whole project of the stacks, and those of an administrator all there are. So a volume is lent only if it is of
//! the project that the container belongs to, and not if it has a mark: such as that with the images and containers of a machine.

use std::collections::BTreeMap;

use openstack::{
    Error as Cause, Removal,
    cinder::{self, Volume, Wish},
    nova,
};

use super::{
    cloud::{OVERLOADED, unanswered},
    part::Part,
    project::Project,
    stack::Stack,
};
use crate::{
    docker::name,
    error::Error,
    mark::{self, Mark},
    provision::Progress,
    seen::Tagged,
    spec::{ClusterSpec, ContainerSpec},
};

/// Names of machines by the ids of their servers.
type Machines = BTreeMap<String, String>;

impl Project {
    /// Makes the volumes of a container, or finds them, and attaches all to one machine. Gives the container as its engine is told of it.
    pub(super) async fn attach(
        &self,
        mark: &Mark,
        spec: &ClusterSpec,
        container: &ContainerSpec,
    ) -> Result<Progress<ContainerSpec>, Error> {
        let stack = self.there(spec).await?;
        let machines = machines(&stack);
        let volumes = self.volumes(mark, container).await?;
        // Where one of them is, the others belong, whichever machine would be chosen by now.
        let server = volumes.iter().find_map(|volume| holder(volume, &machines)).or_else(|| server(&stack, &machines, container));
        let server = server.ok_or_else(|| self.busy("the machine of the container cannot be seen"))?;
        let mut done = true;
        for volume in &volumes {
            done &= self.brought(volume, &server).await?;
        }
        if !done {
            return Ok(self.working());
        }
        let mut told = ContainerSpec { machine: machines.get(&server).cloned(), ..container.clone() };
        for (wish, volume) in told.wish.volumes.iter_mut().filter(|wish| wish.is_attached()).zip(volumes) {
            wish.id = Some(volume.id);
        }
        Ok(Progress::Done(told))
    }

    /// Takes the volumes of a container off its machine, and removes those that were made for it.
    pub(super) async fn release(&self, spec: &ClusterSpec, container: &ContainerSpec) -> Result<Progress<()>, Error> {
        let machines = self.find(spec).await?.as_ref().map(machines).unwrap_or_default();
        let mut volumes = self.marked(mark::CONTAINER, &container.id.to_string()).await?;
        for id in container.wish.volumes.iter().filter_map(|wish| wish.id.as_ref()) {
            volumes.extend(self.lent(container, id).await?);
        }
        let mut done = true;
        for volume in &volumes {
            done &= self.let_go(volume, &machines).await?;
        }
        Ok(if done { Progress::Done(()) } else { self.working() })
    }

    /// Removes what was made for the containers of a cluster whose machines are gone; whether there is nothing left.
    pub(super) async fn swept(&self, spec: &ClusterSpec) -> Result<bool, Error> {
        let mut done = true;
        for volume in self.marked(mark::CLUSTER, &spec.id.to_string()).await? {
            done &= self.removed(&volume).await?;
        }
        Ok(done)
    }

    /// All volumes that were made for containers of any cluster.
    pub(super) async fn kept(&self) -> Result<Vec<Tagged>, Error> {
        let row = |volume: Volume| {
            volume.metadata.get(mark::CONTAINER)?;
            let cluster = volume.metadata.get(mark::CLUSTER)?.parse().ok()?;
            Some(Tagged { cluster, what: "volume", name: volume.name.unwrap_or_default(), id: volume.id })
        };
        Ok(listed(cinder::all(&self.cloud.session).await)?.into_iter().filter_map(row).collect())
    }

    async fn marked(&self, key: &str, value: &str) -> Result<Vec<Volume>, Error> {
        listed(cinder::marked(&self.cloud.session, key, value).await)
    }

    /// The volumes that are to be attached for a container, in the order of its wishes.
    async fn volumes(&self, mark: &Mark, container: &ContainerSpec) -> Result<Vec<Volume>, Error> {
        let made = self.marked(mark::CONTAINER, &container.id.to_string()).await?;
        let mut volumes = Vec::new();
        for (place, wish) in container.wish.volumes.iter().enumerate().filter(|(_, wish)| wish.is_attached()) {
            if let Some(id) = &wish.id {
                let missing = || Error::Refused(format!("the project of the container has no volume {id} that could be lent to it"));
                volumes.push(self.lent(container, id).await?.ok_or_else(missing)?);
                continue;
            }
            let name = name::own_volume(container.id, place);
            let there = made.iter().filter(|volume| volume.name.as_ref() == Some(&name) && !volume.status.ends_with("deleting"));
            let oldest = there.min_by(|a, b| (&a.created_at, &a.id).cmp(&(&b.created_at, &b.id)));
            volumes.push(match oldest {
                Some(volume) => volume.clone(),
                None => {
                    let mut marks: BTreeMap<String, String> =
                        mark.labels().into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
                    marks.insert(mark::CONTAINER.to_owned(), container.id.to_string());
                    let (size, volume_type) = (wish.size.unwrap_or_default().into(), wish.volume_type.as_deref());
                    let wish = Wish { name: &name, size, volume_type, zone: None, marks: &marks };
                    cinder::create(&self.cloud.session, wish).await.map_err(meant)?
                }
            });
        }
        Ok(volumes)
    }

    /// A volume by its id, if it may be lent to a container.
    async fn lent(&self, container: &ContainerSpec, id: &str) -> Result<Option<Volume>, Error> {
        let shown = listed(cinder::show(&self.cloud.session, id).await.map(Vec::from_iter))?;
        let theirs = |volume: &Volume| volume.project_id.as_ref() == Some(&container.project_id);
        Ok(shown.into_iter().find(|volume| theirs(volume) && !volume.metadata.contains_key(mark::CLUSTER)))
    }

    /// Leads a volume to a machine; whether it is there.
    async fn brought(&self, volume: &Volume, server: &str) -> Result<bool, Error> {
        match volume.status.as_str() {
            "available" => self.bring(volume, server).await.map(|()| false),
            "in-use" if has(server, volume) => Ok(true),
            "in-use" => Err(Error::Refused(format!("the volume {} is attached to another machine", volume.id))),
            status if status.starts_with("error") => {
                let said = cinder::trouble(&self.cloud.session, &volume.id).await.ok().flatten();
                // Another attempt is to make another one.
                if volume.metadata.contains_key(mark::CONTAINER) {
                    self.removed(volume).await?;
                }
                let why = said.unwrap_or_else(|| format!("its status is {status}"));
                Err(Error::Refused(format!("the volume {} cannot be used: {why}", volume.id)))
            }
            _ => Ok(false),
        }
    }

    /// Begins to attach a volume that was free a moment ago.
    async fn bring(&self, volume: &Volume, server: &str) -> Result<(), Error> {
        let session = &self.cloud.session;
        let Err(error) = nova::attach(session, server, &volume.id).await else { return Ok(()) };
        // An older call may have been faster.
        let now = cinder::show(session, &volume.id).await.map_err(meant)?;
        if now.is_some_and(|now| now.status != volume.status) { Ok(()) } else { Err(meant(error)) }
    }

    /// Takes a volume off a machine of the cluster, and removes it if it was made here; whether nothing is left to do about it.
    async fn let_go(&self, volume: &Volume, machines: &Machines) -> Result<bool, Error> {
        match (volume.status.as_str(), holder(volume, machines)) {
            ("in-use", Some(server)) => match nova::detach(&self.cloud.session, &server, &volume.id).await.map_err(meant)? {
                Removal::Held(words) => Err(self.busy(words)),
                Removal::Gone | Removal::Going => Ok(false),
            },
            ("creating" | "reserved" | "attaching" | "detaching", _) => Ok(false),
            _ if volume.metadata.contains_key(mark::CONTAINER) => self.removed(volume).await,
            _ => Ok(true),
        }
    }

    /// Removes a volume; whether it has gone.
    async fn removed(&self, volume: &Volume) -> Result<bool, Error> {
        match cinder::remove(&self.cloud.session, &volume.id).await.map_err(meant)? {
            Removal::Gone => Ok(true),
            Removal::Going => Ok(false),
            Removal::Held(words) => Err(self.busy(words)),
        }
    }
}

fn machines(stack: &Stack) -> Machines {
    let of = |part: Part| stack.by_number(&part.its("ids")).into_iter().map(move |(number, id)| (id, part.machine(number)));
    Part::all(stack).into_iter().flat_map(of).collect()
}

/// The machine of these that has a volume.
fn holder(volume: &Volume, machines: &Machines) -> Option<String> {
    machines.keys().find(|server| has(server, volume)).cloned()
}

fn has(server: &str, volume: &Volume) -> bool {
    volume.attachments.iter().any(|attachment| attachment.server_id.as_deref() == Some(server))
}

/// The machine on which a container is to run; where its engine names none, the one at which the engine itself answers.
fn server(stack: &Stack, machines: &Machines, container: &ContainerSpec) -> Option<String> {
    match &container.machine {
        Some(name) => machines.iter().find(|(_, machine)| *machine == name).map(|(server, _)| server.clone()),
        None => stack.by_number(&Part::Masters.its("ids")).into_values().next(),
    }
}

/// Where there is no Cinder, or none that we may ask, there are no volumes.
fn listed(volumes: Result<Vec<Volume>, Cause>) -> Result<Vec<Volume>, Error> {
    match volumes {
        Err(Cause::NoEndpoint { .. } | Cause::Refused { status: 403 | 404, .. }) => Ok(Vec::new()),
        volumes => volumes.map_err(meant),
    }
}

/// What it means that Cinder or Nova did not do something, in their own words.
fn meant(error: Cause) -> Error {
    match error {
        // A quota is used up: that does not pass by itself.
        Cause::Refused { status: 413, .. } => Error::Refused(error.to_string()),
        // The machine is at something else.
        Cause::Refused { status: 409, .. } => Error::Busy { reason: error.to_string(), retry_after: OVERLOADED },
        error => unanswered(error),
    }
}
