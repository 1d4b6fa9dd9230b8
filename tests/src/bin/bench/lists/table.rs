//! Renders the list measurements and their goals.

use std::time::Duration;

use super::{PAGES, ask::Order};

/// The growth of p50 from the smallest store that fills a page to the largest.
const GROWTH: f64 = 1.5;
/// The noise floor for memory: one allocator chunk, divided by the number of concurrent pages.
const NOISE: f64 = 1.0;

/// One page of one store.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) order: Order,
    pub(super) page: usize,
    pub(super) size: usize,
    pub(super) times: Vec<Duration>,
    /// Bytes a request.
    pub(super) memory: Option<u64>,
}

impl Row {
    pub(super) fn new(order: Order, page: usize, size: usize) -> Self {
        Self { order, page, size, times: Vec::new(), memory: None }
    }

    /// Returns a nearest-rank quantile of the times, in milliseconds.
    fn quantile(&self, percent: usize) -> f64 {
        let mut times = self.times.clone();
        times.sort_unstable();
        let rank = (times.len() * percent).div_ceil(100).saturating_sub(1);
        times.get(rank).map_or(0.0, |time| time.as_secs_f64() * 1e3)
    }

    fn mib(&self) -> Option<f64> {
        self.memory.map(|bytes| bytes as f64 / 1_048_576.0)
    }
}

/// Renders Markdown with one row per page size and order, and one column per store.
pub(super) fn markdown(rows: &[Row]) -> String {
    let mut sizes: Vec<usize> = rows.iter().map(|row| row.size).collect();
    sizes.sort_unstable();
    sizes.dedup();
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let mut text = format!(
        "One member per store; the listed objects are interleaved with as many of another project. Pages \
         start throughout the list; p50 / p99 in ms over {} requests each, all on the same {cores} \
         cores.\n\n| page | sorted by |",
        rows.iter().map(|row| row.times.len()).max().unwrap_or(0)
    );
    for size in &sizes {
        text.push_str(&format!(" out of {size} |"));
    }
    text.push_str(" growth of p50 | goal | |\n");
    text.push_str(&format!("|{}\n", "---|".repeat(sizes.len() + 5)));
    for page in PAGES {
        for order in Order::ALL {
            text.push_str(&line(rows, (page, order)));
        }
    }
    text.push_str(
        "\nAdditional member memory per page, with 32 concurrent pages sorted by name, MiB:\n\n| page |",
    );
    for size in &sizes {
        text.push_str(&format!(" out of {size} |"));
    }
    text.push_str(&format!(" goal | |\n|{}\n", "---|".repeat(sizes.len() + 3)));
    for page in PAGES {
        text.push_str(&memory(rows, page));
    }
    text.push_str("\nPages larger than their store are not compared.\n");
    text
}

fn of(rows: &[Row], page: usize, order: Order) -> Vec<&Row> {
    let mut found: Vec<&Row> = rows.iter().filter(|row| row.page == page && row.order == order).collect();
    found.sort_by_key(|row| row.size);
    found
}

/// Returns the values for the smallest store that fills the page and for the largest.
fn growth(rows: &[&Row], value: impl Fn(&Row) -> f64) -> Option<(f64, f64)> {
    let smallest = rows.iter().find(|row| row.size >= row.page)?;
    Some((value(smallest), value(rows.last()?)))
}

fn line(rows: &[Row], (page, order): (usize, Order)) -> String {
    let found = of(rows, page, order);
    let mut text = format!("| {page} | {} |", if order == Order::Name { "names" } else { "creation" });
    for row in &found {
        let few = if row.size < page { format!(" ({} rows)", row.size) } else { String::new() };
        text.push_str(&format!(" {:.2} / {:.2}{few} |", row.quantile(50), row.quantile(99)));
    }
    let grown = growth(&found, |row| row.quantile(50))
        .map_or(f64::INFINITY, |(small, large)| large / small.max(f64::MIN_POSITIVE));
    text.push_str(&format!(" {grown:.2} × | at most {GROWTH} × | {} |\n", word(grown <= GROWTH)));
    text
}

fn memory(rows: &[Row], page: usize) -> String {
    let found = of(rows, page, Order::Name);
    let mut text = format!("| {page} |");
    for row in &found {
        text.push_str(&format!(" {} |", row.mib().map_or("-".to_owned(), |mib| format!("{mib:.2}"))));
    }
    let met = growth(&found, |row| row.mib().unwrap_or(f64::INFINITY))
        .is_some_and(|(small, large)| large <= small * GROWTH + NOISE);
    text.push_str(&format!(" at most {GROWTH} × that of the smallest, and {NOISE} | {} |\n", word(met)));
    text
}

fn word(met: bool) -> &'static str {
    if met { "met" } else { "MISSED" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(p50: [u64; 3], memory: [u64; 3]) -> String {
        let mut rows = Vec::new();
        for (size, (micros, mib)) in [100, 1_000, 10_000].into_iter().zip(p50.into_iter().zip(memory)) {
            for (page, order) in PAGES.into_iter().flat_map(|page| Order::ALL.map(|order| (page, order))) {
                let times = vec![Duration::from_micros(micros); 3];
                rows.push(Row { times, memory: Some(mib << 20), ..Row::new(order, page, size) });
            }
        }
        markdown(&rows)
    }

    fn words(text: &str, begin: &str) -> Vec<String> {
        let lines = text.lines().filter(|line| line.starts_with(begin));
        lines.filter_map(|line| line.rsplit("| ").next().map(str::to_owned)).collect()
    }

    #[test]
    fn growth_is_from_the_smallest_store_that_fills_the_page() {
        // A page of 1,000 out of 100 would be the quickest of all, and says nothing.
        let text = rows([100, 1_000, 1_400], [1, 1, 1]);
        assert_eq!(words(&text, "| 1000 | "), ["met |", "met |", "met |"], "{text}");
        assert_eq!(words(&text, "| 100 | names"), ["MISSED |"], "{text}");
        assert!(text.contains("0.10 / 0.10 (100 rows)"), "{text}");
    }

    #[test]
    fn memory_may_not_grow_with_the_store() {
        let text = rows([1, 1, 1], [2, 2, 5]);
        let memory: Vec<&str> = text.lines().filter(|line| line.contains("and 1 |")).collect();
        assert!(memory.len() == 2 && memory.iter().all(|line| line.ends_with("MISSED |")), "{text}");
        assert!(!rows([1, 1, 1], [2, 2, 4]).contains("MISSED"));
    }
}
