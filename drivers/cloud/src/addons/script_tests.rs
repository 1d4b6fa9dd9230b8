//! Runs `boot/addons.sh` on real manifests, with stand-ins for kubectl and Helm.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    process::{Command, Output},
};

use super::{
    Catalog,
    tests::{cluster, settings, test_catalog},
};

const SCRIPT: &str = concat!(include_str!("../../../boot/src/addons.sh"), include_str!("stand_ins.sh"));

/// Records an installation as a deployed revision with one Deployment, unless the file `helm-error` exists.
const HELM: &str = r#"#!/bin/bash
cd "$CLUSTER_FILES"
[ "$1" != version ] || { cat helm-version 2>/dev/null || echo v3.19.0; exit; }
[ "$1" != template ] || { echo "helm $*" >>calls; exit; }
echo "$*" >arguments
[ "$1" = upgrade ] || { printf 'kind: Service\n---\nkind: Deployment\n'; exit; }
[ ! -e helm-error ] || { cat helm-error >&2; exit 1; }
echo "helm ${*:1:10} ${HTTPS_PROXY:-}" >>calls
cp "${13}" values
echo "10 release.v10 uid-$RANDOM deployed ${15#*=}" >revisions
echo "9 release.v9 uid superseded old" >>revisions
"#;

const HELLO: [(&str, &str); 2] = [("hello_enabled", "true"), ("hello_greeting", "hi")];
const INSTALL: &str =
    "helm upgrade --install hello hello --version 1.0.0 --repo http://charts.example -n hello";

/// The files of `stand_ins.sh`.
struct Cluster(PathBuf);

impl Cluster {
    fn new(test: &str, network: &str, labels: &[(&str, &str)]) -> Self {
        let files = Self(std::env::temp_dir().join(format!("jeroboam-addons-{test}-{}", std::process::id())));
        fs::create_dir_all(files.0.join("downloaded")).unwrap();
        files.write("downloaded/helm", HELM);
        fs::set_permissions(files.0.join("downloaded/helm"), fs::Permissions::from_mode(0o755)).unwrap();
        // A Helm on the host must not be found.
        fs::create_dir_all(files.0.join("bin")).unwrap();
        let programs = "bash cat cp curl cut date env flock grep gzip mkdir mv rm sed sha256sum sort tar timeout tr uname wc";
        files.shell(&format!("for program in {programs}; do ln -s \"$(command -v $program)\" bin/; done"));
        files.plan(network, labels);
        files
    }

    fn plan(&self, network: &str, labels: &[(&str, &str)]) {
        let plan = Catalog::with_overrides(&test_catalog()).unwrap().plan(
            &cluster(network, labels),
            &settings(),
            "10.100.0.0/16",
            &[],
        );
        self.write("addons", &plan.unwrap().manifest);
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.join(name), format!("{text}\n")).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap_or_default().trim_end().to_owned()
    }

    fn shell(&self, script: &str) -> String {
        succeeded(Command::new("bash").args(["-ec", script]).current_dir(&self.0).output().unwrap())
    }

    /// Runs one pass on a master, and returns its changes other than reports.
    fn pass_on(&self, master: &str, uptime: u32) -> Vec<String> {
        fs::write(self.0.join("calls"), "").unwrap();
        let script = SCRIPT.replace("/etc/openstack/", &format!("{}/", self.0.display()));
        let mut bash = Command::new(self.0.join("bin/bash"));
        bash.args(["-c", &script]).env_clear().env("PATH", self.0.join("bin")).env("CLUSTER_FILES", &self.0);
        succeeded(bash.env("MASTER", master).env("UPTIME", uptime.to_string()).output().unwrap());
        self.read("calls")
            .lines()
            .filter(|call| *call != "report")
            .map(|call| call.trim_end().to_owned())
            .collect()
    }

    fn pass(&self) -> Vec<String> {
        self.pass_on("master-0", 0)
    }

    /// Runs one pass that changes nothing but the ConfigMap, and returns that.
    fn state(&self) -> String {
        assert_eq!(self.pass(), [] as [&str; 0]);
        self.read("states")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

fn succeeded(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_release_is_installed_once_and_again_when_its_spec_changes_or_a_workload_is_deleted() {
    let cluster = Cluster::new("install", "flannel", &HELLO);
    assert_eq!(cluster.pass(), [INSTALL]);
    assert_eq!(cluster.read("states"), "hello=installing");
    assert!(cluster.read("values").ends_with(r#""greeting":"hi"}"#));
    cluster.write("workloads", "Deployment/hello:2:1:1:1:hello/hello\nDeployment/other:1::1:1:hello/hello-2");
    assert_eq!(cluster.state(), "hello=waiting: Deployment/hello has 1 of 2 pods available");
    cluster.write("workloads", "Deployment/hello:2:2:1:1:hello/hello\nDeployment/other:1::1:1:hello/hello-2");
    assert_eq!(cluster.state(), "hello=ok");
    assert_eq!(
        (cluster.state().as_str(), cluster.read("calls").as_str()),
        ("hello=ok", ""),
        "an idle pass writes no report"
    );
    cluster.plan("flannel", &HELLO[..1]);
    cluster.write("proxy", "HTTPS_PROXY=http://proxy.example");
    assert_eq!(cluster.pass(), [format!("{INSTALL} http://proxy.example")]);
    assert_eq!(cluster.state(), "hello=ok");
    cluster.write("workloads", "");
    assert_eq!(cluster.pass().len(), 1);
}

#[test]
fn an_operator_alone_is_not_a_working_add_on() {
    let cluster = Cluster::new("operator", "calico", &[]);
    cluster.pass();
    cluster.write("workloads", "Deployment/operator:1:1:1:1:tigera-operator/calico");
    assert_eq!(cluster.state(), "calico=waiting: calico-system has no workloads yet");
    for unavailable in ["DaemonSet/node:0::1:1:/", "DaemonSet/node:3:2:1:1:/", "DaemonSet/node:3:3:2:1:/"] {
        cluster.write("operator-workloads", unavailable);
        assert!(cluster.state().starts_with("calico=waiting: DaemonSet/node has "), "{unavailable}");
    }
    cluster.write("operator-workloads", "DaemonSet/node:3:3:2:2:/");
    assert_eq!(cluster.state(), "calico=ok");
}

#[test]
fn a_failure_is_reported_as_text_and_retried() {
    let cluster = Cluster::new("failure", "flannel", &[HELLO[0], ("metrics_server_enabled", "true")]);
    cluster.write("helm-error", "WARNING: noise\nError: chart \"hello\" \\ not found\nmore");
    assert_eq!(
        cluster.state(),
        "hello=failed: Error: chart hello not found\nmetrics-server=failed: Error: chart hello not found"
    );
    cluster.shell("rm helm-error");
    assert_eq!(cluster.pass().first().unwrap(), INSTALL);
}

#[test]
fn another_master_takes_over_only_from_a_dead_one_and_recovers_its_pending_release() {
    let cluster = Cluster::new("takeover", "flannel", &HELLO);
    cluster.pass();
    cluster.write("revisions", "9 release.v9 a deployed old\n10 release.v10 b pending-upgrade new");
    for uptime in [0, 200, 400] {
        assert!(cluster.pass_on("master-1", uptime).is_empty() && cluster.pass().is_empty());
        assert!(cluster.read("lease").ends_with(" master-0"));
    }
    for (uptime, holder) in [(500, " master-0"), (679, " master-0"), (680, " master-1"), (859, " master-1")] {
        assert!(
            cluster.pass_on("master-1", uptime).is_empty() && cluster.read("lease").ends_with(holder),
            "{uptime}"
        );
    }
    assert_eq!(cluster.pass_on("master-1", 860), ["delete release.v10", INSTALL]);
    assert!(cluster.pass().is_empty() && cluster.read("lease").ends_with(" master-1"));
}

#[test]
fn a_new_trust_reaches_the_secret_and_restarts_its_consumers_once() {
    let cluster = Cluster::new("trust", "flannel", &[("cloud_provider_enabled", "true")]);
    assert_eq!(cluster.state(), "cloud-controller=failed: this master has no Keystone trust");
    cluster.write("cloud.conf", "[Global]\ntrust-id=first\nca-file=/host/ca.crt\nregion=here");
    assert_eq!(cluster.pass().len(), 1);
    assert_eq!(
        cluster.read("secret"),
        "[Global]\ntrust-id=first\nca-file=/etc/config/ca.crt\nregion=here\n[LoadBalancer]\ncreate-monitor=true"
    );
    cluster.write(
        "workloads",
        "DaemonSet/controller:1:1:1:1:kube-system/cloud-controller\nDeployment/x:1:1:1:1:kube-system/other",
    );
    assert_eq!(cluster.state(), "cloud-controller=ok");
    cluster.write("cloud.conf", "[Global]\ntrust-id=second");
    cluster.write("refuse-patch", "");
    assert!(cluster.state().starts_with("cloud-controller=failed"));
    cluster.shell("rm refuse-patch");
    assert_eq!(cluster.pass(), ["restart DaemonSet/controller"]);
    assert!(cluster.read("secret").contains("trust-id=second"));
    assert_eq!(cluster.state(), "cloud-controller=ok");
}

#[test]
fn crds_come_before_their_release_and_helm_4_takes_over_conflicting_fields() {
    let cluster = Cluster::new("crds", "flannel", &HELLO);
    cluster.shell("printf '\\ncrds hello definitions\\n' >>addons");
    cluster.write("helm-version", "v4.2.0+g1");
    assert_eq!(
        cluster.pass(),
        ["helm template definitions --version 1.0.0 --repo http://charts.example", INSTALL]
    );
    assert!(cluster.read("arguments").ends_with("--server-side=true --force-conflicts"));
}

#[test]
fn a_downloaded_helm_runs_only_with_the_right_checksum() {
    let cluster = Cluster::new("download", "flannel", &HELLO);
    let sum = cluster.shell(
        "mkdir linux; mv downloaded/helm linux; tar -czf helm.tgz linux; sha256sum <helm.tgz | cut -c -64",
    );
    let source = |sum: &str| {
        cluster.shell(&format!(
            "sed -i '/^helm /d' addons; echo \"helm $(uname -m) file://$PWD/helm.tgz {sum}\" >>addons"
        ))
    };
    cluster.shell("sed -i '/^helm /d' addons");
    assert!(
        cluster.state().starts_with("hello=failed: the image lacks helm, and the add-on catalog names none")
    );
    source(&"0".repeat(64));
    assert!(cluster.state().ends_with("does not have the SHA-256 of the add-on catalog"));
    source(sum.trim());
    assert_eq!(cluster.pass(), [INSTALL]);
}

#[test]
fn add_ons_are_reported_as_missing_even_if_no_master_gets_the_lease() {
    let cluster = Cluster::new("unleased", "flannel", &HELLO);
    cluster.write("lease", "7 another-master");
    assert_eq!((cluster.pass_on("m0", 0), cluster.read("states")), (vec![], "hello=installing".to_owned()));
}

#[test]
fn passes_are_quick_while_an_add_on_starts_but_not_after_a_failure() {
    let cluster = Cluster::new("quick", "flannel", &HELLO);
    let quick = || {
        cluster.pass_on("m0", 0);
        cluster.0.join("state-m0/starting").exists()
    };
    cluster.write("helm-error", "Error: no such chart");
    assert!(!quick());
    fs::remove_file(cluster.0.join("helm-error")).unwrap();
    assert!(quick());
    cluster.write("workloads", "Deployment/hello:1:0:1:1:hello/hello");
    assert!(quick());
    cluster.write("workloads", "Deployment/hello:1:1:1:1:hello/hello");
    assert!(!quick());
}
