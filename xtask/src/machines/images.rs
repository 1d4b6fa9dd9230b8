//! The server images of the test cloud, as root file systems. All are built again when their recipe changes.

use anyhow::{Context, Result, bail};

use super::{
    hand_built, preload,
    programs::{self, Release},
};
use crate::{
    files::{self, cache},
    install,
};

const PREVIOUS: &str = "1.33.4";
pub(crate) const CURRENT: &str = "1.34.0";
const NEXT: &str = "1.34.3";
const GUEST: &str = "scripts/machines/guest";
const CONTAINERD_CONFIG: &str = "etc/containerd/config.toml";

/// Each image and the one that it starts from.
const IMAGES: [(&str, &str); 10] = [
    ("debian", ""),
    ("kubernetes", "debian"),
    ("kubernetes-previous", "kubernetes"),
    ("kubernetes-next", "kubernetes"),
    ("kubernetes-broken", "kubernetes-next"),
    ("kubernetes-podless", "kubernetes-next"),
    ("kubernetes-resolved", "kubernetes"),
    ("kubernetes-resolved-next", "kubernetes-resolved"),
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
        build_once(name, base, &recipe, |root| build(name, root))?;
    }
    build_mesos(&recipe)?;
    build_hand_built(&(recipe + &hand_built::fingerprint(&["kubernetes", "runtime"])?))
}

fn build_once(name: &str, base: &str, recipe: &str, fill: impl FnOnce(&str) -> Result<()>) -> Result<()> {
    let root = cache(&format!("machines/images/{name}"));
    let marker = cache(&format!("machines/images/{name}.recipe"));
    if files::read(&marker).is_ok_and(|recorded| recorded == recipe) {
        return Ok(());
    }
    say!("building the image {name}");
    files::write(&marker, "")?;
    files::remove(&root)?;
    if !base.is_empty() {
        // The variants of an image with Kubernetes share its files through hard links, so they replace
        // files and never write into one.
        let mode = if base == "debian" { "-a" } else { "-al" };
        let base = cache(&format!("machines/images/{base}"));
        cmd!("cp {mode} {base} {root}").quietly()?;
    }
    fill(&root)?;
    files::write(&marker, recipe)
}

fn build(name: &str, root: &str) -> Result<()> {
    match name {
        "debian" => debian(root),
        "kubernetes" => {
            install_node(root, &Release::Packaged(CURRENT))?;
            preload::preload(root, &[PREVIOUS, CURRENT, NEXT].map(Release::Packaged))
        }
        "kubernetes-previous" => install_node(root, &Release::Packaged(PREVIOUS)),
        "kubernetes-next" | "kubernetes-resolved-next" => install_node(root, &Release::Packaged(NEXT)),
        "kubernetes-broken" => wrap(root, "usr/bin/kubelet", "kubelet-wrapper", "kubelet-broken"),
        "kubernetes-podless" => wrap(root, "opt/cni/bin/bridge", "bridge", "bridge-broken"),
        "kubernetes-resolved" => resolved(root),
        "kubernetes-classic" => host_programs(root),
        "swarm" => swarm(root),
        _ => bail!("there is no image {name}"),
    }
}

/// An image for each hand-built version. The newest gets the container images, and the others start from it.
fn build_hand_built(recipe: &str) -> Result<()> {
    let releases = hand_built::releases()?;
    let Some((newest, older)) = releases.split_last() else { return Ok(()) };
    let name = |release: &Release| format!("kubernetes-v{}", release.version());
    build_once(&name(newest), "debian", recipe, |root| {
        install_node(root, newest)?;
        preload::preload(root, &releases)
    })?;
    for (position, release) in older.iter().enumerate() {
        build_once(&name(release), &name(newest), recipe, |root| {
            install_node(root, release)?;
            if position == 0 { use_old_configuration(root, release) } else { Ok(()) }
        })?;
    }
    Ok(())
}

/// The operator's recipe for Mesos, if it is among the hand-built programs.
fn build_mesos(recipe: &str) -> Result<()> {
    let programs = format!("{}/mesos", hand_built::directory());
    if !files::exists(&programs) {
        return Ok(());
    }
    let installer = "deploy/node-image/mesos.sh";
    let mut lists =
        vec!["deploy/node-image/mesos-packages.txt".to_owned(), format!("{programs}/packages.txt")];
    lists.retain(|path| files::exists(path));
    let script = cmd!("sha256sum {installer}").args(&lists).read()?;
    let recipe = format!("{recipe}{script}{}", hand_built::fingerprint(&["mesos"])?);
    build_once("mesos", "debian", &recipe, |root| {
        let packages = cmd!("grep -hv ^#").args(&lists).read()?;
        install_package(root, &packages.replace('\n', " "))?;
        cmd!("{installer} {root} {programs}").quietly()?;
        load_busybox(root)
    })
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

/// Moves a program to `/usr/lib/test-cloud/{moved}`, and puts a guest script in its place.
fn wrap(root: &str, path: &str, moved: &str, script: &str) -> Result<()> {
    files::rename(&format!("{root}/{path}"), &format!("{root}/usr/lib/test-cloud/{moved}"))?;
    files::copy(&format!("{GUEST}/{script}"), &format!("{root}/{path}"))
}

/// The operator's recipe, then the wrappers.
fn install_node(root: &str, release: &Release) -> Result<()> {
    let programs = release.node()?;
    cmd!("deploy/node-image/install.sh {root} {programs}").quietly()?;
    for name in ["kubeadm", "kubelet"] {
        wrap(root, &format!("usr/bin/{name}"), name, name)?;
    }
    configure_containerd(root, &files::read(&format!("{root}/{CONTAINERD_CONFIG}"))?)
}

fn configure_containerd(root: &str, config: &str) -> Result<()> {
    // Lowering a process's OOM score takes `CAP_SYS_RESOURCE`, which servers do not have.
    let setting = "restrict_oom_score_adj = true";
    let mut config = if config.starts_with("version = 2\n") {
        config.replace("sandbox_image", &format!("{setting}\n  sandbox_image"))
    } else {
        format!("{config}[plugins.\"io.containerd.cri.v1.runtime\"]\n  {setting}\n")
    };
    // containerd 2.3 samples each container every second, which is costly when all nodes share two cores.
    if config.starts_with("version = 4\n") {
        config.push_str("  stats_collect_period = \"10s\"\n");
    }
    files::write(&format!("{root}/{CONTAINERD_CONFIG}"), config)
}

/// Other people's images give containerd 2 a configuration of version 2, which it converts at each start.
fn use_old_configuration(root: &str, release: &Release) -> Result<()> {
    let programs = release.programs()?;
    let version = release.version();
    let images = cmd!("{programs}/kubeadm config images list --kubernetes-version v{version}").read()?;
    let pause =
        images.lines().find(|name| name.contains("/pause:")).context("kubeadm lists no pause image")?;
    let template = files::read("deploy/node-image/files/containerd-1.toml")?;
    configure_containerd(root, &template.replace("@PAUSE@", pause))
}

fn install_package(root: &str, package: &str) -> Result<()> {
    files::write_program(&format!("{root}/usr/sbin/policy-rc.d"), "#!/bin/sh\nexit 101\n")?;
    files::copy("/etc/resolv.conf", &format!("{root}/etc/"))?;
    let enter = r#"mount -t proc proc "$0/proc"; exec chroot "$0" sh -ec "$1""#;
    let script = format!(
        "apt-get -qq update; apt-get -qq install --no-install-recommends {package}; apt-get clean; \
         rm -r /var/lib/apt/lists/*"
    );
    cmd!("unshare --mount --pid --fork --kill-child sh -ec {enter} {root} {script}")
        .env("DEBIAN_FRONTEND", "noninteractive")
        .quietly()
}

/// Names are resolved through the stub of systemd-resolved, as on Ubuntu.
fn resolved(root: &str) -> Result<()> {
    // The installation writes into files of these directories, so they must not be hard links.
    let base = cache("machines/images/kubernetes");
    for directory in ["etc", "var/cache", "var/lib/apt", "var/lib/dpkg", "var/lib/systemd", "var/log"] {
        files::remove(&format!("{root}/{directory}"))?;
        cmd!("cp -a {base}/{directory} {root}/{directory}").quietly()?;
    }
    install_package(root, "systemd-resolved")?;
    cmd!("systemctl -q --root={root} enable systemd-resolved").quietly()?;
    files::link("../run/systemd/resolve/stub-resolv.conf", &format!("{root}/etc/resolv.conf"))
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
    install_package(root, "docker.io")?;
    load_busybox(root)
}

/// Gives Docker an image at each start.
fn load_busybox(root: &str) -> Result<()> {
    preload::pack(root, "busybox:1", &Release::Packaged(CURRENT))?;
    let load = "[Service]\nExecStartPost=/usr/bin/docker -H unix:///var/run/docker.sock load -q -i \
                /images/busybox:1.tar\n";
    files::write(&format!("{root}/etc/systemd/system/docker.service.d/busybox.conf"), load)
}
