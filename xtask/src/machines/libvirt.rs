//! A compute host with Nova's libvirt driver. QEMU emulates its servers, because /dev/kvm can exist and not
//! work.
//!
//! libvirtd has a root directory of its own, so that it shares no configuration, state or socket with one of
//! the machine.

use std::os::unix::net::UnixStream;

use anyhow::Result;

use super::run_directory;
use crate::{
    command::Variables,
    daemon::Daemon,
    files::{self, cache},
    install, python,
    services::openstack::Process,
};

const PACKAGES: &[&str] = &["libvirt-daemon", "libvirt-daemon-driver-qemu", "qemu-system-x86", "iproute2"];

#[rustfmt::skip]
pub(super) const PROCESSES: &[Process] = &[
    ("nova", "nova-compute-libvirt", "${bin}/nova-compute --config-file ${etc}/nova/nova.conf --config-file ${etc}/nova/libvirt.conf"),
    // The image is larger than the 1 GiB that the server accepts by default.
    ("glance", "glance", "OS_GLANCE_CONFIG_DIR=${etc}/glance OS_GLANCE_CONFIG_FILES=glance-api.conf TMPDIR=${run}/state/glance
        ${bin}/python -m waitress --listen=127.0.0.1:${port:glance} --threads=8 --max-request-body-size=8589934592 --recv-bytes=1048576
        glance.wsgi.api:application"),
];

fn programs() -> String {
    cache("machines/programs/libvirt")
}

pub(super) fn python_packages() -> String {
    cache("machines/programs/libvirt-python")
}

fn directory() -> String {
    format!("{}/libvirt", run_directory())
}

fn socket() -> String {
    format!("{}/root/run/libvirt/libvirt-sock", directory())
}

fn instances() -> String {
    format!("{}/instances", directory())
}

/// For `templates/test-cloud-libvirt`.
pub(super) fn variables() -> Variables {
    vec![("TEST_CLOUD_LIBVIRT_SOCKET", socket()), ("TEST_CLOUD_LIBVIRT_INSTANCES", instances())]
}

pub(super) fn install(venv: &str) -> Result<()> {
    if install::architecture()? != "amd64" {
        skip!("the node image for the libvirt host needs amd64");
    }
    install::debian(&["gcc", "genisoimage", "libvirt-dev", "pkg-config", "qemu-utils"])?;
    let root = programs();
    let arguments =
        ["install", "--download-only", "--no-install-recommends", "-oDir::State::status=/dev/null"];
    install::once(&root, &PACKAGES.join(" "), || {
        install::unpack(&root, "bookworm", &[&arguments, PACKAGES].concat())
    })?;
    python::beside(venv, &python_packages(), &["libvirt-python==12.10.0"])
}

/// Starts libvirtd, unless it runs.
pub(super) fn start() -> Result<()> {
    let root = format!("{}/root", directory());
    if !files::exists(&root) {
        create_root(&root)?;
    }
    let libvirtd = cmd!("chroot {root} /usr/sbin/libvirtd").without(&["TMPDIR"]);
    Daemon::new(&directory(), "libvirtd")
        .start(libvirtd)?
        .wait(120, || Ok(UnixStream::connect(socket()).map(drop)?))
}

/// The mounts end with the cloud's namespaces.
fn create_root(root: &str) -> Result<()> {
    let programs = programs();
    let instances = instances();
    files::create_directory(&instances)?;
    cmd!("cp -al {programs} {root}").quietly()?;
    files::create_directories(root, &["run", "tmp"])?;
    files::link("/run", &format!("{root}/var/run"))?;
    // libvirtd looks up its default user before it reads its configuration.
    files::write(&format!("{root}/etc/passwd"), "root:x:0:0::/:\nlibvirt-qemu:x:64055:64055::/:\n")?;
    files::write(&format!("{root}/etc/group"), "root:x:0:\nlibvirt-qemu:x:64055:\n")?;
    ["libvirtd", "qemu"].iter().try_for_each(|name| {
        files::copy(&format!("xtask/templates/libvirt/{name}.conf"), &format!("{root}/etc/libvirt/"))
    })?;
    let mounts = [
        cmd!("mount --mkdir -t proc proc {root}/proc"),
        cmd!("mount --mkdir -t sysfs -o ro sysfs {root}/sys"),
        cmd!("mount --mkdir --rbind /dev {root}/dev"),
        cmd!("mount --mkdir --bind {instances} {root}{instances}"),
    ];
    mounts.into_iter().try_for_each(|mount| mount.quietly())
}
