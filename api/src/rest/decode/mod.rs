//! Decodes JSON bodies into typed fields and reports all errors at once.
//!
//! The rules are those of Magnum's web framework: unknown and read-only keys are rejected, `null` differs
//! from absent, numbers and booleans may be strings, and label values may be any scalar. A handler takes each
//! field it knows from [`Fields`] and must call [`Fields::finish`] before it uses them. [`scalar`] has the
//! conversions, [`value`] the JSON tree, and [`literal`] the Python literals.

pub(crate) mod fields;
pub(crate) mod literal;
pub(crate) mod scalar;
pub(crate) mod value;

pub(crate) use fields::{Fields, Given, ValidationErrors};
pub(crate) use value::{Object, Value};

use crate::error::Error;

/// Parses a request body that must be a JSON object.
pub(crate) fn object(body: &[u8]) -> Result<Fields, Error> {
    match json(body)? {
        Value::Map(object) => Ok(Fields::new(object)),
        other => Err(Error::invalid(format!("the body must be a JSON object, not {}", other.kind()))),
    }
}

/// Parses a request body as any JSON value.
pub(crate) fn json(body: &[u8]) -> Result<Value, Error> {
    let invalid = |reason: String| Error::invalid(format!("the body is not valid JSON: {reason}"));
    let text = input::decode(body).map_err(|error| invalid(error.to_string()))?;
    if text.is_empty() {
        return Err(Error::invalid("this request needs a JSON body"));
    }
    Value::parse(&text).map_err(|error| invalid(format!("{error}{}", input::json_hint(&text))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_may_have_a_byte_order_mark() {
        let marked = "\u{feff}{\"name\": \"ä\"}\r\n";
        let expected = json("{\"name\": \"ä\"}".as_bytes()).ok();
        assert!(expected.is_some());
        assert_eq!(json(marked.as_bytes()).ok(), expected);
        assert_eq!(
            json(&marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).ok(),
            expected
        );
    }
}
