//! Node containers, each of which runs its own container engine.
//!
//! A node is named after its cluster, group and index. Docker keeps that name unique, and it is also the host
//! name by which the cluster knows the node. The inner engine's data is in an anonymous volume that is
//! removed with the node.
//!
//! A node container's user is effectively root on the host, so with Keystone the API reserves such clusters
//! for administrators (`drivers.docker.tenant_machines`). Docker's privileged flag is not used, because it
//! fails on a host that lacks a capability itself, such as a container or a small VM.

use bollard::{
    models::{
        ContainerCreateBody, ContainerSummary, ContainerSummaryStateEnum as State, HostConfig,
        HostConfigCgroupnsModeEnum, Mount, MountType,
    },
    query_parameters::{CreateContainerOptionsBuilder, ListContainersOptionsBuilder},
};
use drivers_core::{DesiredCluster, Error, Mark};
use drivers_engines::docker::{CallError, Client, name};
use model::{
    id::ClusterId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER},
};

use super::images::{KIND_ENTRYPOINT, Layout};

/// Label with the node's group and index, such as `master/0`.
const MACHINE: &str = "jeroboam.machine";
/// The data directory of the inner engines.
const STORE: &str = "/var/lib";
/// The start of the entrypoint for a boot script. It unsets the variable, so that child processes do not
/// inherit the keys in it.
const BOOT: &str = r#"(umask 077; printf %s "$BOOT" >/run/boot); unset BOOT"#;
/// The prefix of Docker's status for a container whose program is missing.
const NO_PROGRAM: &str = "Exited (127)";
/// The most nodes in a group; a host cannot run more.
pub(super) const MAX_GROUP_SIZE: u32 = 64;

/// The two default node groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Master,
    Worker,
}

impl Group {
    pub(super) const ALL: [Self; 2] = [Self::Master, Self::Worker];

    fn noun(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Worker => "minion",
        }
    }

    /// Returns the node group's name.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Master => DEFAULT_MASTER,
            Self::Worker => DEFAULT_WORKER,
        }
    }

    /// Returns a node's name. Names sort numerically.
    pub(super) fn machine(self, cluster: ClusterId, number: u32) -> String {
        format!("jeroboam-{cluster}-{}-{number:02}", self.noun())
    }

    /// Returns the desired size; there is at least one master.
    pub(super) fn size(self, desired: &DesiredCluster) -> Result<u32, Error> {
        let wanted =
            desired.groups.iter().find(|group| group.name == self.name()).map_or(1, |group| group.node_count);
        if wanted > MAX_GROUP_SIZE {
            return Err(Error::Refused(format!(
                "driver local supports at most {MAX_GROUP_SIZE} nodes per group, not {wanted}"
            )));
        }
        Ok(if self == Self::Master { wanted.max(1) } else { wanted })
    }

    /// Returns the image of the group's nodes.
    pub(super) fn image(self, desired: &DesiredCluster) -> &str {
        let own = desired
            .groups
            .iter()
            .find(|group| group.name == self.name())
            .and_then(|group| group.image_id.as_deref());
        own.unwrap_or(&desired.template.image_id)
    }
}

/// The group and the index of a node to create.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) group: Group,
    pub(super) number: u32,
}

/// The script that replaces an image's entrypoint. It contains keys.
#[derive(Clone, Copy)]
pub(super) struct Boot<'a> {
    pub(super) layout: Layout,
    pub(super) script: &'a str,
}

/// A node container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Machine {
    /// Docker's ID, which is never reused.
    pub(super) id: String,
    /// The container name and host name.
    pub(super) name: String,
    pub(super) group: Group,
    number: u32,
    pub(super) image: String,
    /// The IP address, while it is running.
    pub(super) address: Option<String>,
    /// Whether it exited because the image lacks its program.
    missing_program: bool,
}

/// Lists a cluster's nodes, ordered by name.
pub(super) async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<Machine>, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_cluster(cluster)).build();
    let reported = client.docker()?.list_containers(Some(options)).await.map_err(CallError::from)?;
    let mut machines: Vec<Machine> = reported.into_iter().filter_map(read).collect();
    machines.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(machines)
}

fn read(reported: ContainerSummary) -> Option<Machine> {
    let labels = reported.labels?;
    let (noun, number) = labels.get(MACHINE)?.split_once('/')?;
    let networks = reported.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
    let address =
        networks.into_values().find_map(|endpoint| endpoint.ip_address.filter(|address| !address.is_empty()));
    Some(Machine {
        id: reported.id?,
        name: reported.names?.first()?.trim_start_matches('/').to_owned(),
        group: Group::ALL.into_iter().find(|group| group.noun() == noun)?,
        number: number.parse().ok()?,
        image: reported.image.unwrap_or_default(),
        address: if reported.state == Some(State::RUNNING) { address } else { None },
        missing_program: reported.status.is_some_and(|status| status.starts_with(NO_PROGRAM)),
    })
}

/// Returns the nodes to create, masters first, with the lowest free indexes.
pub(super) fn missing(desired: &DesiredCluster, existing: &[Machine]) -> Result<Vec<Place>, Error> {
    let mut missing = Vec::new();
    for group in Group::ALL {
        let taken: Vec<u32> =
            existing.iter().filter(|machine| machine.group == group).map(|machine| machine.number).collect();
        let lacking = usize::try_from(group.size(desired)?).unwrap_or(0).saturating_sub(taken.len());
        let free = (0..MAX_GROUP_SIZE).filter(|number| !taken.contains(number));
        missing.extend(free.take(lacking).map(|number| Place { group, number }));
    }
    Ok(missing)
}

/// Starts the nodes that are not running.
pub(super) async fn start_stopped(client: &Client, existing: &[Machine]) -> Result<(), Error> {
    for machine in existing.iter().filter(|machine| machine.address.is_none()) {
        if machine.missing_program {
            return Err(Error::Refused(format!(
                "the image {} is not a node image: it lacks the program that nodes run",
                machine.image
            )));
        }
        start(client, &machine.id).await?;
    }
    Ok(())
}

/// Returns the nodes beyond each group's size, which are those with the highest indexes.
pub(super) fn surplus<'a>(
    desired: &DesiredCluster,
    existing: &'a [Machine],
) -> Result<Vec<&'a Machine>, Error> {
    let mut surplus = Vec::new();
    for group in Group::ALL {
        let mut own: Vec<&Machine> = existing.iter().filter(|machine| machine.group == group).collect();
        own.sort_by_key(|machine| machine.number);
        surplus.extend(own.into_iter().skip(usize::try_from(group.size(desired)?).unwrap_or(usize::MAX)));
    }
    Ok(surplus)
}

/// Creates and starts a node, with a boot script or with the image's own entrypoint.
pub(super) async fn make(
    client: &Client,
    mark: &Mark,
    Place { group, number }: Place,
    image: &str,
    boot: Option<Boot<'_>>,
    network: &str,
) -> Result<(), Error> {
    let name = group.machine(mark.cluster, number);
    let mut labels: std::collections::HashMap<String, String> =
        mark.labels().into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    labels.insert(MACHINE.to_owned(), format!("{}/{number}", group.noun()));
    let store = Mount { target: Some(STORE.to_owned()), typ: Some(MountType::VOLUME), ..Mount::default() };
    let mut host = HostConfig {
        cap_add: Some(vec!["ALL".to_owned()]),
        cap_drop: Some(vec!["SYS_RESOURCE".to_owned()]),
        security_opt: Some(vec!["seccomp=unconfined".to_owned(), "apparmor=unconfined".to_owned()]),
        masked_paths: Some(Vec::new()),
        readonly_paths: Some(Vec::new()),
        device_cgroup_rules: Some(vec!["a *:* rwm".to_owned()]),
        network_mode: Some(network.to_owned()),
        mounts: Some(vec![store]),
        ..HostConfig::default()
    };
    let mut body = ContainerCreateBody {
        hostname: Some(name.clone()),
        image: Some(image.to_owned()),
        labels: Some(labels),
        ..ContainerCreateBody::default()
    };
    if let Some(Boot { layout, script }) = boot {
        let entrypoint = match layout {
            Layout::Kind => {
                format!("{BOOT}; bash /run/boot prepare_init; exec {}", KIND_ENTRYPOINT.join(" "))
            }
            Layout::HostPrograms => format!("{BOOT}; bash /run/boot; exec sleep infinity"),
        };
        body.entrypoint = Some(vec!["bash".to_owned(), "-c".to_owned(), entrypoint]);
        body.env = Some(vec![format!("BOOT={script}")]);
        // systemd must be the first process.
        host.init = Some(layout != Layout::Kind);
        host.cgroupns_mode = Some(HostConfigCgroupnsModeEnum::PRIVATE);
        host.tmpfs = Some([("/run".to_owned(), "exec".to_owned())].into());
    }
    body.host_config = Some(host);
    let options = CreateContainerOptionsBuilder::new().name(&name).build();
    match client.docker()?.create_container(Some(options), body).await.map_err(CallError::from) {
        Ok(created) => start(client, &created.id).await,
        // A concurrent call is creating it; the next poll will find it.
        Err(CallError::Response(409, _)) => Ok(()),
        Err(CallError::Response(404, message)) => {
            Err(Error::Refused(format!("cannot create a node from the template's image: {message}")))
        }
        Err(failure) => Err(failure.into()),
    }
}

async fn start(client: &Client, id: &str) -> Result<(), Error> {
    match client.docker()?.start_container(id, None).await.map_err(CallError::from) {
        // A node that was removed meanwhile is not an error.
        Ok(_) | Err(CallError::Response(404, _)) => Ok(()),
        Err(failure) => Err(failure.into()),
    }
}

#[cfg(test)]
mod tests {
    use model::nodegroup::NodeGroup;
    use serde_json::json;

    use super::*;

    fn machine(noun: &str, number: u32, state: &str) -> Machine {
        let reported = json!({
            "Id": format!("{noun}{number}"),
            "Names": [format!("/jeroboam-x-{noun}-{number:02}")],
            "Image": "i",
            "State": state,
            "Labels": {MACHINE: format!("{noun}/{number}")},
            "NetworkSettings": {"Networks": {"n": {"IPAddress": "10.0.0.7"}}},
        });
        read(serde_json::from_value(reported).unwrap()).unwrap()
    }

    #[test]
    fn surplus_nodes_are_the_highest_numbered_and_one_master_stays() {
        let group =
            |name: &str, node_count| NodeGroup { name: name.to_owned(), node_count, ..NodeGroup::default() };
        let desired = DesiredCluster {
            groups: vec![group(DEFAULT_MASTER, 0), group(DEFAULT_WORKER, 1)],
            ..DesiredCluster::default()
        };
        let existing = [
            machine("master", 0, "running"),
            machine("minion", 2, "running"),
            machine("minion", 0, "exited"),
            machine("minion", 1, "running"),
        ];
        let names: Vec<&str> =
            surplus(&desired, &existing).unwrap().into_iter().map(|machine| machine.id.as_str()).collect();
        assert_eq!(names, ["minion1", "minion2"]);
        let many = DesiredCluster {
            groups: vec![group(DEFAULT_WORKER, MAX_GROUP_SIZE + 1)],
            ..DesiredCluster::default()
        };
        assert!(surplus(&many, &existing).is_err());
    }

    #[test]
    fn stopped_node_has_no_address() {
        assert_eq!(machine("minion", 1, "running").address.as_deref(), Some("10.0.0.7"));
        assert_eq!(machine("minion", 1, "exited").address, None);
    }
}
