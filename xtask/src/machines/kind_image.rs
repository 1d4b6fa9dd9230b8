//! A Docker image with the layout of kind's node images, for a machine that cannot pull one. It is made from
//! the test cloud's Debian.

use anyhow::Result;

use super::{images, preload, programs::Release};
use crate::{
    files::{self, cache},
    services::docker,
};

pub(crate) const NAME: &str = "jeroboam/kind-node:1";

/// Builds the image, unless Docker has it.
pub(crate) fn build() -> Result<()> {
    if docker::has_image(NAME) {
        return Ok(());
    }
    super::install()?;
    let (_directory, work) = files::temporary()?;
    let debian = cache("machines/images/debian");
    let release = Release::Packaged(images::CURRENT);
    let programs = release.node()?;
    let root = format!("{work}/root");
    cmd!("cp -a {debian} {root}").quietly()?;
    cmd!("deploy/node-image/install.sh {root} {programs}").quietly()?;
    preload::preload(&root, &[release])?;
    // kind's images lack all of these.
    let is_kept =
        |path: &String| ["host-local", "loopback", "portmap", "ptp"].contains(&files::base_name(path));
    files::list(&format!("{root}/opt/cni/bin"))
        .iter()
        .filter(|path| !is_kept(path))
        .try_for_each(|path| files::remove(path))?;
    files::write(&format!("{root}/etc/cloud/cloud-init.disabled"), "")?;
    cmd!(
        "systemctl -q --root={root} mask dbus.service dbus.socket systemd-networkd.service
         systemd-networkd-wait-online.service ssh.service"
    )
    .quietly()?;

    let config = format!("{root}/etc/containerd/config.toml");
    let text =
        files::read(&config)?.replace("sandbox_image", "restrict_oom_score_adj = false\n  sandbox_image");
    files::write(&config, text)?;
    files::create_directories(&root, &["kind"])?;
    files::copy("scripts/machines/guest-kind/entrypoint", &format!("{root}/usr/local/bin/"))?;
    let instructions = [r#"ENTRYPOINT ["/usr/local/bin/entrypoint", "/sbin/init"]"#, "ENV container=docker"];
    docker::import(&root, NAME, &instructions)
}
