//! Runs a program in private network, mount and PID namespaces.
//!
//! The program is PID 1 there, so its end kills all its descendants. It gets SIGKILL when its supervisor
//! drops it or dies.

use std::{fs, net::TcpListener, path::Path};

use tokio::process::Command;

use crate::{
    Error,
    process::{find_tool, run_tool, tool},
};

/// The tools that a testbed calls, with their Debian packages.
const TOOLS: [(&str, &str); 14] = [
    ("setpriv", "util-linux"),
    ("unshare", "util-linux"),
    ("prlimit", "util-linux"),
    ("nsenter", "util-linux"),
    ("mount", "mount"),
    ("losetup", "mount"),
    ("mkfs.ext4", "e2fsprogs"),
    ("ip", "iproute2"),
    ("ss", "iproute2"),
    ("iptables", "iptables"),
    ("iptables-restore", "iptables"),
    ("cc", "gcc"),
    ("cp", "coreutils"),
    ("find", "findutils"),
];

const UNSHARE_OPTIONS: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// Exercises the kernel features that a testbed needs. Without bridge netfilter, firewall rules would not see
/// bridged packets.
const PROBE: &str = "PATH=$PATH:/usr/sbin:/sbin
    ip link add probe type bridge
    ip link add probe0 type veth peer name probe1
    ls /proc/sys/net/bridge/bridge-nf-call-iptables /dev/loop-control
    iptables -A FORWARD -m statistic --mode random --probability 0.5 -j NFQUEUE";

/// The reason why this machine cannot run a testbed, if there is one.
pub async fn missing_prerequisite() -> Option<String> {
    if let Some((name, package)) = TOOLS.iter().find(|(name, _)| find_tool(name).is_none()) {
        return Some(format!("{name} is not installed (Debian package {package})"));
    }
    if let Err(error) = run_tool("unshare", &[&UNSHARE_OPTIONS[..], &["true"]].concat()).await {
        return Some(format!("creating namespaces needs root: {error}"));
    }
    if let Err(reason) = probe_socket_destruction().await {
        return Some(format!("the kernel must provide CONFIG_INET_DIAG_DESTROY: {reason}"));
    }
    let probed = run_tool("unshare", &[&UNSHARE_OPTIONS[..], &["sh", "-ec", PROBE]].concat()).await;
    probed.err().map(|error| {
        format!("the kernel must provide bridges, veth, br_netfilter, NFQUEUE and loop devices: {error}")
    })
}

/// Destroys a socket of this process. The exit status of `ss -K` does not tell whether the kernel can do
/// that.
async fn probe_socket_destruction() -> Result<(), Box<dyn std::error::Error>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    run_tool("ss", &["-KHltn", "src", &address]).await?;
    if run_tool("ss", &["-Hltn", "src", &address]).await?.trim().is_empty() {
        Ok(())
    } else {
        Err("a socket survived `ss -K`".into())
    }
}

/// A command that runs `program` in a new sandbox.
pub fn command(program: &Path) -> Command {
    let mut command = Command::new(tool("setpriv"));
    command
        .args(["--pdeathsig", "KILL"])
        .arg(tool("unshare"))
        .args(UNSHARE_OPTIONS)
        .arg(program)
        .kill_on_drop(true);
    command
}

/// Fails unless this process is PID 1 in a network namespace without routes, so that a testbed never touches
/// a real network.
pub(super) fn ensure_inside() -> Result<(), Error> {
    let table = Path::new("/proc/self/net/route");
    let routes = fs::read_to_string(table).map_err(Error::file("read", table))?.lines().skip(1).count();
    if std::process::id() == 1 && routes == 0 {
        return Ok(());
    }
    Err(Error::Setup(
        "a testbed needs private namespaces; start it with `chaos faults` or `chaos scenarios`".to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ordinary_process_is_not_in_a_sandbox() {
        assert!(ensure_inside().unwrap_err().to_string().contains("private namespaces"));
    }
}
