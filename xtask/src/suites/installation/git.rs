//! `cargo install` from a git URL; members are plain processes.

use anyhow::{Result, ensure};

use super::{Method, expect};
use crate::{cargo, command::Command, daemon::Daemon, files, services::docker::SOCKET};

pub(super) struct Git {
    pub work: String,
}

impl Method for Git {
    fn install(&self, _: &str) -> Result<()> {
        let url = format!("file://{}", files::checkout(""));
        let head = cmd!("git rev-parse HEAD").read()?;
        let root = format!("{}/root", self.work);
        let install = cargo::as_user(&[
            "install", "--locked", "--git", &url, "--rev", &head, "--root", &root, "jeroboam",
        ])?;
        // Cargo compiles RocksDB again after each build that has linked the cached library.
        crate::install::debian(&["ccache"])?;
        let install = install.env("CXX", "ccache g++").env("CCACHE_SLOPPINESS", "time_macros");
        // The build script must find the commit by itself, as it does for users.
        cargo::apart(install, &head)?.env("JEROBOAM_COMMIT", "").directory(&self.work).run()?;
        let version = cmd!("{root}/bin/jeroboam --version").read()?;
        ensure!(version.contains(&format!("({head:.7}")), "{version} was not built from {head}");
        files::copy(&format!("{root}/bin/jeroboam"), &files::cache(super::RELEASE))
    }

    fn paths(&self, member: u64) -> (String, &'static str) {
        (format!("{}/{member}", self.work), SOCKET)
    }

    fn jeroboam(&self, member: u64) -> Command {
        let work = &self.work;
        let member = member.to_string();
        cmd!("{work}/root/bin/jeroboam --data-dir {work}/data-{member}").directory(work)
    }

    fn start(&self, member: u64) -> Result<()> {
        let server = self.jeroboam(member).args([
            "server",
            "--config",
            &format!("{}/{member}/jeroboam.toml", self.work),
        ]);
        Daemon::new(&self.work, &member.to_string()).start(server).map(drop)
    }

    fn kill(&self, member: u64) -> Result<()> {
        Daemon::new(&self.work, &member.to_string()).kill()
    }

    fn revive(&self, member: u64) -> Result<()> {
        self.start(member)
    }

    fn check(&self) -> Result<()> {
        let work = &self.work;
        expect("only the product is installed", cmd!("ls {work}/root/bin").read()?, "jeroboam")?;
        expect("the data directory is private", cmd!("stat -c %a {work}/data-1").read()?, "700")
    }

    fn remove(&self) -> Result<()> {
        (1..=3).try_for_each(|member| self.kill(member))
    }
}
