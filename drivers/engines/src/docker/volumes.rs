//! Docker volumes for containers.
//!
//! An anonymous volume is named after its container and its index, carries the container's label, and is
//! removed after it. A named volume belongs to the cluster, has no container label, and is removed with the
//! cluster. Docker creates either with the first container that mounts it, and reuses it, so a recreated
//! container keeps its data.
//!
//! The template may select a volume driver. A Cinder volume is attached to the node beforehand and mounted as
//! a local disk; any other driver is a Docker plugin that creates and attaches its own storage.

use std::{
    collections::HashMap,
    path::{Component, Path, PathBuf},
    time::Duration,
};

use bollard::{
    models::{
        ContainerCreateBody, Mount, MountType, MountVolumeOptions,
        MountVolumeOptionsDriverConfig as DriverConfig, Volume,
    },
    query_parameters::{ListVolumesOptionsBuilder, RemoveVolumeOptions},
};
use drivers_core::{DesiredContainer, Error, Mark, TaggedResource, mark};
use model::{
    container::{self, volume::CINDER},
    id::{ClusterId, ContainerId},
};

use crate::docker::{
    client::{CallError, Client},
    images, name,
};

/// Backoff while a volume is still in use.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The characters of a volume ID that fit into a virtio disk's serial number.
const MAX_EXCERPT: usize = 20;

/// Returns the volume driver and its options; `None` stores the volume on the engine's disk.
fn driver_config(volume: &container::Volume) -> Option<DriverConfig> {
    let driver = volume.driver.as_deref()?;
    let mut options = HashMap::new();
    if driver == CINDER {
        let id: String = volume.id.iter().flat_map(|id| id.chars()).take(MAX_EXCERPT).collect();
        options.insert("type".to_owned(), "ext4".to_owned());
        options.insert("device".to_owned(), format!("/dev/disk/by-id/virtio-{id}"));
        return Some(DriverConfig { name: Some("local".to_owned()), options: Some(options) });
    }
    if let Some(size) = volume.size {
        options.insert("size".to_owned(), size.to_string());
    }
    if let Some(volume_type) = &volume.volume_type {
        options.insert("volumetype".to_owned(), volume_type.clone());
    }
    Some(DriverConfig { name: Some(driver.to_owned()), options: Some(options) })
}

/// Returns a container's mounts, with the labels for volumes that Docker creates for them.
pub(crate) fn mounts(mark: &Mark, desired: &DesiredContainer) -> Vec<Mount> {
    let mount = |(index, volume): (usize, &container::Volume)| {
        let source = match &volume.name {
            Some(name) => name::shared_volume(mark.cluster, name),
            None => name::own_volume(desired.id, index),
        };
        Mount {
            typ: Some(MountType::VOLUME),
            source: Some(source),
            target: Some(volume.mount_path.clone()),
            read_only: Some(volume.read_only),
            volume_options: Some(MountVolumeOptions {
                labels: Some(labels(mark, volume.name.is_none().then_some(desired.id))),
                driver_config: driver_config(volume),
                ..MountVolumeOptions::default()
            }),
            ..Mount::default()
        }
    };
    desired.spec.volumes.iter().enumerate().map(mount).collect()
}

/// Gives a name to each volume that only the image declares. Docker's own would be lost to a replica that
/// returns after its removal.
///
/// The volumes of a `predecessor` are taken over instead, because those of earlier releases have no name.
pub(super) async fn add_declared(
    client: &Client,
    mark: &Mark,
    id: ContainerId,
    index: u32,
    predecessor: Option<&str>,
    body: &mut ContainerCreateBody,
) -> Result<(), Error> {
    let docker = client.docker()?;
    let host = body.host_config.get_or_insert_default();
    host.volumes_from = predecessor.map(|predecessor| vec![predecessor.to_owned()]);
    let image = body.image.as_deref().unwrap_or_default();
    let paths = images::volume_paths(&docker, image).await?.unwrap_or_default();
    let mounts = host.mounts.get_or_insert_default();
    // A volume that was added where the image has declared one keeps that one's data.
    for mount in mounts.iter_mut().filter(|mount| is_own(mount) && !paths.is_empty()) {
        let declared = name::image_volume(id, index, mount.target.as_deref().unwrap_or_default());
        if exists(client, &declared).await? {
            mount.source = Some(declared);
        }
    }
    let mut taken = Vec::from_iter(mounts.iter().filter_map(|mount| mount.target.clone()));
    if let Some(predecessor) = predecessor
        && !paths.is_empty()
    {
        let reported = docker.inspect_container(predecessor, None).await.map_err(CallError::from)?;
        taken.extend(reported.mounts.into_iter().flatten().filter_map(|mount| mount.destination));
    }
    for path in paths.iter().map(Path::new) {
        // Docker refuses these forms in a mount, and keeps handling them itself.
        if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
            continue;
        }
        let target = PathBuf::from_iter(path.components()).display().to_string();
        if taken.iter().all(|other| Path::new(other) != path) {
            let options =
                MountVolumeOptions { labels: Some(labels(mark, Some(id))), ..MountVolumeOptions::default() };
            let source = Some(name::image_volume(id, index, &target));
            mounts.push(Mount {
                typ: Some(MountType::VOLUME),
                source,
                target: Some(target.clone()),
                volume_options: Some(options),
                ..Mount::default()
            });
            taken.push(target);
        }
    }
    Ok(())
}

fn is_own(mount: &Mount) -> bool {
    let labels = mount.volume_options.as_ref().and_then(|options| options.labels.as_ref());
    labels.is_some_and(|labels| labels.contains_key(mark::CONTAINER))
}

async fn exists(client: &Client, name: &str) -> Result<bool, Error> {
    match client.docker()?.inspect_volume(name).await.map_err(CallError::from) {
        Ok(_) => Ok(true),
        Err(CallError::Response(404, _)) => Ok(false),
        Err(failure) => Err(failure.into()),
    }
}

/// Returns the paths at which Docker would create a volume for this container.
pub(super) async fn missing(client: &Client, body: &ContainerCreateBody) -> Result<Vec<String>, Error> {
    let mut paths = Vec::new();
    for mount in body.host_config.iter().flat_map(|host| host.mounts.iter().flatten()) {
        if !exists(client, mount.source.as_deref().unwrap_or_default()).await? {
            paths.extend(mount.target.clone());
        }
    }
    Ok(paths)
}

/// A volume with a container's label is removed with that container.
fn labels(mark: &Mark, container: Option<ContainerId>) -> HashMap<String, String> {
    let own = container.map(|id| (mark::CONTAINER, id.to_string()));
    mark.labels().into_iter().chain(own).map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Fails if one of the container's volumes exists without the cluster's label, so that we never write to a
/// foreign volume.
pub(crate) async fn check_owner(
    client: &Client,
    mark: &Mark,
    desired: &DesiredContainer,
) -> Result<(), Error> {
    for mount in mounts(mark, desired) {
        let name = mount.source.unwrap_or_default();
        match client.docker()?.inspect_volume(&name).await.map_err(CallError::from) {
            Ok(reported) if is_of(&reported, mark.cluster) => {}
            Ok(_) => {
                return Err(Error::Refused(format!(
                    "volume {name} already exists and was not created for this cluster"
                )));
            }
            Err(CallError::Response(404, _)) => {}
            Err(failure) => return Err(failure.into()),
        }
    }
    Ok(())
}

fn is_of(reported: &Volume, cluster: ClusterId) -> bool {
    reported.labels.get(mark::CLUSTER).is_some_and(|label| *label == cluster.to_string())
}

/// Removes the anonymous volumes of a removed container.
pub(crate) async fn clear(client: &Client, mark: &Mark, id: ContainerId) -> Result<(), Error> {
    for volume in list(client, &name::of_container(id)).await? {
        if is_of(&volume, mark.cluster) {
            remove(client, &volume.name).await?;
        }
    }
    Ok(())
}

/// Removes all volumes with the cluster's label, and returns their number.
pub async fn sweep(client: &Client, cluster: ClusterId) -> Result<usize, Error> {
    let volumes = list(client, &name::of_cluster(cluster)).await?;
    for volume in &volumes {
        remove(client, &volume.name).await?;
    }
    Ok(volumes.len())
}

/// Lists the volumes of all clusters.
pub async fn list_tagged(client: &Client) -> Result<Vec<TaggedResource>, Error> {
    let row = |volume: Volume| {
        let cluster = volume.labels.get(mark::CLUSTER)?.parse().ok()?;
        Some(TaggedResource { cluster, what: "volume", id: volume.name.clone(), name: volume.name })
    };
    Ok(list(client, &name::of_any_cluster()).await?.into_iter().filter_map(row).collect())
}

async fn list(client: &Client, filter: &HashMap<String, Vec<String>>) -> Result<Vec<Volume>, Error> {
    let options = ListVolumesOptionsBuilder::new().filters(filter).build();
    let reported = client.docker()?.list_volumes(Some(options)).await.map_err(CallError::from)?;
    Ok(reported.volumes.unwrap_or_default())
}

/// Removes a volume. A missing one is not an error; one in use is busy.
async fn remove(client: &Client, name: &str) -> Result<(), Error> {
    match client.docker()?.remove_volume(name, None::<RemoveVolumeOptions>).await.map_err(CallError::from) {
        Ok(()) | Err(CallError::Response(404, _)) => Ok(()),
        Err(CallError::Response(409, reason)) => Err(Error::Busy { reason, retry_after: RETRY_AFTER }),
        Err(failure) => Err(failure.into()),
    }
}

#[cfg(test)]
mod tests {
    use model::container::ContainerSpec;

    use super::*;

    #[test]
    fn unnamed_volume_belongs_to_its_container_and_named_to_its_cluster() {
        let mark = Mark { cluster: uuid::Uuid::from_u128(1).into(), epoch: 7, operation: Default::default() };
        let own = container::Volume { mount_path: "/a".to_owned(), size: Some(3), ..Default::default() };
        let shared = container::Volume {
            mount_path: "/b".to_owned(),
            name: Some("conf".to_owned()),
            read_only: true,
            ..Default::default()
        };
        let spec = ContainerSpec { volumes: vec![own, shared], ..ContainerSpec::default() };
        let mounts = mounts(
            &mark,
            &DesiredContainer { id: uuid::Uuid::from_u128(2).into(), spec, ..DesiredContainer::default() },
        );
        let reported: Vec<_> = mounts
            .iter()
            .map(|mount| {
                let labels =
                    mount.volume_options.as_ref().and_then(|options| options.labels.as_ref()).unwrap();
                (
                    mount.source.as_deref().unwrap(),
                    mount.target.as_deref().unwrap(),
                    mount.read_only,
                    labels.contains_key(mark::CONTAINER),
                )
            })
            .collect();
        let expected = [
            ("jeroboam-00000000-0000-0000-0000-000000000002-0", "/a", Some(false), true),
            ("jeroboam-00000000-0000-0000-0000-000000000001-conf", "/b", Some(true), false),
        ];
        assert_eq!(reported, expected);
    }

    #[test]
    fn volume_options_depend_on_the_volume_driver() {
        let told = |driver: Option<&str>| {
            let text = |text: &str| Some(text.to_owned());
            let volume = container::Volume {
                driver: driver.map(str::to_owned),
                id: text("0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10"),
                size: Some(3),
                volume_type: text("fast"),
                ..Default::default()
            };
            let config = driver_config(&volume)?;
            let mut options: Vec<_> =
                config.options?.into_iter().map(|(key, value)| format!("{key}={value}")).collect();
            options.sort();
            Some(format!("{} {}", config.name?, options.join(",")))
        };
        assert_eq!(told(None), None);
        assert_eq!(
            told(Some("cinder")).as_deref(),
            Some("local device=/dev/disk/by-id/virtio-0b8c6a55-2f4e-4a07-b,type=ext4")
        );
        assert_eq!(told(Some("rexray")).as_deref(), Some("rexray size=3,volumetype=fast"));
    }
}
