//! The programs of Kubernetes nodes, from conda-forge and Debian. Neither has crictl.

use anyhow::Result;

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

/// A directory in the layout that deploy/node-image/install.sh takes.
pub(crate) fn node(version: &str) -> Result<String> {
    let directory = cache(&format!("machines/programs/node-{version}"));
    let tools = tools()?;
    let programs = files::list(&format!("{}/bin", kubernetes(version)?))
        .into_iter()
        .chain([format!("{tools}/bin/helm")])
        .map(|path| ("bin", path));
    for (kind, path) in
        programs.chain(files::list(&format!("{tools}/lib/cni")).into_iter().map(|path| ("cni", path)))
    {
        files::link(&path, &format!("{directory}/{kind}/{}", files::base_name(&path)))?;
    }
    Ok(directory)
}
