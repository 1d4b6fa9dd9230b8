//! The server images of the test cloud, as root file systems. All are built again when their recipe changes.

use anyhow::{Result, bail};

use super::{preload, programs};
use crate::{
    files::{self, cache},
    install,
};

const PREVIOUS: &str = "1.33.4";
pub(crate) const CURRENT: &str = "1.34.0";
const NEXT: &str = "1.34.3";
const GUEST: &str = "scripts/machines/guest";

/// Each image and the one that it starts from.
const IMAGES: [(&str, &str); 7] = [
    ("debian", ""),
    ("kubernetes", "debian"),
    ("kubernetes-previous", "kubernetes"),
    ("kubernetes-next", "kubernetes"),
    ("kubernetes-broken", "kubernetes-next"),
    ("kubernetes-classic", "kubernetes"),
    ("swarm", "debian"),
];

pub(super) fn build_all() -> Result<()> {
    let sources = ["deploy/node-image/files", GUEST, "scripts/boot"].into_iter().flat_map(files::list);
    let named = ["deploy/node-image/install.sh", "deploy/node-image/packages.txt"].map(str::to_owned);
    let code = ["images", "preload", "programs"].map(|name| format!("xtask/src/machines/{name}.rs"));
    let recipe =
        cmd!("sha256sum").input(cmd!("cat").args(sources.chain(named).chain(code)).read()?).read()?;
    for (name, base) in IMAGES {
        let root = cache(&format!("machines/images/{name}"));
        let marker = cache(&format!("machines/images/{name}.recipe"));
        if files::read(&marker).is_ok_and(|recorded| recorded == recipe) {
            continue;
        }
        say!("building the image {name}");
        files::write(&marker, "")?;
        files::remove(&root)?;
        if !base.is_empty() {
            // The variants of `kubernetes` share its files through hard links, so they replace files and
            // never write into one.
            let mode = if base == "debian" { "-a" } else { "-al" };
            let base = cache(&format!("machines/images/{base}"));
            cmd!("cp {mode} {base} {root}").quietly()?;
        }
        build(name, &root)?;
        files::write(&marker, &recipe)?;
    }
    Ok(())
}

fn build(name: &str, root: &str) -> Result<()> {
    match name {
        "debian" => debian(root),
        "kubernetes" => {
            install_node(root, CURRENT).and_then(|()| preload::preload(root, &[PREVIOUS, CURRENT, NEXT]))
        }
        "kubernetes-previous" => install_node(root, PREVIOUS),
        "kubernetes-next" => install_node(root, NEXT),
        "kubernetes-broken" => {
            files::copy(&format!("{GUEST}/kubelet-broken"), &format!("{root}/usr/bin/kubelet"))
        }
        "kubernetes-classic" => host_programs(root),
        "swarm" => swarm(root),
        _ => bail!("there is no image {name}"),
    }
}

/// The recipe's Debian, changed to boot as a container.
fn debian(root: &str) -> Result<()> {
    let packages = files::read("deploy/node-image/packages.txt")?
        .lines()
        .chain(["busybox"])
        .collect::<Vec<_>>()
        .join(",");
    let source = format!("deb {} bookworm main", install::debian_mirror()?);
    cmd!(
        "unshare --mount mmdebstrap --quiet --variant=apt --mode=root --include={packages}
         --dpkgopt=force-unsafe-io --dpkgopt=path-exclude=/usr/share/doc/*
         --dpkgopt=path-exclude=/usr/share/locale/*/* bookworm {root} {source}"
    )
    .quietly()?;
    ["container-init", "disk-added"]
        .iter()
        .try_for_each(|name| files::copy(&format!("{GUEST}/{name}"), &format!("{root}/usr/local/sbin/")))?;
    files::copy(&format!("{GUEST}/cloud.cfg"), &format!("{root}/etc/cloud/cloud.cfg.d/90-test-cloud.cfg"))?;
    // A server cannot load modules into its host's kernel.
    files::link("/bin/true", &format!("{root}/usr/local/sbin/modprobe"))?;
    cmd!(
        "systemctl -q --root={root} mask systemd-binfmt.service systemd-pstore.service
         systemd-modules-load.service systemd-udevd.service proc-sys-fs-binfmt_misc.automount getty.target
         apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer e2scrub_reap.service"
    )
    .quietly()?;
    // The hypervisor configures the interfaces, and cloud-init would wait a minute for a DHCP server.
    ["usr/sbin/dhclient", "etc/hostname", "var/lib/dbus/machine-id"]
        .iter()
        .try_for_each(|path| files::remove(&format!("{root}/{path}")))?;
    files::write(&format!("{root}/etc/machine-id"), "")?;
    files::write(&format!("{root}/etc/hosts"), "127.0.0.1 localhost\n")
}

/// The operator's recipe, then the wrappers.
fn install_node(root: &str, version: &str) -> Result<()> {
    let programs = programs::node(version)?;
    cmd!("deploy/node-image/install.sh {root} {programs}").quietly()?;
    for name in ["kubeadm", "kubelet"] {
        files::rename(&format!("{root}/usr/bin/{name}"), &format!("{root}/usr/lib/test-cloud/{name}"))?;
        files::copy(&format!("{GUEST}/{name}"), &format!("{root}/usr/bin/"))?;
    }
    // Lowering a process's OOM score takes CAP_SYS_RESOURCE, which servers do not have.
    let config = format!("{root}/etc/containerd/config.toml");
    files::write(
        &config,
        files::read(&config)?.replace("sandbox_image", "restrict_oom_score_adj = true\n  sandbox_image"),
    )
}

/// The control plane as programs of the host, without kubeadm.
fn host_programs(root: &str) -> Result<()> {
    cmd!("systemctl -q --root={root} disable kubelet").quietly()?;
    for path in [
        "bin/kubeadm",
        "lib/test-cloud/kubeadm",
        "lib/systemd/system/kubelet.service",
        "lib/systemd/system/kubelet.service.d",
    ] {
        files::remove(&format!("{root}/usr/{path}"))?;
    }
    let programs = programs::kubernetes(CURRENT)?;
    let bin = format!("{root}/usr/local/bin/");
    let control_plane =
        ["apiserver", "controller-manager", "scheduler"].map(|part| format!("{programs}/bin/kube-{part}"));
    for path in control_plane
        .into_iter()
        .chain([programs::etcd()? + "/usr/bin/etcd", "scripts/boot/flanneld".to_owned()])
    {
        files::copy(&path, &bin)?;
    }
    files::copy("scripts/boot/stand-in", &format!("{bin}kube-proxy"))?;
    files::copy(&format!("{programs}/bin/kube-proxy"), &format!("{root}/opt/kubernetes/"))
}

fn swarm(root: &str) -> Result<()> {
    files::write_program(&format!("{root}/usr/sbin/policy-rc.d"), "#!/bin/sh\nexit 101\n")?;
    files::copy("/etc/resolv.conf", &format!("{root}/etc/"))?;
    let enter = r#"mount -t proc proc "$0/proc"; exec chroot "$0" sh -ec "$1""#;
    let script = "apt-get -qq update; apt-get -qq install --no-install-recommends docker.io; apt-get clean; \
                  rm -r /var/lib/apt/lists/*";
    cmd!("unshare --mount --pid --fork --kill-child sh -ec {enter} {root} {script}")
        .env("DEBIAN_FRONTEND", "noninteractive")
        .quietly()?;
    preload::pack(root, "busybox:1", "")?;
    let load = "[Service]\nExecStartPost=/usr/bin/docker -H unix:///var/run/docker.sock load -q -i \
                /images/busybox:1.tar\n";
    files::write(&format!("{root}/etc/systemd/system/docker.service.d/busybox.conf"), load)
}
