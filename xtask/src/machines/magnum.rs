//! Magnum with both Cluster API drivers, on the [management cluster](super::cluster_api). It is in no
//! catalog.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{OUTSIDE, cluster_api, run_directory};
use crate::{
    command::{Variables, search_path, which},
    files::{self, cache},
    python,
    services::openstack::{self, OpenStack, Process},
};

/// The drivers, and those of their requirements that Magnum's environment lacks.
#[rustfmt::skip]
const PYTHON: &[&str] = &[
    "magnum-capi-helm==1.4.0", "magnum-cluster-api==0.38.2",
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

fn state() -> String {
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
    python::beside(&openstack::install_magnum()?, &python_packages(), PYTHON)
}

pub(super) fn start(cloud: &OpenStack) -> Result<()> {
    let state = state();
    let served = format!("{}/files/cluster-api", run_directory());
    for name in ["openstack-cluster", "openstack-cloud-controller-manager"] {
        files::link(&cluster_api::provided(name)?, &format!("{state}/{name}"))?;
    }
    let chart = cluster_api::provided("openstack-cloud-controller-manager.tgz")?;
    files::copy(&chart, &format!("{served}/"))?;
    let description = cmd!("helm show chart {chart}").read()?;
    let version = description
        .lines()
        .find_map(|line| line.strip_prefix("version: "))
        .context("the cloud controller's chart has no version")?;
    cmd!("helm repo index {served}").quietly()?;
    let script = cmd!("base64 -w0")
        .input(files::read("drivers/boot/src/kubeadm-network.sh")? + "sync_pod_routes\n")
        .read()?;
    let pod_network = files::template("cluster-api/pod-network.yaml", &[("script", &script)])?;
    files::write(&format!("{state}/pod-network.yaml"), &pod_network)?;
    files::write(&format!("{state}/values.json"), chart_values(&pod_network, version).to_string())?;
    // The driver has no setting for further values.
    let helm = which("helm").unwrap_or_default();
    let wrapper = format!(
        "#!/bin/sh\n[ \"$1\" = upgrade ] && set -- \"$@\" --values '{state}/values.json'\nexec '{helm}' \
         \"$@\"\n"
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

/// Of the chart's add-ons, only the cloud controller has an image here. Our pod network takes Calico's place.
fn chart_values(pod_network: &str, controller_version: &str) -> Value {
    let off = json!({"enabled": false});
    let repository = format!("http://{OUTSIDE}:8080/cluster-api");
    let mut addons = json!({
        "openstack": {
            "csiCinder": off,
            "ccm": {"chart": {"repo": repository, "version": controller_version}},
        },
        "custom": {
            "pod-network": {
                "kind": "Manifests",
                "spec": {"namespace": "kube-system", "manifests": {"all.yaml": pod_network}},
            },
        },
    });
    let missing = "cni etcdDefrag kubernetesDashboard mellanoxNetworkOperator metricsServer \
                   nodeFeatureDiscovery nodeProblemDetector nvidiaGPUOperator";
    missing.split(' ').for_each(|name| addons[name] = off.clone());
    let mirror = json!([{"url": format!("http://{OUTSIDE}:5000"), "overridePath": false}]);
    json!({"addons": addons, "registryMirrors": {"registry.k8s.io": mirror}})
}
