//! Checks that a new master will have a program that restores a snapshot, before any master is deleted.
//!
//! The master takes it from etcd's image (`drivers/boot/src/joined-restore.sh`): `etcdutl`, or in 3.5 also
//! `etcdctl`. The image 3.6.4-0 of kubeadm 1.34.0 and 1.34.1 has neither, so those masters pull [`TAG`],
//! which a mirror may lack. A pod on a present master shows whether it runs.

use std::time::Duration;

use drivers_core::{DesiredCluster, Error};
use drivers_engines::kubernetes::client::Payload;
use http::Method;
use model::{cluster::skew::KubeVersion, snapshot::Snapshot};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::{
    base::settings::Settings,
    definitions::resolve::DEFAULT_REGISTRY,
    kubernetes::{
        api::Api,
        objects::{ContainerState, Node, Pod, StateDetails},
    },
    records::{rows, state::State},
};

/// The first image of etcd 3.6 that has `etcdutl`.
pub(crate) const TAG: &str = "3.6.5-0";
const AFFECTED: [&str; 2] = ["v1.34.0", "v1.34.1"];
const PODS: &str = "/api/v1/namespaces/kube-system/pods";
const POD: &str = "jeroboam-restore-check";
/// The time for pulling and starting the image.
const PROBE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_secs(1);
/// The reasons for which a container waits that do not end by themselves. A first failed pull is one of them:
/// the user can try again.
const FAILURES: [&str; 5] =
    ["ErrImagePull", "ImagePullBackOff", "InvalidImageName", "CreateContainerError", "RunContainerError"];

/// The result of the pod.
enum Probed {
    Runs,
    /// With the cause.
    Fails(String),
}

/// Fails if the restore would replace working masters by one that cannot start. Without a working master, a
/// restore is always tried.
pub(crate) async fn check(
    settings: &Settings,
    desired: &DesiredCluster,
    snapshot: &Snapshot,
) -> Result<(), Error> {
    // No snapshot is restored into an earlier minor version.
    let version = snapshot.contents.as_ref().and_then(|contents| KubeVersion::parse(&contents.kube_version));
    if version.is_none_or(|version| version.is_at_least(1, 35)) {
        return Ok(());
    }
    let state = rows::read(desired).await?;
    let api = Api::new(settings, desired, &state).await?;
    let Some(master) = affected_master(&api, &state).await else { return Ok(()) };
    let mirror = &state.require_config()?.options.registry;
    let registry = if mirror.is_empty() { DEFAULT_REGISTRY } else { mirror };
    let image = format!("{registry}/etcd:{TAG}");
    let probed = timeout(PROBE, probe(&api, &master, &image)).await;
    if let Err(error) = delete_pod(&api).await {
        tracing::warn!(cluster = %desired.id, %error, "failed to delete the pod {POD}");
    }
    let cause = match probed {
        Err(_) => format!("it has not started within {} s", PROBE.as_secs()),
        Ok(Ok(Probed::Runs)) => return Ok(()),
        Ok(Ok(Probed::Fails(cause))) => cause,
        // A webhook that refuses all pods may be the reason for the restore, and this registry is known to
        // have the image.
        Ok(Err(error)) if mirror.is_empty() => {
            tracing::warn!(cluster = %desired.id, %error, "restoring without a check of {image}");
            return Ok(());
        }
        Ok(Err(error)) => error.to_string(),
    };
    Err(Error::Refused(format!(
        "a restore needs etcdutl from the image {image}, which {master} could not run: {cause:.300}; no \
         master was changed; make the image available, or upgrade to Kubernetes v1.34.2 or later"
    )))
}

/// Returns a ready master whose image has an affected kubeadm, which has the version of its kubelet.
async fn affected_master(api: &Api<'_>, state: &State) -> Option<String> {
    for master in state.masters() {
        let path = format!("/api/v1/nodes/{}", master.name());
        // An API that does not respond has no working master to lose.
        let found = api.read::<Node>(&path).await.ok()?;
        let Some(node) = found else { continue };
        let version = KubeVersion::parse(&node.status.node_info.kubelet_version);
        if node.is_ready() && AFFECTED.map(KubeVersion::parse).contains(&version) {
            return Some(master.name());
        }
    }
    None
}

async fn delete_pod(api: &Api<'_>) -> Result<(), Error> {
    let path = format!("{PODS}/{POD}?gracePeriodSeconds=0");
    match api.send(Method::DELETE, &path, &Payload::Nothing).await {
        Err(Error::Gone(_)) => Ok(()),
        deleted => deleted,
    }
}

/// Runs the program in a pod on `master`, and waits until the result is known.
async fn probe(api: &Api<'_>, master: &str, image: &str) -> Result<Probed, Error> {
    let spec = json!({
        "nodeName": master,
        "hostNetwork": true,
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "etcdutl", "image": image, "command": ["/usr/local/bin/etcdutl", "version"]}],
    });
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": POD}, "spec": spec});
    // An earlier owner may have left one.
    delete_pod(api).await?;
    api.send(Method::POST, PODS, &Payload::Object(pod)).await?;
    loop {
        sleep(PAUSE).await;
        let pod: Pod = api.read(&format!("{PODS}/{POD}")).await?.unwrap_or_default();
        if let Some(container) = pod.status.container_statuses.first()
            && let Some(probed) = judge(&container.state)
        {
            return Ok(probed);
        }
    }
}

/// Returns `None` while the container may still start.
fn judge(state: &ContainerState) -> Option<Probed> {
    if state.running.is_some() {
        return Some(Probed::Runs);
    }
    if let Some(terminated) = &state.terminated {
        return Some(if terminated.exit_code == Some(0) { Probed::Runs } else { failure(terminated) });
    }
    let waiting = state.waiting.as_ref()?;
    let reason = waiting.reason.as_deref()?;
    FAILURES.contains(&reason).then(|| failure(waiting))
}

fn failure(details: &StateDetails) -> Probed {
    let cause = details.message.as_deref().or(details.reason.as_deref());
    Probed::Fails(cause.unwrap_or("it has failed").to_owned())
}
