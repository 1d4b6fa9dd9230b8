//! The network, mount and process namespaces that hold the whole test cloud. They have no route out.

use anyhow::{Context, Result, ensure};

use super::{OUTSIDE, run_directory, variables};
use crate::{command::Command, daemon::Daemon, files};

fn first_process() -> Daemon {
    Daemon::new(&run_directory(), "init")
}

/// The first process names the state directory.
fn is_first(pid: &str) -> bool {
    files::read(&format!("/proc/{pid}/cmdline"))
        .is_ok_and(|line| line.starts_with("bash\0") && line.split('\0').any(|word| word == run_directory()))
}

pub(super) fn is_inside() -> bool {
    is_first("1")
}

pub(super) fn exists() -> bool {
    is_inside() || first_process().runs()
}

/// Makes a command run inside, in this directory.
pub(crate) fn enter(command: Command, directory: &str) -> Result<Command> {
    let proxies = ["http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];
    let command = command.without(&proxies).envs(&variables()).directory(directory);
    if is_inside() {
        return Ok(command);
    }
    let pid = first_process()
        .pid()
        .context("the test cloud is not running; start it with: cargo xtask machines up")?;
    Ok(command.through(&[
        "nsenter",
        "--target",
        &pid.to_string(),
        "--net",
        "--mount",
        "--pid",
        &format!("--wd={directory}"),
    ]))
}

pub(super) fn create() -> Result<()> {
    let run = run_directory();
    let reap = "while :; do sleep 3600; done";
    let unshare = Daemon::new(&run, "unshare");
    let parent = unshare
        .start(cmd!("unshare --net --mount --pid --fork --mount-proc bash -c {reap} {run}"))?
        .pid()
        .unwrap_or_default();
    unshare.wait(30, || {
        let child = files::read(&format!("/proc/{parent}/task/{parent}/children"))?;
        ensure!(is_first(child.trim()), "it has no first process yet");
        first_process().adopt(child.trim().parse()?)
    })?;
    // The backend plugs `uplink` into the external network. The APIs listen on loopback, and are forwarded
    // from the outside address.
    let forward = |chain| {
        cmd!(
            "iptables -t nat -A {chain} -d {OUTSIDE} -p tcp -m multiport --dports 15035,15514:15521 -j DNAT
             --to 127.0.0.1"
        )
    };
    let commands = [
        cmd!("mkdir -p /run/netns"),
        cmd!("mount -t tmpfs tmpfs /run/netns"),
        cmd!("ip link set lo up"),
        cmd!("ip link add outside up type veth peer name uplink"),
        cmd!("ip address add {OUTSIDE}/24 dev outside"),
        cmd!("sysctl -q net.ipv4.ip_forward=0 net.ipv4.conf.outside.route_localnet=1"),
        forward("PREROUTING"),
        forward("OUTPUT"),
    ];
    commands.into_iter().try_for_each(|command| enter(command, "/")?.quietly())
}

/// Every process in a process namespace ends with its first.
pub(super) fn destroy() -> Result<()> {
    first_process().kill()
}
