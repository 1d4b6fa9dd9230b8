//! Magnum with both Cluster API drivers, on the [management cluster](super::cluster_api). It is in no
//! catalog.

use anyhow::Result;

use super::{cluster_api, hand_built, run_directory};
use crate::{
    command::{Variables, search_path, which},
    files::{self, cache},
    python,
    services::openstack::{self, OpenStack, Process},
};

const DRIVERS: &[&str] = &["magnum-capi-helm==1.4.0", "magnum-cluster-api==0.38.2"];
/// The drivers' requirements that Magnum's environment lacks.
#[rustfmt::skip]
pub(super) const REQUIRED: &[&str] = &[
    // magnum-cluster-api imports `pkg_resources`, which later releases lack.
    "setuptools==80.10.2",
    "aiohappyeyeballs==2.7.1", "aiohttp==3.14.5", "aiohttp-retry==2.9.1", "aiosignal==1.4.0", "annotated-types==0.9.0",
    "diskcache==5.6.4", "durationpy==0.12", "frozenlist==1.8.0", "kubernetes==37.0.3", "multidict==7.3.0", "oauthlib==4.0.1",
    "propcache==0.5.4", "pydantic==2.14.4", "pydantic_core==2.50.5", "pykube-ng==23.6.0", "requests-oauthlib==2.0.0", "semver==3.2.2",
    "sherlock==0.4.1", "shortuuid==1.0.13", "typing-inspection==0.4.5", "yarl==1.25.1",
];

#[rustfmt::skip]
pub(super) const PROCESSES: &[Process] = &[
    ("magnum", "magnum", "PYTHONPATH=${variable:TEST_CLOUD_MAGNUM_DRIVERS}
        ${bin}/python ${helpers}/wsgi.py magnum.wsgi.api:application ${port:magnum} --config-file ${etc}/magnum/magnum.conf"),
    // Python's requests would prefer these variables to the kubeconfig's CA. Eventlet's thread pool, which
    // magnum-cluster-api uses, hangs under the native threads of Magnum 23.
    ("magnum-conductor", "magnum-conductor", "-u REQUESTS_CA_BUNDLE -u CURL_CA_BUNDLE EVENTLET_THREADPOOL_SIZE=0
        PYTHONPATH=${variable:TEST_CLOUD_MAGNUM_DRIVERS} PATH=${variable:TEST_CLOUD_MAGNUM_PATH}
        ${bin}/magnum-conductor --config-file ${etc}/magnum/magnum.conf"),
];

fn python_packages() -> String {
    cache("machines/programs/magnum")
}

pub(super) fn state() -> String {
    format!("{}/magnum", run_directory())
}

/// For [`PROCESSES`] and `templates/test-cloud/magnum`.
pub(super) fn variables() -> Variables {
    vec![
        ("TEST_CLOUD_MAGNUM_DRIVERS", python_packages()),
        ("TEST_CLOUD_MAGNUM_PATH", format!("{}:{}", state(), search_path())),
        ("TEST_CLOUD_MAGNUM_CHART", format!("{}/openstack-cluster", state())),
        ("KUBECONFIG", cluster_api::kubeconfig()),
    ]
}

pub(super) fn install() -> Result<()> {
    if !files::exists(&format!("{}/charts", hand_built::directory())) {
        skip!("TEST_CLOUD_PROGRAMS named no directory with the add-ons' charts when the cloud started");
    }
    python::beside(&openstack::install_magnum()?, &python_packages(), &[DRIVERS, REQUIRED].concat())?;
    use_vxlan(&python_packages())
}

/// magnum-cluster-api's Calico uses BIRD and IP in IP, which the host's kernel may lack.
pub(super) fn use_vxlan(packages: &str) -> Result<()> {
    files::list(&format!("{packages}/magnum_cluster_api/manifests/calico"))
        .iter()
        .try_for_each(|path| files::write(path, with_vxlan(&files::read(path)?)))
}

fn with_vxlan(manifest: &str) -> String {
    let mut previous = "";
    let mut changed = String::new();
    for line in manifest.lines().filter(|line| !line.trim().starts_with("- -bird-")) {
        changed += &match previous.trim() {
            "- name: CALICO_IPV4POOL_IPIP" => line.replace("Always", "Never"),
            "- name: CALICO_IPV4POOL_VXLAN" => line.replace("Never", "Always"),
            // A pod that starts before Felix has measured the MTU would get 1500, and lose large responses.
            _ => line
                .replace(r#"calico_backend: "bird""#, r#"calico_backend: "vxlan""#)
                .replace(r#"veth_mtu: "0""#, r#"veth_mtu: "1392""#),
        };
        changed.push('\n');
        previous = line;
    }
    changed
}

pub(super) fn start(cloud: &OpenStack) -> Result<()> {
    let state = state();
    let served = format!("{}/files/cluster-api", run_directory());
    files::link(&cluster_api::provided("openstack-cluster")?, &format!("{state}/openstack-cluster"))?;
    for chart in files::list(&format!("{}/charts", hand_built::directory())) {
        files::copy(&chart, &format!("{served}/"))?;
    }
    cmd!("helm repo index {served}").quietly()?;
    let script = cmd!("base64 -w0")
        .input(files::read("drivers/boot/src/kubeadm-network.sh")? + "sync_pod_routes\n")
        .read()?;
    let pod_network = files::template("cluster-api/pod-network.yaml", &[("script", &script)])?;
    files::write(&format!("{state}/pod-network.yaml"), &pod_network)?;
    // magnum-capi-helm has no setting for further values. A release is named after its cluster, with a suffix.
    let helm = which("helm").unwrap_or_default();
    let wrapper = format!(
        r#"#!/bin/sh
values='{state}'/"${{2%-*}}-values.json"
[ "$1" = upgrade ] && [ -e "$values" ] && set -- "$@" --values "$values"
exec '{helm}' "$@"
"#
    );
    files::write_program(&format!("{state}/helm"), &wrapper)?;
    // For `jeroboam adopt`.
    let options = cloud
        .command("echo --magnum-python ${bin}/python --magnum-config ${etc}/magnum/magnum.conf")?
        .read()?;
    files::write(&format!("{state}/host-options"), options)?;
    cloud.up(&["magnum", "magnum-conductor"])?.cancel();
    say!("Magnum is at http://127.0.0.1:{}/v1", cloud.port("magnum").unwrap_or_default());
    Ok(())
}
