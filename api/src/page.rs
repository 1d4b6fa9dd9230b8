//! Pages of lists: how many, after which, in which order, and the link to the next.
//!
//! The order of creation and, of what has names, the order of names are stored ones and cost a page; any other order looks at everything the
//! caller sees and keeps one page of it in memory. The sort is stable, with the order of creation deciding between equals in the same
//! direction.
//!
//! A page ends at its limit of rows or after 8 MiB of them: rows may be large, and nobody may ask for more than a member has memory.

use std::collections::BTreeMap;

use http::StatusCode;
use model::{Fault, found};
use prost::Message;
use serde::{Serialize, Serializer, ser::SerializeMap};
use uuid::Uuid;

use crate::{
    call::Call,
    decode::scalar,
    error::Error,
    json::{Writer, Written},
    query::encoded,
    reply::Reply,
};

/// The parameters every list knows.
pub(crate) const PARAMETERS: &[&str] = &["limit", "marker", "sort_dir", "sort_key"];

/// How many rows are read together.
const PORTION: usize = 128;

/// After so many bytes of rows a page ends.
const FULL: usize = 8 << 20;

/// The column whose order is stored, too.
const NAME: &str = "name";

/// A value to sort by. Nothing comes before numbers, numbers before texts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    None,
    Number(u64),
    Text(String),
}

impl From<Option<&str>> for Key {
    fn from(text: Option<&str>) -> Self {
        text.map_or(Self::None, |text| Self::Text(text.to_owned()))
    }
}
impl From<&str> for Key {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}
impl From<Option<u64>> for Key {
    fn from(number: Option<u64>) -> Self {
        number.map_or(Self::None, Self::Number)
    }
}
impl From<bool> for Key {
    fn from(flag: bool) -> Self {
        Self::Number(flag.into())
    }
}

/// Something that stands in a list.
pub(crate) trait Row: Clone {
    /// Its place in the order of creation.
    fn serial(&self) -> u64;
    /// What a marker names.
    fn uuid(&self) -> Uuid;
    /// How a marker is written.
    fn marker(&self) -> String {
        self.uuid().to_string()
    }
    /// What a written marker names; the error says what it should have been.
    fn named(marker: &str) -> Result<Uuid, &'static str> {
        Uuid::try_parse(marker).map_err(|_| "a uuid")
    }
    /// The stored column of this name; `None`: there is no such column.
    fn column(&self, name: &str) -> Option<Key>;
}

/// Which page of a list is asked for.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) limit: usize,
    pub(crate) marker: Option<Uuid>,
    sort_key: String,
    descending: bool,
    /// Whether the page that was read ended before its limit, for its size.
    cut: bool,
}

impl Wanted {
    /// Reads the query of a list of `R`.
    ///
    /// # Errors
    /// 400 for what makes no sense.
    pub(crate) fn of<R: Row + Default>(call: &Call<'_>) -> Result<Self, Error> {
        let max = call.app.settings.max_limit;
        let limit = match call.query.get("limit") {
            None => max,
            Some(text) => match scalar::digits(text) {
                Some(limit) if limit > 0 => usize::try_from(limit).unwrap_or(max).min(max),
                _ => return Err(Error::invalid("limit must be a positive integer")),
            },
        };
        let marker = call.query.get("marker").map(R::named).transpose().map_err(|kind| Error::invalid(format!("marker must be {kind}")))?;
        let sort_key = call.query.get("sort_key").unwrap_or("id").to_owned();
        if sort_key != "id" && R::default().column(&sort_key).is_none() {
            return Err(Error::invalid("sort_key must name a stored column"));
        }
        let descending = match call.query.get("sort_dir") {
            None | Some("asc") => false,
            Some("desc") => true,
            Some(_) => return Err(Error::invalid("sort_dir must be asc or desc")),
        };
        Ok(Self { limit, marker, sort_key, descending, cut: false })
    }

    /// The page: `fetch` reads in order of creation, `marker` is the row the client saw last.
    ///
    /// # Errors
    /// 500 if the state cannot be read.
    pub(crate) fn select<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        fetch: impl Fn(&found::Page) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        if self.sort_key != "id" {
            return self.sort(marker, fetch);
        }
        let descending = self.descending;
        self.gather(marker, |last, limit| fetch(&found::Page { after: last.map(Row::serial), limit, descending }))
    }

    /// The same of what the state keeps in order of names, too: `by_name` reads in that order.
    ///
    /// # Errors
    /// 500 if the state cannot be read.
    pub(crate) fn select_named<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        fetch: impl Fn(&found::Page) -> Result<Vec<R>, Fault>,
        by_name: impl Fn(&found::NamePage<'_>) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        if self.sort_key != NAME {
            return self.select(marker, fetch);
        }
        let descending = self.descending;
        self.gather(marker, |last, limit| {
            let name = match last.and_then(|row| row.column(NAME)) {
                Some(Key::Text(name)) => name,
                _ => String::new(),
            };
            let after = last.map(|row| (name.as_str(), row.serial()));
            by_name(&found::Page { after, limit, descending })
        })
    }

    /// A page in an order that is stored: `next` reads so many rows behind one.
    fn gather<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        next: impl Fn(Option<&R>, usize) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < self.limit {
            let (had, wanted) = (rows.len(), PORTION.min(self.limit - rows.len()));
            let mut portion = next(rows.last().or(marker), wanted)?;
            let more = portion.len() == wanted;
            let last = portion.iter().position(|row| {
                bytes += row.encoded_len();
                bytes >= FULL
            });
            // Most pages are one portion, and rows are large: those stay where they are.
            if had == 0 {
                rows = portion
            } else {
                rows.append(&mut portion)
            }
            if let Some(last) = last {
                rows.truncate(had + last + 1);
                self.cut = true;
                break;
            }
            if !more {
                break;
            }
        }
        Ok(rows)
    }

    /// A page in any other order: everything is looked at, and what belongs to the page is kept.
    fn sort<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        fetch: impl Fn(&found::Page) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        let place = |row: &R| (row.column(&self.sort_key).unwrap_or(Key::None), row.serial());
        let behind = |one: &(Key, u64), other: &(Key, u64)| if self.descending { one < other } else { one > other };
        let after = marker.map(place);
        let mut kept = Kept { rows: BTreeMap::new(), bytes: 0, end: None };
        let mut page = found::Page { after: None, limit: PORTION, descending: false };
        loop {
            let rows = fetch(&page)?;
            let more = rows.len() == PORTION;
            page.after = rows.last().map(Row::serial);
            for row in rows {
                let place = place(&row);
                if after.as_ref().is_none_or(|after| behind(&place, after)) && kept.end.as_ref().is_none_or(|end| behind(end, &place)) {
                    kept.add(place, row, self.limit, self.descending);
                }
            }
            if !more {
                break;
            }
        }
        self.cut = kept.bytes >= FULL;
        let rows = kept.rows.into_values();
        Ok(if self.descending { rows.rev().collect() } else { rows.collect() })
    }

    /// The page as an answer: the rows as `shape` shows them, in the collection of this name.
    ///
    /// # Errors
    /// If it cannot be serialised, which would be a fault of ours.
    pub(crate) fn reply<'r, R: Row, S: Serialize>(
        &self,
        call: &Call<'_>,
        name: &'static str,
        rows: &'r [R],
        shape: impl Fn(&'r R) -> S,
    ) -> Result<Reply, Error> {
        let next = self.next(call, rows);
        Reply::ok(&Listing { name, rows: rows.iter().map(shape).collect(), next })
    }

    /// The same, of rows that `shape` writes field by field.
    ///
    /// # Errors
    /// As [`reply`](Self::reply).
    pub(crate) fn written<R: Row>(
        &self,
        call: &Call<'_>,
        name: &'static str,
        rows: &[R],
        shape: impl Fn(&mut Writer<'_>, &R, &str) -> Written,
    ) -> Result<Reply, Error> {
        Reply::written(StatusCode::OK, rows.len(), |page| {
            page.list(name, rows, |json, row| shape(json, row, &call.base))?;
            self.next(call, rows).map_or(Ok(()), |next| page.field("next", &next))
        })
    }

    /// The link to the next page, which the same route answers: there is one exactly when this one is full.
    fn next<R: Row>(&self, call: &Call<'_>, rows: &[R]) -> Option<String> {
        let last = rows.last().filter(|_| self.cut || rows.len() == self.limit)?;
        let direction = if self.descending { "desc" } else { "asc" };
        let mut next = format!(
            "{}{}?sort_key={}&sort_dir={direction}&limit={}&marker={}",
            call.base,
            call.address(),
            encoded(&self.sort_key),
            self.limit,
            last.marker()
        );
        for (name, value) in call.query.others(PARAMETERS) {
            next.push_str(&format!("&{}={}", encoded(name), encoded(value)));
        }
        Some(next)
    }
}

/// What belongs to a page of all that was looked at so far.
struct Kept<R> {
    rows: BTreeMap<(Key, u64), R>,
    bytes: usize,
    /// The first that does not belong to it any more, nor does anything behind it.
    end: Option<(Key, u64)>,
}

impl<R: Message> Kept<R> {
    /// One more, for which those that are farthest from the beginning of the page may have to go.
    fn add(&mut self, place: (Key, u64), row: R, limit: usize, descending: bool) {
        self.bytes += row.encoded_len();
        self.rows.insert(place, row);
        loop {
            let many = self.rows.len() > limit;
            let farthest = if descending { self.rows.first_entry() } else { self.rows.last_entry() };
            let Some(farthest) = farthest else { return };
            let rest = self.bytes.saturating_sub(farthest.get().encoded_len());
            if !many && rest < FULL {
                return;
            }
            self.bytes = rest;
            self.end = Some(farthest.remove_entry().0);
        }
    }
}

/// A page of rows that stand in order of creation.
pub(crate) fn portion<R: Row>(rows: &[R], page: &found::Page) -> Vec<R> {
    let passed = |row: &&R| page.after.is_some_and(|after| if page.descending { row.serial() >= after } else { row.serial() <= after });
    let take = |rows: &mut dyn Iterator<Item = &R>| rows.filter(|row| !passed(row)).take(page.limit).cloned().collect();
    if page.descending { take(&mut rows.iter().rev()) } else { take(&mut rows.iter()) }
}

/// A page as JSON: the rows under the collection's name, and the link to the next.
#[derive(Debug)]
pub(crate) struct Listing<T> {
    pub(crate) name: &'static str,
    pub(crate) rows: Vec<T>,
    pub(crate) next: Option<String>,
}

impl<T: Serialize> Serialize for Listing<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry(self.name, &self.rows)?;
        if let Some(next) = &self.next {
            map.serialize_entry("next", next)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, PartialEq, Message)]
    struct Thing(#[prost(uint64, tag = "1")] u64, #[prost(string, tag = "2")] String);

    impl Row for Thing {
        fn serial(&self) -> u64 {
            self.0
        }
        fn uuid(&self) -> Uuid {
            Uuid::from_u128(self.0.into())
        }
        fn column(&self, name: &str) -> Option<Key> {
            (name == "name").then(|| Key::from(self.1.as_str()))
        }
    }

    /// Five of them, their names as long as they are told to be.
    fn things(length: usize) -> Vec<Thing> {
        (1..).zip(["b", "a", "b", "c", "a"]).map(|(serial, name)| Thing(serial, name.repeat(length))).collect()
    }

    fn fetch(mut rows: Vec<Thing>, page: &found::Page) -> Result<Vec<Thing>, Fault> {
        if page.descending {
            rows.reverse();
        }
        let passed = |thing: &Thing| page.after.is_some_and(|after| if page.descending { thing.0 >= after } else { thing.0 <= after });
        rows.retain(|thing| !passed(thing));
        rows.truncate(page.limit);
        Ok(rows)
    }

    fn by_name(mut rows: Vec<Thing>, page: &found::NamePage<'_>) -> Result<Vec<Thing>, Fault> {
        rows.sort_by(|one, other| (&one.1, one.0).cmp(&(&other.1, other.0)));
        if page.descending {
            rows.reverse();
        }
        rows.retain(|thing| {
            let place = (thing.1.as_str(), thing.0);
            page.after.is_none_or(|after| if page.descending { place < after } else { place > after })
        });
        rows.truncate(page.limit);
        Ok(rows)
    }

    /// Serials of the list, page by page; the stored order of names must make the same of it as a look at everything.
    fn walk(length: usize, sort_key: &str, descending: bool, limit: usize) -> Vec<Vec<u64>> {
        let all = things(length);
        let mut pages = Vec::new();
        let mut marker: Option<Thing> = None;
        loop {
            let mut wanted = Wanted { limit, marker: None, sort_key: sort_key.to_owned(), descending, cut: false };
            let mut named = wanted.clone();
            let fetch = |page: &found::Page| fetch(all.clone(), page);
            let rows = wanted.select(marker.as_ref(), fetch).unwrap();
            assert!(rows.len() <= limit);
            assert!(named.select_named(marker.as_ref(), fetch, |page| by_name(all.clone(), page)).unwrap() == rows);
            assert_eq!(named.cut, wanted.cut);
            pages.push(rows.iter().map(|row| row.0).collect());
            match rows.last() {
                Some(last) if wanted.cut || rows.len() == limit => marker = Some(last.clone()),
                _ => return pages,
            }
        }
    }

    #[test]
    fn pages_together_are_the_list() {
        for limit in 1..=6 {
            assert_eq!(walk(1, "id", false, limit).concat(), [1, 2, 3, 4, 5]);
            assert_eq!(walk(1, "id", true, limit).concat(), [5, 4, 3, 2, 1]);
            assert_eq!(walk(1, "name", false, limit).concat(), [2, 5, 1, 3, 4]);
            assert_eq!(walk(1, "name", true, limit).concat(), [4, 3, 1, 5, 2]);
        }
    }

    #[test]
    fn a_page_of_large_rows_ends_before_its_limit() {
        let half = FULL / 2;
        assert_eq!(walk(half, "id", false, 1000), [vec![1, 2], vec![3, 4], vec![5]]);
        assert_eq!(walk(half, "id", true, 3), [vec![5, 4], vec![3, 2], vec![1]]);
        assert_eq!(walk(half, "name", false, 1000), [vec![2, 5], vec![1, 3], vec![4]]);
        assert_eq!(walk(half, "name", true, 1000), [vec![4, 3], vec![1, 5], vec![2]]);
        assert_eq!(walk(FULL, "name", false, 1000), [vec![2], vec![5], vec![1], vec![3], vec![4], vec![]]);
    }
}
