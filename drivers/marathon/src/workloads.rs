//! Lists, applies and deletes pods, replication controllers and services.
//!
//! A workload's record is an app without instances, labelled with its IDs and epoch. It is created first,
//! updated first and deleted last, so that a partial workload is always found and a stale owner is rejected.
//! A second app runs the pods. Its label holds a digest of its definition without the instance count and the
//! service ports. Those are compared separately, because scaling restarts no tasks.

use std::time::Duration;

use drivers_core::{DesiredWorkload, Error, Mark, ObservedWorkload, Progress, WorkloadName, limit, mark};
use model::{
    id::{ClusterId, WorkloadId},
    workload::{WorkloadKind, WorkloadStatus},
};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{
    app::{App, TaskState},
    apps::{self, Outcome, OwnDeployment},
    client::Client,
    deployments, manifest, name, services, spec,
};

/// Label with the digest of the last applied definition.
const DIGEST: &str = "jeroboam.digest";
/// Poll interval for a deployment.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// A parsed manifest.
enum Wanted {
    Pods(manifest::Wanted),
    Service(services::Service),
}

fn working<T>() -> Progress<T> {
    Progress::Working { poll_after: RETRY_AFTER }
}

/// Lists a cluster's workloads, ordered by ID.
pub(super) async fn list(client: &Client, cluster: ClusterId) -> Result<Vec<ObservedWorkload>, Error> {
    let apps = apps::of_cluster(client, cluster).await?;
    let mut observed: Vec<ObservedWorkload> = apps
        .iter()
        .filter_map(|app| observed(app, &apps))
        .filter(|observed| observed.cluster == cluster)
        .collect();
    if observed.len() > limit::WORKLOADS {
        return Err(Error::Broken(format!(
            "cannot list the cluster's {} workloads: the limit is {}",
            observed.len(),
            limit::WORKLOADS
        )));
    }
    observed.sort_by_key(|observed| observed.id);
    Ok(observed)
}

/// Returns the workload with this name, if it exists and has this ID.
pub(super) async fn find(
    client: &Client,
    cluster: ClusterId,
    id: WorkloadId,
    name: &WorkloadName,
) -> Result<Option<ObservedWorkload>, Error> {
    Ok(list(client, cluster).await?.into_iter().find(|observed| observed.id == id && observed.name == *name))
}

/// Creates, adopts or updates a workload.
pub(super) async fn apply(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    desired: &DesiredWorkload,
) -> Result<Progress<ObservedWorkload>, Error> {
    for part in [&desired.name.namespace, &desired.name.name] {
        if !name::is_valid(part) {
            return Err(Error::Refused(format!(
                "{part:?} is not valid in a Marathon app ID; use lower-case letters, digits, '-' and '.', \
                 with a letter or a digit at both ends"
            )));
        }
    }
    let wanted = match desired.name.kind {
        WorkloadKind::Service => Wanted::Service(services::read(desired)?),
        _ => Wanted::Pods(manifest::read(desired)?),
    };
    let labels = record(mark, desired, &wanted);
    let id = name::record(cluster, &desired.name);
    let Some(app) = apps::find(client, &id).await? else {
        // After a conflict, the next call finds the existing record.
        apps::create(client, &spec::record(&id, &labels)).await?;
        return Ok(working());
    };
    check_owner(&app, mark, desired.id)?;
    app.check_epoch(mark)?;
    let has_label =
        |(key, value): (&String, &Value)| app.labels.get(key).map(String::as_str) == value.as_str();
    let has_labels = app.labels.len() == labels.len() && labels.iter().all(has_label);
    if !has_labels {
        apps::change(client, &app, mark, OwnDeployment::Await, &json!({ "labels": labels })).await?;
        return Ok(working());
    }
    let apps = apps::of_cluster(client, cluster).await?;
    let in_progress = match &wanted {
        Wanted::Service(_) => reconcile_ports(client, mark, &desired.name.namespace, &apps, None).await?,
        Wanted::Pods(wanted) => reconcile_pods(client, cluster, mark, desired, wanted, &apps).await?,
    };
    if in_progress || app.is_locked() {
        return Ok(working());
    }
    let observed = observed(&app, &apps)
        .ok_or_else(|| Error::Broken(format!("the labels of the app {id} cannot be read")))?;
    Ok(Progress::Done(observed))
}

/// Returns the labels of a workload's record.
fn record(mark: &Mark, desired: &DesiredWorkload, wanted: &Wanted) -> Map<String, Value> {
    let mut labels = spec::labels(mark);
    labels.insert(mark::WORKLOAD.to_owned(), desired.id.to_string().into());
    if let Wanted::Service(service) = wanted {
        labels.insert(services::SERVICE.to_owned(), service.kept());
    }
    labels
}

/// Fails unless the app belongs to this workload and cluster.
fn check_owner(app: &App, mark: &Mark, id: WorkloadId) -> Result<(), Error> {
    if app.label(mark::WORKLOAD) == Some(id) && app.label(mark::CLUSTER) == Some(mark.cluster) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "Marathon app {} already exists and does not belong to this workload; it is left alone",
        app.id
    )))
}

/// Builds an app's definition, with its labels and service ports.
fn definition(
    cluster: ClusterId,
    mark: &Mark,
    desired: &DesiredWorkload,
    wanted: &manifest::Wanted,
    apps: &[App],
) -> Map<String, Value> {
    let all = services::of(apps, &desired.name.namespace);
    let selecting = all.iter().filter(|(_, service)| service.selects(&wanted.labels));
    let own = wanted.body.get("container").map(services::ports).unwrap_or_default();
    let mut labels = spec::labels(mark);
    labels.insert(mark::WORKLOAD.to_owned(), desired.id.to_string().into());
    labels.insert(DIGEST.to_owned(), digest(cluster, wanted).into());
    labels.insert(services::SELECTED.to_owned(), services::selected(&wanted.labels));
    let mut body = services::with_ports(wanted.body.clone(), services::mappings(&own, selecting));
    body.insert("labels".to_owned(), labels.into());
    body.insert("instances".to_owned(), wanted.instances.into());
    body
}

/// Hashes a definition.
fn digest(cluster: ClusterId, wanted: &manifest::Wanted) -> String {
    let whole = json!([wanted.body, wanted.labels]).to_string();
    Uuid::new_v5(&cluster.uuid(), whole.as_bytes()).to_string()
}

/// Updates the app that runs the pods, and returns whether a change is in progress.
async fn reconcile_pods(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    desired: &DesiredWorkload,
    wanted: &manifest::Wanted,
    apps: &[App],
) -> Result<bool, Error> {
    let id = name::work(cluster, &desired.name);
    let mut body = definition(cluster, mark, desired, wanted, apps);
    let Some(app) = apps.iter().find(|app| app.id == id) else {
        body.insert("id".to_owned(), id.clone().into());
        if apps::create(client, &Value::Object(body)).await? == Outcome::Locked
            && let Some(app) = apps::find(client, &id).await?
        {
            check_owner(&app, mark, desired.id)?;
        }
        return Ok(true);
    };
    check_owner(app, mark, desired.id)?;
    let reported = app.container.as_ref().map(services::ports).unwrap_or_default();
    let ports = body.get("container").map(services::ports).unwrap_or_default();
    let as_defined =
        app.labels.get(DIGEST) == Some(&digest(cluster, wanted)) && services::same(&reported, &ports);
    if as_defined && u64::from(app.instances) == wanted.instances {
        return is_deploying(client, app, mark).await;
    }
    let change = if as_defined {
        json!({"instances": wanted.instances})
    } else {
        // An update keeps the fields that it omits.
        for optional in ["args", "constraints", "healthChecks"] {
            body.entry(optional).or_insert_with(|| json!([]));
        }
        Value::Object(body)
    };
    apps::change(client, app, mark, OwnDeployment::Await, &change).await?;
    Ok(true)
}

/// Returns whether a deployment of the app is worth waiting for. One whose tasks fail, fit no agent or are
/// unhealthy may never end; later polls report its state.
async fn is_deploying(client: &Client, app: &App, mark: &Mark) -> Result<bool, Error> {
    if app.failure().is_none() && app.obstacle().is_none() {
        return Ok(app.is_locked());
    }
    // It would count toward Marathon's limit for good. Only a rolling update still needs it, to end the
    // outdated tasks.
    if !app.has_outdated_tasks() {
        app.check_epoch(mark)?;
        deployments::cancel(client, &app.deployments).await?;
    }
    Ok(false)
}

/// Updates the ports of a namespace's apps to match its services, except `without`. Returns whether a change
/// was requested.
async fn reconcile_ports(
    client: &Client,
    mark: &Mark,
    namespace: &str,
    apps: &[App],
    without: Option<&str>,
) -> Result<bool, Error> {
    let mut all = services::of(apps, namespace);
    all.retain(|name, _| without != Some(name.as_str()));
    let mut begun = false;
    for app in apps {
        if name::of_work(&app.id).is_none_or(|name| name.namespace != namespace) {
            continue;
        }
        if let Some(mut body) = services::missing(app, &all) {
            body["labels"] = spec::marked(&app.labels, mark).into();
            begun |= apps::change(client, app, mark, OwnDeployment::Await, &body).await? != Outcome::Gone;
        }
    }
    Ok(begun)
}

/// Deletes the workload with this ID. It is done once no deployment affects it.
pub(super) async fn withdraw(
    client: &Client,
    cluster: ClusterId,
    mark: &Mark,
    id: WorkloadId,
    name: &WorkloadName,
) -> Result<Progress<()>, Error> {
    let record = name::record(cluster, name);
    let work = name::work(cluster, name);
    let Some(app) = apps::find(client, &record).await? else {
        let deployments = deployments::of(client, |app| app == record || app == work).await?;
        return Ok(if deployments.is_empty() { Progress::Done(()) } else { working() });
    };
    if check_owner(&app, mark, id).is_err() {
        return Ok(Progress::Done(()));
    }
    app.check_epoch(mark)?;
    if name.kind == WorkloadKind::Service {
        let apps = apps::of_cluster(client, cluster).await?;
        if reconcile_ports(client, mark, &name.namespace, &apps, Some(&name.name)).await? {
            return Ok(working());
        }
    } else if let Some(app) =
        apps::find(client, &work).await?.filter(|app| check_owner(app, mark, id).is_ok())
    {
        apps::remove(client, &app, mark).await?;
        return Ok(working());
    } else if !deployments::of(client, |app| app == work).await?.is_empty() {
        return Ok(working());
    }
    apps::remove(client, &app, mark).await?;
    Ok(working())
}

/// Converts a record to a workload. Returns `None` for another kind of app, or for invalid labels.
fn observed(record: &App, apps: &[App]) -> Option<ObservedWorkload> {
    let name = name::of_record(&record.id)?;
    let mut observed = ObservedWorkload {
        id: record.label(mark::WORKLOAD)?,
        cluster: record.label(mark::CLUSTER)?,
        external_id: record.id.clone(),
        epoch: record.epoch(),
        operation: record.label(mark::OPERATION),
        status: WorkloadStatus::Pending,
        reason: None,
        host: None,
        address: None,
        replicas: None,
        ready: None,
        name,
    };
    if observed.name.kind == WorkloadKind::Service {
        observed.address = services::address(&observed.name, apps);
        observed.status = WorkloadStatus::Running;
        return Some(observed);
    }
    let id = name::work(observed.cluster, &observed.name);
    let Some(app) = apps.iter().find(|app| app.id == id && app.label(mark::WORKLOAD) == Some(observed.id))
    else {
        return Some(observed);
    };
    let ready = if app.health_checks.is_empty() { app.tasks_running } else { app.tasks_healthy };
    // The pods of the former manifest say nothing about the present one.
    if ready >= app.instances && !app.has_outdated_tasks() {
        observed.status = WorkloadStatus::Running;
    } else if let Some(failure) = app.failure() {
        observed.status = WorkloadStatus::Failed;
        observed.reason = Some(failure);
    } else {
        observed.reason = app.obstacle();
    }
    if observed.name.kind == WorkloadKind::Pod {
        observed.host = app.tasks.first().and_then(|task| task.host.clone());
        observed.address = app.task_in(TaskState::Running).and_then(|task| task.address(0));
    } else {
        observed.replicas = u32::try_from(app.tasks.len()).ok();
        observed.ready = Some(ready);
    }
    Some(observed)
}

#[test]
fn the_pods_of_a_former_manifest_do_not_hide_a_failed_update() {
    let id = Uuid::from_u128(1).to_string();
    let labels = json!({mark::CLUSTER: id, mark::WORKLOAD: id});
    let record = json!({"id": format!("/jeroboam/{id}/rc/default/web"), "labels": labels});
    let pods = json!({
        "id": format!("/jeroboam/{id}/run/rc/default/web"),
        "labels": labels,
        "instances": 1,
        "tasksRunning": 1,
        "tasks": [{"state": "TASK_RUNNING", "version": "2025"}],
        "versionInfo": {"lastConfigChangeAt": "2026"},
        "lastTaskFailure": {"message": "no such image", "version": "2026"},
    });
    let [record, pods]: [App; 2] = [record, pods].map(|app| serde_json::from_value(app).unwrap());
    let observed = observed(&record, &[pods]).unwrap();
    assert_eq!(
        (observed.status, observed.reason.as_deref()),
        (WorkloadStatus::Failed, Some("no such image"))
    );
}

#[test]
fn a_failing_liveness_probe_is_named_before_and_after_the_kill() {
    let mut reported = json!({"instances": 1, "tasksRunning": 1, "tasksUnhealthy": 1});
    let app: App = serde_json::from_value(reported.clone()).unwrap();
    assert_eq!(app.obstacle().as_deref(), Some("its liveness probe fails"));
    reported["lastTaskFailure"] = json!({"message": "Task was killed since health check failed. Reason: "});
    let app: App = serde_json::from_value(reported).unwrap();
    assert!(app.failure().unwrap().ends_with("liveness probe has failed"));
}
