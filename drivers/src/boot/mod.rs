//! What machines do when they boot, and how they take other authorities: one shell script for each coe and role, put together of the parts here.
//!
//! A provisioner writes behind it what the machine is told (`take`, `hold`) and the line `up "$@"`. The scripts are the same for a server of a cloud
//! and for a container on this host, but for [`CONTAINER`]; so whoever tries one tries most of the other.
//!
//! Absent on purpose: installing. An image brings the programs, and a machine says which it lacks.

pub(crate) mod rotation;

const COMMON: &str = include_str!("common.sh");
const AUTHORITIES: &str = include_str!("authorities.sh");
const DOOR: &str = include_str!("door.sh");
const DOCKER: &str = include_str!("docker.sh");
const NODE: &str = include_str!("kubernetes.sh");
const JOIN: &str = include_str!("swarm.sh");
const ENGINE: &[&str] = &[COMMON, AUTHORITIES, DOOR, DOCKER, include_str!("engine.sh")];

/// What stands behind a script of [`KUBERNETES`] where the machine is a container.
pub(crate) const CONTAINER: &str = concat!(include_str!("confine.sh"), include_str!("container.sh"));

/// The parts of the scripts of one coe, in their order.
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
