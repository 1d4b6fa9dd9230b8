//! Fuzzes the manifest reader with mutated manifests and with YAML aliases.
//!
//! For a long run, set `PROPTEST_CASES` and `PROPTEST_RNG_SEED`.

use input::yaml::EXPANDED_MAX;
use model::workload::{WorkloadKind, WorkloadSpec};
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
    test_runner::RngSeed,
};
use serde_json::Value;

use super::spec;
use crate::object;

const MESSAGE_MAX: usize = 1000;

/// Tokens are separated by spaces, so that each can be replaced.
const SEEDS: &[(WorkloadKind, &str)] = &[
    (
        WorkloadKind::Pod,
        "kind: Pod \nmetadata: { name: web , namespace: ns , labels: { a : b } } \nspec: \n containers: \n \
         - image: i \n",
    ),
    (
        WorkloadKind::Service,
        "apiVersion: v1 \nmetadata: \n name: web \nspec: { selector: { a : b } , ports: [ { port: 80 } ] } \
         \n",
    ),
    (
        WorkloadKind::ReplicationController,
        "metadata: { name: web } \nspec: \n replicas: 2 \n selector: &a { a : b } \n template: { metadata: \
         { labels: *a } , spec: { containers: [ { image: i } ] } } \n",
    ),
    (
        WorkloadKind::Pod,
        concat!(
            r#"{ "kind" : "Pod" , "metadata" : { "name" : "web" } , "#,
            r#""spec" : { "containers" : [ { "image" : "i" } ] } }"#
        ),
    ),
];

const FRAGMENTS: &[&str] = &[
    "",
    "\n",
    "\t",
    "-",
    "?",
    ":",
    "[",
    "]",
    "{",
    "}",
    "[]",
    "{}",
    "'",
    "\"",
    "|",
    "#",
    "&a",
    "*a",
    "*b",
    "<<:",
    "!!binary",
    "!!int",
    "\n---\n",
    "null",
    "true",
    "-1",
    "1.5",
    ".nan",
    "0x10",
    "4294967296",
    "../x",
    "a/b",
    "a?b",
    "a.b",
    "Web",
    "é",
    "\u{feff}",
    r#""\0""#,
    r#""a\nb""#,
];

fn mutated() -> impl Strategy<Value = (WorkloadKind, String)> {
    let long = select(vec!["x", "*x", "[", "\"x\""])
        .prop_map(|token| token.replace(['x'], &"x".repeat(MESSAGE_MAX)).replace('[', &"[".repeat(300)));
    let fragment = prop_oneof![6 => select(FRAGMENTS).prop_map(str::to_owned), 1 => long];
    (select(SEEDS), vec((any::<Index>(), fragment), 0..3)).prop_map(|((kind, seed), edits)| {
        let mut tokens: Vec<&str> = seed.split(' ').collect();
        for (at, fragment) in &edits {
            *at.get_mut(&mut tokens) = fragment;
        }
        (kind, tokens.join(" "))
    })
}

fn string_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(list) => list.iter().map(string_bytes).sum(),
        Value::Object(map) => map.iter().map(|(key, item)| key.len() + string_bytes(item)).sum(),
        _ => 0,
    }
}

#[test]
fn the_seeds_are_valid() {
    for (kind, seed) in SEEDS {
        assert_eq!(spec(*kind, seed, None).unwrap().name, "web");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_mutated_manifest_gives_a_short_error_or_survives_conversion_to_json((kind, text) in mutated()) {
        match spec(kind, &text, None) {
            Err(error) => {
                prop_assert!(error.0.len() <= MESSAGE_MAX, "{} bytes: {:.100}", error.0.len(), error.0);
            }
            Ok(read) => {
                // Both become segments of a URL.
                for name in [&read.name, &read.namespace] {
                    let is_safe = name.bytes().all(|byte| {
                        byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte)
                    });
                    prop_assert!(is_safe && !name.is_empty() && !name.starts_with('.'), "{:?}", name);
                }
                let json = Value::Object(object(&text).unwrap()).to_string();
                prop_assert_eq!(spec(kind, &json, None), Ok(WorkloadSpec { manifest: json, ..read }));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 50,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn aliases_expand_to_a_bounded_size(bytes in 1..20_000_usize, widths in vec(1..10_usize, 0..5)) {
        let level = |(number, width): (usize, &usize)| {
            format!("k{number}: &a{} [{}]\n", number + 1, vec![format!("*a{number}"); *width].join(","))
        };
        let levels: String = widths.iter().enumerate().map(level).collect();
        let text = format!("k: &a0 {}\n{levels}", "x".repeat(bytes));
        match object(&text) {
            Ok(read) => prop_assert!(string_bytes(&Value::Object(read)) <= EXPANDED_MAX),
            Err(error) => {
                prop_assert!(bytes * widths.iter().product::<usize>() * 5 > EXPANDED_MAX / 2, "{}", error);
            }
        }
    }
}
