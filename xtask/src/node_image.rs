//! Docker images for the nodes of the driver `local`, from this machine's programs and the libraries that
//! they need.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};

use crate::{
    command::which,
    files, install,
    services::{
        docker::{self, BUSYBOX, docker},
        kubernetes::{Kubernetes, kubelet},
    },
};

pub(crate) const SWARM: &str = "jeroboam/swarm-node:1";
pub(crate) const KUBERNETES: &str = "jeroboam/kubernetes-node:1";

/// The shared libraries of programs in a root directory.
pub(crate) fn libraries(root: &str, programs: &[impl AsRef<std::ffi::OsStr>]) -> Result<BTreeSet<String>> {
    // ldd fails if any program is static.
    let listing = cmd!("sh -c 'ldd \"$@\" || true' sh {programs...}");
    let listing = if root == "/" { listing } else { listing.through(&["chroot", root]) }.read()?;
    Ok(listing
        .split_whitespace()
        .filter(|word| word.starts_with('/') && !word.ends_with(':'))
        .map(|path| if root == "/" { prefer_debians(path) } else { path.to_owned() })
        .collect())
}

/// The directory of Debian's own libraries.
pub(crate) fn library_directory() -> String {
    format!("/lib/{}-linux-gnu", std::env::consts::ARCH)
}

/// A newer compiler may put its runtime before Debian's in `ld.so.conf`, which no image has. A library in the
/// cache is found through its program's own search path.
fn prefer_debians(path: &str) -> String {
    let of_debian = format!("{}/{}", library_directory(), files::base_name(path));
    let is_found_anyway = ["/lib", "/usr/lib", &files::cache("")].iter().any(|start| path.starts_with(start));
    if !is_found_anyway && files::exists(&of_debian) { of_debian } else { path.to_owned() }
}

/// The plugins of iptables in a root directory.
pub(crate) fn xtables(root: &str) -> Vec<String> {
    let root = root.trim_end_matches('/');
    let plugins = files::list(&format!("{root}/usr/lib/{}-linux-gnu/xtables", std::env::consts::ARCH));
    plugins.iter().filter_map(|path| path.strip_prefix(root)).map(str::to_owned).collect()
}

fn add_files(root: &str, paths: impl IntoIterator<Item = impl AsRef<str>>) -> Result<()> {
    paths.into_iter().try_for_each(|path| files::copy(path.as_ref(), &format!("{root}{}", path.as_ref())))
}

/// Takes each from `directory` or else from the search path. In the image they come before BusyBox's.
fn add_programs(root: &str, directory: &str, names: &[&str]) -> Result<()> {
    for name in names {
        let path =
            Some(format!("{directory}/{name}")).filter(|path| files::exists(path)).or_else(|| which(name));
        let path = path.with_context(|| format!("{name} is missing"))?;
        files::copy(&path, &format!("{root}/usr/bin/"))?;
        add_files(root, libraries("/", &[path])?)?;
    }
    Ok(())
}

/// BusyBox, containerd, a packet filter, and these images for the node's own engine.
fn add_base(root: &str, images: &[&str]) -> Result<()> {
    docker::add_busybox(root)?;
    files::create_directories(root, &["run", "var/lib", "var/log", "images"])?;
    files::link("/run", &format!("{root}/var/run"))?;
    let filters =
        ["iptables", "iptables-save", "iptables-restore", "ip6tables", "ip6tables-save", "ip6tables-restore"];
    add_programs(
        root,
        "/usr/bin",
        &[&["containerd", "containerd-shim-runc-v2", "ctr", "runc"][..], &filters].concat(),
    )?;
    add_files(root, libraries("/", &xtables("/"))?.into_iter().chain(xtables("/")))?;
    add_files(root, ["/etc/ssl/certs/ca-certificates.crt"])?;
    files::write(&format!("{root}/etc/group"), "root:x:0:\ndocker:x:999:\n")?;
    files::write(&format!("{root}/etc/nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files dns\n")?;
    docker!("save -o {root}/images/guests.tar {images...}").quietly()
}

/// Its Docker Engine listens on port 2375, without TLS.
pub(crate) fn swarm(rebuild: bool) -> Result<()> {
    if !rebuild && docker::has_image(SWARM) {
        return Ok(());
    }
    let (_directory, root) = files::temporary()?;
    add_base(&root, &[BUSYBOX])?;
    add_programs(&root, "/usr/bin", &["dockerd", "docker", "docker-init", "docker-proxy"])?;
    files::write_program(&format!("{root}/init"), &files::template("swarm-node-init.sh", &[])?)?;
    docker::import(&root, SWARM, &[r#"ENTRYPOINT ["/init"]"#])
}

/// Takes Kubernetes, and etcd if it is there, from `programs`.
pub(crate) fn kubernetes(programs: Option<&str>) -> Result<()> {
    install::debian(&["etcd-server", "containernetworking-plugins", "iproute2", "openssl", "curl", "gcc"])?;
    let programs = programs.map_or_else(
        || Kubernetes::shared()?.install(&["kubelet", "kube-proxy"]),
        |path| Ok(files::argument(path)),
    )?;
    let parts = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"];
    for part in parts {
        ensure!(files::exists(&format!("{programs}/{part}")), "there is no {part} in {programs}");
    }
    kubelet::import_images()?;
    let (_directory, root) = files::temporary()?;
    add_base(&root, &[kubelet::PAUSE, BUSYBOX])?;
    add_programs(&root, &programs, &[&parts[..], &["etcd"]].concat())?;
    add_programs(
        &root,
        "/usr/bin",
        &["bash", "curl", "openssl", "ip", "mount", "umount", "mountpoint", "setsid", "sleep", "timeout"],
    )?;
    add_files(
        &root,
        ["bridge", "host-local", "portmap", "loopback"].map(|plugin| format!("/usr/lib/cni/{plugin}")),
    )?;
    add_files(&root, ["/usr/lib/ssl/openssl.cnf", "/etc/os-release"])?;
    files::copy("xtask/templates/node-containerd.toml", &format!("{root}/etc/containerd/config.toml"))?;
    docker::import(&root, KUBERNETES, &[])
}
