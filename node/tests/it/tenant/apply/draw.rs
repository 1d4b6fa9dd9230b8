//! Draws files from `shapes.yaml`.

use std::fs;

use proptest::{prelude::*, strategy::ValueTree as _, test_runner::TestRunner};
use serde_json::Value;

use super::{super::TOKENS, Tenant};

/// The fields that say how the file is read, and that no object has.
const OF_THE_FILE: [&str; 3] = ["$schema", "version", "env_file"];

fn read(path: &str) -> Value {
    input::yaml::document(&fs::read_to_string(path).unwrap()).unwrap().unwrap().to_json().unwrap()
}

pub(super) fn shape(name: &str) -> Value {
    read("tests/it/tenant/apply/shapes.yaml")[name].take()
}

/// `JEROBOAM_TEST_ROUNDS` draws further projects.
pub(super) fn rounds() -> u32 {
    std::env::var("JEROBOAM_TEST_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap())
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn pick<S: Strategy>(runner: &mut TestRunner, strategy: S) -> S::Value {
    strategy.new_tree(runner).unwrap().current()
}

/// Draws a value of a shape of `shapes.yaml`.
pub(super) fn draw(runner: &mut TestRunner, shape: &Value) -> Value {
    match shape {
        Value::String(pattern) => match pattern.strip_prefix('=') {
            Some(pattern) => serde_json::from_str(&pick(runner, pattern)).unwrap(),
            None => pick(runner, pattern.as_str()).into(),
        },
        Value::Array(list) => {
            let shapes = list.chunks(2).flat_map(|pair| (0..pair[0].as_u64().unwrap()).map(|_| &pair[1]));
            shapes.map(|shape| draw(runner, shape)).collect()
        }
        Value::Object(fields) => {
            let field = |(key, shape): (&String, _)| {
                (!key.ends_with('?') || pick(runner, 0..3) > 0)
                    .then(|| (pick(runner, key.trim_end_matches('?')), draw(runner, shape)))
            };
            fields.iter().filter_map(field).collect()
        }
        _ => shape.clone(),
    }
}

/// Fails if none of the objects has some field of the schema.
fn assert_covers(objects: &[&Value], schema: &Value) {
    for (name, schema) in schema["properties"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| !OF_THE_FILE.contains(&name.as_str()))
    {
        let values = Vec::from_iter(
            objects
                .iter()
                .filter_map(|object| object.get(name))
                .flat_map(|value| items(value).chain([value])),
        );
        assert!(!values.is_empty(), "shapes.yaml lacks {name}");
        assert_covers(&values, schema.get("items").unwrap_or(schema));
    }
}

pub(super) fn assert_covers_schema(files: &[Value]) {
    assert_covers(&Vec::from_iter(files), &read("../docs/reference/apply.schema.json"));
}

/// The placeholders of `shapes.yaml` with their IDs in one project, both as JSON.
pub(super) struct Ids([(&'static str, String); 3]);

impl Ids {
    pub(super) fn fill(&self, file: &Value) -> String {
        self.0.iter().fold(file.to_string(), |text, (name, id)| text.replace(name, id))
    }

    pub(super) fn hide(&self, text: String) -> String {
        self.0.iter().fold(text, |text, (name, id)| text.replace(id, name))
    }
}

/// Returns an empty project that can have all drawn objects.
pub(super) fn project() -> (Tenant, Ids) {
    let tenant = Tenant::new(1, |backend, directory| {
        // Only an administrator may publish a template.
        fs::write(directory.join("api.tokens"), TOKENS.replace("\"member\"", "\"admin\", \"member\""))
            .unwrap();
        backend.member_settings(directory).unwrap().into_iter().collect()
    });
    let volume = tenant.backend.cloud(|cloud| cloud.add_volume("demo"));
    let ids = [
        ("\"IMAGE\"", tenant.add_image()),
        ("\"OTHER_IMAGE\"", tenant.add_image()),
        ("\"VOLUME\"", format!("{volume:?}")),
    ];
    (tenant, Ids(ids))
}
