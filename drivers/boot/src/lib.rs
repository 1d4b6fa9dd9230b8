//! Boot scripts for nodes, one per COE and role, concatenated from the parts in this directory. They also
//! handle CA rotation.
//!
//! A provisioner appends the node's settings and files (`take`, `hold`) and the line `up "$@"`. Nova servers
//! and local containers run the same scripts except for [`CONTAINER`] or [`KIND`], so testing one covers most
//! of the other.
//!
//! The image must contain the programs, and a node reports any that are missing. Kubernetes has two kinds of
//! images: those with kubeadm, and those with the control plane as host programs.
//! [`kubeadm_or_host_programs`] lets the node choose.

pub mod rotation;

use std::io::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_core::Error;
use flate2::{Compression, write::GzEncoder};

const COMMON: &str = include_str!("common.sh");
const AUTHORITIES: &str = include_str!("authorities.sh");
const DOOR: &str = include_str!("door.sh");
const DOCKER: &str = include_str!("docker.sh");
const NODE: &str = include_str!("kubernetes.sh");
const JOIN: &str = include_str!("swarm.sh");
const ENGINE: &[&str] = &[COMMON, AUTHORITIES, DOOR, DOCKER, include_str!("engine.sh")];

/// Appended to a [`KUBERNETES`] script if the node is a container.
pub const CONTAINER: &str = concat!(include_str!("confine.sh"), include_str!("container.sh"));

/// Appended to a [`kubeadm`] script if the node is a container of one of kind's images.
pub const KIND: &str = concat!(include_str!("confine.sh"), include_str!("kind.sh"));

/// The script parts of one COE, in order.
#[derive(Debug)]
pub struct Scripts {
    /// For masters.
    pub master: &'static [&'static str],
    /// For workers.
    pub minion: &'static [&'static str],
}

/// For images whose control plane runs as host programs.
pub const KUBERNETES: Scripts = Scripts {
    master: &[COMMON, AUTHORITIES, NODE, include_str!("kubernetes-master.sh")],
    minion: &[COMMON, AUTHORITIES, NODE, include_str!("kubernetes-minion.sh")],
};

const KUBEADM_NODE: &str = concat!(include_str!("kubeadm.sh"), include_str!("kubeadm-network.sh"));

const POD_CHECK: &str = include_str!("pod-check.sh");
const DNS_CHECK: &str = include_str!("dns-check.sh");

const JOINED_NODE: &str = concat!(
    include_str!("joined.sh"),
    include_str!("joined-containerd.sh"),
    include_str!("joined-failure.sh"),
    include_str!("joined-members.sh"),
    include_str!("joined-rotation.sh"),
);

const KUBEADM: Scripts = Scripts {
    master: &[
        KUBEADM_NODE,
        include_str!("kubeadm-master.sh"),
        include_str!("kubeadm-maintenance.sh"),
        include_str!("addons.sh"),
        DNS_CHECK,
    ],
    minion: &[KUBEADM_NODE, POD_CHECK, include_str!("kubeadm-worker.sh")],
};

/// For Mesos with Marathon.
pub const MESOS: Scripts = Scripts {
    master: &[COMMON, include_str!("mesos-master.sh")],
    minion: &[COMMON, include_str!("mesos-minion.sh")],
};

/// For a single Docker Engine.
pub const SWARM: Scripts = Scripts { master: ENGINE, minion: ENGINE };

/// For Docker in swarm mode.
pub const SWARM_MODE: Scripts = Scripts {
    master: &[COMMON, AUTHORITIES, DOOR, DOCKER, JOIN, include_str!("swarm-master.sh")],
    minion: &[COMMON, AUTHORITIES, DOOR, DOCKER, JOIN, include_str!("swarm-minion.sh")],
};

/// Returns the script of a master or a worker of an image with kubeadm.
pub fn kubeadm(is_master: bool) -> String {
    [COMMON, AUTHORITIES].concat() + &if is_master { KUBEADM.master } else { KUBEADM.minion }.concat()
}

/// Returns the master's and the worker's script for both kinds of Kubernetes images.
pub fn kubeadm_or_host_programs() -> [String; 2] {
    let script = |host_programs: &[&str], kubeadm: &[&str]| {
        let own: String =
            host_programs.iter().copied().filter(|part| ![COMMON, AUTHORITIES].contains(part)).collect();
        // Images for kubeadm run kube-proxy as a container.
        let script = format!(
            "{COMMON}{AUTHORITIES}\nif command -v kube-proxy >/dev/null; then{own}\nelse\n{}\nfi\n",
            kubeadm.concat()
        );
        compacted(&script)
    };
    [script(KUBERNETES.master, KUBEADM.master), script(KUBERNETES.minion, KUBEADM.minion)]
}

/// Drops comments and indentation, which would take a third of the compressed script. The lines of a
/// here-document, of a continued command and of quoted JSON keep their indentation.
fn compacted(script: &str) -> String {
    let mut kept = String::new();
    let mut delimiter: Option<&str> = None;
    let mut is_continued = false;
    for line in script.lines().filter(|line| !line.trim_start().starts_with("# ")) {
        let is_in_string = line.trim_start().starts_with("\\\"");
        kept.push_str(if delimiter.is_some() || is_continued || is_in_string {
            line
        } else {
            line.trim_start()
        });
        kept.push('\n');
        is_continued = line.ends_with('\\');
        delimiter = match delimiter {
            Some(word) => Some(word).filter(|word| *word != line),
            None => delimiter_in(line),
        };
    }
    kept
}

/// Returns the word that ends the here-document which this line starts.
fn delimiter_in(line: &str) -> Option<&str> {
    let mut after_operators = line.split("<<").skip(1).map(|rest| rest.trim_start_matches('\''));
    let rest = after_operators.find(|rest| rest.starts_with(|first: char| first.is_ascii_uppercase()))?;
    rest.split(|char: char| !char.is_ascii_uppercase()).next()
}

/// The program in the user data of the driver `openstack`. It fetches one of the next two.
pub const JOIN_CLIENT: &str = include_str!("join.sh");

/// For the nodes of the driver `openstack`.
pub const JOINED: Scripts = Scripts {
    master: &[
        COMMON,
        KUBEADM_NODE,
        include_str!("kubeadm-master.sh"),
        include_str!("kubeadm-maintenance.sh"),
        include_str!("addons.sh"),
        DNS_CHECK,
        POD_CHECK,
        JOINED_NODE,
        include_str!("joined-master.sh"),
        include_str!("joined-keys.sh"),
        include_str!("joined-keepalived.sh"),
        include_str!("joined-resume.sh"),
        include_str!("joined-roles.sh"),
        include_str!("joined-restore.sh"),
        include_str!("joined-tunnel.sh"),
    ],
    minion: &[COMMON, KUBEADM_NODE, POD_CHECK, JOINED_NODE, include_str!("joined-worker.sh")],
};

/// For the successor of a master of that driver, before it may join. Its last line is `rehearse "$@"`.
pub const REHEARSAL: &[&str] =
    &[COMMON, KUBEADM_NODE, POD_CHECK, JOINED_NODE, include_str!("joined-rehearsal.sh")];

/// The commands that follow the files of the phase of a CA rotation in which those nodes begin to trust the
/// new CA.
pub const ROTATION_TRUST: &str = include_str!("rotation-trust.sh");
/// Those of the switch to the new CA.
pub const ROTATION_SWITCH: &str = include_str!("rotation-switch.sh");
/// The functions for the stages of a rotation of all keys.
pub const ROTATION_KEYS: &str = concat!(include_str!("joined-keys.sh"), include_str!("rotation-keys.sh"));
/// The functions that precede the steps of an errand for a running master.
pub const ERRAND: &str = include_str!("errand.sh");

/// Returns the lines of a script that write a file of the node. No line of `text` may be `END`.
pub fn write_file(name: &str, text: &str) -> String {
    format!("hold {name} <<'END'\n{}\nEND\n", text.trim_end())
}

/// Returns a script that evaluates `script`. Nova limits user data to 48 KiB, which also has to hold
/// certificates and add-on values.
pub fn compressed(script: &str) -> Result<String, Error> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    let gzip = encoder.write_all(script.as_bytes()).and_then(|()| encoder.finish());
    let gzip = gzip.map_err(|error| Error::Broken(format!("failed to compress the boot script: {error}")))?;
    Ok(format!("#!/bin/bash\neval \"$(base64 -d <<<'{}' | gzip -d)\"\n", STANDARD.encode(gzip)))
}

#[cfg(test)]
mod proxy_tests;
#[cfg(test)]
mod stub_tests;
#[cfg(test)]
mod tests;
