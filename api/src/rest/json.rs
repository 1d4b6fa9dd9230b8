//! A JSON serializer for responses, which have many short fields. Its output is that of `serde_json`.
//!
//! Two thirds of a template's JSON are keys, which `serde_json` scans for escapes byte by byte in every row.
//! This serializer copies field names, and also short strings that need no escaping. Other strings, and
//! numbers, go through `serde_json`.
//!
//! Left out, because no response has them: map keys that are not strings, externally tagged variants with
//! data, and `RawValue`.

use std::{fmt::Display, io::Write as _};

use serde::{
    Serialize, Serializer,
    ser::{
        Error as _, Impossible, SerializeMap, SerializeSeq, SerializeStruct, SerializeTuple,
        SerializeTupleStruct,
    },
};
use serde_json::Error;

/// Longer strings, such as manifests and logs, mostly need escaping, and would be scanned twice.
const SHORT: usize = 256;

/// The result of a write. Fails only for a value that is left out.
pub(super) type Written = Result<(), Error>;

/// Appends `value` to `bytes`.
#[inline]
pub(super) fn write<T: Serialize + ?Sized>(bytes: &mut Vec<u8>, value: &T) -> Written {
    value.serialize(Writer(bytes))
}

/// Writes a value, or the members of an open list or object.
struct Writer<'b>(&'b mut Vec<u8>);

/// Whether `text` needs no escaping (RFC 8259, section 7). It is checked in blocks, of which the last may
/// overlap the one before.
#[inline]
fn is_plain(text: &[u8]) -> bool {
    if let Some(last) = text.last_chunk::<16>() {
        return text.as_chunks().0.iter().all(is_plain_block::<16>) && is_plain_block(last);
    }
    if let Some((first, last)) = text.first_chunk::<8>().zip(text.last_chunk::<8>()) {
        return is_plain_block(first) & is_plain_block(last);
    }
    text.iter().all(|byte| is_plain_block(&[*byte]))
}

/// There is no early exit, so the loop vectorizes.
#[inline]
fn is_plain_block<const N: usize>(block: &[u8; N]) -> bool {
    block.iter().fold(true, |plain, &byte| plain & (byte >= b' ') & (byte != b'"') & (byte != b'\\'))
}

fn tagged_variant<T>(name: &str) -> Result<T, Error> {
    Err(Error::custom(format!("the enum {name} must be untagged or internally tagged")))
}

impl Writer<'_> {
    fn open(self, bracket: u8) -> Result<Self, Error> {
        self.0.push(bracket);
        Ok(self)
    }

    /// Every member is written with a trailing comma.
    #[inline]
    fn member<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        write(self.0, value)?;
        self.0.push(b',');
        Ok(())
    }

    /// Replaces the last comma with the bracket.
    fn close(self, bracket: u8) -> Written {
        self.0.pop_if(|last| *last == b',');
        self.0.push(bracket);
        Ok(())
    }

    /// Ends the key that was written from `start` on.
    #[inline]
    fn end_key(&mut self, start: usize) -> Written {
        self.0.push(b':');
        if self.0.get(start) == Some(&b'"') { Ok(()) } else { Err(Error::custom("a key must be a string")) }
    }
}

/// Defines methods that leave their value to `serde_json`.
macro_rules! delegate {
    ($($method:ident($type:ty)),*) => {$(
        fn $method(self, value: $type) -> Written {
            serde_json::to_writer(self.0, &value)
        }
    )*};
}

impl Serializer for Writer<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeTupleVariant = Impossible<(), Error>;
    type SerializeStructVariant = Impossible<(), Error>;

    delegate!(
        serialize_i8(i8),
        serialize_i16(i16),
        serialize_i32(i32),
        serialize_i64(i64),
        serialize_f32(f32),
        serialize_f64(f64)
    );
    delegate!(serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64));
    delegate!(serialize_bool(bool), serialize_char(char), serialize_bytes(&[u8]));

    #[inline]
    fn serialize_str(self, text: &str) -> Written {
        if text.len() > SHORT || !is_plain(text.as_bytes()) {
            return serde_json::to_writer(self.0, text);
        }
        self.0.push(b'"');
        self.0.extend_from_slice(text.as_bytes());
        self.0.push(b'"');
        Ok(())
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Written {
        let start = self.0.len();
        write!(self.0, "\"{value}").map_err(Error::io)?;
        if self.0.get(start + 1..).is_some_and(is_plain) {
            self.0.push(b'"');
            return Ok(());
        }
        self.0.truncate(start);
        self.serialize_str(&value.to_string())
    }

    #[inline]
    fn serialize_unit(self) -> Written {
        self.0.extend_from_slice(b"null");
        Ok(())
    }
    fn serialize_none(self) -> Written {
        self.serialize_unit()
    }
    fn serialize_unit_struct(self, _: &'static str) -> Written {
        self.serialize_unit()
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        value.serialize(self)
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Written {
        value.serialize(self)
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Self, Error> {
        self.open(b'[')
    }
    fn serialize_tuple(self, _: usize) -> Result<Self, Error> {
        self.open(b'[')
    }
    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self, Error> {
        self.open(b'[')
    }
    fn serialize_map(self, _: Option<usize>) -> Result<Self, Error> {
        self.open(b'{')
    }
    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, Error> {
        self.open(b'{')
    }
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Written {
        self.serialize_str(variant)
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Written {
        tagged_variant(name)
    }
    fn serialize_tuple_variant(
        self,
        name: &'static str,
        _: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Impossible<(), Error>, Error> {
        tagged_variant(name)
    }
    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Impossible<(), Error>, Error> {
        tagged_variant(name)
    }
}

/// Implements the traits that write a list.
macro_rules! list {
    ($($trait:ident::$method:ident),*) => {$(
        impl $trait for Writer<'_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
                self.member(value)
            }
            fn end(self) -> Written {
                self.close(b']')
            }
        }
    )*};
}

list!(
    SerializeSeq::serialize_element,
    SerializeTuple::serialize_element,
    SerializeTupleStruct::serialize_field
);

impl SerializeStruct for Writer<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Written {
        // The names of fields need no escaping.
        self.0.push(b'"');
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(b"\":");
        self.member(value)
    }
    fn end(self) -> Written {
        self.close(b'}')
    }
}

impl SerializeMap for Writer<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        let start = self.0.len();
        write(self.0, key)?;
        self.end_key(start)
    }
    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.member(value)
    }
    fn end(self) -> Written {
        self.close(b'}')
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    fn assert_same(value: &impl Serialize) {
        let mut bytes = Vec::new();
        write(&mut bytes, value).unwrap();
        assert_eq!(String::from_utf8(bytes).unwrap(), serde_json::to_string(value).unwrap());
    }

    #[test]
    fn every_character_matches_serde_json() {
        for letter in '\0'..='ÿ' {
            for (before, after) in
                [(0, 0), (1, 0), (0, 12), (12, 0), (9, 12), (0, 20), (20, 0), (20, 20), (SHORT, 0)]
            {
                let text = format!("{}{letter}{}", "a".repeat(before), "a".repeat(after));
                assert_same(&(letter, BTreeMap::from([(&text, &text)]), format_args!("x{text}")));
            }
        }
    }

    #[derive(Serialize)]
    struct Row<'a> {
        name: &'a str,
        #[serde(flatten)]
        kind: Kind,
        next: Option<u8>,
    }

    #[derive(Serialize)]
    #[serde(tag = "kind")]
    enum Kind {
        Sized { size: (i64, f64) },
    }

    #[test]
    fn output_matches_serde_json() {
        for names in [&[][..], &["a,"], &["\"\n", "é"]] {
            let rows: Vec<_> = names
                .iter()
                .map(|name| Row { name, kind: Kind::Sized { size: (-1, 0.5) }, next: None })
                .collect();
            assert_same(&rows);
            assert_same(&json!({ "rows": rows, "empty": [{}, [], ""], "flag": true, "large": u64::MAX }));
        }
    }

    #[test]
    fn values_that_are_left_out_fail() {
        assert!(write(&mut Vec::new(), &BTreeMap::from([(1, 2)])).is_err());
        assert!(write(&mut Vec::new(), &Ok::<u8, u8>(1)).is_err());
    }
}
