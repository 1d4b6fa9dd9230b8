//! Reads objects whose fields may be missing or of another type.

use serde_json::Value;

/// Returns the string at a JSON pointer, unless it is empty.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    object.pointer(pointer)?.as_str().filter(|text| !text.is_empty())
}

/// The same for a message.
pub(crate) fn shown<'a>(object: &'a Value, pointer: &str) -> &'a str {
    text(object, pointer).unwrap_or("unknown")
}

pub(crate) fn items<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub(crate) fn name(object: &Value) -> &str {
    shown(object, "/metadata/name")
}

pub(crate) fn label<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["labels"][key].as_str()
}

/// Names a Kubernetes object in a message.
pub(crate) fn title(object: &Value) -> String {
    format!("{} {}", shown(object, "/kind"), name(object))
}

/// Two missing values are not equal.
pub(crate) fn agree(first: Option<&str>, second: Option<&str>) -> bool {
    first.is_some() && first == second
}
