//! Generates the published JSON Schema, and checks that it is current.

use serde_json::{Value, json};

use super::format::{FILE, Type};

fn schema(kind: Type) -> Value {
    match kind {
        Type::Text => json!({"type": "string", "minLength": 1}),
        Type::TextOrEmpty => json!({"type": "string"}),
        Type::Choice(words) => json!({"enum": words}),
        Type::Integer(min, max) => json!({"type": "integer", "minimum": min, "maximum": max}),
        Type::Flag => json!({"type": "boolean"}),
        Type::Dictionary => json!({"type": "object", "additionalProperties": schema(Type::TextOrEmpty)}),
        Type::List(fields) => json!({"type": "array", "items": schema(Type::Object(fields))}),
        Type::Object(fields) => {
            let required = fields.iter().filter(|field| field.is_required).map(|field| field.name);
            json!({
                "type": "object",
                "additionalProperties": false,
                "required": Value::from_iter(required),
                "properties": Value::from_iter(fields.iter().map(|field| (field.name, schema(field.kind)))),
            })
        }
    }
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
