//! The Helm chart on a one-node Kubernetes with a real kubelet, kube-proxy and CoreDNS.
//! docs/operating/helm.md lists the checks.
//!
//! The node is a runc container with its own namespaces and cgroups, and no route out. The scripts of
//! `scripts/helm` run in it.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::{
    cargo,
    command::{self, Command},
    files::{self, cache, checkout},
    machines::{images::CURRENT, programs},
    package::{Build, oci},
    services::{docker, kubernetes::pki},
    tasks::Usage,
    wait::{self, Cleanup},
};

const CAPABILITIES: &str = "CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP \
                            SETFCAP NET_BIND_SERVICE NET_ADMIN NET_RAW
    SYS_CHROOT SYS_PTRACE SYS_ADMIN SYS_NICE MKNOD AUDIT_WRITE";

pub(crate) fn task(arguments: &[&str]) -> Result<()> {
    if !command::is_root() {
        skip!("the test of the Helm chart needs root; run: sudo make helm");
    }
    // Also the name of its cgroups, which must differ between caches.
    let node = format!("jeroboam-helm-{:.10}", cmd!("sha256sum").input(cache("")).read()?);
    match arguments {
        [] | ["test"] | ["test", _] => {
            down(&node)?;
            let _node = Cleanup::new(|| down(&node));
            up(&node, arguments.get(1))?;
            runc(&["exec", &node, "scripts/helm/test.sh"])
                .run()
                .with_context(|| format!("the logs are in {}", cache("helm/log")))
        }
        ["up"] | ["up", _] => up(&node, arguments.get(1)),
        ["in", words @ ..] => runc(&["exec", &node]).args(words).exec(),
        ["down"] => down(&node),
        _ => Err(Usage.into()),
    }
}

fn runc(arguments: &[&str]) -> Command {
    let root = cache("helm/runc");
    cmd!("runc --root {root} {arguments...}")
}

fn runs(node: &str) -> bool {
    runc(&["state", node]).read().is_ok_and(|state| {
        serde_json::from_str::<Value>(&state).is_ok_and(|state| state["status"] == "running")
    })
}

fn up(node: &str, binary: Option<&&str>) -> Result<()> {
    let bundle = cache("helm/node");
    let root = cache("helm/node/root");
    ensure!(!files::exists(&bundle), "the node exists already; to remove it: cargo xtask helm down");
    let specification = specification(node)?;
    let binary = binary.map_or_else(
        || cargo::build(&["jeroboam"]).map(|()| cargo::program("jeroboam")),
        |path| Ok(files::argument(path)),
    )?;
    files::create_directories(&root, &["etc", "images", "root", "tmp", "var/log"])?;
    ["bin", "sbin", "lib", "lib64"]
        .iter()
        .try_for_each(|name| files::link(&format!("usr/{name}"), &format!("{root}/{name}")))?;
    pki::create(&format!("{root}/pki"), 6443, 0)?;
    // There is no registry, so BusyBox is the pods' sandbox.
    let (_directory, sandbox) = files::temporary()?;
    docker::add_busybox(&sandbox)?;
    oci::pack(
        &sandbox,
        "localhost/sandbox:1",
        json!({"Entrypoint": ["/bin/sleep", "2147483647"]}),
        &format!("{root}/images/sandbox.tar"),
    )?;
    cmd!("strip -o {sandbox}/jeroboam {binary}").run()?;
    oci::build(&Build::of(&format!("{sandbox}/jeroboam"))?, &format!("{root}/images"))?;
    files::write(&format!("{bundle}/config.json"), specification.to_string())?;
    let log = format!("{root}/var/log/node.log");
    let started = crate::log::redirected(std::fs::File::create(&log)?, || {
        runc(&["run", "--detach", "--bundle", &bundle, node]).run()
    });
    let is_ready = || files::exists(&format!("{root}/ready"));
    let waited = started.and_then(|()| {
        wait::until("the node is ready", 900, || {
            (is_ready() || !runs(node)).then_some(()).context("it is starting")
        })
    });
    ensure!(waited.is_ok() && is_ready(), "the node did not start:\n{}", files::tail(&log, 5));
    Ok(())
}

/// The node sees the host's programs and this checkout, read-only, and none of the host's sockets.
fn specification(node: &str) -> Result<Value> {
    let fresh = |path: &str, kind: &str, options: &[&str]| {
        json!({
            "destination": path,
            "type": kind,
            "source": kind,
            "options": options,
        })
    };
    let shared = |path: &str, source: &str| {
        json!({
            "destination": path,
            "type": "bind",
            "source": source,
            "options": ["bind", "ro"],
        })
    };
    let capabilities: Vec<_> = CAPABILITIES.split_whitespace().map(|name| format!("CAP_{name}")).collect();
    let namespaces = ["pid", "mount", "ipc", "uts", "cgroup", "network"].map(|kind| json!({"type": kind}));
    Ok(json!({
        "ociVersion": "1.0.2", "root": {"path": "root"}, "hostname": "node",
        "process": {
            "user": {"uid": 0, "gid": 0}, "cwd": "/clone", "args": ["scripts/helm/node.sh"],
            "env": [
                "PATH=/opt/kubernetes/bin:/opt/etcd/usr/bin:/usr/sbin:/usr/bin:/opt/tools/bin",
                "HOME=/root",
                "KUBECONFIG=/pki/admin.kubeconfig",
            ],
            "capabilities": {"bounding": capabilities, "effective": capabilities, "permitted": capabilities},
        },
        "mounts": [
            fresh("/proc", "proc", &[]),
            fresh("/dev", "tmpfs", &["mode=755"]),
            fresh("/dev/pts", "devpts", &["newinstance", "ptmxmode=0666"]),
            fresh("/dev/shm", "tmpfs", &[]),
            fresh("/sys", "sysfs", &["ro"]),
            fresh("/sys/fs/cgroup", "cgroup", &["rw"]),
            fresh("/run", "tmpfs", &["mode=755"]),
            shared("/usr", "/usr"),
            shared("/etc/alternatives", "/etc/alternatives"),
            shared("/etc/ssl", "/etc/ssl"),
            shared("/clone", &checkout("")),
            shared("/opt/kubernetes", &programs::kubernetes(CURRENT)?),
            shared("/opt/tools", &programs::tools()?),
            shared("/opt/etcd", &programs::etcd()?),
        ],
        "linux": {"cgroupsPath": node, "namespaces": namespaces},
    }))
}

/// Every process and mount of the node ends with its first process. The logs are kept.
fn down(node: &str) -> Result<()> {
    let bundle = cache("helm/node");
    let logs = cache("helm/node/root/var/log");
    if runs(node) {
        runc(&["kill", node, "KILL"]).quietly()?;
        wait::until("the node has stopped", 60, || (!runs(node)).then_some(()).context("it runs"))?;
    }
    runc(&["delete", "--force", node]).quietly()?;
    if files::exists(&logs) {
        files::rename(&logs, &cache("helm/log"))?;
    }
    cmd!("rm -rf --one-file-system {bundle}").quietly()
}
