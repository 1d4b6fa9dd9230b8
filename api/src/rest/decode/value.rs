//! A JSON tree that rejects any input on which two parsers could disagree.
//!
//! Object keys keep their order and must be unique. Depth is bounded, strings may not contain NUL (it
//! terminates strings in storage keys), and numbers must fit a 64-bit type. The tree is small and
//! short-lived: handlers move their fields out of it.

use std::{collections::HashSet, fmt};

use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};

use super::fields::shortened;

/// The deepest nesting of objects and lists.
pub(crate) const DEPTH_MAX: usize = 64;

/// From this many keys on, duplicates are detected with a set instead of a linear search. A template with all
/// its fields has fewer.
const FEW_KEYS: usize = 48;

/// A JSON value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Integer(i128),
    Float(f64),
    Text(String),
    List(Vec<Value>),
    Map(Object),
}

/// The members of a JSON object in their order.
pub(crate) type Object = Vec<(String, Value)>;

impl Value {
    /// Parses JSON. The error gives the position and the reason.
    pub(crate) fn parse(text: &str) -> Result<Self, serde_json::Error> {
        let mut reader = serde_json::Deserializer::from_str(text);
        let value = Depth(DEPTH_MAX).deserialize(&mut reader)?;
        reader.end()?;
        Ok(value)
    }

    /// The type's name, for error messages.
    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Integer(_) | Self::Float(_) => "a number",
            Self::Text(_) => "a string",
            Self::List(_) => "a list",
            Self::Map(_) => "an object",
        }
    }

    /// Converts an optional string; `None` becomes null.
    pub(crate) fn text(text: Option<&str>) -> Self {
        text.map_or(Self::Null, |text| Self::Text(text.to_owned()))
    }

    /// Converts an optional number; `None` becomes null.
    pub(crate) fn number(number: Option<u32>) -> Self {
        number.map_or(Self::Null, |number| Self::Integer(number.into()))
    }
}

/// Deserializes a value with this much nesting left.
struct Depth(usize);

impl<'de> DeserializeSeed<'de> for Depth {
    type Value = Value;
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl Depth {
    fn deeper<E: serde::de::Error>(&self) -> Result<usize, E> {
        self.0.checked_sub(1).ok_or_else(|| E::custom(format_args!("nested deeper than {DEPTH_MAX} levels")))
    }
}

fn checked<E: serde::de::Error>(text: &str) -> Result<(), E> {
    if text.contains('\0') { Err(E::custom("a string contains a NUL character")) } else { Ok(()) }
}

impl<'de> Visitor<'de> for Depth {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }
    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }
    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Integer(value.into()))
    }
    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Integer(value.into()))
    }
    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Value::Float(value))
    }
    /// A borrowed string has no escapes, and so no control characters.
    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Value, E> {
        Ok(Value::Text(value.to_owned()))
    }
    fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<Value, E> {
        self.visit_string(value.to_owned())
    }
    fn visit_string<E: serde::de::Error>(self, value: String) -> Result<Value, E> {
        checked(&value)?;
        Ok(Value::Text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let depth = self.deeper()?;
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(Depth(depth))? {
            list.push(item);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let depth = self.deeper()?;
        // Only the body itself gets room in advance, because it may hold very many empty objects.
        let mut object = Object::with_capacity(if self.0 == DEPTH_MAX { FEW_KEYS / 2 } else { 0 });
        let mut many: Option<HashSet<String>> = None;
        while let Some(key) = entries.next_key_seed(Depth(0))? {
            let Value::Text(key) = key else { return Err(A::Error::custom("a key must be a string")) };
            let twice = match &mut many {
                Some(keys) => !keys.insert(key.clone()),
                None => object.iter().any(|(other, _)| *other == key),
            };
            if twice {
                return Err(A::Error::custom(format_args!("duplicate key {:?}", shortened(&key))));
            }
            let value = entries.next_value_seed(Depth(depth))?;
            object.push((key, value));
            if many.is_none() && object.len() >= FEW_KEYS {
                many = Some(object.iter().map(|(key, _)| key.clone()).collect());
            }
        }
        Ok(Value::Map(object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_order_and_kinds() {
        let value = Value::parse(r#"{"b": 1, "a": [null, true, 1.5, "x"], "c": {}}"#).unwrap();
        let Value::Map(object) = value else { panic!("not an object") };
        assert_eq!(object.iter().map(|(key, _)| key.as_str()).collect::<Vec<_>>(), ["b", "a", "c"]);
        assert_eq!(object[0].1, Value::Integer(1));
        assert_eq!(
            object[1].1,
            Value::List(vec![Value::Null, Value::Bool(true), Value::Float(1.5), Value::Text("x".into())])
        );
    }

    #[test]
    fn refuses_ambiguous_json() {
        for text in [
            r#"{"a":1,"a":1}"#,
            r#"{"a":1} x"#,
            r#"{"a":"\u0000"}"#,
            r#"{"\u0000":1}"#,
            r#"{"a":1e400}"#,
            r#"{"a":NaN}"#,
            r#""\ud800""#,
            "",
        ] {
            assert!(Value::parse(text).is_err(), "{text}");
        }
        assert!(super::super::json(b"\"\xff\"").is_err());
        for count in FEW_KEYS - 1..FEW_KEYS + 3 {
            let many: String = (0..count).map(|n| format!("\"k{n}\":1,")).collect();
            assert!(Value::parse(format!("{{{many}\"k3\":2}}").as_str()).is_err());
            assert!(Value::parse(format!("{{{many}\"k{count}\":2}}").as_str()).is_ok());
        }
    }

    #[test]
    fn depth_is_bounded() {
        assert!(Value::parse(format!("{}{}", "[".repeat(64), "]".repeat(64)).as_str()).is_ok());
        assert!(Value::parse(format!("{}{}", "[".repeat(65), "]".repeat(65)).as_str()).is_err());
        assert!(Value::parse("[".repeat(100_000).as_str()).is_err());
        assert!(Value::parse("{\"a\":".repeat(100_000).as_str()).is_err());
    }
}
