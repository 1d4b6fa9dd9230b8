//! Fuzzes the literal parser: round trips through the notations of Python and JSON, and agreement with the
//! JSON parser.
//!
//! For a long run, set `PROPTEST_CASES` and `PROPTEST_RNG_SEED`.

use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    sample::{Index, select},
    test_runner::RngSeed,
};

use super::{DEPTH_MAX, Value, pairs, parse};

const FRAGMENTS: &[&str] = &[
    "", "[", "]", "{", "}", "(", ")", ",", ":", "'", "\"", "\\", "\\u", "\\ud83d", "\\U", "\\x", "\\b", "-",
    "0", "e9", ".", "=", " ", "\n", "é",
];

#[derive(Clone, Copy, Debug)]
enum Notation {
    /// `json.dumps`
    Json,
    /// `ascii`, which escapes like `repr` and more often
    Python,
}

fn text() -> impl Strategy<Value = String> {
    vec(any::<char>().prop_filter("stored keys end with NUL", |char| *char != '\0'), 0..5)
        .prop_map(String::from_iter)
}

fn value() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        any::<i64>().prop_map(|number| Value::Integer(number.into())),
        any::<i32>().prop_map(|number| Value::Float(f64::from(number) / 1024.0)),
        text().prop_map(Value::Text),
    ];
    scalar.prop_recursive(3, 12, 4, |inner| {
        let map =
            btree_map(text(), inner.clone(), 0..4).prop_map(|map| Value::Map(map.into_iter().collect()));
        prop_oneof![vec(inner, 0..4).prop_map(Value::List), map]
    })
}

fn quoted(text: &str, notation: Notation) -> String {
    let escape = |char: char| match (char, notation) {
        ('\\', _) | ('"', Notation::Json) | ('\'', Notation::Python) => format!("\\{char}"),
        ('\n', _) => "\\n".to_owned(),
        (' '..='~', _) => char.to_string(),
        ('\u{8}', Notation::Json) => "\\b".to_owned(),
        ('\u{c}', Notation::Json) => "\\f".to_owned(),
        (_, Notation::Json) => {
            char.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect()
        }
        (..='\u{ff}', Notation::Python) => format!("\\x{:02x}", u32::from(char)),
        (..='\u{ffff}', Notation::Python) => format!("\\u{:04x}", u32::from(char)),
        (_, Notation::Python) => format!("\\U{:08x}", u32::from(char)),
    };
    let quote = if matches!(notation, Notation::Json) { '"' } else { '\'' };
    format!("{quote}{}{quote}", text.chars().map(escape).collect::<String>())
}

fn print(value: &Value, notation: Notation) -> String {
    match (value, notation) {
        (Value::Null, Notation::Json) => "null".to_owned(),
        (Value::Null, Notation::Python) => "None".to_owned(),
        (Value::Bool(flag), Notation::Json) => flag.to_string(),
        (Value::Bool(flag), Notation::Python) => if *flag { "True" } else { "False" }.to_owned(),
        (Value::Integer(number), _) => number.to_string(),
        (Value::Float(number), _) => format!("{number:?}"),
        (Value::Text(text), _) => quoted(text, notation),
        (Value::List(list), _) => {
            format!("[{}]", list.iter().map(|item| print(item, notation)).collect::<Vec<_>>().join(", "))
        }
        (Value::Map(map), _) => {
            let entries: Vec<_> = map
                .iter()
                .map(|(key, item)| format!("{}: {}", quoted(key, notation), print(item, notation)))
                .collect();
            format!("{{{}}}", entries.join(", "))
        }
    }
}

fn notation() -> impl Strategy<Value = Notation> {
    select(vec![Notation::Json, Notation::Python])
}

/// A printed value, sometimes nested to around the depth limit, with some characters replaced.
fn mutated() -> impl Strategy<Value = String> {
    let nesting = prop_oneof![4 => Just(0), 1 => DEPTH_MAX - 3..DEPTH_MAX + 2];
    (value(), notation(), nesting, vec((any::<Index>(), select(FRAGMENTS)), 0..3)).prop_map(
        |(value, notation, nesting, edits)| {
            let printed =
                format!("{}{}{}", "[".repeat(nesting), print(&value, notation), "]".repeat(nesting));
            let mut parts: Vec<&str> = printed.split_inclusive(|_: char| true).collect();
            for (at, fragment) in edits {
                *at.get_mut(&mut parts) = fragment;
            }
            parts.concat()
        },
    )
}

/// The depth of a value, and the number of its nodes and string bytes.
fn measure(value: &Value) -> (usize, usize) {
    let child = |(depth, size): (usize, usize), (key, item): (&str, &Value)| {
        let (item_depth, item_size) = measure(item);
        (depth.max(item_depth + 1), size + key.len() + item_size)
    };
    match value {
        Value::Text(text) => (0, 1 + text.len()),
        Value::List(list) => list.iter().map(|item| ("", item)).fold((1, 1), child),
        Value::Map(map) => map.iter().map(|(key, item)| (key.as_str(), item)).fold((1, 1), child),
        _ => (0, 1),
    }
}

/// Equality, except that serde_json rounds floats less exactly and reads `-0` and integers beyond 64 bits as
/// floats.
fn same(ours: &Value, json: &Value) -> bool {
    match (ours, json) {
        (Value::Integer(ours), Value::Float(_)) => same(&Value::Float(*ours as f64), json),
        (Value::Float(ours), Value::Float(json)) => {
            (ours - json).abs() <= json.abs() * 1e-14 + f64::MIN_POSITIVE
        }
        (Value::List(ours), Value::List(json)) => {
            ours.len() == json.len() && ours.iter().zip(json).all(|(ours, json)| same(ours, json))
        }
        (Value::Map(ours), Value::Map(json)) => {
            ours.len() == json.len()
                && ours.iter().zip(json).all(|(ours, json)| ours.0 == json.0 && same(&ours.1, &json.1))
        }
        _ => ours == json,
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn printed_values_round_trip(value in value(), notation in notation()) {
        let printed = print(&value, notation);
        prop_assert_eq!(parse(&printed), Some(value), "{}", printed);
    }

    #[test]
    fn mutated_input_gives_bounded_values_and_agrees_with_json(text in mutated()) {
        let ours = parse(&text);
        for value in ours.iter().chain(&pairs(&text)) {
            let (depth, size) = measure(value);
            prop_assert!(depth <= DEPTH_MAX && size <= text.len() + 1, "depth {}, size {}", depth, size);
        }
        if let Ok(json) = Value::parse(&text) {
            prop_assert!(ours.as_ref().is_some_and(|ours| same(ours, &json)), "{:?} is not {:?}", ours, json);
        }
    }
}
