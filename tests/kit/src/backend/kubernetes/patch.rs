//! JSON merge patches, and server-side apply with its `managedFields`. A list counts as one field.

use serde_json::{Map, Value, json};

/// Applies a JSON merge patch (RFC 7386).
pub(super) fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else { return target.clone_from(patch) };
    let mut fields = if let Value::Object(fields) = target.take() { fields } else { Map::new() };
    for (name, value) in changes {
        if value.is_null() {
            fields.shift_remove(name);
        } else {
            merge(fields.entry(name).or_insert(Value::Null), value);
        }
    }
    *target = fields.into();
}

/// Applies a strategic merge patch, all of whose lists have the merge key `name`.
pub(super) fn merge_by_name(target: &mut Value, patch: &Value) {
    match (target, patch) {
        (target, Value::Object(changes)) => {
            changes.iter().for_each(|(name, change)| merge_by_name(&mut target[name], change))
        }
        (Value::Array(items), Value::Array(changes)) => {
            for change in changes {
                match items.iter_mut().find(|item| item["name"] == change["name"]) {
                    _ if change["$patch"] == "delete" => items.retain(|item| item["name"] != change["name"]),
                    Some(item) => merge_by_name(item, change),
                    None => items.push(change.clone()),
                }
            }
        }
        (target, _) => target.clone_from(patch),
    }
}

/// Merges the body of a create or a merge patch into an object, and adds its fields to those of the manager's
/// updates.
pub(super) fn update(object: &mut Value, body: &Value, manager: &str) {
    merge(object, body);
    // A client may rewrite the entries.
    if body["metadata"].get("managedFields").is_none() {
        edit_entry(object, manager, "Update", |owned| merge(owned, &owned_fields(body)));
    }
}

/// Merges a manifest into an object, and removes the fields that the manager applied before and that nobody
/// owns now.
pub(super) fn apply(object: &mut Value, manifest: &Value, manager: &str) {
    let mut before = Value::Null;
    edit_entry(object, manager, "Apply", |owned| before = std::mem::replace(owned, owned_fields(manifest)));
    let entries = entries(object);
    prune(object, &before, &entries.iter().map(|entry| &entry["fieldsV1"]).collect::<Vec<_>>());
    merge(object, manifest);
}

fn entries(object: &Value) -> Vec<Value> {
    object["metadata"]["managedFields"].as_array().cloned().unwrap_or_default()
}

/// Changes the field set of an entry in `managedFields`, which is created if necessary.
fn edit_entry(object: &mut Value, manager: &str, operation: &str, edit: impl FnOnce(&mut Value)) {
    let mut entries = entries(object);
    let index = entries
        .iter()
        .position(|entry| entry["manager"] == manager && entry["operation"] == operation)
        .unwrap_or_else(|| {
            entries.push(json!({"manager": manager, "operation": operation}));
            entries.len() - 1
        });
    edit(&mut entries[index]["fieldsV1"]);
    merge(object, &json!({"metadata": {"managedFields": entries}}));
}

/// Returns the field set of a request body, without the fields that identify the object.
fn owned_fields(body: &Value) -> Value {
    fn field_set(value: &Value) -> Value {
        let fields = value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        fields.map(|(name, value)| (format!("f:{name}"), field_set(value))).collect::<Map<_, _>>().into()
    }
    let mut body = body.clone();
    let metadata = json!({"name": null, "namespace": null, "uid": null, "resourceVersion": null});
    merge(&mut body, &json!({"apiVersion": null, "kind": null, "metadata": metadata}));
    field_set(&body)
}

/// Removes the fields in the set `released` that are in none of the sets `owned`.
fn prune(value: &mut Value, released: &Value, owned: &[&Value]) {
    let Value::Object(fields) = value else { return };
    fields.retain(|name, child| {
        let key = format!("f:{name}");
        let Some(released) = released.get(&key) else { return true };
        let owned: Vec<&Value> = owned.iter().filter_map(|set| set.get(&key)).collect();
        prune(child, released, &owned);
        !owned.is_empty() || child.as_object().is_some_and(|rest| !rest.is_empty())
    });
}
