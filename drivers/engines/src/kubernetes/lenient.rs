//! Reads a cluster's objects into structs, whatever their shape.
//!
//! One odd object must not fail a list, and one odd field must not hide the others. So a field that is null
//! or has another type reads as empty, zero or false, as an absent one does. Every struct needs
//! `#[serde(default)]`.
//!
//! The input is a [`Value`] that was received under a memory limit. This module adds no limit of its own.

use serde::{
    Deserialize, Deserializer,
    de::{
        DeserializeOwned, IntoDeserializer, Visitor,
        value::{MapDeserializer, SeqDeserializer},
    },
    forward_to_deserialize_any,
};
use serde_json::{Error, Value};

/// Reads a struct of strings, booleans, `u32`s, `u64`s, options, lists, maps and other such structs.
pub fn read<T: DeserializeOwned + Default>(object: &Value) -> T {
    T::deserialize(Lenient(object)).unwrap_or_default()
}

/// For a field whose absence does not mean zero or false: a value of another type counts as absent.
pub fn or_absent<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    let value = Value::deserialize(field)?;
    Ok(T::deserialize(value).ok())
}

/// Returns `None` for a string that was absent.
pub(super) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

struct Lenient<'a>(&'a Value);

impl<'de> IntoDeserializer<'de, Error> for Lenient<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Lenient<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.0.as_bool().unwrap_or_default())
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let number = self.0.as_u64().unwrap_or_default();
        visitor.visit_u32(number.try_into().unwrap_or_default())
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64(self.0.as_u64().unwrap_or_default())
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.0.as_str().unwrap_or_default())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = self.0.as_array().into_iter().flatten();
        visitor.visit_seq(SeqDeserializer::new(items.map(Lenient)))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries = self.0.as_object().into_iter().flatten();
        visitor.visit_map(MapDeserializer::new(entries.map(|(key, value)| (key.as_str(), Lenient(value)))))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 f32 f64 char str bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct enum identifier
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::schema::{Controller, Node};

    #[test]
    fn an_odd_field_does_not_hide_the_others() {
        let node: Node = read(&json!({
            "metadata": {"name": "a", "uid": 7, "labels": {"role": null}, "annotations": []},
            "spec": ["unschedulable"],
            "status": {
                "addresses": null,
                "conditions": [3, {"type": {}}, {"type": "Ready", "status": "True"}],
            },
        }));
        assert_eq!((node.metadata.name.as_str(), node.metadata.uid.as_str()), ("a", ""));
        assert!(node.metadata.labels.contains_key("role") && !node.spec.unschedulable);
        assert_eq!(node.readiness(), "True");
        assert_eq!(read::<Node>(&json!("text")).readiness(), "Unknown");
    }

    #[test]
    fn an_odd_number_counts_as_absent() {
        for odd in [json!(null), json!("2"), json!(-1), json!(1_u64 << 32)] {
            let status = json!({"replicas": odd, "readyReplicas": 2});
            let Controller { spec, status } = read(&json!({"spec": {"replicas": odd}, "status": status}));
            assert_eq!((spec.replicas, status.replicas, status.ready_replicas), (None, 0, 2));
        }
    }
}
