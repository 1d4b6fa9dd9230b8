//! Runs the boot scripts of Mesos and of a single Docker Engine, and single functions of a kubeadm node's.
//! systemd and the image's programs are stubs; OpenSSL is real.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _, process::Command};

use certificates::CertificateAuthority;
use tempfile::TempDir;

use super::{COMMON, JOIN_CLIENT, JOINED_NODE, MESOS, POD_CHECK, SWARM};

const KUBEADM: &str = include_str!("kubeadm.sh");

/// The real programs that the scripts may use. Nothing else of the host is on their `PATH`.
const TOOLS: [&str; 17] = [
    "bash", "cat", "chmod", "cp", "cut", "grep", "mkdir", "mv", "openssl", "python3", "rm", "sed", "seq",
    "sort", "tail", "tr", "wc",
];

/// Ends the script where it would pause before it tries again.
const SLEEP: &str = "sleep() { exit 3; }\n";

/// A node whose files are in a temporary directory.
struct Node {
    root: TempDir,
    /// Stands for the service on the API port.
    api: TcpListener,
}

impl Node {
    /// Creates a node whose image has these programs. Each logs its arguments and succeeds.
    fn with(programs: &[&str]) -> Self {
        let node =
            Self { root: tempfile::tempdir().unwrap(), api: TcpListener::bind("127.0.0.1:0").unwrap() };
        for directory in ["bin", "etc/systemd/system", "var/log"] {
            fs::create_dir_all(node.root.path().join(directory)).unwrap();
        }
        for tool in TOOLS {
            let found = ["/usr/bin", "/bin"]
                .into_iter()
                .map(|directory| format!("{directory}/{tool}"))
                .find(|path| fs::exists(path).unwrap());
            std::os::unix::fs::symlink(found.unwrap(), node.root.path().join("bin").join(tool)).unwrap();
        }
        for program in ["systemctl", "hostnamectl", "iptables"].iter().chain(programs) {
            node.stub(program, "");
        }
        node.stub("curl", r#"case "$*" in */slaves) echo '{"slaves":[{"hostname":"10.0.0.5"}]}' ;; *meta_data.json) echo '{}' ;; esac"#);
        node
    }

    fn stub(&self, program: &str, body: &str) {
        let path = self.root.path().join("bin").join(program);
        fs::write(
            &path,
            format!("#!/bin/sh\necho \"{program} $*\" >>{}/calls\n{body}\n", self.root.path().display()),
        )
        .unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn port(&self) -> u16 {
        self.api.local_addr().unwrap().port()
    }

    /// Runs the script as cloud-init would, and returns the signal that Heat receives.
    fn boot(&self, parts: &[&str], prefix: &str, files: &str) -> String {
        let root = self.root.path().display();
        let unset =
            "OUTSIDE VOLUME BALANCER BALANCER_OUTSIDE PODS PROXY PROXY_TLS PROXY_NOT ".replace(' ', "=\n");
        let settings = format!(
            "take <<'END'\n{unset}PREFIX={prefix}\nNUMBER=2\nADDRESS=10.0.0.5\nMASTERS=10.0.0.4\nCLUSTER=c1\nAPI_PORT={}\nTRUST={{}}\n\
             SIGNAL_URL=http://heat.invalid/signal\nSIGNAL_TOKEN=t\nEND\n",
            self.port()
        );
        let script = parts
            .concat()
            .replace("/etc/", &format!("{root}/etc/"))
            .replace("/sys/fs/", &format!("{root}/sys/fs/"))
            .replace("/var/log/", &format!("{root}/var/log/"));
        let path = self.root.path().join("user-data");
        fs::write(&path, format!("{script}{settings}{files}{SLEEP}up \"$@\"\n")).unwrap();
        let output = Command::new("/bin/bash")
            .arg(path)
            .env_clear()
            .env("PATH", format!("{root}/bin"))
            .output()
            .unwrap();
        let calls = self.read("calls");
        let signal = calls.lines().find(|call| call.ends_with("heat.invalid/signal"));
        signal
            .unwrap_or_else(|| {
                panic!("no signal: {output:?}\n{calls}\n{}", self.read("var/log/jeroboam.log"))
            })
            .to_owned()
    }

    /// Runs commands after these parts of a script, and returns whether they succeeded.
    fn call(&self, parts: &[&str], commands: &str) -> bool {
        let root = self.root.path().display();
        let script =
            parts.concat().replace("/etc/", &format!("{root}/etc/")) + "set -euo pipefail\n" + commands;
        Command::new("/bin/bash")
            .args(["-c", &script])
            .env_clear()
            .env("PATH", format!("{root}/bin"))
            .status()
            .unwrap()
            .success()
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.root.path().join(path)).unwrap_or_default()
    }

    /// Returns the last `ExecStart` of a unit, with the program's name instead of its path.
    fn command_of(&self, unit: &str) -> String {
        let text = self.read(&format!("etc/systemd/system/{unit}"));
        let command = text
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("ExecStart="))
            .unwrap_or_else(|| panic!("{unit}: {text}"));
        command.replace(&format!("{}/bin/", self.root.path().display()), "").trim().to_owned()
    }

    #[track_caller]
    fn assert_called(&self, call: &str) {
        assert!(
            self.read("calls").lines().any(|line| line == call),
            "{call} is not in:\n{}",
            self.read("calls")
        );
    }
}

#[track_caller]
fn assert_signal(signal: &str, status: &str, reason: &str) {
    assert!(signal.contains(&format!(r#""status": "{status}", "reason": "{reason}"#)), "{signal}");
}

#[test]
fn a_mesos_master_starts_zookeeper_mesos_and_marathon() {
    let node = Node::with(&["mesos-master", "marathon"]);
    let config = "etc/zookeeper/conf/zoo.cfg";
    node.write(config, "dataDir=/tmp/zookeeper\nclientPort=2181");
    assert_signal(&node.boot(MESOS.master, "master", ""), "SUCCESS", "master-000002 is up");
    assert_eq!(
        Vec::from_iter(node.read(config).split_whitespace()),
        [
            "clientPort=2181",
            "dataDir=/var/lib/zookeeper",
            "admin.enableServer=false",
            "autopurge.purgeInterval=24"
        ]
    );
    assert!(node.command_of("jeroboam-marathon.service").starts_with("/usr/bin/env LIBPROCESS_IP=10.0.0.5 "));
    node.assert_called("systemctl restart zookeeper");
    node.assert_called(&format!("curl -sSf --noproxy * http://10.0.0.5:{}/v2/info", node.port()));
    assert!(
        node.command_of("jeroboam-mesos.service")
            .starts_with("mesos-master --zk=zk://10.0.0.5:2181/mesos --quorum=1 ")
    );
    assert!(
        node.command_of("jeroboam-marathon.service")
            .ends_with(&format!("--hostname 10.0.0.5 --http_port {}", node.port()))
    );
}

#[test]
fn a_mesos_agent_registers_with_its_master_under_either_name() {
    for agent in ["mesos-agent", "mesos-slave"] {
        let node = Node::with(&["docker", agent]);
        assert_signal(&node.boot(MESOS.minion, "minion", ""), "SUCCESS", "minion-000002 is up");
        node.assert_called("systemctl enable -q --now docker");
        assert!(
            node.command_of("jeroboam-mesos.service")
                .starts_with(&format!("{agent} --master=zk://10.0.0.4:2181/mesos "))
        );
    }
}

#[test]
fn with_cgroups_version_2_only_a_mesos_that_supports_them_boots() {
    let refusal = "minion-000002: Mesos up to 1.11 needs cgroups version 1";
    for (version, status, reason) in [
        ("1.9.0", "FAILURE", refusal),
        ("1.11.0", "FAILURE", refusal),
        ("1.12.0", "SUCCESS", "minion-000002"),
    ] {
        let node = Node::with(&["docker"]);
        node.stub("mesos-agent", &format!("echo mesos {version}"));
        node.write("sys/fs/cgroup/cgroup.controllers", "cpu");
        assert_signal(&node.boot(MESOS.minion, "minion", ""), status, reason);
    }
}

#[test]
fn an_agent_that_its_master_does_not_list_is_not_up() {
    let node = Node::with(&["docker", "mesos-agent"]);
    node.stub("curl", r#"case "$*" in */slaves) echo '{"slaves":[{"hostname":"10.0.0.55"}]}' ;; esac"#);
    assert_signal(&node.boot(MESOS.minion, "minion", ""), "FAILURE", "minion-000002");
}

#[test]
fn a_missing_program_or_a_failed_command_is_reported_to_heat() {
    let lacking = [
        (MESOS.master, "mesos-master", "marathon"),
        (MESOS.minion, "docker", "mesos-agent"),
        (SWARM.master, "docker", "dockerd"),
    ];
    for (parts, present, missing) in lacking {
        assert_signal(
            &Node::with(&[present]).boot(parts, "n", ""),
            "FAILURE",
            &format!("n-000002: the image lacks the program {missing}"),
        );
    }
    let node = Node::with(&["dockerd", "docker"]);
    node.stub("systemctl", r#"[ "$*" != "restart docker" ]"#);
    assert_signal(&node.boot(SWARM.master, "n", ""), "FAILURE", "n-000002: failed: systemctl restart docker");
}

#[test]
fn an_engine_without_a_ca_listens_on_the_api_port() {
    let node = Node::with(&["dockerd", "docker"]);
    assert_signal(&node.boot(SWARM.master, "master", ""), "SUCCESS", "master-000002 is up");
    let expected = format!("dockerd -H unix:///var/run/docker.sock -H tcp://0.0.0.0:{}", node.port());
    assert_eq!(node.command_of("docker.service.d/jeroboam.conf"), expected);
}

#[test]
fn an_engine_with_a_ca_is_reached_only_through_the_tls_proxy() {
    let node = Node::with(&["dockerd", "docker"]);
    let ca = CertificateAuthority::new("cluster", 1_800_000_000_000).unwrap();
    let files = format!(
        "hold ca.crt <<'END'\n{}\nEND\nhold ca.key <<'END'\n{}\nEND\n",
        ca.certificate_pem(),
        ca.key().pem()
    );
    assert_signal(&node.boot(SWARM.master, "master", &files), "SUCCESS", "master-000002 is up");
    assert_eq!(node.command_of("docker.service.d/jeroboam.conf"), "dockerd -H unix:///var/run/docker.sock");
    assert!(node.command_of("jeroboam-door.service").ends_with(&format!("/etc/jeroboam {}", node.port())));
    node.assert_called("systemctl restart jeroboam-authorities");
    let verify = ["verify", "-no_check_time", "-verify_ip", "10.0.0.5", "-CAfile", "ca.crt", "engine.pem"];
    let verified = Command::new("openssl")
        .args(verify)
        .current_dir(node.root.path().join("etc/jeroboam"))
        .output()
        .unwrap();
    assert!(verified.status.success(), "{verified:?}");
}

#[test]
fn a_booting_node_reports_its_step_until_its_boot_ends() {
    for (last, code) in [("true", 0), ("false", 1)] {
        let node = Node::with(&[]);
        let root = node.root.path().display();
        let test = format!(
            "sleep() {{ /bin/sleep 0.01; }}\nprepare() {{ :; }}\necho 'echo \"$*\" >>{root}/calls; exit 1' \
             >\"$folder/join\"\nboot() {{ start_heartbeat; await 60 'the API server' awk '/API/ && ++n == 2 \
             {{ f = 1 }} END {{ exit !f }}' {root}/calls; {last}; }}\nonce\n"
        );
        let script = [COMMON, JOINED_NODE].concat().replace("/etc/", &format!("{root}/etc/")) + &test;
        // A heartbeat that went on would keep the pipes open.
        let output = Command::new("/bin/bash").args(["-c", &script]).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        node.assert_called("POLL the API server");
        assert_eq!(
            node.read("etc/jeroboam/reason").starts_with("failed: false"),
            code == 1,
            "a failed heartbeat is no failed boot"
        );
    }
}

#[test]
fn a_wait_that_times_out_reports_the_last_error() {
    for (body, cause) in [("echo output; echo 'no route' >&2; exit 1", ": no route"), ("exit 1", "")] {
        let node = Node::with(&[]);
        node.stub("probe", body);
        assert!(!node.call(&[COMMON], "sleep() { SECONDS=$((SECONDS + 30)); }\nawait 60 etcd probe"));
        assert_eq!(node.read("etc/jeroboam/reason"), format!("etcd did not come up in time{cause}\n"));
    }
    assert!(Node::with(&["probe"]).call(&[COMMON], "await 0 etcd probe"), "the last attempt counts");
}

#[test]
fn containerd_is_restarted_only_for_a_setting_that_it_reads_at_its_start() {
    let cases = [
        ("", false, "etc/containerd/config.toml", "registry.k8s.io/pause:"),
        ("INSECURE_REGISTRY=r:5000", false, "etc/containerd/certs.d/r:5000/hosts.toml", "http://r:5000"),
        ("REGISTRY=mirror.example", true, "etc/containerd/config.toml", "\"mirror.example/pause:3"),
        ("VOLUME=v; keep() { echo \"$1\" >$folder/kept; }", true, "etc/jeroboam/kept", "/data"),
        (
            "echo A=b >$folder/proxy",
            true,
            "etc/systemd/system/containerd.service.d/jeroboam.conf",
            "[Service]\nEnvironmentFile=",
        ),
        (
            "echo ca >$folder/cloud.crt",
            true,
            "etc/systemd/system/containerd.service.d/jeroboam.conf",
            "\nEnvironment=SSL_CERT_FILE=",
        ),
    ];
    for (setting, restarts, file, expected) in cases {
        let node = Node::with(&["ctr"]);
        let directory = node.root.path().join("etc/containerd");
        node.stub("containerd", &format!("echo {}/certs.d", directory.display()));
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("config.toml"), "sandbox_image = \"registry.k8s.io/pause:3\"\n").unwrap();
        let commands = format!("VOLUME= REGISTRY= INSECURE_REGISTRY=\n{setting}\nstart_containerd /data");
        assert!(node.call(&[COMMON, include_str!("kubeadm.sh")], &commands), "{setting}");
        assert_eq!(node.read("calls").contains("systemctl stop containerd"), restarts, "{setting}");
        node.assert_called("systemctl enable -q --no-reload --now containerd");
        assert!(node.read(file).contains(expected), "{setting}: {}", node.read(file));
    }
}

#[test]
fn a_node_with_a_long_name_can_request_a_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let name = "n".repeat(63);
    let script = format!(
        "{}\nfolder=.\nname() {{ echo {name}; }}\nopenssl genpkey -algorithm EC -pkeyopt \
         ec_paramgen_curve:P-256 -out kubelet.key\nsigning_request | openssl req -noout -subject -nameopt \
         RFC2253",
        include_str!("kubeadm.sh")
    );
    let output = Command::new("/bin/bash").args(["-c", &script]).current_dir(&directory).output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        format!("subject=CN=system:node:{name},O=system:nodes\n"),
        "{output:?}"
    );
}

#[test]
fn a_joining_master_rewrites_the_voters_of_an_etcd_that_may_have_stale_learners() {
    let member = |id: u32, rest: &str| {
        format!(
            r#"{{"ID":"{id}","name":"m{id}","peerURLs":["https://m{id}:2380"],"clientURLs":["c"]{rest}}}"#
        )
    };
    let members = format!(
        r#"{{"members":[{},{},{}]}}"#,
        member(1, ""),
        member(2, r#","isLearner":true"#),
        member(3, "")
    );
    for (version, rewritten) in [("3.5.21", &[1, 3][..]), ("3.5.24", &[]), ("3.6.4", &[])] {
        let node = Node::with(&[]);
        node.stub("curl", &format!(r#"case "$*" in */version) echo '{{"etcdserver":"{version}"}}' ;; */list*) echo '{members}' ;; esac"#));
        assert!(node.call(&[COMMON, include_str!("joined-master.sh")], "pki=pki rewrite_etcd_voters peer"));
        let calls = node.read("calls");
        let bodies =
            Vec::from_iter(calls.lines().filter_map(|call| Some(call.split_once("/member/update -d ")?.1)));
        assert_eq!(
            bodies,
            Vec::from_iter(
                rewritten.iter().map(|id| format!(r#"{{"ID": "{id}", "peerURLs":["https://m{id}:2380"]}}"#))
            )
        );
    }
}

#[test]
fn a_failed_preflight_check_is_reported_with_its_cause() {
    let pull =
        format!("failed to pull image r/etcd: {}dial tcp: connection refused", "rpc error: ".repeat(50));
    let summary = "error: error execution phase preflight: preflight checks failed\nTo see the stack trace of \
                   this error execute with --v=5 or higher";
    let cases = [
        (format!("\t[ERROR ImagePull]: {pull}\n{summary}"), ["[ERROR ImagePull]", "connection refused"]),
        (summary.to_owned(), ["kubeadm init failed: error:", "preflight checks failed"]),
    ];
    for (output, expected) in cases {
        let node = Node::with(&[]);
        node.stub("kubeadm", &format!("echo '{output}'; exit 1"));
        assert!(!node.call(&[COMMON, KUBEADM], "run_kubeadm init"));
        let reason = node.read("etc/jeroboam/reason");
        assert!(expected.iter().all(|text| reason.contains(text)), "{reason}");
        assert!(reason.len() < 400 && !reason.contains("--v=5"), "{reason}");
    }
}

#[test]
fn each_kubelet_gets_the_resolver_and_the_cgroup_driver_of_its_own_image() {
    let images = [
        ("", "SystemdCgroup = true", "/run/systemd/resolve/resolv.conf", "systemd"),
        ("exit 3", "SystemdCgroup = false", "/etc/resolv.conf", "cgroupfs"),
    ];
    for (resolved, dump, resolver, driver) in images {
        let node = Node::with(&[]);
        node.stub("systemctl", resolved);
        node.stub("containerd", &format!("echo '{dump}'"));
        assert!(node.call(&[COMMON, KUBEADM], "write_kubelet_patch"));
        let patch = node.read("etc/kubernetes/patches/kubeletconfiguration-jeroboam+merge.json");
        let patch: serde_json::Value = serde_json::from_str(&patch).unwrap();
        assert!(patch["resolvConf"].as_str().unwrap().ends_with(resolver), "{patch}");
        assert_eq!(patch["cgroupDriver"], driver);
    }
}

#[test]
fn containerd_is_asked_for_its_settings_again_only_after_a_change_or_a_failure() {
    let node = Node::with(&[]);
    node.write("etc/containerd/config.toml", "");
    let read = || node.call(&[COMMON, KUBEADM], "[ \"$(containerd_settings)\" = settings ]");
    let dumps = || node.read("calls").matches("config dump").count();
    node.stub("containerd", "echo part; exit 1");
    assert!(!read());
    node.stub("containerd", "echo settings");
    assert!(read() && read());
    assert_eq!(dumps(), 2);
    assert!(node.call(&[COMMON, KUBEADM], "REGISTRY=mirror INSECURE_REGISTRY= set_containerd_registries"));
    assert!(read());
    assert_eq!(dumps(), 3);
}

#[test]
fn mirrors_are_written_only_where_containerd_reads_them() {
    let registry = "[plugins.'io.containerd.cri.v1.images'.registry]\n      config_path = ''";
    let with_mirrors = format!("{registry}\n[plugins.'io.containerd.cri.v1.images'.registry.mirrors.'a']");
    let of_version_1 = "[plugins.\\\"io.containerd.grpc.v1.cri\\\".registry]\n      config_path = \\\"\\\"";
    for (dump, is_read) in [(registry, true), (&with_mirrors, false), (of_version_1, false)] {
        let node = Node::with(&[]);
        node.stub("containerd", &format!("echo \"{dump}\""));
        let commands = "MIRRORS='docker.io=https://m/v2/hub quay.io=http://m:5000'; set_containerd_mirrors";
        assert_eq!(node.call(&[COMMON, KUBEADM, JOINED_NODE], commands), is_read, "{dump}");
        let hosts = |name: &str| node.read(&format!("etc/containerd/certs.d/{name}/hosts.toml"));
        if is_read {
            assert!(hosts("docker.io").starts_with("[host.\"https://m/v2/hub\"]"));
            assert!(hosts("docker.io").ends_with("true\n") && hosts("quay.io").ends_with("false\n"));
        } else {
            assert!(node.read("etc/jeroboam/reason").contains("needs config_path"));
        }
    }
}

#[test]
fn coredns_is_upgraded_without_kube_proxy_but_never_moved_back() {
    let cases = [
        ("r/kube-proxy:v1.35.6", "v1.13.1", Some("all")),
        ("r/kube-proxy:v1.36.3", "v1.13.1", None),
        ("", "v1.13.1", Some("coredns")),
        ("", "v1.14.2", None),
        ("", "v1.14.10", None),
    ];
    for (proxy, dns, phase) in cases {
        let node = Node::with(&[]);
        let images =
            format!("*kube-proxy*) echo {proxy} ;; *coredns*) echo r/coredns:{dns} ;; *) echo one ;;");
        node.stub("kubectl", &format!("case \"$*\" in {images} esac"));
        node.stub("kubeadm", "echo r/coredns/coredns:v1.14.2");
        let parts = [COMMON, KUBEADM, include_str!("kubeadm-master.sh")];
        assert!(node.call(&parts, "VERSION=v1.36.3; upgrade_kubeadm_addons"));
        let calls = node.read("calls");
        let called = calls.split_once("phase addon ").and_then(|(_, rest)| rest.split(' ').next());
        assert_eq!(called, phase, "{proxy} {dns}");
    }
}

#[test]
fn a_worker_fails_unless_it_runs_a_pod_that_its_cluster_admits() {
    // The pod network, the container that runs, the mirror pods in the API, the readiness of Calico's agent,
    // and the result.
    let cases = [
        ("built-in", "jeroboam-check", "", "", true),
        ("built-in", "none", "", "", false),
        ("chart", "jeroboam-check", "pod/jeroboam-check-n", "True", true),
        ("chart", "jeroboam-check", "pod/jeroboam-check-n", "False", false),
        ("chart", "jeroboam-check-host", "pod/jeroboam-check-n", "True", false),
        ("chart", "jeroboam-check-host", "pod/kube-proxy-a", "True", true),
        ("chart", "jeroboam-check-host", "pod/kube-proxy-a", "False", false),
        ("chart", "none", "", "True", false),
    ];
    for (network, running, admitted, agent, passes) in cases {
        let node = Node::with(&[]);
        node.stub("containerd", "echo \"  sandbox = 'r/pause:3'\"");
        node.stub(
            "ctr",
            &format!("case \"$*\" in *tasks*) echo 'id 7 RUNNING' ;; *=={running}) echo id ;; esac"),
        );
        let pods =
            format!("case \"$*\" in *k8s-app*) echo calico-node-a {agent} ;; *) echo {admitted} ;; esac");
        node.stub("kubectl", &pods);
        node.stub(
            "journalctl",
            "echo 'Error syncing pod jeroboam-check err=\"rpc: desc = no bridge\" pod=x'",
        );
        let commands = format!(
            "NODE_CHECKS=true POD_NETWORK={network} PREFIX=minion NUMBER=0 failed_check=$folder/failed\n\
             sleep() {{ SECONDS=$((SECONDS + 600)); }}\ncheck_pods"
        );
        assert_eq!(node.call(&[COMMON, KUBEADM, POD_CHECK], &commands), passes, "{network} {running}");
        assert_eq!(node.read("calls").contains("systemctl stop kubelet"), !passes);
        let reason = node.read("etc/jeroboam/reason");
        assert_eq!(reason.contains("runs no pod") && reason.contains("no bridge"), !passes, "{reason}");
        assert_eq!(reason.contains("not ready in calico-node-a"), agent == "False", "{reason}");
        assert_eq!(fs::read_dir(node.root.path().join("etc/kubernetes/manifests")).unwrap().count(), 0);
    }
}

#[test]
fn a_rehearsal_hides_each_ca_without_a_key_from_kubeadm() {
    let node = Node::with(&[]);
    let authorities = ["ca.crt", "front-proxy-ca.crt", "etcd/ca.crt"];
    for name in authorities {
        node.write(&format!("etc/pki/{name}"), "certificate");
    }
    let parts = [COMMON, include_str!("joined-rehearsal.sh"), "pki=/etc/pki\n"];
    let stubs = r#"install_ca() { :; }; run_kubeadm() { ! grep -rq certificate "$pki"; }"#;
    assert!(node.call(&parts, &format!("{stubs}; run_init_phase preflight")));
}

#[test]
fn an_only_masters_successor_uploads_its_configuration_but_keeps_that_of_the_kubelets() {
    let node = Node::with(&["run_kubeadm", "publish_cluster_info", "upgrade_kubeadm_addons"]);
    let parts =
        [COMMON, include_str!("joined-resume.sh"), "folder=/etc/ KUBECONFIG= PREFIX=master NUMBER=0\n"];
    let stubs =
        "kube() { echo node/master-000000; }; has_own_ca() { :; }; has_own_configuration() { false; }";
    assert!(node.call(&parts, &format!("{stubs}; update_shared_objects")));
    let calls = node.read("calls");
    assert!(calls.contains("upload-config kubeadm"), "{calls}");
    assert!(!calls.contains("upload-config kubelet"), "{calls}");
}

#[test]
fn a_joining_master_waits_for_a_keystone_webhook_that_exists_but_does_not_fail_with_it() {
    const FLAG: &str = "- --authentication-token-webhook-config-file=/webhook.yaml";
    for (flag, daemon_set, waits) in
        [(FLAG, "k8s-keystone-auth", true), (FLAG, "kube-proxy", false), ("", "k8s-keystone-auth", false)]
    {
        let node = Node::with(&[]);
        node.write("etc/kubernetes/manifests/kube-apiserver.yaml", flag);
        node.write("etc/reason", "");
        let parts = [COMMON, include_str!("joined-master.sh"), "folder=/etc/ INHERITED_LABELS=\n"];
        let stubs = format!(
            r#"kube() {{ echo {daemon_set}; }}; await() {{ echo "$2" >"$folder/step"; fail down; }}"#
        );
        assert!(node.call(&parts, &format!("{stubs}; await_token_webhook")));
        assert_eq!(
            (node.read("etc/step").contains("webhook"), node.read("etc/reason")),
            (waits, String::new())
        );
    }
}

#[test]
fn a_joining_master_gets_the_labels_that_the_webhooks_pod_selects_before_it_waits_for_that() {
    let node = Node::with(&[]);
    node.stub("kubectl", "echo k8s-keystone-auth");
    node.write("etc/kubernetes/manifests/kube-apiserver.yaml", "--authentication-token-webhook-config-file");
    let parts = [COMMON, include_str!("joined-master.sh"), "folder=/etc/ PREFIX=master NUMBER=1\n"];
    let stubs = r#"kube() { kubectl "$@"; }; is_listening() { kubectl listening; }"#;
    let labels = "node-role.kubernetes.io/master= a=b";
    assert!(node.call(&parts, &format!("{stubs}; INHERITED_LABELS='{labels}'; await_token_webhook")));
    let calls = node.read("calls");
    let expected = format!("label --overwrite -- node master-000001 {labels}\nkubectl listening\n");
    assert!(calls.ends_with(&expected), "{calls}");
}

#[test]
fn a_resumed_master_finalizes_its_kubelet_once_and_in_its_restart_if_it_can() {
    let resume = include_str!("joined-resume.sh").replace("/var/lib/", "/etc/");
    let stubs = "run_kubeadm() { kubeadm finalize; echo kubelet-client-current.pem >$folder/../kubernetes/kubelet.conf; }
        restart_kubelet; echo key >$folder/../kubelet/pki/kubelet-client-current.pem; finalize_kubelet";
    let [stop, start, finalize] = ["systemctl stop kubelet", "systemctl start kubelet", "kubeadm finalize"];
    let cases = [
        ("key", "", vec![stop, finalize, start]),
        ("", "", vec![stop, start, finalize]),
        ("key", "rotateCertificates: false", vec![stop, start]),
    ];
    for (certificate, configuration, expected) in cases {
        let node = Node::with(&["kubeadm"]);
        node.write("etc/kubelet/pki/kubelet-client-current.pem", certificate);
        node.write("etc/kubelet/config.yaml", configuration);
        node.write("etc/kubelet/kubeadm-flags.env", "");
        node.write("etc/kubernetes/kubelet.conf", "");
        assert!(node.call(&[COMMON, &resume], stubs));
        assert_eq!(Vec::from_iter(node.read("calls").lines()), expected);
    }
}

#[test]
fn an_api_server_that_is_not_live_is_reported_with_its_failing_checks() {
    let node = Node::with(&[]);
    let parts = [
        COMMON,
        include_str!("joined-master.sh"),
        include_str!("joined-resume.sh"),
        "pki= ADDRESS= API_PORT=\n",
    ];
    node.stub("curl", "printf '[+]ping ok\\n[-]etcd failed\\n'");
    assert!(!node.call(&parts, "await 0 it api_is_live"));
    assert_eq!(node.read("etc/jeroboam/reason"), "it did not come up in time: [-]etcd failed\n");
    node.stub("curl", "printf ok");
    assert!(node.call(&parts, "await 0 it api_is_live"));
}

#[test]
fn roles_are_written_after_five_polls_that_miss_them_and_only_after_a_refusal_or_an_exit() {
    let roles = include_str!("joined-roles.sh").replace("/var/log/", "/etc/");
    let lacking = "[-]poststarthook/rbac/bootstrap-roles";
    let refusal = "unable to reconcile clusterrole.rbac.authorization.k8s.io/view: failed calling webhook";
    let cases = [
        (refusal, 0, lacking, 4, 0),
        (refusal, 0, lacking, 9, 1),
        (refusal, 0, "[-]etcd", 5, 0),
        ("", 0, lacking, 5, 0),
        ("", 1, lacking, 5, 1),
    ];
    for case @ (log, restarts, checks, polls, writes) in cases {
        let node = Node::with(&["sleep", "write"]);
        node.write(&format!("etc/pods/kube-system_kube-apiserver-m_1/kube-apiserver/{restarts}.log"), log);
        let stubs = format!(
            "ask_api() {{ if [ $(grep -c sleep $folder/../../calls) -le {polls} ]; then echo '{checks}'; else echo ok; fi; }}
            write_roles() {{ write; }}; watch_roles"
        );
        assert!(node.call(&[COMMON, &roles], &stubs));
        assert_eq!(node.read("calls").matches("write").count(), writes, "{case:?}");
    }
}

#[test]
fn only_a_founder_with_the_published_ca_leaves_the_shared_objects_to_the_service() {
    for (founders, has_own_ca, expected) in [("a=b", true, "later"), ("a=b", false, "now"), ("", true, "now")]
    {
        let node = Node::with(&["now", "later"]);
        let stubs = format!(
            "has_own_ca() {{ {has_own_ca}; }}; try_shared_objects() {{ now; }}; daemon() {{ later; }}
            FOUNDERS={founders} write_shared_objects"
        );
        assert!(node.call(&[COMMON, include_str!("joined-resume.sh")], &stubs));
        assert_eq!(node.read("calls").trim(), expected);
    }
}

#[test]
fn the_join_client_adds_the_systems_cas_if_those_of_the_cloud_do_not_verify_the_members() {
    for (verifying, expected) in [("cloud.crt", &["cloud.crt"][..]), ("join.crt", &["cloud.crt", "join.crt"])]
    {
        let node = Node::with(&["kubeadm", "containerd", "sync"]);
        for file in ["cloud.crt", "join.claim", "join.token", "join.url"] {
            node.write(&format!("etc/jeroboam/{file}"), "x");
        }
        node.write("etc/jeroboam/join.proxy", "");
        node.write("etc/jeroboam/join.response", "exit 0");
        node.stub(
            "curl",
            &format!("cat >/dev/null; case \"$*\" in */{verifying}*) echo 200 ;; *) exit 60 ;; esac"),
        );
        assert!(node.call(&[JOIN_CLIENT], "exit 1"));
        let calls = node.read("calls");
        let words =
            calls.lines().filter(|call| call.starts_with("curl")).flat_map(|call| call.split([' ', '/']));
        let mut used = Vec::from_iter(words.filter(|word| word.ends_with(".crt")));
        used.dedup();
        assert_eq!(used, expected);
    }
}
