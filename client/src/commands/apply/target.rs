//! Decides what the file asks of an existing object, also for the fields that it omits. Pure.
//!
//! The measure is the object that the file would create, called `fresh`. Each field that differs from it is
//! either changed, or named as kept.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::{
    diff::{entries, is_met},
    format::{Change, Field, Type},
};

/// Dropping it from a file must not expose the cluster.
const PROTECTION: &str = "deletion_protection";

/// The state to which an object is brought.
#[derive(Default)]
pub(super) struct Target {
    /// The fields to compare. Null unsets one.
    pub(super) fields: Map<String, Value>,
    /// The paths that stay unlike a new object's, only because the file has version 1.
    pub(super) omitted: Vec<String>,
    /// Those that stay in any version.
    pub(super) kept: Vec<String>,
}

/// The inputs for one object.
pub(super) struct Comparison<'a> {
    pub(super) given: &'a Value,
    /// The API's object.
    pub(super) live: &'a Value,
    /// The values that a new object would get from its parent or from the server. For a field that another
    /// actor owns, it has the present value.
    pub(super) fresh: &'a Value,
    /// Whether an omitted field is unset.
    pub(super) is_whole: bool,
}

impl Comparison<'_> {
    pub(super) fn target(&self, fields: &[Field]) -> Target {
        let mut target = Target::default();
        for field in fields.iter().filter(|field| field.change != Change::Ignored) {
            let value = if field.name == "labels" {
                self.labels(&mut target)
            } else {
                self.field(field, &mut target)
            };
            target.fields.extend(value.map(|value| (field.name.to_owned(), value)));
        }
        target
    }

    /// Returns `None` if the field is left alone.
    fn field(&self, field: &Field, target: &mut Target) -> Option<Value> {
        let live = &self.live[field.name];
        let given = self.given.get(field.name);
        if let Some(given) = given.filter(|given| !given.is_null()) {
            let Type::Object(inner) = field.kind else { return Some(given.clone()) };
            return Some(self.object(field.name, inner, given, target));
        }
        let fresh = &self.fresh[field.name];
        let fresh = if fresh.is_null() { field.default() } else { fresh.clone() };
        if is_met(field, &fresh, live) {
            return None;
        }
        let can_change = field.can_unset && field.change != Change::Fixed;
        if given.is_some() || (self.is_whole && can_change) {
            return Some(fresh);
        }
        let list = if can_change { &mut target.omitted } else { &mut target.kept };
        list.push(field.name.to_owned());
        None
    }

    /// Completes an object such as a health check, which a request replaces as a whole.
    fn object(&self, name: &str, fields: &[Field], given: &Value, target: &mut Target) -> Value {
        let mut complete = Map::new();
        for field in fields {
            let live = &self.live[name][field.name];
            let value = match given.get(field.name) {
                Some(value) if !value.is_null() => value.clone(),
                None if !self.is_whole && !is_met(field, &Value::Null, live) => {
                    target.omitted.push(format!("{name}.{}", field.name));
                    live.clone()
                }
                _ => field.default(),
            };
            if !value.is_null() {
                complete.insert(field.name.to_owned(), value);
            }
        }
        complete.into()
    }

    /// Returns the labels that its user has written, and not inherited.
    fn own_labels(&self) -> impl Iterator<Item = &str> {
        let inherits = self.live.get("labels_added").is_some();
        let lists: &[&str] = if inherits { &["labels_added", "labels_overridden"] } else { &["labels"] };
        lists.iter().flat_map(|list| entries(&self.live[list])).map(|(key, _)| key)
    }

    fn labels(&self, target: &mut Target) -> Option<Value> {
        let given = &self.given["labels"];
        let written = Vec::from_iter(entries(given).filter(|(_, value)| !value.is_null()));
        // As in Magnum, an object without labels of its own inherits in any case.
        let inherits = self.given["merge_labels"] != false || written.is_empty();
        let inherited = entries(&self.fresh["labels"]).filter(|_| inherits);
        let owned = |(key, value): (&str, &Value)| (key.to_owned(), value.clone());
        let fresh = Map::from_iter(inherited.chain(written.iter().copied()).map(owned));

        let drops_all = self.is_whole || self.given.get("labels").is_some_and(Value::is_null);
        let own = BTreeSet::from_iter(self.own_labels());
        let mut labels = Map::from_iter(entries(&self.live["labels"]).map(owned));
        for key in BTreeSet::from_iter(labels.keys().chain(fresh.keys()).cloned()) {
            let is_own = own.contains(key.as_str()) && key != PROTECTION;
            if labels.get(&key) == fresh.get(&key) {
                continue;
            }
            if given.get(&key).is_none() && !(is_own && drops_all) {
                let list = if is_own { &mut target.omitted } else { &mut target.kept };
                list.push(format!("labels.{key}"));
            } else if let Some(value) = fresh.get(&key) {
                labels.insert(key, value.clone());
            } else {
                labels.shift_remove(&key);
            }
        }
        let is_changed = labels.len() != entries(&self.live["labels"]).count()
            || entries(&self.live["labels"]).any(|(key, value)| labels.get(key) != Some(value));
        is_changed.then(|| labels.into())
    }
}

/// Removes the fields that are unset, at any depth, because a new object has nothing to unset.
pub(super) fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let set = fields.iter().filter(|(_, value)| !value.is_null());
            set.map(|(name, value)| (name.clone(), without_nulls(value))).collect()
        }
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        other => other.clone(),
    }
}
