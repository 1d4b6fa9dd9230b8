//! The REST requests behind the actions. Their targets come from the API's own responses, as a user's would.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testkit::backend::magnum::MagnumCluster;

use crate::{
    member::Member,
    sequence::{Action, Shape},
    site::{BROKEN, FLAVORS, IMAGES, USER_ADDRESS, items, text},
};

pub(crate) const CLUSTER: &str = "/v1/clusters/shop";

/// A method with a path, and a body.
pub(crate) type Request = (String, Value);

/// The labels of every cluster. Its timeouts are short, so that a stuck operation takes little time.
pub(crate) fn labels() -> Value {
    json!({
        "node_drain_timeout": "20", "node_ready_timeout": "40", "cloud_provider_enabled": "false",
        "maintenance_window": "00:00-23:59",
    })
}

/// Creates the templates and, unless Magnum has, the cluster.
pub(crate) async fn create(member: &Member, shape: Shape) -> Result<()> {
    let template = |(name, version): (&str, &str)| {
        let body = json!({
            "name": name,
            "image_id": name,
            "coe": "kubernetes",
            "driver": "openstack",
            "external_network_id": "public",
            "flavor_id": "small",
            "master_flavor_id": "small",
            "floating_ip_enabled": true,
            "master_lb_enabled": !matches!(shape, Shape::One | Shape::OneWithoutStore),
            // The cluster has labels of its own, so it inherits none of these.
            "labels": {"kube_tag": version, "metrics_server_enabled": "false"},
        });
        ("POST /v1/clustertemplates", body)
    };
    let mut cluster = json!({
        "name": "shop",
        "cluster_template_id": "old",
        "master_count": 3,
        "node_count": 1,
        "create_timeout": 5,
        "labels": labels(),
    });
    match shape {
        Shape::One | Shape::OneBalanced | Shape::OneWithoutStore => {
            cluster["master_count"] = 1.into();
            cluster["docker_volume_size"] = 5.into();
        }
        Shape::Three | Shape::Adopted | Shape::AdoptedOne => {}
        Shape::Keepalived | Shape::Provider => {
            cluster["labels"]["master_lb_type"] = "keepalived".into();
            cluster["labels"]["dual_stack"] = "true".into();
            if shape == Shape::Provider {
                cluster["fixed_network"] = "campus".into();
                cluster["fixed_subnet"] = "lab".into();
                cluster["labels"]["port_security"] = "false".into();
                cluster["labels"]["api_server_fixed_ip"] = "10.0.200.9".into();
            }
        }
        Shape::Zoned => {
            let access = [
                ("master_lb_allowed_cidrs", "198.18.0.0/24"),
                ("api_server_floating_ip", USER_ADDRESS),
                ("master_lb_flavor", "pair"),
            ];
            for (name, value) in [("availability_zones", "a b c"), ("extra_network_names", "storage")]
                .into_iter()
                .chain(access)
            {
                cluster["labels"][name] = value.into();
            }
        }
        Shape::Five | Shape::FiveHealing => {
            cluster["master_count"] = 5.into();
            cluster["labels"]["availability_zones"] = "a b c".into();
            if shape == Shape::FiveHealing {
                cluster["labels"]["auto_healing_enabled"] = "true".into();
                cluster["labels"]["auto_healing_after"] = "60".into();
            }
        }
        Shape::OneZoned => {
            cluster["master_count"] = 1.into();
            cluster["docker_volume_size"] = 5.into();
            cluster["labels"]["availability_zones"] = "a b c".into();
        }
        Shape::ThreeHealing | Shape::ThreeWithoutStore => {
            for (name, value) in
                [("auto_healing_enabled", "true"), ("auto_healing_after", "60"), ("boot_volume_size", "10")]
            {
                cluster["labels"][name] = value.into();
            }
        }
    }
    for (line, body) in IMAGES
        .map(template)
        .into_iter()
        .chain((!shape.is_adopted()).then_some(("POST /v1/clusters", cluster)))
    {
        let response = member.send(line, &body, false).await?;
        ensure!(response.status < 300, "{line}: {}", response.json());
    }
    Ok(())
}

fn act(action: &str, body: Value) -> Request {
    (format!("POST {CLUSTER}/actions/{action}"), body)
}

pub(crate) fn upgrade(template: &str) -> Request {
    act("upgrade", json!({"cluster_template": template}))
}

pub(crate) fn patch(path: &str, value: impl Into<Value>) -> Request {
    (
        format!("PATCH {CLUSTER}"),
        json!([
            {
                "op": if path.starts_with("/labels") { "add" } else { "replace" },
                "path": path,
                "value": value.into(),
            },
        ]),
    )
}

pub(crate) async fn resize(
    member: &Member,
    group: &str,
    size: impl Fn(u64) -> u64,
    remove: Option<&str>,
) -> Result<Request> {
    let count = member.get(&format!("{CLUSTER}/nodegroups/{group}")).await?["node_count"]
        .as_u64()
        .unwrap_or_default();
    Ok(act(
        "resize",
        json!({"nodegroup": group, "node_count": size(count), "nodes_to_remove": Vec::from_iter(remove)}),
    ))
}

/// Replaces one of the nodes whose names start with `prefix`, or would if Cluster API had not named them.
pub(crate) async fn replace(member: &Member, prefix: &str, choice: usize) -> Result<Option<Request>> {
    let resources = member.get(&format!("{CLUSTER}/resources")).await?;
    let fits = |name: &str| match name.strip_prefix(MagnumCluster::RELEASE) {
        Some(rest) => {
            name == prefix || prefix == if rest.starts_with("-control-plane") { "master" } else { "minion" }
        }
        None => name.starts_with(prefix),
    };
    let Some(node) =
        items(&resources["nodes"]).iter().filter(|node| fits(text(&node["name"]))).cycle().nth(choice)
    else {
        return Ok(None);
    };
    resize(member, text(&node["nodegroup"]), |count| count, node["name"].as_str()).await.map(Some)
}

pub(crate) async fn last_operation(member: &Member) -> Result<Value> {
    Ok(member.get(&format!("{CLUSTER}/operations?limit=1")).await?["operations"][0].clone())
}

pub(crate) async fn on_operation(member: &Member, verb: &str) -> Result<Request> {
    Ok((
        format!("POST /v1/operations/{}/{verb}", text(&last_operation(member).await?["operation"])),
        Value::Null,
    ))
}

/// Returns the snapshots that are ready, the newest first.
pub(crate) async fn snapshots(member: &Member) -> Result<Vec<String>> {
    let all = member.get(&format!("{CLUSTER}/snapshots")).await?;
    let ready = items(&all["snapshots"]).iter().filter(|snapshot| snapshot["status"] == "READY");
    Ok(ready.map(|snapshot| text(&snapshot["uuid"]).to_owned()).collect())
}

/// Restores the snapshot that `choice` selects, if there is one.
pub(crate) async fn restore(member: &Member, choice: usize, zone: Option<&str>) -> Result<Option<Request>> {
    let snapshots = snapshots(member).await?;
    let snapshot = snapshots.iter().cycle().nth(choice);
    Ok(snapshot.map(|snapshot| act("restore", json!({"snapshot": snapshot, "availability_zone": zone}))))
}

/// Starts a fleet upgrade from the cluster's template, and returns the request line that stops it.
pub(crate) async fn start_fleet(member: &Member, cluster: &Value, choice: usize) -> Result<String> {
    let entry = format!("/v1/jeroboam/catalog/{}", text(&cluster["cluster_template_id"]));
    let successor =
        member.get(&format!("/v1/clustertemplates/{}", ["new", "patched", BROKEN][choice % 3])).await?;
    member
        .send(&format!("PUT {entry}"), &json!({"state": "deprecated", "successor": successor["uuid"]}), false)
        .await?;
    member.send(&format!("POST {entry}/upgrade"), &json!({}), false).await?;
    Ok(format!("DELETE {entry}/upgrade"))
}

/// Returns `None` unless the action sets one of the newer labels.
fn relabel(action: Action, choice: usize) -> Option<Request> {
    let label = |choices: [(&str, &str); 6]| {
        patch(&format!("/labels/{}", choices[choice % 6].0), choices[choice % 6].1)
    };
    let ranges = ["198.51.100.0/24", "198.18.0.0/24,203.0.113.0/24", ""][choice % 3];
    Some(match action {
        Action::WorkerPorts => label([
            ("extra_network_names", "storage public"),
            ("extra_network_names", ""),
            ("extra_security_groups", "monitoring"),
            ("extra_network_port_type", "direct"),
            ("worker_server_type", "bm"),
            ("node_resources", "nvidia.com/gpu:1"),
        ]),
        Action::Zones => label([
            ("availability_zones", "a b"),
            ("availability_zones", "c b a"),
            ("availability_zones", "b c"),
            ("availability_zones", ""),
            ("control_plane_availability_zones", "c"),
            ("control_plane_availability_zones", "b c nova"),
        ]),
        Action::ControlPlane => label([
            ("secrets_encryption", "false"),
            ("secrets_encryption", "true"),
            ("control_plane_profiling", "true"),
            ("api_server_cert_sans", "api.shop.test"),
            ("config_drive", "true"),
            ("secrets_encryption", ""),
        ]),
        Action::Pace => label([
            ("max_surge", "0"),
            ("max_surge", "2"),
            ("max_surge", "50%"),
            ("max_unavailable", "2"),
            ("max_unavailable", "50%"),
            ("upgrade_with_cluster", "true"),
        ]),
        Action::Protect => patch("/labels/deletion_protection", (choice < 4).to_string()),
        Action::SshRanges => patch("/labels/ssh_allowed_cidrs", ranges),
        Action::ApiRanges => patch("/labels/master_lb_allowed_cidrs", ranges),
        Action::KubeletCertificates => {
            patch("/labels/kubelet_certificates", ["signed", "verified", ""][choice % 3])
        }
        _ => return None,
    })
}

/// Returns `None` if the action is no request, or has no target.
pub(crate) async fn of(
    member: &Member,
    cluster: &Value,
    action: Action,
    choice: usize,
) -> Result<Option<Request>> {
    let other_flavor = |field: &str| {
        FLAVORS.iter().map(|(name, _)| *name).filter(|name| cluster[field] != *name).nth(choice % 2)
    };
    Ok(Some(match action {
        Action::Grow => resize(member, "default-worker", |count| count + 1, None).await?,
        Action::Shrink => resize(member, "default-worker", |count| count.saturating_sub(1), None).await?,
        Action::ReplaceWorker => return replace(member, "minion", choice).await,
        Action::ReplaceMaster => return replace(member, "master", choice).await,
        Action::AddGroup => (format!("POST {CLUSTER}/nodegroups"), json!({"name": "extra", "node_count": 1})),
        Action::DeleteGroup => (format!("DELETE {CLUSTER}/nodegroups/extra"), Value::Null),
        Action::UpgradeGroup => {
            act("upgrade", json!({"cluster_template": cluster["cluster_template_id"], "nodegroup": "extra"}))
        }
        Action::NodeLabels => (
            format!("PATCH {CLUSTER}/nodegroups/default-worker"),
            json!([{"op": "add", "path": "/node_labels/tier", "value": choice.to_string()}]),
        ),
        Action::AddOn => patch(
            ["/labels/metrics_server_enabled", "/labels/cinder_csi_enabled"][choice % 2],
            (choice < 4).to_string(),
        ),
        Action::RotateTrust => (format!("PATCH /v1/credentials/{}", text(&cluster["uuid"])), Value::Null),
        Action::WorkerFlavor => patch("/flavor_id", other_flavor("flavor_id")),
        Action::MasterFlavor => patch("/master_flavor_id", other_flavor("master_flavor_id")),
        Action::MasterCount => {
            let size = |count| match (count, choice) {
                (3, 5) => 5,
                (3, _) | (5, 1) => 1,
                _ => 3,
            };
            resize(member, "default-master", size, None).await?
        }
        Action::KubeletOptions => patch("/labels/kubelet_options", format!("--max-pods=5{choice}")),
        Action::BrokenOptions => patch(
            ["/labels/kubeapi_options", "/labels/kubescheduler_options"][choice % 2],
            format!("--{BROKEN}={}", choice % 2),
        ),
        Action::Upgrade => upgrade(["new", "patched"][choice % 2]),
        Action::UpgradeAll => act(
            "upgrade",
            json!({"cluster_template": (["new", "patched"][choice % 2]), "all_nodegroups": true}),
        ),
        Action::Hibernate => act("hibernate", Value::Null),
        Action::Wake => act("wake", Value::Null),
        Action::UpgradeToBroken => upgrade(BROKEN),
        Action::RotateCa => (format!("PATCH /v1/certificates/{}", text(&cluster["uuid"])), Value::Null),
        Action::RotateKeys if choice == 5 => patch("/labels/key_rotation", cluster["updated_at"].to_string()),
        Action::RotateKeys => act("rotate-keys", Value::Null),
        Action::RestoreSnapshot => return restore(member, choice, (choice == 5).then_some("b")).await,
        // The first snapshot stays, as the last remedy. Every backup of the members knows it.
        Action::DeleteSnapshot => {
            let delete = |snapshot| (format!("DELETE {CLUSTER}/snapshots/{snapshot}"), Value::Null);
            return Ok(snapshots(member).await?.iter().rev().skip(1).cycle().nth(choice).map(delete));
        }
        Action::Undo if text(&last_operation(member).await?["kind"]).contains("upgrade") => {
            upgrade(text(&cluster["cluster_template_id"]))
        }
        Action::Undo if choice == 5 => {
            (format!("PATCH {CLUSTER}"), json!([{"op": "remove", "path": "/labels/kubescheduler_options"}]))
        }
        Action::Undo => patch("/master_flavor_id", cluster["master_flavor_id"].clone()),
        Action::Retry => on_operation(member, "retry").await?,
        Action::Cancel => on_operation(member, "cancel").await?,
        Action::Pause => on_operation(member, "pause").await?,
        Action::Snapshot => (format!("POST {CLUSTER}/snapshots"), Value::Null),
        Action::Resync => act("resync", Value::Null),
        Action::RenewAddress => act("renew-address", Value::Null),
        Action::ResetStatus => (
            format!("POST /v1/jeroboam/clusters/{}/reset-status", text(&cluster["uuid"])),
            json!({"status": "UPDATE_FAILED", "reason": "stuck"}),
        ),
        _ => return Ok(relabel(action, choice)),
    }))
}
