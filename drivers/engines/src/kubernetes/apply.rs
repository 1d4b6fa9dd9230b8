//! Creates, updates and deletes one workload with optimistic concurrency.
//!
//! Each call reads first, and each write has a precondition: a create fails if the object exists, an apply
//! carries the `resourceVersion`, and a delete the `uid`. A 409 causes a re-read, up to [`MAX_ATTEMPTS`]
//! times. So of two concurrent calls one sees the other's write, and the epoch there tells it whether to
//! proceed.
//!
//! A create records its fields as an `Update` in `managedFields`, and a later apply would never prune those.
//! So [`convert_to_apply`] rewrites that entry before any other change.

use std::time::Duration;

use drivers_core::{DesiredWorkload, Error, Mark, Progress, WorkloadName, untrusted::select::Fields};
use http::Method;
use model::{id::WorkloadId, workload::WorkloadKind};
use serde_json::{Value, json};

use crate::kubernetes::{
    client::{Client, Payload},
    error::{CallError, ErrorResponse},
    list::find,
    object::{self, MANAGER, Metadata},
};

/// Attempts after conflicts.
const MAX_ATTEMPTS: u32 = 5;
/// Backoff for a contended or terminating object.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Creates, adopts or updates the workload, and returns the resulting object.
pub(crate) async fn apply(
    client: &Client,
    mark: &Mark,
    workload: &DesiredWorkload,
) -> Result<Value, CallError> {
    let path = object::path(&workload.name);
    for _ in 0..MAX_ATTEMPTS {
        let done = match client.get(&path).await? {
            None => create(client, mark, workload).await,
            Some(found) => {
                check_changeable(&found, mark, workload)?;
                update(client, mark, workload, found).await
            }
        };
        match done {
            Err(failure) if failure.is(409) => {}
            done => return done,
        }
    }
    Err(conflict(&workload.name).into())
}

async fn create(client: &Client, mark: &Mark, workload: &DesiredWorkload) -> Result<Value, CallError> {
    let WorkloadName { kind, namespace, .. } = &workload.name;
    // By default the server drops an unknown field, such as `Env`, with a warning that no user would see.
    let path =
        format!("{}?fieldManager={MANAGER}&fieldValidation=Strict", object::collection(*kind, namespace));
    let created =
        client.object(Method::POST, &path, &Payload::Object(object::with_mark(mark, workload))).await;
    match created {
        Ok(created) => convert_to_apply(client, &object::path(&workload.name), created).await,
        // The path names only the namespace, so that is missing.
        Err(CallError::Response(response)) if response.status == 404 => {
            Err(Error::Refused(response.message).into())
        }
        Err(failure) => Err(failure),
    }
}

/// Applies the manifest to an existing object of ours.
async fn update(
    client: &Client,
    mark: &Mark,
    workload: &DesiredWorkload,
    found: Value,
) -> Result<Value, CallError> {
    let path = object::path(&workload.name);
    let found = Metadata::read(&convert_to_apply(client, &path, found).await?);
    let mut wanted = object::with_mark(mark, workload);
    if let Some(metadata) = wanted.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.insert("resourceVersion".to_owned(), json!(found.version));
        metadata.insert("uid".to_owned(), json!(found.uid));
    }
    // The manifest wins over manual edits of its fields.
    let path = format!("{path}?fieldManager={MANAGER}&force=true");
    let applied = client.object(Method::PATCH, &path, &Payload::Apply(wanted)).await;
    match applied {
        // The object was deleted meanwhile; treat that as a conflict and read again.
        Err(CallError::Response(response)) if response.status == 404 => {
            Err(CallError::Response(ErrorResponse { status: 409, ..response }))
        }
        applied => applied,
    }
}

/// Fails if we did not create the object, if it was written under a newer epoch, or if it is being deleted.
fn check_changeable(found: &Value, mark: &Mark, workload: &DesiredWorkload) -> Result<(), Error> {
    let meta = Metadata::read(found);
    let name = &workload.name;
    if !meta.belongs_to(mark.cluster, workload.id) {
        return Err(Error::Refused(format!(
            "{name} already exists and was not created by Jeroboam; it is left alone"
        )));
    }
    check_epoch(&meta, mark, name)?;
    if meta.deleting {
        return Err(Error::Busy {
            reason: format!("the {name} is still being removed"),
            retry_after: RETRY_AFTER,
        });
    }
    Ok(())
}

/// Fails if the object was written under a newer epoch.
fn check_epoch(meta: &Metadata, mark: &Mark, name: &WorkloadName) -> Result<(), Error> {
    if meta.epoch > mark.epoch {
        let message = format!(
            "the {name} was changed by a newer owner under epoch {}; this call has epoch {}",
            meta.epoch, mark.epoch
        );
        return Err(Error::Refused(message));
    }
    Ok(())
}

fn conflict(name: &WorkloadName) -> Error {
    Error::Busy { reason: format!("the {name} is being modified concurrently"), retry_after: RETRY_AFTER }
}

/// Changes our `managedFields` entry from `Update` to `Apply`, and returns the resulting object.
async fn convert_to_apply(client: &Client, path: &str, object: Value) -> Result<Value, CallError> {
    let Some(entries) = applied_entries(&object) else { return Ok(object) };
    let version = Metadata::read(&object).version;
    let patch = json!({"metadata": {"resourceVersion": version, "managedFields": entries}});
    let path = format!("{path}?fieldManager={MANAGER}");
    client.object(Method::PATCH, &path, &Payload::Merge(patch)).await
}

/// Returns the converted `managedFields`, or `None` if there is nothing to convert.
fn applied_entries(object: &Value) -> Option<Vec<Value>> {
    let mut entries = object.pointer("/metadata/managedFields")?.as_array()?.clone();
    let reported =
        |entry: &Value, key: &str| entry.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let ours =
        |entry: &Value| reported(entry, "manager") == MANAGER && reported(entry, "subresource").is_empty();
    if entries.iter().any(|entry| ours(entry) && reported(entry, "operation") == "Apply") {
        return None;
    }
    let created = entries.iter_mut().find(|entry| ours(entry) && reported(entry, "operation") == "Update")?;
    created.as_object_mut()?.insert("operation".to_owned(), json!("Apply"));
    Some(entries)
}

/// Deletes the workload. It is done once the object no longer exists.
pub(crate) async fn withdraw(
    client: &Client,
    mark: &Mark,
    id: WorkloadId,
    name: &WorkloadName,
) -> Result<Progress<()>, CallError> {
    let path = object::path(name);
    let going = Progress::Working { poll_after: RETRY_AFTER };
    for _ in 0..MAX_ATTEMPTS {
        let Some(found) = find(client, &path, Fields::new(&[Metadata::FIELDS])).await? else {
            return Ok(Progress::Done(()));
        };
        let meta = Metadata::read(&found);
        if !meta.belongs_to(mark.cluster, id) {
            return Ok(Progress::Done(()));
        }
        if meta.deleting {
            return Ok(going);
        }
        check_epoch(&meta, mark, name)?;
        // By default, deleting a replication controller orphans its pods.
        let policy =
            if name.kind == WorkloadKind::ReplicationController { "Foreground" } else { "Background" };
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": policy,
            "preconditions": {"uid": meta.uid, "resourceVersion": meta.version},
        });
        let deleted = client.bytes(Method::DELETE, &path, &Payload::Object(options)).await;
        match deleted {
            // The next read tells whether it is already gone.
            Ok(_) => {}
            Err(failure) if failure.is(404) || failure.is(409) => {}
            Err(failure) => return Err(failure),
        }
    }
    Err(conflict(name).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managed_fields_are_converted_to_apply_once() {
        let entry = |manager: &str, operation: &str| {
            json!({
                "manager": manager,
                "operation": operation,
                "fieldsV1": {},
            })
        };
        let object = |entries: Vec<Value>| json!({"metadata": {"managedFields": entries}});
        let created = object(vec![entry("kubelet", "Update"), entry(MANAGER, "Update")]);
        assert_eq!(
            applied_entries(&created),
            Some(vec![entry("kubelet", "Update"), entry(MANAGER, "Apply")])
        );
        assert_eq!(applied_entries(&object(vec![entry(MANAGER, "Apply"), entry(MANAGER, "Update")])), None);
        assert_eq!(applied_entries(&object(vec![entry("kubectl", "Update")])), None);
        assert_eq!(applied_entries(&json!({})), None);
    }
}
