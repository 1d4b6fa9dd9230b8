//! Pagination of lists: limit, marker, sort order and the `next` link.
//!
//! Creation order and name order are indexed, so they read one page. Any other order reads every visible row,
//! as a [scan](super::scan), and keeps one page in memory. Ties are broken by creation order, in the same
//! direction.
//!
//! A page ends at its row limit or after 8 MiB, so that large rows cannot exhaust a member's memory. Its rows
//! are charged to the memory budget as they are read.

use std::{collections::BTreeMap, sync::Arc};

use input::percent::encoded;
use model::{Fault, lookup};
use prost::Message;
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::scalar,
        listing::{self, Listed, Listing},
        memory::{Charge, estimate},
        position::{self, Position},
        reply::Reply,
        scan::{PageLock, Scanner},
    },
};

/// The query parameters of every list.
pub(crate) const PARAMETERS: &[&str] = &["limit", "marker", "position", "sort_dir", "sort_key"];

/// The cluster version from which all members know the parameter `position`.
const POSITIONS_SINCE: u32 = 18;

/// Rows read at once.
const BATCH_SIZE: usize = 128;

/// Rows read first, to learn whether they are large.
const FIRST_BATCH_SIZE: usize = 8;

/// The size at which a page ends early.
const PAGE_BYTES_MAX: usize = 8 << 20;

/// A page of this size takes about a millisecond to read or to render.
const LARGE_PAGE_BYTES: usize = 256 << 10;

/// The only indexed sort key besides `id`.
const NAME: &str = "name";

/// A value to sort by. `None` sorts before numbers, and numbers before strings.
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

/// An item of a paginated list.
pub(crate) trait Row: Clone {
    /// The position in creation order.
    fn serial(&self) -> u64;
    /// The id that a marker refers to.
    fn uuid(&self) -> Uuid;
    /// Formats the marker for this row.
    fn marker(&self) -> String {
        self.uuid().to_string()
    }
    /// Parses a marker. The error names the expected format.
    fn named(marker: &str) -> Result<Uuid, &'static str> {
        Uuid::try_parse(marker).map_err(|_| "a uuid")
    }
    /// Returns the value to sort by, or `None` if there is no such column.
    fn column(&self, name: &str) -> Option<Key>;
}

/// Selects the requested page of a list and builds its response.
#[derive(Clone, Debug)]
pub(crate) struct Pager {
    pub(crate) limit: usize,
    /// The row that the handler must look up, unless the request has its `position`.
    pub(crate) marker: Option<Uuid>,
    position: Option<Position>,
    sort_key: String,
    descending: bool,
    /// Whether the page ended early because of its size.
    cut: bool,
    scanner: Scanner,
    /// Stays locked until the page is rendered.
    _lock: PageLock,
    memory: Arc<Charge>,
}

impl Pager {
    /// Parses the pagination parameters for a list of `R`. Fails with 400 if they are invalid.
    pub(crate) fn of<R: Row + Default>(call: &Call<'_>) -> Result<Self, Error> {
        let max = call.app.settings.max_limit;
        let limit = match call.query.get("limit") {
            None => max,
            Some(text) => match scalar::digits(text) {
                Some(limit) if limit > 0 => usize::try_from(limit).unwrap_or(max).min(max),
                _ => return Err(Error::invalid("limit must be a positive integer")),
            },
        };
        let marker = match call.query.get("marker") {
            Some(text) => {
                Some(R::named(text).map_err(|kind| Error::invalid(format!("marker must be {kind}")))?)
            }
            None => None,
        };
        let sort_key = call.query.get("sort_key").unwrap_or("id").to_owned();
        if sort_key != "id" && R::default().column(&sort_key).is_none() {
            return Err(Error::invalid("sort_key must name a stored column"));
        }
        let descending = match call.query.get("sort_dir") {
            None | Some("asc") => false,
            Some("desc") => true,
            Some(_) => return Err(Error::invalid("sort_dir must be asc or desc")),
        };
        let position = match call.query.get("position") {
            Some(text) => position::parse(text, call.query.get("marker"), &sort_key)?,
            None => None,
        };
        let marker = if position.is_some() { None } else { marker };
        Ok(Self {
            limit,
            marker,
            position,
            sort_key,
            descending,
            cut: false,
            _lock: None,
            scanner: call.scanner(),
            memory: Arc::clone(&call.memory),
        })
    }

    /// A project that already has large pages needs room for a whole page before any row is read. Otherwise
    /// each of its refusals would take as long as a page.
    fn require_room(&self) -> Result<(), Error> {
        if self.memory.account_exceeds(PAGE_BYTES_MAX) {
            self.memory.sibling().grow_to(estimate::request(PAGE_BYTES_MAX))?;
        }
        Ok(())
    }

    /// Runs the steps that read a page.
    async fn scan<T>(
        &self,
        mut step: impl FnMut() -> Result<Option<T>, Error>,
    ) -> Result<(T, PageLock), Error> {
        let mut is_first = true;
        // The room is checked in the first step, because other lists of the project may take it while this
        // one waits for its turn.
        let checked_step = || {
            if is_first {
                is_first = false;
                self.require_room()?;
            }
            step()
        };
        let is_heavy = || self.is_large() || self.memory.account_exceeds(PAGE_BYTES_MAX);
        self.scanner.run_weighted(is_heavy, checked_step).await
    }

    fn position_of(&self, row: &impl Row) -> Position {
        Position { key: row.column(&self.sort_key).unwrap_or(Key::None), serial: row.serial() }
    }

    /// The position after which the page starts.
    fn start(&self, marker: Option<&impl Row>) -> Option<Position> {
        marker.map(|row| self.position_of(row)).or_else(|| self.position.clone())
    }

    fn is_large(&self) -> bool {
        self.memory.bytes() >= estimate::request(LARGE_PAGE_BYTES)
    }

    /// Runs work on all rows of the page, such as decrypting or rendering them. That of a large page takes a
    /// turn as a scan.
    ///
    /// # Errors
    /// 503 if its turn does not come in time.
    pub(crate) async fn process<T>(&self, work: impl FnOnce() -> T) -> Result<T, Error> {
        if self.is_large() { self.scanner.slice(work).await } else { Ok(work()) }
    }

    /// Charges for `count` rows with a total of `bytes` when encoded.
    fn charge<R>(&self, count: usize, bytes: usize) -> Result<(), Error> {
        Ok(self.memory.grow_to(estimate::request(bytes) + count * size_of::<R>())?)
    }

    /// Charges for rows that a step has read and may not keep: just enough that a scan of large rows counts
    /// as a large page.
    fn charge_passed(&self, bytes: usize) -> Result<(), Error> {
        Ok(self.memory.grow_to(estimate::request(bytes.min(LARGE_PAGE_BYTES)))?)
    }

    /// Reads the page after `marker`. `fetch` reads rows in creation order.
    ///
    /// # Errors
    /// 500 if the state cannot be read, 503 if a scan does not end in time, 429 or 503 for lack of memory.
    pub(crate) async fn select<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        fetch: impl Fn(&lookup::Page) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        self.select_where(marker, |_| true, fetch).await
    }

    /// Like [`select`](Self::select), for the rows that `keep` accepts.
    ///
    /// # Errors
    /// As `select`.
    pub(crate) async fn select_where<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        keep: impl Fn(&R) -> bool,
        fetch: impl Fn(&lookup::Page) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        if self.sort_key != "id" {
            return self.sort(marker, keep, fetch).await;
        }
        let descending = self.descending;
        self.gather(marker, keep, |last, limit| {
            fetch(&lookup::Page { after: last.map(|last| last.serial), limit, descending })
        })
        .await
    }

    /// Like [`select`](Self::select), for rows with a name index, which `by_name` reads.
    ///
    /// # Errors
    /// As `select`.
    pub(crate) async fn select_named<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        fetch: impl Fn(&lookup::Page) -> Result<Vec<R>, Fault>,
        by_name: impl Fn(&lookup::NamePage<'_>) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        self.select_named_where(marker, |_| true, fetch, by_name).await
    }

    /// Like [`select_named`](Self::select_named), for the rows that `keep` accepts.
    ///
    /// # Errors
    /// As [`select`](Self::select).
    pub(crate) async fn select_named_where<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        keep: impl Fn(&R) -> bool,
        fetch: impl Fn(&lookup::Page) -> Result<Vec<R>, Fault>,
        by_name: impl Fn(&lookup::NamePage<'_>) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        if self.sort_key != NAME {
            return self.select_where(marker, keep, fetch).await;
        }
        let descending = self.descending;
        let next = |last: Option<&Position>, limit| {
            let after = last.map(|last| match &last.key {
                Key::Text(name) => (name.as_str(), last.serial),
                Key::None | Key::Number(_) => ("", last.serial),
            });
            by_name(&lookup::Page { after, limit, descending })
        };
        self.gather(marker, keep, next).await
    }

    /// Reads a page in an indexed order. `next` returns a number of rows after the given position.
    async fn gather<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        keep: impl Fn(&R) -> bool,
        next: impl Fn(Option<&Position>, usize) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut last_read = None;
        let mut filtered = false;
        let start = self.start(marker);
        let step = || {
            let missing = self.limit - rows.len();
            let size = if last_read.is_none() { FIRST_BATCH_SIZE } else { BATCH_SIZE };
            // Once the filter has dropped a row, reading only the missing number could take very many steps.
            let wanted = if filtered { size } else { size.min(missing) };
            let mut batch = next(last_read.as_ref().or(start.as_ref()), wanted)?;
            let more = batch.len() == wanted;
            last_read = batch.last().map(|row| self.position_of(row));

            let dropped = batch.extract_if(.., |row| !keep(row));
            self.charge_passed(dropped.map(|row| row.encoded_len()).sum())?;
            filtered |= batch.len() < wanted;

            for row in batch.into_iter().take(missing) {
                bytes += row.encoded_len();
                rows.push(row);
                if bytes >= PAGE_BYTES_MAX {
                    break;
                }
            }
            self.charge::<R>(rows.len(), bytes)?;
            let done = bytes >= PAGE_BYTES_MAX || !more || rows.len() == self.limit;
            Ok(done.then_some(()))
        };
        let ((), lock) = self.scan(step).await?;
        self._lock = lock;
        self.cut = bytes >= PAGE_BYTES_MAX;
        Ok(rows)
    }

    /// Reads a page in an unindexed order by scanning all rows.
    async fn sort<R: Row + Message>(
        &mut self,
        marker: Option<&R>,
        keep: impl Fn(&R) -> bool,
        fetch: impl Fn(&lookup::Page) -> Result<Vec<R>, Fault>,
    ) -> Result<Vec<R>, Error> {
        let behind =
            |one: &Position, other: &Position| if self.descending { one < other } else { one > other };
        let after = self.start(marker);
        let mut kept = PageBuffer { rows: BTreeMap::new(), bytes: 0, end: None };
        let mut page = lookup::Page::first(FIRST_BATCH_SIZE);
        let step = || {
            let rows = fetch(&page)?;
            let done = rows.len() < page.limit;
            page.after = rows.last().map(Row::serial);
            page.limit = BATCH_SIZE;
            self.charge_passed(rows.iter().map(R::encoded_len).sum())?;
            for row in rows.into_iter().filter(&keep) {
                let position = self.position_of(&row);
                let is_after_start = after.as_ref().is_none_or(|after| behind(&position, after));
                let is_before_end = kept.end.as_ref().is_none_or(|end| behind(end, &position));
                if is_after_start && is_before_end {
                    kept.add(position, row, self.limit, self.descending);
                }
            }
            self.charge::<R>(kept.rows.len(), kept.bytes)?;
            Ok(done.then_some(()))
        };
        let ((), lock) = self.scan(step).await?;
        self._lock = lock;
        self.cut = kept.bytes >= PAGE_BYTES_MAX;
        let rows = kept.rows.into_values();
        Ok(if self.descending { rows.rev().collect() } else { rows.collect() })
    }

    /// Builds the response: the rows, mapped by `render`, and the link to the next page.
    pub(crate) async fn reply<'r, R: Row, T: Listed>(
        &self,
        call: &Call<'_>,
        rows: &'r [R],
        render: impl Fn(&'r R) -> T,
    ) -> Result<Reply<Listing<T>>, Error> {
        let next = self.next(call, rows).await;
        self.process(|| listing::reply(rows.iter().map(&render), next)).await?
    }

    /// Returns the link to the next page, if and only if this page is full.
    async fn next<R: Row>(&self, call: &Call<'_>, rows: &[R]) -> Option<String> {
        if !self.cut && rows.len() != self.limit {
            return None;
        }
        let last = rows.last()?;
        let direction = if self.descending { "desc" } else { "asc" };
        // The link may reach a member of an earlier release, which refuses the parameter. This read must not
        // raise the page's index.
        let reading = call.app.handle.read(raft::Consistency::Stale, call.deadline).await;
        let is_known = reading.is_ok_and(|reading| {
            model::meta::cluster_version(&*reading.view).is_ok_and(|version| version >= POSITIONS_SINCE)
        });
        let position = match position::format(&last.marker(), &self.sort_key, &self.position_of(last)) {
            Some(position) if is_known => format!("position={}&", encoded(&position)),
            _ => String::new(),
        };
        let mut next = format!(
            "{}{}?{position}sort_key={}&sort_dir={direction}&limit={}&marker={}",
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

/// The best candidates for the page among the rows scanned so far.
struct PageBuffer<R> {
    rows: BTreeMap<Position, R>,
    bytes: usize,
    /// The first position known to be beyond the page.
    end: Option<Position>,
}

impl<R: Message> PageBuffer<R> {
    /// Adds a row, and evicts the last ones while the page is over its limits.
    fn add(&mut self, position: Position, row: R, limit: usize, descending: bool) {
        self.bytes += row.encoded_len();
        self.rows.insert(position, row);
        loop {
            let many = self.rows.len() > limit;
            let farthest = if descending { self.rows.first_entry() } else { self.rows.last_entry() };
            let Some(farthest) = farthest else { return };
            let rest = self.bytes.saturating_sub(farthest.get().encoded_len());
            if !many && rest < PAGE_BYTES_MAX {
                return;
            }
            self.bytes = rest;
            self.end = Some(farthest.remove_entry().0);
        }
    }
}

/// Returns a page of `rows`, which must be in creation order.
pub(crate) fn portion<R: Row>(rows: &[R], page: &lookup::Page) -> Vec<R> {
    let passed = |row: &&R| {
        page.after
            .is_some_and(|after| if page.descending { row.serial() >= after } else { row.serial() <= after })
    };
    let take = |rows: &mut dyn Iterator<Item = &R>| {
        rows.filter(|row| !passed(row)).take(page.limit).cloned().collect()
    };
    if page.descending { take(&mut rows.iter().rev()) } else { take(&mut rows.iter()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::memory::{Account, Budget};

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

    /// Five rows, with names of the given length.
    fn things(length: usize) -> Vec<Thing> {
        (1..)
            .zip(["b", "a", "b", "c", "a"])
            .map(|(serial, name)| Thing(serial, name.repeat(length)))
            .collect()
    }

    fn fetch(mut rows: Vec<Thing>, page: &lookup::Page) -> Result<Vec<Thing>, Fault> {
        if page.descending {
            rows.reverse();
        }
        let passed = |thing: &Thing| {
            page.after.is_some_and(|after| if page.descending { thing.0 >= after } else { thing.0 <= after })
        };
        rows.retain(|thing| !passed(thing));
        rows.truncate(page.limit);
        Ok(rows)
    }

    fn by_name(mut rows: Vec<Thing>, page: &lookup::NamePage<'_>) -> Result<Vec<Thing>, Fault> {
        rows.sort_by(|one, other| (&one.1, one.0).cmp(&(&other.1, other.0)));
        if page.descending {
            rows.reverse();
        }
        rows.retain(|thing| {
            let position = (thing.1.as_str(), thing.0);
            page.after.is_none_or(|after| if page.descending { position < after } else { position > after })
        });
        rows.truncate(page.limit);
        Ok(rows)
    }

    /// Collects the serials page by page, and checks that the name index agrees with a full scan.
    fn walk_where(
        all: &[Thing],
        keep: fn(&Thing) -> bool,
        sort_key: &str,
        descending: bool,
        limit: usize,
    ) -> Vec<Vec<u64>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let mut pages = Vec::new();
        let mut marker: Option<Thing> = None;
        loop {
            let scanner = Scanner::new(
                Default::default(),
                "",
                tokio::time::Instant::now() + std::time::Duration::from_secs(60),
            );
            let memory = Arc::new(Charge::new(&Arc::new(Budget::new(1 << 30)), Account::Project(1)));
            let mut pager = Pager {
                limit,
                marker: None,
                position: None,
                sort_key: sort_key.to_owned(),
                descending,
                cut: false,
                _lock: None,
                scanner,
                memory,
            };
            let mut named = pager.clone();
            let fetch = |page: &lookup::Page| fetch(all.to_vec(), page);
            let rows = runtime.block_on(pager.select_where(marker.as_ref(), keep, fetch)).unwrap();
            assert!(rows.len() <= limit);
            let indexed =
                named.select_named_where(marker.as_ref(), keep, fetch, |page| by_name(all.to_vec(), page));
            assert!(runtime.block_on(indexed).unwrap() == rows);
            assert_eq!(named.cut, pager.cut);
            pages.push(rows.iter().map(|row| row.0).collect());
            match rows.last() {
                Some(last) if pager.cut || rows.len() == limit => marker = Some(last.clone()),
                _ => return pages,
            }
        }
    }

    fn walk(length: usize, sort_key: &str, descending: bool, limit: usize) -> Vec<Vec<u64>> {
        walk_where(&things(length), |_| true, sort_key, descending, limit)
    }

    #[test]
    fn a_filter_fills_its_pages_from_many_batches() {
        let all: Vec<Thing> =
            (1..=1600).map(|serial| Thing(serial, format!("{:04}", 2000 - serial))).collect();
        let rare = |thing: &Thing| thing.0 % 500 < 2;
        assert_eq!(walk_where(&all, rare, "id", false, 4), [vec![1, 500, 501, 1000], vec![1001, 1500, 1501]]);
        assert_eq!(
            walk_where(&all, rare, "name", false, 5),
            [vec![1501, 1500, 1001, 1000, 501], vec![500, 1]]
        );
    }

    #[test]
    fn pages_concatenate_to_the_full_list() {
        for limit in 1..=6 {
            assert_eq!(walk(1, "id", false, limit).concat(), [1, 2, 3, 4, 5]);
            assert_eq!(walk(1, "id", true, limit).concat(), [5, 4, 3, 2, 1]);
            assert_eq!(walk(1, "name", false, limit).concat(), [2, 5, 1, 3, 4]);
            assert_eq!(walk(1, "name", true, limit).concat(), [4, 3, 1, 5, 2]);
        }
    }

    #[test]
    fn a_page_of_large_rows_ends_before_its_limit() {
        let half = PAGE_BYTES_MAX / 2;
        assert_eq!(walk(half, "id", false, 1000), [vec![1, 2], vec![3, 4], vec![5]]);
        assert_eq!(walk(half, "id", true, 3), [vec![5, 4], vec![3, 2], vec![1]]);
        assert_eq!(walk(half, "name", false, 1000), [vec![2, 5], vec![1, 3], vec![4]]);
        assert_eq!(walk(half, "name", true, 1000), [vec![4, 3], vec![1, 5], vec![2]]);
        assert_eq!(
            walk(PAGE_BYTES_MAX, "name", false, 1000),
            [vec![2], vec![5], vec![1], vec![3], vec![4], vec![]]
        );
    }
}
