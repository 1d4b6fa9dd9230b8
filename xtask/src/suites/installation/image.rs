//! The OCI image; members are containers without capabilities, on a read-only root.

use std::sync::OnceLock;

use anyhow::{Context, Result};

use super::{Method, expect, newest};
use crate::{
    command::Command,
    files,
    services::docker::{SOCKET, docker},
};

pub(super) struct Image {
    pub name: String,
    pub work: String,
    pub image: OnceLock<String>,
}

impl Image {
    fn container(&self, member: u64) -> String {
        format!("{}-{member}", self.name)
    }
}

impl Method for Image {
    fn install(&self, dist: &str) -> Result<()> {
        let loaded = docker!("load -q -i").args([newest(dist, ".oci.tar")?]).read()?;
        let image = loaded
            .lines()
            .find_map(|line| line.strip_prefix("Loaded image: "))
            .context("Docker loaded no image")?;
        self.image.get_or_init(|| image.to_owned());
        Ok(())
    }

    fn paths(&self, _: u64) -> (String, &'static str) {
        ("/etc/jeroboam".to_owned(), SOCKET)
    }

    fn jeroboam(&self, member: u64) -> Command {
        let work = &self.work;
        let image = self.image.get();
        let container = self.container(member);
        let user = rustix::process::getuid().as_raw().to_string();
        if member == 0 {
            docker!("run --rm --network none --user {user} -v {work}/pki:{work}/pki {image...}")
        } else {
            docker!("exec {container} jeroboam")
        }
    }

    fn start(&self, member: u64) -> Result<()> {
        let etc = format!("{}/{member}", self.work);
        let container = self.container(member);
        let image = self.image.get();
        let group = cmd!("stat -c %g {SOCKET}").read()?;
        cmd!("chown -R 9511 {etc}").privileged().quietly()?;
        docker!(
            "run --detach --name {container} --network host --read-only --cap-drop ALL
             -v {etc}:/etc/jeroboam:ro -v {SOCKET}:{SOCKET} --group-add {group} {image...}"
        )
        .quietly()
    }

    fn kill(&self, member: u64) -> Result<()> {
        docker!("kill").args([self.container(member)]).quietly()
    }

    fn revive(&self, member: u64) -> Result<()> {
        docker!("start").args([self.container(member)]).quietly()
    }

    fn check(&self) -> Result<()> {
        let container = self.container(1);
        let work = &self.work;
        let pid = docker!("inspect -f '{{.State.Pid}}' {container}").read()?;
        expect("the member does not run as root", cmd!("stat -c %u /proc/{pid}").read()?, "9511")?;
        docker!("cp {container}:/var/lib/jeroboam-membership {work}/records").quietly()?;
        cmd!("chmod 755 {work}/records").privileged().quietly()?;
        expect(
            "the membership record has a volume",
            files::list(&format!("{work}/records")).iter().filter(|path| path.ends_with(".record")).count(),
            1,
        )?;
        docker!("stop -t 45 {container}").quietly()?;
        expect(
            "docker stop ends it gracefully",
            docker!("inspect -f '{{.State.ExitCode}}' {container}").read()?,
            "0",
        )
    }

    fn remove(&self) -> Result<()> {
        docker!("rm -fv").args((1..=3).map(|member| self.container(member))).succeeds();
        self.image.get().map_or(Ok(()), |image| docker!("rmi {image}").quietly())
    }
}
