//! A real Kubernetes.
//!
//! Version 1.20 is [built](build) from Debian's source, and has hollow nodes: the real kubelet over
//! containers that do nothing. With `JEROBOAM_KUBERNETES_VERSION=1.34` the programs are conda-forge's, and
//! the only node is a [real one](kubelet).

mod build;
pub(crate) mod kubelet;
pub(crate) mod pki;

use anyhow::{Result, bail, ensure};
use serde_json::Value;

use crate::{
    command::{Command, Variables},
    daemon::Daemon,
    files::{self, cache, variable},
    install,
    wait::{self, Cleanup},
};

const BUILT: &str = "1.20";
const CONTROL_PLANE: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];
const REAL_NODE: &str = "127.0.0.1";

#[derive(Clone)]
pub(crate) struct Kubernetes {
    version: String,
    programs: String,
    run: String,
    port: u16,
    hollow: u16,
}

impl Kubernetes {
    pub(crate) fn shared() -> Result<Self> {
        Self::of_version(&variable("JEROBOAM_KUBERNETES_VERSION").unwrap_or_else(|| BUILT.to_owned()))
    }

    /// Two versions can run at the same time.
    pub(crate) fn of_version(version: &str) -> Result<Self> {
        let (home, bin, port, hollow) = match version {
            BUILT => (
                cache("kubernetes"),
                "",
                16443,
                variable("JEROBOAM_KUBERNETES_NODES").map_or(Ok(3), |count| count.parse())?,
            ),
            _ => (cache(&format!("kubernetes-{version}")), "/bin", 16463, 0),
        };
        let port = files::port_variable("JEROBOAM_KUBERNETES_PORT", port)?;
        Ok(Self {
            version: version.to_owned(),
            programs: format!("{home}/programs{bin}"),
            run: format!("{home}/run"),
            port,
            hollow,
        })
    }

    /// Only for [`Self::start_control_plane`], with the programs of this directory.
    pub(crate) fn without_nodes(version: &str, programs: String, run: String, port: u16) -> Self {
        Self { version: version.to_owned(), programs, run, port, hollow: 0 }
    }

    fn is_built(&self) -> bool {
        self.version == BUILT
    }

    fn offset(&self, offset: u16) -> String {
        (self.port + offset).to_string()
    }

    pub(crate) fn daemon(&self, name: &str) -> Daemon {
        Daemon::new(&format!("{}/log", self.run), name)
    }

    /// Provides the control plane and these programs, and returns their directory.
    pub(crate) fn install(&self, further: &[&str]) -> Result<String> {
        install::debian(&["etcd-server", "openssl", "curl"])?;
        if self.is_built() {
            build::build(&self.programs, &[&CONTROL_PLANE, further].concat())?;
        } else {
            let [server, node] = ["server", "node"].map(|part| format!("kubernetes-{part}={}", self.version));
            install::conda(
                &format!("kubernetes-{}/programs", self.version),
                &[&server, &node, "cni-plugins"],
            )?;
        }
        Ok(self.programs.clone())
    }

    /// Empty unless it runs.
    pub(crate) fn variables(&self) -> Variables {
        let server = self
            .daemon("store")
            .runs()
            .then(|| ("JEROBOAM_TEST_KUBERNETES", format!("{}/pki/admin.kubeconfig", self.run)));
        let kubelet =
            files::exists(&self.saved_settings()).then(|| ("JEROBOAM_TEST_KUBELET", REAL_NODE.to_owned()));
        server.into_iter().chain(kubelet).collect()
    }

    pub(crate) fn up(&self, with_kubelet: bool) -> Result<Cleanup<'static>> {
        let with_kubelet = with_kubelet || self.hollow == 0;
        self.install(if with_kubelet { &["kubemark", "kubelet"] } else { &["kubemark"] })?;
        let mut cleanup = Cleanup::default();
        if !self.daemon("store").runs() {
            self.down()?;
            let this = self.clone();
            cleanup = Cleanup::new(move || this.down());
        }
        self.start_control_plane()?;
        (1..=self.hollow).try_for_each(|number| self.start_part(&format!("node-{number}")))?;
        for number in 1..=self.hollow {
            self.daemon(&format!("node-{number}"))
                .wait(120, || self.is_ready(&format!("127.0.1.{number}")))?;
        }
        if with_kubelet {
            self.add_real_node()?;
        }
        Ok(cleanup)
    }

    /// Starts the parts that do not run.
    pub(crate) fn start_control_plane(&self) -> Result<()> {
        if !self.daemon("store").runs() {
            files::create_directories(&self.run, &["tmp", "kubelet", "plugins"])?;
            pki::create(&format!("{}/pki", self.run), self.port, self.hollow)?;
            self.start_store()?;
        }
        self.start_part("api")?;
        self.start_controllers()
    }

    fn start(&self, name: &str, command: Command) -> Result<Daemon> {
        // A kubelet would ask a cloud's metadata service for its name.
        self.daemon(name).start(command.env("AWS_EC2_METADATA_DISABLED", "true")).cloned()
    }

    fn get(&self, path: &str) -> Result<String> {
        let pki = format!("{}/pki", self.run);
        let port = self.offset(0);
        cmd!("curl -fsS --noproxy * --max-time 5 --cacert {pki}/ca.crt --cert {pki}/admin.crt --key {pki}/admin.key https://127.0.0.1:{port}{path}").read()
    }

    fn is_ready(&self, node: &str) -> Result<()> {
        ensure!(
            node_is_ready(&serde_json::from_str(&self.get(&format!("/api/v1/nodes/{node}"))?)?),
            "the node is not ready"
        );
        Ok(())
    }

    fn start_store(&self) -> Result<()> {
        let run = &self.run;
        let [clients, peers] = [1000, 1001].map(|offset| format!("http://127.0.0.1:{}", self.offset(offset)));
        let etcd = cmd!(
            "etcd --name store --data-dir {run}/store --unsafe-no-fsync --initial-cluster store={peers}
             --listen-client-urls {clients} --advertise-client-urls {clients} --listen-peer-urls {peers}
             --initial-advertise-peer-urls {peers}"
        );
        // With one write before the API server starts, version 1 is older than all that it remembers, and a
        // test can get 410.
        let write = r#"{"key": "YmVmb3Jl"}"#;
        self.start("store", etcd)?
            .wait(60, || cmd!("curl -fsS --noproxy * {clients}/v3/kv/put -d {write}").quietly())
    }

    /// Starts `api` or `node-NUMBER`, unless it runs.
    pub(crate) fn start_part(&self, part: &str) -> Result<()> {
        let run = &self.run;
        let programs = &self.programs;
        let pki = format!("{run}/pki");
        let port = self.offset(0);
        let store = self.offset(1000);
        let kubelet = self.offset(1012);
        match part.strip_prefix("node-") {
            Some("1") if !self.is_built() => self.start_kubelet(),
            // A hollow node's fakes share maps without locks. One that crashes is restarted, or its pods
            // could never be deleted.
            Some(number) if number.parse().is_ok_and(|number| (1..=self.hollow).contains(&number)) => {
                let restart = r#"for _ in 1 2 3 4 5 6 7 8 9 10; do "$0" "$@"; sleep 1; done"#;
                let node = cmd!(
                    "sh -c {restart} {programs}/kubemark --morph=kubelet --name=127.0.1.{number}
                     --kubeconfig={pki}/{part}.kubeconfig --kubelet-port={kubelet} --kubelet-read-only-port=0
                     --docker=unix://{run}/none.sock --containerd={run}/none.sock"
                );
                self.start(part, node.env("TMPDIR", &format!("{run}/tmp"))).map(drop)
            }
            None if part == "api" => {
                let addresses = cmd!("hostname -I").read().unwrap_or_default();
                let outward = addresses.split_whitespace().next().unwrap_or("192.0.2.1");
                let api = cmd!(
                    "{programs}/kube-apiserver --etcd-servers=http://127.0.0.1:{store}
                     --bind-address=127.0.0.1 --secure-port={port} --advertise-address={outward}
                     --service-cluster-ip-range=10.96.0.0/24 --allow-privileged=true --profiling=false
                     --tls-cert-file={pki}/api.crt --tls-private-key-file={pki}/api.key
                     --client-ca-file={pki}/ca.crt --authorization-mode=Node,RBAC
                     --enable-admission-plugins=NodeRestriction
                     --service-account-issuer=https://kubernetes.default.svc
                     --service-account-key-file={pki}/accounts.pub
                     --service-account-signing-key-file={pki}/accounts.key
                     --kubelet-certificate-authority={pki}/ca.crt
                     --kubelet-client-certificate={pki}/to-kubelets.crt
                     --kubelet-client-key={pki}/to-kubelets.key"
                );
                self.start(part, api)?.wait(180, || self.get("/readyz").map(drop))
            }
            _ => bail!("there is no part {part}"),
        }
    }

    /// A lost node is noticed after 20 s instead of 40.
    fn start_controllers(&self) -> Result<()> {
        let programs = &self.programs;
        let pki = format!("{}/pki", self.run);
        let component = |program: &str, name: &str, port: String| {
            // In 1.20 a second port would serve anybody.
            let closed = self.is_built().then_some("--port=0");
            cmd!(
                "{programs}/{program} --kubeconfig={pki}/{name}.kubeconfig
                 --authentication-kubeconfig={pki}/{name}.kubeconfig
                 --authorization-kubeconfig={pki}/{name}.kubeconfig --bind-address=127.0.0.1
                 --secure-port={port} {closed...} --tls-cert-file={pki}/{name}.crt
                 --tls-private-key-file={pki}/{name}.key --leader-elect=false"
            )
        };
        let controller = component("kube-controller-manager", "controller", self.offset(1010))
            .args([
                "--use-service-account-credentials",
                "--node-monitor-period=2s",
                "--node-monitor-grace-period=20s",
            ])
            .args([
                format!("--service-account-private-key-file={pki}/accounts.key"),
                format!("--root-ca-file={pki}/ca.crt"),
            ]);
        self.start("controller", controller)?;
        self.start("scheduler", component("kube-scheduler", "scheduler", self.offset(1011)))?;
        wait::until("the default service account exists", 120, || {
            let account = self.get("/api/v1/namespaces/default/serviceaccounts/default")?;
            // Later versions make a token for each pod.
            ensure!(!self.is_built() || account.contains("default-token"), "it has no token");
            Ok(())
        })
    }

    pub(crate) fn down(&self) -> Result<()> {
        Daemon::all(&format!("{}/log", self.run))
            .iter()
            .filter(|daemon| daemon.name() != "runtime")
            .try_for_each(Daemon::kill)?;
        if files::exists(&self.saved_settings()) {
            self.remove_real_node()?;
        }
        files::remove(&self.run)
    }
}

pub(crate) fn node_is_ready(node: &Value) -> bool {
    node["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
