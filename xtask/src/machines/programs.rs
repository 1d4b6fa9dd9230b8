//! The programs of Kubernetes nodes, from conda-forge and Debian, or built by hand. None has crictl.

use anyhow::Result;

use super::hand_built;
use crate::{
    files::{self, cache},
    install,
};

pub(crate) fn kubernetes(version: &str) -> Result<String> {
    let packages = ["server", "node", "client"].map(|part| format!("kubernetes-{part}={version}"));
    install::conda(&format!("machines/programs/{version}"), &packages.each_ref().map(String::as_str))
}

pub(crate) fn tools() -> Result<String> {
    install::conda("machines/programs/tools", &["cni-plugins=1.3.0", "coredns=1.8.4", "kubernetes-helm=3"])
}

/// Debian 12 has etcd 3.4, which lacks the health endpoints that kubeadm probes. The program of Debian 14
/// runs on 12.
pub(crate) fn etcd() -> Result<String> {
    let directory = cache("machines/programs/etcd");
    install::once(&directory, "forky", || {
        install::unpack(&directory, "forky", &["download", "etcd-server", "etcd-client"])
    })
}

/// A version of Kubernetes, without the `v`, and the source of its programs.
pub(super) enum Release {
    Packaged(&'static str),
    /// It comes with etcd, CoreDNS, pause and containerd.
    HandBuilt(String),
}

impl Release {
    pub(super) fn version(&self) -> &str {
        match self {
            Self::Packaged(version) => version,
            Self::HandBuilt(version) => version,
        }
    }

    /// The directory that has kubeadm and the other programs.
    pub(super) fn programs(&self) -> Result<String> {
        match self {
            Self::Packaged(version) => Ok(kubernetes(version)? + "/bin"),
            Self::HandBuilt(version) => Ok(format!("{}/kubernetes/v{version}", hand_built::directory())),
        }
    }

    /// A directory in the layout that deploy/node-image/install.sh takes.
    pub(super) fn node(&self) -> Result<String> {
        let version = self.version();
        let directory = match self {
            Self::Packaged(_) => cache(&format!("machines/programs/node-{version}")),
            Self::HandBuilt(_) => cache(&format!("machines/programs/node-hand-built-{version}")),
        };
        let tools = tools()?;
        for path in files::list(&self.programs()?).into_iter().chain([format!("{tools}/bin/helm")]) {
            files::link(&path, &format!("{directory}/bin/{}", files::base_name(&path)))?;
        }
        for path in files::list(&format!("{tools}/lib/cni")) {
            files::link(&path, &format!("{directory}/cni/{}", files::base_name(&path)))?;
        }
        if let Self::HandBuilt(_) = self {
            files::link(&format!("{}/runtime", hand_built::directory()), &format!("{directory}/runtime"))?;
        }
        Ok(directory)
    }
}
