//! The property that an export plans no change.

use std::fs;

use http::Method;
use jeroboam_client::api::{Api, Request};
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use super::{
    Tenant, UNCHANGED,
    draw::{assert_covers_schema, draw, items, project, rounds, shape},
};
use crate::{group::wait_until, said};

/// Creates the objects through the API, which is faster than `apply` and independent of it.
fn create(tenant: &Tenant, file: &Value) {
    let api = Api::with_token("secret", &[tenant.urls()], std::time::Duration::from_secs(60)).unwrap();
    let post = |path: &[&str], mut body: Value| {
        body.as_object_mut().unwrap().retain(|key, _| key != "nodegroups" && key != "containers");
        api.send(&Request::new(Method::POST, path).unwrap().json(body.clone()))
            .unwrap_or_else(|error| panic!("{body}: {error}"))
            .body
    };
    let is_idle = || {
        !api.send(&Request::get(&["clusters"]).unwrap()).unwrap().body.to_string().contains("_IN_PROGRESS")
    };
    items(&file["templates"]).for_each(|template| drop(post(&["clustertemplates"], template.clone())));
    items(&file["clusters"]).for_each(|cluster| drop(post(&["clusters"], cluster.clone())));
    wait_until("the clusters are complete", is_idle);
    for cluster in items(&file["clusters"]) {
        for mut container in items(&cluster["containers"]).cloned() {
            container["cluster_uuid"] = cluster["name"].clone();
            let created = post(&["containers"], container);
            let path = ["containers", created["uuid"].as_str().unwrap(), "start"];
            api.send(&Request::new(Method::PUT, &path).unwrap()).unwrap();
        }
        for group in items(&cluster["nodegroups"]) {
            post(&["clusters", cluster["name"].as_str().unwrap(), "nodegroups"], group.clone());
            // A change that interrupts another would wait long for that one's last call.
            wait_until("the group is complete", is_idle);
        }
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
    let mut runner = TestRunner::deterministic();
    let files = Vec::from_iter((0..rounds()).map(|_| draw(&mut runner, &shape("file"))));
    assert_covers_schema(&files);
    for file in files {
        let (tenant, ids) = project();
        let text = ids.fill(&file);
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
