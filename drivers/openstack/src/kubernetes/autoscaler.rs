//! The autoscaler of an adopted cluster, for as long as no master of ours installs the add-on.
//!
//! The old driver's autoscaler ran in the management cluster, and the old masters run none of our services. So
//! the owner applies this *stand-in* itself. All three use the same Lease, so at most one of them acts. The
//! stand-in goes only when the add-on works.

use std::{sync::LazyLock, time::Duration};

use adoption::description::{AUTOSCALER, autoscaler_paths};
use certificates::Client;
use drivers_cloud::addons::autoscaler::Program;
use drivers_core::{Error, limit};
use drivers_engines::kubernetes::client::{Payload, with_timeout};
use http::Method;
use model::ledger::digest;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    api::Api,
    control, members,
    objects::{ConfigMap, Metadata},
};
use crate::{base::settings::Settings, records::state::State};

/// The masters report on their add-ons here.
const ADDON_STATES: &str = "/api/v1/namespaces/kube-system/configmaps/jeroboam-addons";
const DIGEST: &str = "jeroboam.digest";
const DAY_MS: u64 = 86_400_000;
/// A certificate is replaced after this time, and lasts for four of them.
const RENEWAL_MS: u64 = 90 * DAY_MS;
const CONFIG_DIRECTORY: &str = "/etc/config";
const RBAC: &str = "rbac.authorization.k8s.io";

/// The autoscaler trusts only the CAs in one file. A node would add those of its image, for which this host's
/// stand.
static PUBLIC_AUTHORITIES: LazyLock<String> = LazyLock::new(|| {
    let bundles = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
    bundles.iter().find_map(|path| std::fs::read_to_string(path).ok()).unwrap_or_default()
});

#[derive(Default, Deserialize)]
#[serde(default)]
struct Deployment {
    metadata: Metadata,
    status: DeploymentStatus,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DeploymentStatus {
    available_replicas: u32,
}

/// The state of the stand-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StandIn {
    /// It runs, or the cluster needs none.
    Settled,
    /// It has no available pod.
    Unavailable,
    /// The members do not serve autoscalers.
    Unserved,
}

/// Creates, updates or deletes the stand-in.
pub(crate) async fn reconcile(settings: &Settings, api: &Api<'_>, state: &State) -> Result<StandIn, Error> {
    let [deployment_path, ..] = autoscaler_paths();
    let present = api.read::<Deployment>(&deployment_path).await?;
    let is_enabled = labels::AUTO_SCALING_ENABLED.is_on(&api.desired.spec.labels);
    let addon = if is_enabled { addon_state(api, state).await? } else { None };
    let is_needed = match addon.as_deref() {
        None => is_enabled,
        Some("ok") => false,
        Some(_) => present.is_some(),
    };
    if !is_needed {
        if present.is_some() {
            remove(api).await?;
        }
        return Ok(StandIn::Settled);
    }
    let Some(address) = &settings.autoscaler_address else { return Ok(StandIn::Unserved) };
    let catalog = settings.cloud.addons.with_external_grpc(Some(address.clone()));
    let plan = catalog.plan_adopted(api.desired, &settings.cloud, &state.require_config()?.options.pods)?;
    let program = Program::of(&plan, &api.version().await?)?;

    let wall_ms = api.desired.ledger.store()?.wall_ms();
    let signer = api.desired.authorities.signer_certificate();
    let inputs = json!([program, address, signer, members::authorities(settings), wall_ms / RENEWAL_MS]);
    let wanted = digest(&inputs.to_string());
    let is_available = present.as_ref().is_some_and(|present| present.status.available_replicas > 0);
    let is_current = present.is_some_and(|present| present.metadata.annotation(DIGEST) == Some(&wanted));
    if !is_current || !is_available {
        // In the order of the paths. The Deployment is applied last, because it has the digest.
        let objects = [
            deployment(&program, &wanted),
            secret(settings, api, address, wall_ms).await?,
            binding(),
            role(),
            json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": AUTOSCALER}}),
        ];
        for (path, object) in autoscaler_paths().into_iter().zip(objects).rev() {
            // After a return, a stand-in would hold the Lease that the old autoscaler needs.
            control::require_control(settings, api.desired, state).await?;
            let path = format!("{path}?fieldManager=jeroboam&force=true");
            api.send(Method::PATCH, &path, &Payload::Apply(object)).await?;
        }
    }
    Ok(if is_available { StandIn::Settled } else { StandIn::Unavailable })
}

/// Returns the masters' report on the add-on, once one of them has taken that up.
async fn addon_state(api: &Api<'_>, state: &State) -> Result<Option<String>, Error> {
    if state.booted_masters().all(|master| master.machine.is_inherited) {
        return Ok(None);
    }
    let states = api.read::<ConfigMap>(ADDON_STATES).await?;
    Ok(states.and_then(|mut states| states.data.remove("autoscaler")))
}

/// The Deployment goes last, because it shows that something is left.
async fn remove(api: &Api<'_>) -> Result<(), Error> {
    for path in autoscaler_paths().iter().rev() {
        let delete = async {
            match api.client.bytes(Method::DELETE, path, &Payload::Nothing).await {
                Err(error) if !error.is(404) => Err(error),
                _ => Ok(()),
            }
        };
        with_timeout(limit::CHANGE, "delete an object", delete).await?;
    }
    Ok(())
}

/// It has the same files as that of `addon_grpc_config` in `drivers/boot/src/joined-master.sh`.
async fn secret(settings: &Settings, api: &Api<'_>, address: &str, wall_ms: u64) -> Result<Value, Error> {
    let client = Client {
        name: format!("autoscaler:{}", api.desired.id),
        organization: "jeroboam".to_owned(),
        now_ms: wall_ms,
        valid: Duration::from_millis(4 * RENEWAL_MS),
    };
    let signer = api.desired.authorities.valid_at(wall_ms).await?;
    let issued = signer.issue_client(&client).map_err(|error| Error::Refused(error.to_string()))?;
    let configuration = json!({
        "address": address,
        "cert": format!("{CONFIG_DIRECTORY}/autoscaler.crt"),
        "key": format!("{CONFIG_DIRECTORY}/autoscaler.key"),
        "cacert": format!("{CONFIG_DIRECTORY}/ca.crt"),
        "grpc_timeout": "20s",
    });
    let files = json!({
        "cloud.conf": configuration.to_string(),
        "autoscaler.crt": issued.certificate_pem,
        "autoscaler.key": issued.key.pem(),
        "ca.crt": format!("{}\n{}", members::authorities(settings), *PUBLIC_AUTHORITIES),
    });
    Ok(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": AUTOSCALER}, "stringData": files}))
}

/// The digest in the pods' template restarts them with a new certificate.
fn deployment(program: &Program, digest: &str) -> Value {
    const MASTER: &str = "node-role.kubernetes.io/control-plane";
    let mut command = vec!["./cluster-autoscaler".to_owned()];
    command.extend(program.flags.iter().map(|(name, value)| format!("--{name}={value}")));
    command.push("--cloud-provider=externalgrpc".to_owned());
    command.push(format!("--cloud-config={CONFIG_DIRECTORY}/cloud.conf"));
    let container = json!({
        "name": "autoscaler",
        "image": program.image,
        "command": command,
        "volumeMounts": [{"name": "config", "mountPath": CONFIG_DIRECTORY, "readOnly": true}],
        "livenessProbe": {"httpGet": {"path": "/health-check", "port": 8085}},
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    let pod = json!({
        "serviceAccountName": AUTOSCALER,
        "priorityClassName": "system-cluster-critical",
        "nodeSelector": {MASTER: ""},
        "tolerations": [{"key": MASTER, "effect": "NoSchedule"}],
        "containers": [container],
        "volumes": [{"name": "config", "secret": {"secretName": AUTOSCALER}}],
    });
    let labels = json!({"app.kubernetes.io/name": AUTOSCALER});
    let annotations = json!({DIGEST: digest});
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": AUTOSCALER, "annotations": annotations},
        "spec": {
            "replicas": 1,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod},
        },
    })
}

fn binding() -> Value {
    json!({
        "apiVersion": format!("{RBAC}/v1"),
        "kind": "ClusterRoleBinding",
        "metadata": {"name": AUTOSCALER},
        "subjects": [{"kind": "ServiceAccount", "name": AUTOSCALER, "namespace": "kube-system"}],
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": AUTOSCALER},
    })
}

/// The autoscaler reads all that the scheduler does, and drains nodes.
fn role() -> Value {
    const READ: &str = "get list watch";
    let rule = |group: &str, resources: &str, verbs: &str| {
        let words = |text: &str| json!(Vec::from_iter(text.split_whitespace()));
        json!({"apiGroups": [group], "resources": words(resources), "verbs": words(verbs)})
    };
    let own = |group, resource, name: &str| {
        let mut rule = rule(group, resource, "get update delete");
        rule["resourceNames"] = json!([name]);
        rule
    };
    let rules = [
        rule("", "nodes namespaces pods services replicationcontrollers configmaps", READ),
        rule("", "persistentvolumes persistentvolumeclaims", READ),
        rule("apps", "daemonsets replicasets statefulsets", READ),
        rule("batch", "jobs cronjobs", READ),
        rule("policy", "poddisruptionbudgets", READ),
        rule(
            "storage.k8s.io",
            "storageclasses csinodes csidrivers csistoragecapacities volumeattachments",
            READ,
        ),
        rule("resource.k8s.io", "deviceclasses resourceclaims resourceslices", READ),
        rule("", "nodes pods/status", "update"),
        rule("", "pods/eviction configmaps", "create"),
        rule("", "events", "create patch"),
        rule("coordination.k8s.io", "leases", "create"),
        own("coordination.k8s.io", "leases", "cluster-autoscaler"),
        own("", "configmaps", "cluster-autoscaler-status"),
    ];
    json!({
        "apiVersion": format!("{RBAC}/v1"),
        "kind": "ClusterRole",
        "metadata": {"name": AUTOSCALER},
        "rules": rules,
    })
}
