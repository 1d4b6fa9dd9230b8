//! Two nodes become one swarm, and get another CA while their engines keep running.

use anyhow::Result;

use super::{Coe, Nodes, ROLES};
use crate::{files, suites::expect};

pub(super) const COE: Coe = Coe {
    name: "swarm-mode",
    api_port: "2376",
    scripts: &["common", "authorities", "door", "docker", "swarm"],
    furnish,
    check,
};

fn furnish(_: &Nodes, root: &str) -> Result<Vec<String>> {
    // An engine in a container may lack packet filters and overlays.
    files::write(
        &format!("{root}/etc/docker/daemon.json"),
        r#"{"iptables": false, "ip6tables": false, "storage-driver": "vfs"}"#,
    )?;
    for unit in ["docker.service", "docker.socket"] {
        files::copy(&format!("/lib/systemd/system/{unit}"), &format!("{root}/etc/systemd/system/"))?;
    }
    Ok(Vec::new())
}

fn check(nodes: &Nodes) -> Result<()> {
    let statuses = || nodes.on("master", &["docker", "node", "ls", "--format", "{{.Status}}"]).read();
    let engine = || nodes.on("master", &["cat", "/run/docker.pid"]).read();
    let served = |client, trusted, expected| {
        let ping = |role| {
            nodes
                .curl(client, trusted)
                .args([format!("https://{}:2376/_ping", nodes.address(role))])
                .read()
                .is_ok_and(|body| body == "OK")
        };
        expect(
            &format!(
                "the engines serve a client of the {client} CA that trusts the {trusted} one: {expected}"
            ),
            ROLES.map(ping),
            [expected; 2],
        )
    };
    expect("both nodes are in the swarm", statuses()?, "Ready\nReady")?;
    let before = engine()?;
    served("old", "old", true)?;
    served("new", "old", false)?;
    nodes.rotate("both", "old", &["old", "new"])?;
    served("old", "old", true)?;
    served("new", "old", true)?;
    nodes.rotate("new", "new", &["new"])?;
    served("new", "new", true)?;
    served("old", "new", false)?;
    expect("the engine kept running", engine()?, before)?;
    expect("both nodes are still in the swarm", statuses()?, "Ready\nReady")
}
