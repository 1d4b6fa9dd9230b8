//! A Docker Engine with a small image. The machine's own is used if it responds.

use anyhow::{Result, bail};

use crate::{
    command::Command,
    daemon::Daemon,
    files::{self, cache},
    install,
    wait::{self, Cleanup},
};

pub(crate) const BUSYBOX: &str = "jeroboam/busybox:1";
pub(crate) const SOCKET: &str = "/var/run/docker.sock";

/// Builds a command of the Docker CLI.
macro_rules! docker {
    ($line:literal) => {
        cmd!($line).through(&["docker"]).privileged()
    };
}
pub(crate) use docker;

fn daemon() -> Daemon {
    Daemon::new(&cache(""), "dockerd")
}

fn responds() -> Result<()> {
    docker!("version").limit(30).quietly()
}

pub(crate) fn up() -> Result<Cleanup<'static>> {
    install::debian(&["docker.io", "iptables", "busybox-static", "procps"])?;
    let mut cleanup = Cleanup::default();
    if responds().is_err() && !start_service() {
        cleanup = Cleanup::new(down);
        start()?;
        // The clusters of a killed run would make the tests refuse this engine.
        if !cmd!("pgrep -x jeroboam.*").succeeds() {
            clear("jeroboam.cluster")?;
        }
    }
    if !has_image(BUSYBOX) {
        let (_directory, root) = files::temporary()?;
        add_busybox(&root)?;
        import(&root, BUSYBOX, &[r#"CMD ["/bin/sh"]"#, "ENV PATH=/bin"])?;
    }
    Ok(cleanup)
}

fn start_service() -> bool {
    files::exists("/run/systemd/system")
        && cmd!("systemctl start docker").privileged().succeeds()
        && wait::until("Docker responds", 20, responds).is_ok()
}

/// Kernels of containers and small virtual machines lack one thing or another, so each attempt asks for less.
fn start() -> Result<()> {
    let fallbacks = ["--iptables=false", "--ip6tables=false", "--storage-driver=vfs", "--bridge=none"];
    let own = files::variable("DOCKERD_FLAGS").unwrap_or_default();
    for flags in [0, 2, 3, 4].map(|count| &fallbacks[..count]) {
        say!("starting dockerd {}", flags.join(" "));
        // sudo asks for its password on the terminal, which a daemon does not have.
        let script = "setsid dockerd \"$@\" >\"$0\" 2>&1 </dev/null & echo $!";
        let log = cache("dockerd.log");
        let pid = cmd!("sh -c {script} {log} -H unix://{SOCKET} {flags...}")
            .args(own.split_whitespace())
            .privileged()
            .read()?;
        daemon().adopt(pid.parse()?)?;
        if daemon().wait(60, responds).is_ok() {
            return Ok(());
        }
        daemon().stop()?;
    }
    bail!(
        "no Docker Engine could be started; {} ends:\n{}",
        cache("dockerd.log"),
        files::tail(&cache("dockerd.log"), 5)
    )
}

/// Stops the engine that [`up`] has started, and no other.
pub(crate) fn down() -> Result<()> {
    daemon().stop()
}

/// Removes the containers, volumes and networks with a label.
pub(crate) fn clear(label: &str) -> Result<()> {
    remove_all(docker!("ps -aq --filter label={label}"), &["rm", "-fv"])?;
    remove_all(docker!("volume ls -q --filter label={label}"), &["volume", "rm"])?;
    remove_all(docker!("network ls -q --filter label={label}"), &["network", "rm"])
}

pub(crate) fn remove_all(list: Command, remove: &[&str]) -> Result<()> {
    let ids = list.read()?;
    if ids.is_empty() { Ok(()) } else { cmd!("docker {remove...}").args(ids.lines()).privileged().quietly() }
}

pub(crate) fn has_image(name: &str) -> bool {
    docker!("image inspect {name}").succeeds()
}

/// Fills a root directory with BusyBox, which needs no registry and no library.
pub(crate) fn add_busybox(root: &str) -> Result<()> {
    files::set_mode(root, 0o755)?;
    files::create_directories(root, &["tmp", "proc", "sys", "dev"])?;
    files::copy("/bin/busybox", &format!("{root}/bin/"))?;
    for name in cmd!("/bin/busybox --list").read()?.lines().filter(|name| *name != "busybox") {
        files::link("busybox", &format!("{root}/bin/{name}"))?;
    }
    files::write(&format!("{root}/etc/passwd"), "root:x:0:0:root:/:/bin/sh\n")
}

/// Imports a directory as an image, with these Dockerfile instructions.
pub(crate) fn import(root: &str, name: &str, instructions: &[&str]) -> Result<()> {
    let (_directory, work) = files::temporary()?;
    let changes = instructions.iter().flat_map(|instruction| ["--change", instruction]);
    cmd!("tar -C {root} -cf {work}/root.tar .").privileged().quietly()?;
    docker!("import {changes...} {work}/root.tar {name}").quietly()
}
