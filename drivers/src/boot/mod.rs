//! Boot scripts for nodes, one per COE and role, concatenated from the parts in this directory. They also handle CA rotation.
//!
//! A provisioner appends the node's settings and files (`take`, `hold`) and the line `up "$@"`. Nova servers and local containers run the
//! same scripts except for [`CONTAINER`], so testing one covers most of the other.
//!
//! The scripts install nothing: the image must contain the programs, and a node reports any that are missing.

pub(crate) mod rotation;

const COMMON: &str = include_str!("common.sh");
const AUTHORITIES: &str = include_str!("authorities.sh");
const DOOR: &str = include_str!("door.sh");
const DOCKER: &str = include_str!("docker.sh");
const NODE: &str = include_str!("kubernetes.sh");
const JOIN: &str = include_str!("swarm.sh");
const ENGINE: &[&str] = &[COMMON, AUTHORITIES, DOOR, DOCKER, include_str!("engine.sh")];

/// Appended to a [`KUBERNETES`] script if the node is a container.
pub(crate) const CONTAINER: &str = concat!(include_str!("confine.sh"), include_str!("container.sh"));

/// The script parts of one COE, in order.
#[derive(Debug)]
pub(crate) struct Scripts {
    pub(crate) master: &'static [&'static str],
    pub(crate) minion: &'static [&'static str],
}

pub(crate) const KUBERNETES: Scripts = Scripts {
    master: &[COMMON, AUTHORITIES, NODE, include_str!("kubernetes-master.sh")],
    minion: &[COMMON, AUTHORITIES, NODE, include_str!("kubernetes-minion.sh")],
};

pub(crate) const MESOS: Scripts =
    Scripts { master: &[COMMON, include_str!("mesos-master.sh")], minion: &[COMMON, include_str!("mesos-minion.sh")] };

pub(crate) const SWARM: Scripts = Scripts { master: ENGINE, minion: ENGINE };

pub(crate) const SWARM_MODE: Scripts = Scripts {
    master: &[COMMON, AUTHORITIES, DOOR, DOCKER, JOIN, include_str!("swarm-master.sh")],
    minion: &[COMMON, AUTHORITIES, DOOR, DOCKER, JOIN, include_str!("swarm-minion.sh")],
};

#[cfg(test)]
mod tests;
