//! Keeps Heat from replacing a master, or any node that is only switched off, during an unrelated update.
//!
//! Heat replaces every resource that a stack check has failed, and a check fails any server that is not
//! `ACTIVE`. So the driver clears those results before an update. It also sends `restricted_actions`, with
//! which Heat fails the update rather than replace a master's server, volume or port for any other reason.
//! The restriction is lifted only for a server that the update is meant to change.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::engine::JoinToken;
use serde_json::{Map, Value, json};

use super::{server_group::ServerGroup, servers::Servers, stack::Stack};

/// The parameter with a counter for each master; incrementing it replaces the server.
pub(super) const GENERATIONS: &str = "master_generations";
/// The parameter that remembers the lifted restrictions, so that a failed replacement can be retried.
const REPLACEABLE: &str = "replaceable_masters";
/// The parameter whose change makes Heat generate a new join token. Masters also learn from it that the
/// cluster exists.
pub(super) const SERIAL: &str = "update_serial";

/// Returns the indexes of the masters that a failed update was changing. The next update does that again.
pub(super) fn retried(stack: &Stack) -> BTreeSet<String> {
    if stack.status == "UPDATE_FAILED" { stack.list(REPLACEABLE) } else { BTreeSet::new() }
}

/// Returns the stack's current join token, from a master that has got it.
pub(super) fn join_token(stack: &Stack, servers: &Servers) -> Option<JoinToken> {
    let serial = stack.parameter(SERIAL)?;
    let key = format!("jeroboam.{SERIAL}");
    let mut current = servers.existing().filter(|server| server.metadata.get(&key) == Some(&serial));
    current.find_map(|server| JoinToken::parse(server.metadata.get("jeroboam.bootstrap_token")?))
}

/// Completes the request that updates the stack of an existing cluster. Returns whether it reuses the join
/// token.
///
/// A new token reaches the masters through their metadata, so it would fail the update while one of them
/// takes none. The last token is then used again, and the conductor extends its lifetime.
pub(super) fn protect(stack: &Stack, servers: &Servers, request: &mut Map<String, Value>) -> bool {
    let mut parameters = request.get("parameters").and_then(Value::as_object).cloned().unwrap_or_default();
    let mut replaceable: BTreeSet<String> =
        masters(stack).filter(|index| is_changed(stack, &parameters, index)).collect();
    if stack.parameter(REPLACEABLE).is_some() {
        replaceable.extend(retried(stack));
        parameters.insert(REPLACEABLE.to_owned(), json!(replaceable));
    }
    let is_blocked = ServerGroup::Masters.ids(stack).values().any(|id| servers.refuses_metadata(id));
    let reuses = stack.is_nested() && is_blocked && replaceable.is_empty();
    if stack.is_nested() && !reuses {
        parameters.insert(SERIAL.to_owned(), json!(stack.number(SERIAL).saturating_add(1)));
    }
    request.insert("parameters".to_owned(), parameters.into());
    request.insert("environment".to_owned(), environment(stack, &replaceable));
    reuses
}

fn masters(stack: &Stack) -> impl Iterator<Item = String> {
    // A tenant who edits the stack can set any count.
    const MAX_MASTERS: u64 = 100;
    (0..stack.number(&ServerGroup::Masters.count()).min(MAX_MASTERS)).map(|index| index.to_string())
}

/// Returns whether `parameters` give a master another image or generation.
fn is_changed(stack: &Stack, parameters: &Map<String, Value>, index: &str) -> bool {
    let after = |name: &str| -> BTreeMap<String, String> {
        match parameters.get(name) {
            Some(map) => serde_json::from_value(map.clone()).unwrap_or_default(),
            None => stack.map(name),
        }
    };
    let images = ServerGroup::Masters.key("images");
    let image = ServerGroup::Masters.key("image");
    let default_before = stack.parameter(&image);
    let default_after =
        parameters.get(&image).and_then(Value::as_str).map(str::to_owned).or_else(|| default_before.clone());
    let image_before = stack.map(&images).remove(index).or(default_before);
    let image_after = after(&images).remove(index).or(default_after);
    image_after != image_before || after(GENERATIONS).get(index) != stack.map(GENERATIONS).get(index)
}

/// Heat merges environments, so every master is listed each time.
fn environment(stack: &Stack, replaceable: &BTreeSet<String>) -> Value {
    let keep = json!({"restricted_actions": ["replace"]});
    let mut resources = Map::new();
    for index in masters(stack) {
        let server =
            if replaceable.contains(&index) { json!({"restricted_actions": []}) } else { keep.clone() };
        let master = json!({
            "restricted_actions": ["replace"],
            "server": server,
            "volume": keep,
            "usual_volume": keep,
        });
        resources.insert(index, master);
    }
    resources.insert("restricted_actions".to_owned(), json!(["replace"]));
    json!({
        "resource_registry": {
            "resources": {
                "masters": resources,
                "places": {"restricted_actions": ["replace"], "*": {"port": keep}},
            },
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the masters that Heat may replace in an update with `parameters`.
    fn replaceable(status: &str, previous: &str, parameters: &Value) -> Vec<&'static str> {
        let shown = json!({
            "number_of_masters": "3",
            "master_image": "old",
            "master_images": r#"{"0": "new"}"#,
            REPLACEABLE: previous,
        });
        let stack = serde_json::from_value(
            json!({"id": "1", "stack_name": "n", "stack_status": status, "parameters": shown}),
        )
        .unwrap();
        let mut request = Map::from_iter([("parameters".to_owned(), parameters.clone())]);
        protect(&stack, &Servers::default(), &mut request);
        let masters = &request["environment"]["resource_registry"]["resources"]["masters"];
        assert!(
            ["0", "1", "2"]
                .iter()
                .all(|index| masters[index]["usual_volume"]["restricted_actions"] == json!(["replace"]))
        );
        let lifted: Vec<_> = ["0", "1", "2"]
            .into_iter()
            .filter(|index| masters[index]["server"]["restricted_actions"] == json!([]))
            .collect();
        assert_eq!(request["parameters"][REPLACEABLE], json!(lifted));
        lifted
    }

    #[test]
    fn only_the_master_that_an_update_changes_may_be_replaced() {
        assert!(replaceable("CHECK_FAILED", "1", &json!({"number_of_minions": 5})).is_empty());
        assert_eq!(
            replaceable("UPDATE_COMPLETE", "0", &json!({"master_images": {"0": "new", "1": "new"}})),
            ["1"]
        );
        assert_eq!(replaceable("UPDATE_COMPLETE", "", &json!({GENERATIONS: {"2": "1"}})), ["2"]);
        assert_eq!(replaceable("UPDATE_FAILED", "2", &json!({})), ["2"], "a failed replacement is retried");
    }
}
