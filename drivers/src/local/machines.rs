//! The machines of a cluster on this host: containers in which an engine of their own runs.
//!
//! A machine is called after its cluster, its group and its number; the outer engine holds that name unique, and it is the machine's host name, so
//! that its cluster knows it by the same one. What its engine keeps lies in a volume without a name, which goes with it.
//!
//! A container that runs an engine may do nearly all that the host may: its user is root on this host, so behind Keystone the API reserves
//! such clusters for administrators (`drivers.docker.tenant_machines`). The container does not use Docker's privileged flag, because
//! a host that is a container or a small virtual machine itself may lack a capability and can give no more than it has.

use bollard::{
    models::{
        ContainerCreateBody, ContainerSummary, ContainerSummaryStateEnum as State, HostConfig, HostConfigCgroupnsModeEnum, Mount, MountType,
    },
    query_parameters::{CreateContainerOptionsBuilder, ListContainersOptionsBuilder},
};
use model::{
    id::ClusterId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER},
};

use crate::{
    docker::{Client, Fault, name},
    error::Error,
    mark::Mark,
    spec::ClusterSpec,
};

/// Label that says which machine it is: `master/0`.
const MACHINE: &str = "jeroboam.machine";
/// Where engines keep what they have.
const STORE: &str = "/var/lib";
/// What a machine runs that is given a script. What it starts does not inherit the text, which has keys in it.
const BOOT: &str = r#"(umask 077; printf %s "$BOOT" >/run/boot); unset BOOT; bash /run/boot; exec sleep infinity"#;
/// How the engine's words on a container begin whose program is not there.
const NO_PROGRAM: &str = "Exited (127)";
/// The most machines of a group: what a host can bear at the very most.
pub(super) const MOST: u32 = 64;

/// The two groups of every cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    Master,
    Worker,
}

impl Group {
    /// Both.
    pub(super) const ALL: [Self; 2] = [Self::Master, Self::Worker];

    fn noun(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Worker => "minion",
        }
    }

    /// The node group's name.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Master => DEFAULT_MASTER,
            Self::Worker => DEFAULT_WORKER,
        }
    }

    /// The name of one of its machines; names sort as numbers do.
    pub(super) fn machine(self, cluster: ClusterId, number: u32) -> String {
        format!("jeroboam-{cluster}-{}-{number:02}", self.noun())
    }

    /// How many are wanted; a master at least.
    pub(super) fn size(self, spec: &ClusterSpec) -> Result<u32, Error> {
        let wanted = spec.groups.iter().find(|group| group.name == self.name()).map_or(1, |group| group.node_count);
        if wanted > MOST {
            return Err(Error::Refused(format!("a cluster on one host has {MOST} machines of a group at most, not {wanted}")));
        }
        Ok(if self == Self::Master { wanted.max(1) } else { wanted })
    }

    /// What its machines are made of.
    pub(super) fn image(self, spec: &ClusterSpec) -> &str {
        let own = spec.groups.iter().find(|group| group.name == self.name()).and_then(|group| group.image_id.as_deref());
        own.unwrap_or(&spec.template.image_id)
    }
}

/// A machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Machine {
    /// The outer engine's id, never used again.
    pub(super) id: String,
    /// Its name, and its host name.
    pub(super) name: String,
    pub(super) group: Group,
    number: u32,
    pub(super) image: String,
    /// Its address while it runs.
    pub(super) address: Option<String>,
    /// Whether it has ended for want of its program.
    unfit: bool,
}

/// All machines of a cluster, in the order of their names.
pub(super) async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<Machine>, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).filters(&name::of_cluster(cluster)).build();
    let shown = client.docker()?.list_containers(Some(options)).await.map_err(|failure| Error::from(Fault::from(failure)))?;
    let mut machines: Vec<Machine> = shown.into_iter().filter_map(read).collect();
    machines.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(machines)
}

fn read(shown: ContainerSummary) -> Option<Machine> {
    let labels = shown.labels?;
    let (noun, number) = labels.get(MACHINE)?.split_once('/')?;
    let networks = shown.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
    let address = networks.into_values().find_map(|endpoint| endpoint.ip_address.filter(|address| !address.is_empty()));
    Some(Machine {
        id: shown.id?,
        name: shown.names?.first()?.trim_start_matches('/').to_owned(),
        group: Group::ALL.into_iter().find(|group| group.noun() == noun)?,
        number: number.parse().ok()?,
        image: shown.image.unwrap_or_default(),
        address: address.filter(|_| shown.state == Some(State::RUNNING)),
        unfit: shown.status.is_some_and(|status| status.starts_with(NO_PROGRAM)),
    })
}

/// What the groups lack, masters first, with the lowest numbers that are free.
pub(super) fn missing(spec: &ClusterSpec, there: &[Machine]) -> Result<Vec<(Group, u32)>, Error> {
    let mut missing = Vec::new();
    for group in Group::ALL {
        let taken: Vec<u32> = there.iter().filter(|machine| machine.group == group).map(|machine| machine.number).collect();
        let lacking = usize::try_from(group.size(spec)?).unwrap_or(0).saturating_sub(taken.len());
        missing.extend((0..MOST).filter(|number| !taken.contains(number)).take(lacking).map(|number| (group, number)));
    }
    Ok(missing)
}

/// Starts those that stand still.
pub(super) async fn wake(client: &Client, there: &[Machine]) -> Result<(), Error> {
    for machine in there.iter().filter(|machine| machine.address.is_none()) {
        if machine.unfit {
            return Err(Error::Refused(format!("the image {} is none for machines: it lacks the program that they run", machine.image)));
        }
        start(client, &machine.id).await?;
    }
    Ok(())
}

/// What a group has too much of: those with the highest numbers.
pub(super) fn surplus<'a>(spec: &ClusterSpec, there: &'a [Machine]) -> Result<Vec<&'a Machine>, Error> {
    let mut surplus = Vec::new();
    for group in Group::ALL {
        let mut own: Vec<&Machine> = there.iter().filter(|machine| machine.group == group).collect();
        own.sort_by_key(|machine| machine.number);
        surplus.extend(own.into_iter().skip(usize::try_from(group.size(spec)?).unwrap_or(usize::MAX)));
    }
    Ok(surplus)
}

/// Makes and starts a machine: with a boot script, or with what its image does by itself.
pub(super) async fn make(
    client: &Client,
    mark: &Mark,
    (group, number): (Group, u32),
    (image, script): (&str, Option<&str>),
    network: &str,
) -> Result<(), Error> {
    let name = group.machine(mark.cluster, number);
    let mut labels: std::collections::HashMap<String, String> =
        mark.labels().into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    labels.insert(MACHINE.to_owned(), format!("{}/{number}", group.noun()));
    let store = Mount { target: Some(STORE.to_owned()), typ: Some(MountType::VOLUME), ..Mount::default() };
    let host = HostConfig {
        cap_add: Some(vec!["ALL".to_owned()]),
        cap_drop: Some(vec!["SYS_RESOURCE".to_owned()]),
        security_opt: Some(vec!["seccomp=unconfined".to_owned(), "apparmor=unconfined".to_owned()]),
        masked_paths: Some(Vec::new()),
        readonly_paths: Some(Vec::new()),
        device_cgroup_rules: Some(vec!["a *:* rwm".to_owned()]),
        network_mode: Some(network.to_owned()),
        mounts: Some(vec![store]),
        init: script.map(|_| true),
        cgroupns_mode: script.map(|_| HostConfigCgroupnsModeEnum::PRIVATE),
        tmpfs: script.map(|_| [("/run".to_owned(), "exec".to_owned())].into()),
        ..HostConfig::default()
    };
    let body = ContainerCreateBody {
        hostname: Some(name.clone()),
        image: Some(image.to_owned()),
        entrypoint: script.map(|_| ["bash", "-c", BOOT].map(str::to_owned).into()),
        env: script.map(|script| vec![format!("BOOT={script}")]),
        labels: Some(labels),
        host_config: Some(host),
        ..ContainerCreateBody::default()
    };
    let options = CreateContainerOptionsBuilder::new().name(&name).build();
    match client.docker()?.create_container(Some(options), body).await.map_err(Fault::from) {
        Ok(made) => start(client, &made.id).await,
        // Somebody else makes it just now: it is seen at the next look.
        Err(Fault::Answer(409, _)) => Ok(()),
        Err(Fault::Answer(404, words)) => Err(Error::Refused(format!("machines are made from the image of the template: {words}"))),
        Err(fault) => Err(fault.into()),
    }
}

async fn start(client: &Client, id: &str) -> Result<(), Error> {
    match client.docker()?.start_container(id, None).await.map_err(Fault::from) {
        // What is gone by now is not missed.
        Ok(()) | Err(Fault::Answer(404, _)) => Ok(()),
        Err(fault) => Err(fault.into()),
    }
}

#[cfg(test)]
mod tests {
    use model::nodegroup::NodeGroup;
    use serde_json::json;

    use super::*;

    fn machine(noun: &str, number: u32, state: &str) -> Machine {
        let shown = json!({
            "Id": format!("{noun}{number}"), "Names": [format!("/jeroboam-x-{noun}-{number:02}")], "Image": "i", "State": state,
            "Labels": {MACHINE: format!("{noun}/{number}")}, "NetworkSettings": {"Networks": {"n": {"IPAddress": "10.0.0.7"}}},
        });
        read(serde_json::from_value(shown).unwrap()).unwrap()
    }

    #[test]
    fn what_is_too_much_are_the_highest_numbers_and_a_master_stays() {
        let group = |name: &str, node_count| NodeGroup { name: name.to_owned(), node_count, ..NodeGroup::default() };
        let spec = ClusterSpec { groups: vec![group(DEFAULT_MASTER, 0), group(DEFAULT_WORKER, 1)], ..ClusterSpec::default() };
        let there = [
            machine("master", 0, "running"),
            machine("minion", 2, "running"),
            machine("minion", 0, "exited"),
            machine("minion", 1, "running"),
        ];
        let names: Vec<&str> = surplus(&spec, &there).unwrap().into_iter().map(|machine| machine.id.as_str()).collect();
        assert_eq!(names, ["minion1", "minion2"]);
        let many = ClusterSpec { groups: vec![group(DEFAULT_WORKER, MOST + 1)], ..ClusterSpec::default() };
        assert!(surplus(&many, &there).is_err());
    }

    #[test]
    fn a_machine_that_stands_still_has_no_address() {
        assert_eq!(machine("minion", 1, "running").address.as_deref(), Some("10.0.0.7"));
        assert_eq!(machine("minion", 1, "exited").address, None);
    }
}
