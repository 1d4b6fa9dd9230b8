//! The node image as a disk, from its published recipe.

use anyhow::{Context, Result};
use serde_json::Value;

use super::{hand_built, images::CURRENT, preload, programs::Release};
use crate::{
    files::{self, cache},
    install,
    wait::Cleanup,
};

/// Runs `deploy/node-image/build.sh`. The extension of `output` chooses the format.
pub(crate) fn build(output: &str) -> Result<()> {
    build_release(output, &Release::Packaged(CURRENT))
}

fn build_release(output: &str, release: &Release) -> Result<()> {
    install::debian(&["mmdebstrap", "qemu-utils", "fdisk", "e2fsprogs", "systemd"])?;
    let (_directory, programs) = files::temporary()?;
    let node = release.node()?;
    let runtime = match release {
        Release::Packaged(_) => containerd()? + "/usr/bin",
        Release::HandBuilt(_) => format!("{node}/runtime"),
    };
    ["bin", "cni"]
        .iter()
        .try_for_each(|name| files::link(&format!("{node}/{name}"), &format!("{programs}/{name}")))?;
    for name in ["containerd", "containerd-shim-runc-v2", "ctr"] {
        files::link(&format!("{runtime}/{name}"), &format!("{programs}/runtime/{name}"))?;
    }
    cmd!("deploy/node-image/build.sh {programs} {output}")
        .env("DEBIAN_MIRROR", &install::debian_mirror()?)
        .limit(2400)
        .quietly()
}

/// Debian 14's containerd 2 runs on Debian 12. Its runc does not.
fn containerd() -> Result<String> {
    let directory = cache("machines/programs/containerd");
    install::once(&directory, "forky", || install::unpack(&directory, "forky", &["download", "containerd"]))
}

/// Builds the file that `testcloud/seed.py` uploads. Only container images are added to the recipe's, because
/// the cloud has no registry for them. It has the newest hand-built version, if there is one.
pub(super) fn build_preloaded() -> Result<()> {
    let recipe = files::list("deploy/node-image")
        .into_iter()
        .filter(|path| path.ends_with(".sh") || path.ends_with(".txt"));
    let sources = recipe.chain([cache("machines/images/kubernetes.recipe"), file!().to_owned()]);
    let directory = cache("machines/images/kubernetes-disk");
    let recipe = cmd!("sha256sum").input(cmd!("cat").args(sources).read()?).read()?;
    let recipe = recipe + &hand_built::fingerprint(&["kubernetes", "runtime"])?;
    let release = hand_built::releases()?.pop().unwrap_or(Release::Packaged(CURRENT));
    let fill = || {
        let raw = format!("{directory}/disk.raw");
        files::create_directory(&directory)?;
        build_release(&raw, &release)?;
        add_container_images(&raw, &format!("{directory}/root"), release)?;
        cmd!("qemu-img convert -f raw -O qcow2 {raw} {directory}/disk.qcow2").quietly()?;
        files::remove(&raw)
    };
    install::once(&directory, &recipe, fill).map(drop)
}

fn add_container_images(disk: &str, root: &str, release: Release) -> Result<()> {
    let options = format!("loop,offset={}", last_partition_offset(disk)?);
    cmd!("mount --mkdir -o {options} {disk} {root}").quietly()?;
    let _mounted = Cleanup::new(|| cmd!("umount {root}").quietly());
    let busybox = format!("{root}/bin/busybox");
    files::copy(&cache("machines/images/debian/bin/busybox"), &busybox)?;
    preload::preload(root, &[release])?;
    files::remove(&busybox)?;
    // The deleted archives would still take space in the file.
    cmd!("sync --file-system {root}").quietly()?;
    cmd!("fstrim {root}").quietly()
}

/// In bytes from the start of a raw disk.
pub(crate) fn last_partition_offset(disk: &str) -> Result<u64> {
    let table: Value = serde_json::from_str(&cmd!("sfdisk --json {disk}").read()?)?;
    let start = table["partitiontable"]["partitions"]
        .as_array()
        .and_then(|partitions| partitions.last()?["start"].as_u64());
    Ok(512 * start.with_context(|| format!("{disk} has no partition"))?)
}
