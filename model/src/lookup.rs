//! Lookup by ID or name, and pagination.
//!
//! Names are not unique, so a name may match several objects; the caller must then use the ID.

use uuid::Uuid;

use crate::{
    outcome::{Class, Refusal},
    record::{Record, text_serial_key},
};

/// The most IDs in the refusal of an ambiguous name. A search reads one more match, to tell whether those are
/// all.
pub(crate) const LISTED: usize = 10;

/// The result of a lookup.
#[derive(Clone, Debug, PartialEq)]
pub enum Found<T> {
    /// Exactly one match.
    One(T),
    /// No match that is visible to the caller.
    Missing,
    /// Several visible objects have the name. These are the IDs of the first.
    Several(Vec<String>),
}

impl<R: Record> Found<R> {
    /// Converts the result of a search among records whose key is their ID.
    pub(crate) fn of(found: Vec<R>) -> Self {
        Self::among(found, |record| Some(Uuid::from_slice(&record.key()).ok()?.to_string()))
    }
}

impl<T> Found<T> {
    /// Converts the matches of a search.
    pub fn among(mut found: Vec<T>, id: impl Fn(&T) -> Option<String>) -> Self {
        if found.len() > 1 {
            Self::Several(found.iter().filter_map(id).take(LISTED + 1).collect())
        } else {
            found.pop().into()
        }
    }

    /// Returns the single match, or a refusal that names the kind (`noun`) and the requested ID or name
    /// (`ident`).
    pub fn required(self, noun: &str, ident: &str) -> Result<T, Refusal> {
        match self {
            Self::One(record) => Ok(record),
            Self::Missing => Err(Refusal::new(
                Class::Missing,
                &format!("{noun}-missing"),
                format!("{noun} {ident} could not be found"),
            )),
            Self::Several(mut ids) => {
                let colon = if ids.is_empty() { "" } else { ": " };
                let more = if ids.len() > LISTED { " and more" } else { "" };
                ids.truncate(LISTED);
                let message = format!(
                    "more than one {noun} is named {ident}; use the UUID{colon}{}{more}",
                    ids.join(", ")
                );
                Err(Refusal::new(Class::Conflict, &format!("{noun}-ambiguous"), message))
            }
        }
    }

    /// Returns the match, if there is exactly one.
    pub fn one(self) -> Option<T> {
        match self {
            Self::One(record) => Some(record),
            Self::Missing | Self::Several(_) => None,
        }
    }
}

impl<T> From<Option<T>> for Found<T> {
    fn from(record: Option<T>) -> Self {
        record.map_or(Self::Missing, Self::One)
    }
}

/// An ID or name from a URL path. Any text that parses as a UUID (any case, dashes optional) is treated as an
/// ID only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ident<'a> {
    /// An ID.
    Id(Uuid),
    /// A name.
    Name(&'a str),
}

impl<'a> Ident<'a> {
    /// Classifies `text`.
    pub fn parse(text: &'a str) -> Self {
        Uuid::try_parse(text).map_or(Self::Name(text), Self::Id)
    }
}

/// Selects one page of a list: the items after a sort key. The default key is the serial, which gives
/// creation order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Page<P = u64> {
    /// The sort key of the previous page's last item; `None` for the first page.
    pub after: Option<P>,
    /// The maximum number of items.
    pub limit: usize,
    /// Whether to list in descending order.
    pub descending: bool,
}

/// A page ordered by name, then by creation.
pub type NamePage<'a> = Page<(&'a str, u64)>;

impl Page {
    /// The whole list, oldest first.
    pub const ALL: Self = Self { after: None, limit: usize::MAX, descending: false };

    /// Selects the oldest `limit` items.
    pub fn first(limit: usize) -> Self {
        Self { limit, ..Self::ALL }
    }
}

/// A position in an index. Its encoding sorts in the same order as its value.
pub trait SortKey {
    /// Returns the encoding used in index keys.
    fn bytes(&self) -> Vec<u8>;
    /// Returns the record key that follows the encoded sort key in `row`.
    fn record_key(row: &[u8]) -> Option<&[u8]>;
}

impl SortKey for u64 {
    fn bytes(&self) -> Vec<u8> {
        self.to_be_bytes().to_vec()
    }
    fn record_key(row: &[u8]) -> Option<&[u8]> {
        row.get(8..)
    }
}

impl SortKey for (&str, u64) {
    fn bytes(&self) -> Vec<u8> {
        text_serial_key(self.0, self.1)
    }
    fn record_key(row: &[u8]) -> Option<&[u8]> {
        let name = row.iter().position(|byte| *byte == 0)?;
        row.get(name + 9..)
    }
}
