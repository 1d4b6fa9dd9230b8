//! A compact notation for response schemas: `uuid: uuid, name: text, labels: map, links: [Link], faults?: map`.
//!
//! The types are `text`, `int`, `bool`, `uuid`, `time`, `map` (of strings), `null` and `any`. `[T]` is a list, `{…}` an object, and a
//! capitalized name refers to a schema. `T?` is nullable, `key?` is optional, and `A | B` is a union.

use serde_json::{Map, Value, json};

/// Parses a type into a JSON Schema. Returns `None` on a syntax error.
pub(super) fn schema(text: &str) -> Option<Value> {
    let mut reader = Reader { rest: text.trim_start() };
    let schema = reader.either()?;
    reader.rest.is_empty().then_some(schema)
}

/// Parses a field list into an object schema.
pub(super) fn object(fields: &str) -> Option<Value> {
    let mut reader = Reader { rest: fields.trim_start() };
    let schema = reader.fields()?;
    reader.rest.is_empty().then_some(schema)
}

struct Reader<'t> {
    rest: &'t str,
}

impl<'t> Reader<'t> {
    /// Consumes `sign` if it comes next.
    fn takes(&mut self, sign: char) -> bool {
        match self.rest.strip_prefix(sign) {
            Some(rest) => {
                self.rest = rest.trim_start();
                true
            }
            None => false,
        }
    }

    fn word(&mut self) -> Option<&'t str> {
        let end = self.rest.find(|char: char| !(char.is_ascii_alphanumeric() || char == '_' || char == '-')).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at_checked(end).filter(|(word, _)| !word.is_empty())?;
        self.rest = rest.trim_start();
        Some(word)
    }

    fn either(&mut self) -> Option<Value> {
        let first = self.nullable()?;
        let mut all = vec![first];
        while self.takes('|') {
            all.push(self.nullable()?);
        }
        if all.len() == 1 { all.pop() } else { Some(json!({ "anyOf": all })) }
    }

    fn nullable(&mut self) -> Option<Value> {
        let mut schema = self.plain()?;
        if !self.takes('?') {
            return Some(schema);
        }
        let kind = schema.get("type").cloned();
        match (kind, schema.as_object_mut()) {
            (Some(kind), Some(object)) => {
                object.insert("type".to_owned(), json!([kind, "null"]));
                Some(schema)
            }
            _ => Some(json!({ "anyOf": [schema, { "type": "null" }] })),
        }
    }

    fn plain(&mut self) -> Option<Value> {
        if self.takes('[') {
            let items = self.either()?;
            return self.takes(']').then(|| json!({ "type": "array", "items": items }));
        }
        if self.takes('{') {
            let fields = self.fields()?;
            return self.takes('}').then_some(fields);
        }
        Some(match self.word()? {
            "any" => json!({}),
            "text" => json!({ "type": "string" }),
            "int" => json!({ "type": "integer" }),
            "bool" => json!({ "type": "boolean" }),
            "null" => json!({ "type": "null" }),
            "uuid" => json!({ "type": "string", "format": "uuid" }),
            "time" => json!({ "type": "string", "format": "date-time" }),
            "map" => json!({ "type": "object", "additionalProperties": { "type": "string" } }),
            name if name.starts_with(|char: char| char.is_ascii_uppercase()) => json!({ "$ref": format!("#/components/schemas/{name}") }),
            _ => return None,
        })
    }

    fn fields(&mut self) -> Option<Value> {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        loop {
            let name = self.word()?;
            if !self.takes('?') {
                required.push(name);
            }
            if !self.takes(':') {
                return None;
            }
            if properties.insert(name.to_owned(), self.either()?).is_some() {
                return None;
            }
            if !self.takes(',') {
                return Some(json!({ "type": "object", "properties": properties, "required": required }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notation_is_read() {
        let read = object("uuid: uuid, size: int?, faults?: map, links: [Link], roll: Roll?, one: A | null").unwrap();
        let expected = json!({
            "type": "object",
            "properties": {
                "uuid": { "type": "string", "format": "uuid" },
                "size": { "type": ["integer", "null"] },
                "faults": { "type": "object", "additionalProperties": { "type": "string" } },
                "links": { "type": "array", "items": { "$ref": "#/components/schemas/Link" } },
                "roll": { "anyOf": [{ "$ref": "#/components/schemas/Roll" }, { "type": "null" }] },
                "one": { "anyOf": [{ "$ref": "#/components/schemas/A" }, { "type": "null" }] },
            },
            "required": ["uuid", "size", "links", "roll", "one"],
        });
        assert_eq!(read, expected);
        assert_eq!(schema("{ids: [int], next?: text}").unwrap()["properties"]["ids"]["items"]["type"], "integer");
        for bad in ["", "a", "a: b", "a: int,", "a: int b: int", "a: [int", "a: int, a: int", "a int"] {
            assert_eq!(object(bad), None, "{bad}");
        }
    }
}
