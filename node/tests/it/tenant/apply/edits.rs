//! The property that a file's result does not depend on the file before it, unless the plan says so.

use std::collections::BTreeSet;

use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use super::{
    Tenant, UNCHANGED,
    draw::{Ids, assert_covers_schema, draw, items, pick, project, rounds, shape},
};

const LISTS: [&str; 4] = ["templates", "clusters", "nodegroups", "containers"];
const APPLY: &str = "apply -f f --prune --timeout 90s";
/// Each refusal restores one field or more, so this is never reached.
const MAX_REFUSALS: usize = 30;

/// Draws a file in which no text is a variable.
fn drawn(runner: &mut TestRunner) -> Value {
    serde_json::from_str(&draw(runner, &shape("edited")).to_string().replace("${", "$(")).unwrap()
}

fn keys(one: &Value, other: &Value) -> BTreeSet<String> {
    [one, other]
        .iter()
        .filter_map(|value| value.as_object())
        .flat_map(|fields| fields.keys().cloned())
        .collect()
}

fn restore(new: &mut Value, old: &Value, field: &str) {
    match old.get(field) {
        Some(value) => new[field] = value.clone(),
        None => drop(new.as_object_mut().unwrap().shift_remove(field)),
    }
}

/// Makes `new` an edit of `old`: the same objects, with some of the same values.
fn relate(runner: &mut TestRunner, new: &mut Value, old: &Value) {
    for field in keys(new, old) {
        if LISTS.contains(&field.as_str()) {
            for (new, old) in new[&field].as_array_mut().unwrap().iter_mut().zip(items(&old[&field])) {
                relate(runner, new, old);
            }
        } else if field == "name" || pick(runner, 0..4) == 0 {
            restore(new, old, &field);
        }
    }
}

/// Returns the JSON pointer of each object, with its subject in messages.
fn subjects(file: &Value) -> Vec<(String, String)> {
    let name = |object: &Value| object["name"].as_str().unwrap().to_owned();
    let templates = items(&file["templates"]).enumerate();
    let mut all = Vec::from_iter(
        templates.map(|(at, one)| (format!("/templates/{at}"), format!("template {}", name(one)))),
    );
    for (position, cluster) in items(&file["clusters"]).enumerate() {
        all.push((format!("/clusters/{position}"), format!("cluster {}", name(cluster))));
        for kind in ["nodegroup", "container"] {
            for (place, child) in items(&cluster[format!("{kind}s")]).enumerate() {
                let subject = format!("{kind} {}/{}", name(cluster), name(child));
                all.push((format!("/clusters/{position}/{kind}s/{place}"), subject));
            }
        }
    }
    all
}

/// Follows the refusals as a user would: restores the fields that one names, or else its whole object.
fn restore_refused(errors: &str, new: &mut Value, old: &Value) {
    let before = new.clone();
    for (pointer, subject) in subjects(old) {
        let new = new.pointer_mut(&pointer).unwrap();
        let old = old.pointer(&pointer).unwrap();
        let prefix = format!(" {subject}: ");
        for (_, cause) in errors.lines().filter_map(|line| line.split_once(&prefix)) {
            let is_changed = |field: &String| !LISTS.contains(&field.as_str()) && new[field] != old[field];
            let changed = Vec::from_iter(keys(new, old).into_iter().filter(is_changed));
            let named = Vec::from_iter(changed.iter().filter(|field| cause.contains(*field)).cloned());
            for field in if named.is_empty() { changed } else { named } {
                restore(new, old, &field);
            }
        }
    }
    assert_ne!(*new, before, "nothing that the file has changed is refused: {errors}");
}

/// Returns the project's objects, without the values that the server assigns.
fn exported(tenant: &Tenant, ids: &Ids) -> Value {
    let mut file: Value = serde_json::from_str(&ids.hide(tenant.text("export --json"))).unwrap();
    for (pointer, _) in subjects(&file) {
        let ports = file.pointer_mut(&format!("{pointer}/ports")).and_then(Value::as_array_mut);
        for port in ports.into_iter().flatten().filter(|port| port["host_port"].as_u64() >= Some(30_000)) {
            port["host_port"] = json!("assigned");
        }
    }
    file
}

/// Fails for a difference that `kept` does not name. Returns the number of differences.
fn assert_named(edited: &Value, fresh: &Value, kept: &[String]) -> usize {
    assert_eq!(subjects(edited), subjects(fresh));
    let mut differences = 0;
    let mut unnamed = Vec::new();
    for (pointer, subject) in subjects(edited) {
        let edited = edited.pointer(&pointer).unwrap();
        let fresh = fresh.pointer(&pointer).unwrap();
        for field in keys(edited, fresh).iter().filter(|field| !LISTS.contains(&field.as_str())) {
            if edited[field] == fresh[field] {
                continue;
            }
            differences += 1;
            // An export writes this flag for an object that lacks one of its parent's labels.
            let word = if field == "merge_labels" { "labels" } else { field };
            let is_named =
                kept.iter().any(|note| note.contains(&format!(" {subject} keeps")) && note.contains(word));
            if !is_named {
                unnamed.push(format!(
                    "{subject}: {field} is {}, but {} in a new one",
                    edited[field], fresh[field]
                ));
            }
        }
    }
    assert!(unnamed.is_empty(), "{unnamed:#?} {kept:#?}");
    differences
}

fn assert_edits_converge(version: u32) {
    let mut runner = TestRunner::deterministic();
    let pairs = Vec::from_iter((0..rounds()).map(|_| [(); 2].map(|()| drawn(&mut runner))));
    assert_covers_schema(pairs.as_flattened());
    for [mut old, mut new] in pairs {
        old["version"] = json!(version);
        new["version"] = json!(version);
        relate(&mut runner, &mut new, &old);

        let (tenant, ids) = project();
        tenant.save(&ids.fill(&old)).text(APPLY);
        for refusals in 0.. {
            let plan = tenant.save(&ids.fill(&new)).command("apply -f f --prune --plan").output().unwrap();
            if plan.status.success() {
                break;
            }
            assert!(plan.status.code() == Some(2) && refusals < MAX_REFUSALS, "{plan:?}");
            restore_refused(&String::from_utf8(plan.stderr).unwrap(), &mut new, &old);
        }
        let plan = tenant.json("apply -f f --prune --plan");
        let kept: Vec<String> = serde_json::from_value(plan["kept"].clone()).unwrap();
        let fresh = std::thread::scope(|scope| {
            let fresh = scope.spawn(|| {
                let (tenant, ids) = project();
                tenant.save(&ids.fill(&new)).text(APPLY);
                exported(&tenant, &ids)
            });
            tenant.text(APPLY);
            fresh.join().unwrap()
        });
        let named = assert_named(&exported(&tenant, &ids), &fresh, &kept);
        println!("{} lines in the plan, {named} named differences", items(&plan["diff"]).count());
        assert_eq!(tenant.text(APPLY), UNCHANGED);
    }
}

#[test]
fn an_edit_gives_the_objects_of_the_new_file_or_the_plan_names_the_difference() {
    assert_edits_converge(2);
}

#[test]
fn a_file_of_version_1_names_all_that_it_keeps() {
    assert_edits_converge(1);
}
