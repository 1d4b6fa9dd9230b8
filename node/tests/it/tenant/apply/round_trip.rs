//! The property that an export plans no change. `JEROBOAM_TEST_ROUNDS` draws further projects.

use std::fs;

use http::Method;
use jeroboam_client::api::{Api, Request};
use proptest::{prelude::*, strategy::ValueTree as _, test_runner::TestRunner};
use serde_json::{Value, json};

use super::{super::TOKENS, Tenant, UNCHANGED};
use crate::{group::wait_until, said};

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn pick<S: Strategy>(runner: &mut TestRunner, strategy: S) -> S::Value {
    strategy.new_tree(runner).unwrap().current()
}

/// Draws a value of a shape of `shapes.yaml`.
fn draw(runner: &mut TestRunner, shape: &Value) -> Value {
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

/// Creates the objects through the API, which is faster than `apply` and independent of it.
fn create(tenant: &Tenant, file: &Value) {
    let api = Api::with_token("secret", &[tenant.urls()], std::time::Duration::from_secs(60)).unwrap();
    let post = |path: &[&str], mut body: Value| {
        body.as_object_mut().unwrap().retain(|key, _| key != "nodegroups" && key != "containers");
        api.send(&Request::new(Method::POST, path).unwrap().json(body.clone()))
            .unwrap_or_else(|error| panic!("{body}: {error}"));
    };
    let is_idle = || {
        !api.send(&Request::get(&["clusters"]).unwrap()).unwrap().body.to_string().contains("_IN_PROGRESS")
    };
    items(&file["templates"]).for_each(|template| post(&["clustertemplates"], template.clone()));
    items(&file["clusters"]).for_each(|cluster| post(&["clusters"], cluster.clone()));
    wait_until("the clusters are complete", is_idle);
    for cluster in items(&file["clusters"]) {
        for mut container in items(&cluster["containers"]).cloned() {
            container["cluster_uuid"] = cluster["name"].clone();
            post(&["containers"], container);
        }
        for group in items(&cluster["nodegroups"]) {
            post(&["clusters", cluster["name"].as_str().unwrap(), "nodegroups"], group.clone());
            // A change that interrupts another would wait long for that one's last call.
            wait_until("the group is complete", is_idle);
        }
    }
}

/// Fails if none of the objects has some field of the schema.
fn assert_covers(objects: &[&Value], schema: &Value) {
    for (name, schema) in
        schema["properties"].as_object().into_iter().flatten().filter(|(name, _)| *name != "$schema")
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

/// An export that omits a field would plan no change either.
fn assert_exported(name: &str, drawn: &Value, exported: &Value) {
    match (name, drawn) {
        ("password" | "merge_labels", _) => {}
        (_, Value::Object(fields)) => {
            fields.iter().for_each(|(name, value)| assert_exported(name, value, &exported[name]))
        }
        (_, Value::Array(list)) => {
            let own = Vec::from_iter(items(exported).filter(|item| item["name"] != "default-worker"));
            assert_eq!(list.len(), own.len(), "{name}");
            list.iter().zip(own).for_each(|(drawn, exported)| assert_exported(name, drawn, exported));
        }
        _ => {
            let stored = match (name, drawn.to_string().trim_matches('"')) {
                ("replicas", "1") | ("restart_policy", "no") => Value::Null,
                ("restart_policy", "unless-stopped") => json!("always"),
                ("cpus", number) => number.parse::<f64>().unwrap().to_string().into(),
                _ => drawn.clone(),
            };
            assert_eq!(*exported, stored, "{name}");
        }
    }
}

#[test]
fn an_export_plans_no_change() {
    let read =
        |path| input::yaml::document(&fs::read_to_string(path).unwrap()).unwrap().unwrap().to_json().unwrap();
    let shapes = read("tests/it/tenant/apply/shapes.yaml");
    let mut runner = TestRunner::deterministic();
    let rounds = std::env::var("JEROBOAM_TEST_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let files = Vec::from_iter((0..rounds).map(|_| draw(&mut runner, &shapes["file"])));
    assert_covers(&Vec::from_iter(&files), &read("../docs/reference/apply.schema.json"));
    for file in files {
        let tenant = Tenant::new(1, |backend, directory| {
            // Only an administrator may publish a template.
            fs::write(directory.join("api.tokens"), TOKENS.replace("\"member\"", "\"admin\", \"member\""))
                .unwrap();
            backend.member_settings(directory).unwrap().into_iter().collect()
        });
        let volume = tenant.backend.cloud(|cloud| cloud.add_volume("demo"));
        let with_image = |text: String, name| text.replace(name, &tenant.add_image());
        let text = ["\"IMAGE\"", "\"OTHER_IMAGE\""]
            .into_iter()
            .fold(file.to_string().replace("VOLUME", &volume), with_image);
        let file: Value = serde_json::from_str(&text).unwrap();
        create(&tenant, &file);
        let exports = ["export", "export --json"].map(|line| tenant.text(line));
        assert_exported("", &file, &serde_json::from_str(&exports[1]).unwrap());
        for text in exports.into_iter().chain([file.to_string()]) {
            let input = fs::File::open(tenant.save(&text).directory.path().join("f")).unwrap();
            assert_eq!(
                said(&tenant.command("apply -f - --plan --prune").stdin(input).output().unwrap()),
                UNCHANGED
            );
        }
    }
}
