//! Fuzzes patches: sequences of operations against a simple model, and mutated bodies.
//!
//! For a long run, set `PROPTEST_CASES` and `PROPTEST_RNG_SEED`.

use std::collections::BTreeMap;

use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    sample::{Index, select},
    test_runner::RngSeed,
};
use serde_json::json;

use super::{Error, Fields, Rules, Value, apply};

const RULES: Rules = Rules { internal: &["status"], fixed: &["image_id"], dictionaries: &["labels"] };
/// Twenty errors with two names each, which are truncated to 60 characters.
const MESSAGE_MAX: usize = 8192;

type Labels = BTreeMap<String, String>;

#[derive(Clone, Debug)]
enum Target {
    Field(&'static str, String),
    Label(String, String),
    Labels(Labels),
}

#[derive(Clone, Debug, PartialEq)]
struct Model {
    fields: BTreeMap<&'static str, Option<String>>,
    labels: Labels,
}

impl Model {
    fn new() -> Self {
        let fields = ["name", "image_id", "status", "uuid"].map(|name| (name, Some("old".to_owned())));
        Self {
            fields: fields.into_iter().chain([("flavor_id", None)]).collect(),
            labels: [("a".to_owned(), "old".to_owned())].into(),
        }
    }

    fn patch(&self, body: &[u8]) -> Result<Self, Error> {
        let labels =
            self.labels.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
        let fields =
            self.fields.iter().map(|(name, value)| ((*name).to_owned(), Value::text(value.as_deref())));
        let mut patched: Fields =
            apply(fields.chain([("labels".to_owned(), Value::Map(labels))]).collect(), body, &RULES)?;
        let fields = self.fields.keys().map(|name| (*name, patched.text(name).some())).collect();
        let labels = patched.dictionary("labels").or(Labels::new());
        patched.finish().map(|()| Self { fields, labels })
    }

    /// Applies one operation; `None` if it is invalid.
    fn step(mut self, (op, target): &(&str, Target)) -> Option<Self> {
        match (*op, target.clone()) {
            (_, Target::Field("status" | "uuid" | "unknown", _))
            | ("remove", Target::Field("image_id", _)) => return None,
            ("add", Target::Field(name, _)) if self.fields[name].is_some() => return None,
            (op, Target::Field(name, value)) => {
                *self.fields.get_mut(name)? = (op != "remove").then_some(value)
            }
            ("add", Target::Label(key, value)) => self.labels.extend([(key, value)]),
            ("replace", Target::Label(key, value)) => *self.labels.get_mut(&key)? = value,
            (_, Target::Label(key, _)) => drop(self.labels.remove(&key)?),
            ("add", Target::Labels(_)) if !self.labels.is_empty() => return None,
            ("remove", Target::Labels(_)) => self.labels.clear(),
            (_, Target::Labels(labels)) => self.labels = labels,
        }
        Some(self)
    }
}

fn operations() -> impl Strategy<Value = Vec<(&'static str, Target)>> {
    let word = || select(vec!["a", "b", "c"]).prop_map(str::to_owned);
    let field = prop_oneof![8 => select(vec!["name", "flavor_id"]), 1 => select(vec!["image_id", "status", "uuid", "unknown"])];
    let target = prop_oneof![
        (field, word()).prop_map(|(name, value)| Target::Field(name, value)),
        (word(), word()).prop_map(|(key, value)| Target::Label(key, value)),
        btree_map(word(), word(), 0..3).prop_map(Target::Labels),
    ];
    vec((select(vec!["add", "replace", "remove"]), target), 0..6)
}

fn body(operations: &[(&str, Target)]) -> String {
    let operation = |(position, (op, target)): (usize, &(&str, Target))| {
        let (path, value) = match target {
            Target::Field(name, value) => (format!("/{name}"), json!(value)),
            Target::Label(key, value) => (format!("/labels/{key}"), json!(value)),
            Target::Labels(labels) if position.is_multiple_of(2) => {
                ("/labels".to_owned(), json!(json!(labels).to_string().replace('"', "'")))
            }
            Target::Labels(labels) => ("/labels".to_owned(), json!(labels)),
        };
        if *op == "remove" {
            json!({"op": op, "path": path})
        } else {
            json!({"op": op, "path": path, "value": value})
        }
    };
    operations.iter().enumerate().map(operation).collect::<serde_json::Value>().to_string()
}

fn fragment() -> impl Strategy<Value = String> {
    let short = select(vec![
        "", "/", "/labels", "/uuid", "~1", "\"", "'", "[", "{", "null", "1.5", "1", "\\u0000", "é", ",",
        "remove",
    ]);
    prop_oneof![8 => short.prop_map(str::to_owned), 1 => Just("x".repeat(2 * MESSAGE_MAX))]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_patch_equals_its_operations_applied_in_order(operations in operations()) {
        let expected = operations.iter().try_fold(Model::new(), Model::step);
        prop_assert_eq!(Model::new().patch(body(&operations).as_bytes()).ok(), expected);
    }

    #[test]
    fn a_mutated_patch_is_a_short_400_or_keeps_protected_fields(operations in operations(), edits in vec((any::<Index>(), fragment()), 1..3)) {
        let body = body(&operations);
        let mut parts: Vec<&str> = body.split('"').collect();
        for (at, fragment) in &edits {
            *at.get_mut(&mut parts) = fragment;
        }
        match Model::new().patch(parts.join("\"").as_bytes()) {
            Ok(Model { fields, .. }) => {
                prop_assert_eq!([fields["status"].as_deref(), fields["uuid"].as_deref()], [Some("old"); 2]);
                prop_assert!(fields["image_id"].is_some());
            }
            Err(error) => prop_assert!(error.status() == 400 && error.to_string().len() <= MESSAGE_MAX, "{:.200}", error.to_string()),
        }
    }
}
