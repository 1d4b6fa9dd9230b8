//! A real kubelet: on Docker for 1.20, and on a containerd of its own for later versions. Both need root.

use anyhow::Result;

use super::{Kubernetes, REAL_NODE};
use crate::{
    command::{self, Command},
    files, install,
    services::docker::{self, BUSYBOX, SOCKET, docker},
};

pub(crate) const PAUSE: &str = "jeroboam-pause:1";
/// Runs until it is stopped, unless it gets a command, as every image does on a hollow node.
pub(crate) const SLEEPER: &str = "jeroboam-test:1";

/// Imports the two images that a real kubelet needs into the running Docker Engine.
pub(crate) fn import_images() -> Result<()> {
    if !docker::has_image(PAUSE) {
        let (_directory, root) = files::temporary()?;
        cmd!("cc -Os -static -s -o {root}/pause xtask/templates/kubernetes/pause.c").quietly()?;
        docker::import(&root, PAUSE, &[r#"ENTRYPOINT ["/pause"]"#])?;
    }
    if !docker::has_image(SLEEPER) {
        let container = docker!("create {BUSYBOX}").read()?;
        let command = r#"CMD ["sleep", "1000000"]"#;
        docker!("commit --change {command} {container} {SLEEPER}").quietly()?;
        docker!("rm {container}").quietly()?;
    }
    Ok(())
}

impl Kubernetes {
    /// A kubelet changes these settings of the whole machine. This file has their earlier values.
    pub(super) fn saved_settings(&self) -> String {
        format!("{}/kernel-settings", self.run)
    }

    pub(super) fn add_real_node(&self) -> Result<()> {
        if !command::is_root() {
            skip!("a real kubelet needs root; run the command with sudo");
        }
        install::debian(&["containernetworking-plugins"])?;
        docker::up()?.cancel();
        import_images()?;
        if !files::exists(&self.saved_settings()) {
            files::write(
                &self.saved_settings(),
                cmd!("sysctl vm.overcommit_memory kernel.panic kernel.panic_on_oops").read()?,
            )?;
        }
        if !self.is_built() {
            let run = &self.run;
            self.start_containerd()?;
            docker!("save -o {run}/images.tar {PAUSE} {SLEEPER}").quietly()?;
            self.ctr(&["images", "import", &format!("{run}/images.tar")]).quietly()?;
        }
        self.start_kubelet()?;
        self.daemon(if self.is_built() { "kubelet" } else { "node-1" }).wait(120, || self.is_ready(REAL_NODE))
    }

    pub(super) fn start_kubelet(&self) -> Result<()> {
        let run = &self.run;
        let programs = &self.programs;
        let port = self.offset(1012);
        let health = self.offset(1013);
        let common = cmd!(
            "{programs}/kubelet --config={run}/kubelet.yaml --kubeconfig={run}/pki/kubelet.kubeconfig
             --hostname-override={REAL_NODE} --root-dir={run}/kubelet --cert-dir={run}/kubelet/pki"
        );
        let config = files::template(
            "kubernetes/kubelet.yaml",
            &[("run", run), ("port", &port), ("health", &health)],
        )?;
        let (name, config, kubelet) = if self.is_built() {
            let flags = [
                format!("--docker-endpoint=unix://{SOCKET}"),
                format!("--container-runtime-endpoint=unix://{run}/shim.sock"),
                format!("--experimental-dockershim-root-directory={run}/shim"),
                format!("--pod-infra-container-image={PAUSE}"),
            ];
            ("kubelet", config, common.args(flags))
        } else {
            (
                "node-1",
                format!(
                    "{config}containerRuntimeEndpoint: unix://{run}/runtime.sock\npodLogsDir: {run}/pods\n"
                ),
                common,
            )
        };
        files::write(&format!("{run}/kubelet.yaml"), config)?;
        self.start(name, kubelet).map(drop)
    }

    fn ctr(&self, arguments: &[&str]) -> Command {
        let run = &self.run;
        cmd!("ctr --address {run}/runtime.sock --namespace k8s.io {arguments...}")
    }

    fn start_containerd(&self) -> Result<()> {
        let run = &self.run;
        let values = [("run", run.as_str()), ("programs", self.programs.trim_end_matches("/bin"))];
        files::write(
            &format!("{run}/networks/pods.conflist"),
            files::template("kubernetes/pods.conflist", &values)?,
        )?;
        files::write(
            &format!("{run}/runtime.toml"),
            files::template("kubernetes/containerd.toml", &values)?,
        )?;
        self.start("runtime", cmd!("containerd --config {run}/runtime.toml"))?
            .wait(30, || self.ctr(&["version"]).quietly())
    }

    /// Containers and their mounts outlive the kubelet.
    pub(super) fn remove_real_node(&self) -> Result<()> {
        let settings = self.saved_settings();
        cmd!("sysctl -q -p {settings}").quietly()?;
        if self.is_built() {
            docker::remove_all(docker!("ps -aq --filter name=^k8s_"), &["rm", "-f"])?;
        } else {
            // Only containerd knows the shims, which outlive it.
            self.start_containerd()?;
            for container in self.ctr(&["containers", "ls", "-q"]).read()?.lines() {
                self.ctr(&["tasks", "rm", "-f", container]).succeeds();
                self.ctr(&["containers", "rm", container]).quietly()?;
            }
            self.daemon("runtime").stop()?;
        }
        let mounts = files::read("/proc/mounts")?;
        let mut mounts = mounts
            .lines()
            .rev()
            .filter_map(|line| line.split(' ').nth(1))
            .filter(|path| path.starts_with(&format!("{}/", self.run)));
        mounts.try_for_each(|path| cmd!("umount {path}").quietly())
    }
}
