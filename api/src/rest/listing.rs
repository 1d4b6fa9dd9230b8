//! The body of a paginated list: the rows under the collection's name, and the link to the next page.
//!
//! A row's response exists only while it is serialized, so a page needs no memory beyond its records and its
//! JSON, which are charged.

use std::{borrow::Cow, marker::PhantomData};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Serialize, Serializer, ser::SerializeStruct};

use crate::{
    error::Error,
    rest::reply::{INITIAL_BYTES, Reply, UntypedReply},
};

const NEXT: &str = "next";

/// The response type of a row.
pub(crate) trait Listed: Serialize {
    /// The key of the rows in the body.
    const KEY: &'static str;
    /// Bytes preallocated per row, which saves a long page from being copied as it grows.
    const TYPICAL_BYTES: usize = 0;
}

/// The body type of a page of `T`.
pub(crate) struct Listing<T>(PhantomData<T>);

/// Builds the response with a page of rows.
pub(super) fn reply<T: Listed>(
    rows: impl ExactSizeIterator<Item = T> + Clone,
    next: Option<String>,
) -> Result<Reply<Listing<T>>, Error> {
    let capacity = INITIAL_BYTES + rows.len() * T::TYPICAL_BYTES;
    UntypedReply::json(200, &Page { rows: Rows(rows), next }, capacity).map(Reply::new)
}

struct Page<I> {
    rows: Rows<I>,
    next: Option<String>,
}

impl<T: Listed, I: Iterator<Item = T> + Clone> Serialize for Page<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut page = serializer.serialize_struct("Page", 1 + usize::from(self.next.is_some()))?;
        page.serialize_field(T::KEY, &self.rows)?;
        if let Some(next) = &self.next {
            page.serialize_field(NEXT, next)?;
        }
        page.end()
    }
}

struct Rows<I>(I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for Rows<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

impl<T: Listed + JsonSchema> JsonSchema for Listing<T> {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        T::KEY.into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        page_schema(T::KEY, &generator.subschema_for::<T>())
    }
}

fn page_schema(key: &str, row: &Schema) -> Schema {
    json_schema!({
        "type": "object",
        "properties": {
            key: { "type": "array", "items": row },
            NEXT: { "description": "The URL of the next page, if this one is full.", "type": "string" },
        },
        "required": [key],
    })
}
