//! Measures whether list cost is independent of store size: pages of 100 and 1,000, by creation and by name,
//! from 100 to 100,000 objects.
//!
//! Each store is a single member, so no replication is measured. Stores are queried in turn, so that noise on
//! a shared machine affects them equally. Each also holds as many interleaved objects of another project,
//! which the list must filter out. Pages start throughout the list. Before measuring, the full list is
//! verified in both orders.
//!
//! The baseline for a page size is the smallest store that fills it. Memory is the member's growth during 32
//! concurrent pages.

pub(crate) mod ask;
mod store;
mod table;

use std::path::Path;

use ask::Order;
use store::Store;
use table::Row;

use crate::Result;

/// Objects of the project in each store.
const SIZES: [usize; 4] = [100, 1_000, 10_000, 100_000];
/// Rows of a page.
const PAGES: [usize; 2] = [100, 1_000];
/// The number of requests per page and store.
const ROUNDS: usize = 200;
/// The first store's port. Each further store adds ten.
const PORT: u16 = 24611;

/// Fills the stores, asks for the pages, prints the table.
pub(crate) fn run(given: Option<&Path>) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut stores = Vec::new();
    for (place, size) in SIZES.into_iter().enumerate() {
        stores.push(Store::open(given, directory.path(), size, PORT + 10 * u16::try_from(place)?)?);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let rows = runtime.block_on(measure(&mut stores))?;
    println!("{}", table::markdown(&rows));
    Ok(())
}

async fn measure(stores: &mut [Store]) -> Result<Vec<Row>> {
    for store in stores.iter_mut() {
        eprintln!("bench: creating {} objects, interleaved with as many of another project …", store.size);
        store.fill().await?;
        store.walk().await?;
    }
    let mut rows: Vec<Row> = Vec::new();
    for order in Order::ALL {
        for page in PAGES {
            rows.extend(stores.iter().map(|store| Row::new(order, page, store.size)));
        }
    }
    for round in 0..ROUNDS {
        if round % 20 == 0 {
            eprintln!("bench: round {round} of {ROUNDS} …");
        }
        for row in &mut rows {
            let store = stores.iter().find(|store| store.size == row.size).ok_or("a store is missing")?;
            row.times.push(store.time(row.order, row.page, round).await?);
        }
    }
    for row in rows.iter_mut().filter(|row| row.order == Order::Name) {
        let store = stores.iter().find(|store| store.size == row.size).ok_or("a store is missing")?;
        row.memory = Some(store.memory(row.order, row.page).await?);
    }
    Ok(rows)
}
