//! The Debian package; members are services of systemd in three containers with a minimal Debian.

use anyhow::{Context, Result};

use super::{Method, address, expect, newest};
use crate::{
    command::Command,
    files::{self, cache},
    install,
    services::docker::{SOCKET, docker},
    wait::until,
};

pub(super) struct Deb {
    pub name: String,
    pub work: String,
}

impl Deb {
    /// The command line has no word with a space.
    fn on(&self, member: u64, line: &str) -> Command {
        docker!("exec").args([format!("{}-{member}", self.name)]).args(line.split_whitespace())
    }

    fn property(&self, member: u64, name: &str) -> Result<String> {
        self.on(member, "systemctl show --value jeroboam -p").args([name]).read()
    }
}

/// This machine's release, from the mirrors that its apt uses.
fn debian_archive() -> Result<String> {
    let release = files::read("/etc/os-release")?;
    let release = release
        .lines()
        .find_map(|line| line.strip_prefix("VERSION_CODENAME="))
        .context("this system has no code name")?;
    let archive = cache(&format!("debian-{release}.tar"));
    if !files::exists(&archive) {
        install::debian(&["mmdebstrap"])?;
        let sources = ["/etc/apt/sources.list", "/etc/apt/sources.list.d/debian.sources"];
        let sources = sources.into_iter().filter(|path| files::read(path).is_ok_and(|text| !text.is_empty()));
        let options = format!(
            "Acquire::Retries \"3\"; {}",
            cmd!("apt-config dump Acquire::http Acquire::https").read()?
        );
        cmd!(
            "mmdebstrap --quiet --variant=apt --format=tar --include=systemd,adduser,ca-certificates
             --aptopt={options} {release} {archive}.new {sources...}"
        )
        .privileged()
        .quietly()?;
        files::rename(&format!("{archive}.new"), &archive)?;
    }
    Ok(archive)
}

impl Method for Deb {
    fn install(&self, dist: &str) -> Result<()> {
        let Self { name, work } = self;
        let package = newest(dist, ".deb")?;
        let archive = debian_archive()?;
        docker!("import {archive} {name}").quietly()?;
        // systemd needs its own cgroups and, for the unit's sandbox, mount namespaces.
        let init = "findmnt -rno TARGET -R /sys/fs/cgroup | xargs -n 1 mount -o remount,bind,rw; exec \
                    /lib/systemd/systemd --unit=basic.target";
        for member in 1..=3 {
            let container = format!("{name}-{member}");
            docker!(
                "run --detach --tty --name {container} --network host --cgroupns private --cap-add SYS_ADMIN
                 --tmpfs /run --security-opt seccomp=unconfined --security-opt apparmor=unconfined
                 -e container=docker -v {package}:/jeroboam.deb:ro -v {work}:{work} -v {SOCKET}:/docker.sock
                 {name} sh -c {init}"
            )
            .quietly()?;
            until("systemd runs", 60, || self.on(member, "systemctl is-active basic.target").quietly())?;
            self.on(member, "dpkg -i /jeroboam.deb").quietly()?;
            self.on(member, "groupadd --non-unique docker --gid")
                .args([cmd!("stat -c %g {SOCKET}").read()?])
                .quietly()?;
            self.on(member, "usermod -aG docker jeroboam").quietly()?;
        }
        expect("the service waits for its configuration", self.property(1, "ActiveState")?, "inactive")
    }

    fn paths(&self, _: u64) -> (String, &'static str) {
        ("/etc/jeroboam".to_owned(), "/docker.sock")
    }

    fn jeroboam(&self, member: u64) -> Command {
        self.on(member.max(1), "jeroboam")
    }

    fn start(&self, member: u64) -> Result<()> {
        self.on(member, "cp -r -t /etc/jeroboam").args([format!("{}/{member}/.", self.work)]).quietly()?;
        self.on(member, "chown -R jeroboam /etc/jeroboam/tls").quietly()?;
        let journal = || self.on(member, "journalctl -n 20 -u jeroboam").read().unwrap_or_default();
        self.on(member, "systemctl enable --quiet --now jeroboam").quietly().with_context(journal)?;
        // No polling here: with Type=notify, the port is open when systemctl returns.
        cmd!("curl -fsS --noproxy *").args([format!("http://{}/livez", address(member, 0))]).quietly()
    }

    fn kill(&self, member: u64) -> Result<()> {
        self.on(member, "systemctl kill --signal=KILL jeroboam").quietly()
    }

    fn revive(&self, member: u64) -> Result<()> {
        until("systemd has restarted the member", 60, || {
            self.on(member, "systemctl is-active jeroboam").quietly()
        })?;
        expect("it was restarted once", self.property(member, "NRestarts")?, "1")
    }

    fn check(&self) -> Result<()> {
        expect(
            "the state directory is private",
            self.on(1, "stat -c %U:%a /var/lib/jeroboam").read()?,
            "jeroboam:700",
        )?;
        let records = self.on(1, "find /var/lib/jeroboam-membership -name member-1.*.record").read()?;
        expect("the unit lets a member write its record", records.is_empty(), false)?;
        let manuals = "ls /usr/share/man/man1/jeroboam.1.gz \
                       /usr/share/man/man1/jeroboam-upgrade-finalize.1.gz
            /usr/share/bash-completion/completions/jeroboam /usr/share/zsh/vendor-completions/_jeroboam \
                       /usr/share/fish/vendor_completions.d/jeroboam.fish";
        self.on(1, manuals).quietly()?;
        self.on(
            1,
            "systemd-analyze security --offline=true --threshold=20 /lib/systemd/system/jeroboam.service",
        )
        .quietly()?;
        let pid = self.property(1, "MainPID")?;
        expect(
            "the system call filter is active",
            self.on(1, &format!("grep ^Seccomp: /proc/{pid}/status")).read()?,
            "Seccomp:\t2",
        )?;
        self.on(1, "dpkg -i /jeroboam.deb").quietly()?;
        expect("a package upgrade restarts nothing", &self.property(1, "MainPID")?, &pid)?;
        self.on(2, "systemctl stop jeroboam").quietly()?;
        expect("the service stops gracefully", self.property(2, "Result")?, "success")?;
        self.on(1, "dpkg --purge jeroboam").quietly()?;
        expect(
            "a purge stops the member and keeps its data",
            self.on(1, &format!("test ! -e /proc/{pid} -a -e /var/lib/jeroboam/IDENTITY")).succeeds(),
            true,
        )
    }

    fn remove(&self) -> Result<()> {
        let name = &self.name;
        docker!("rm -fv {name}-1 {name}-2 {name}-3").succeeds();
        docker!("rmi {name}").succeeds();
        Ok(())
    }
}
