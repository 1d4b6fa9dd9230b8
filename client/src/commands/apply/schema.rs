//! Generates the published JSON Schema, and checks that it is current.

use serde_json::{Value, json};

use super::{
    format::{FILE, Field, Type},
    habits,
};

fn schema(kind: Type) -> Value {
    match kind {
        Type::Text => json!({"type": "string", "minLength": 1}),
        Type::TextOrEmpty => json!({"type": "string"}),
        Type::Numeral | Type::Memory => json!({"type": ["string", "number"], "minLength": 1}),
        Type::Command => {
            json!({"type": ["string", "array"], "minLength": 1, "items": {"type": ["string", "number"]}})
        }
        Type::Seconds(min, max) => json!({"type": ["integer", "string"], "minimum": min, "maximum": max}),
        Type::Choice(words) => json!({"enum": words}),
        Type::Integer(min, max) => json!({"type": "integer", "minimum": min, "maximum": max}),
        Type::Flag => json!({"type": "boolean"}),
        Type::Dictionary => {
            json!({"type": "object", "additionalProperties": or_null(schema(Type::TextOrEmpty))})
        }
        Type::List(fields) => json!({"type": "array", "items": schema(Type::Object(fields))}),
        Type::Object(fields) => {
            let required = fields.iter().filter(|field| field.is_required).map(|field| field.name);
            json!({
                "type": "object",
                "additionalProperties": false,
                "required": Value::from_iter(required),
                "properties": Value::from_iter(fields.iter().map(|field| (field.name, of_field(field)))),
            })
        }
    }
}

fn or_null(mut schema: Value) -> Value {
    match (schema["type"].take(), schema["enum"].as_array().cloned()) {
        (_, Some(words)) => return json!({"enum": Value::from_iter(words.into_iter().chain([Value::Null]))}),
        (Value::Array(types), _) => schema["type"] = types.into_iter().chain([json!("null")]).collect(),
        (only, _) => schema["type"] = json!([only, "null"]),
    }
    schema
}

fn of_field(field: &Field) -> Value {
    let mut schema = schema(field.kind);
    if habits::SHORT_FORMS.contains(&field.name) {
        schema["items"]["type"] = json!(["object", "string", "integer"]);
    }
    if field.can_unset { or_null(schema) } else { schema }
}

#[test]
fn the_published_schema_is_current() {
    const PATH: &str = "../docs/reference/apply.schema.json";
    let mut root = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "A file for jeroboam apply",
    });
    root.as_object_mut().unwrap().append(schema(Type::Object(FILE)).as_object_mut().unwrap());
    let text = format!("{root:#}\n");
    if std::env::var("JEROBOAM_PAGES").is_ok_and(|mode| mode == "write") {
        std::fs::write(PATH, &text).unwrap();
    }
    assert!(
        std::fs::read_to_string(PATH).unwrap() == text,
        "run: JEROBOAM_PAGES=write cargo xtask cargo test -p jeroboam-client"
    );
}
