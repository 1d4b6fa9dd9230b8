//! One store: a single member with equally many objects of the listed project and of another one.

use std::{collections::BTreeSet, path::Path, time::Duration};

use futures::{StreamExt, TryStreamExt};

use super::ask::{Client, Order};
use crate::{
    Peer, Result,
    jeroboam::{Cluster, NEIGHBOUR, Settings, TOKEN},
    usage,
};

/// Creates at once.
const TOGETHER: usize = 64;
/// Rows of the pages of a walk.
const STRIDE: usize = 1_000;
/// The number of concurrent pages for the memory measurement.
const CROWD: usize = 32;

/// A store, and the uuids of the project's objects in each order.
pub(super) struct Store {
    pub(super) size: usize,
    cluster: Cluster,
    client: Client,
    by_creation: Vec<String>,
    by_name: Vec<String>,
}

impl Store {
    /// Starts its member.
    pub(super) fn open(given: Option<&Path>, directory: &Path, size: usize, port: u16) -> Result<Self> {
        let mut settings =
            Settings { name: format!("store-{size}"), ports: vec![port], ..Settings::default() };
        // While these are off, only root may have the peak of its memory counted afresh.
        settings.set.push("runtime.core_dumps=true".to_owned());
        let cluster = Cluster::start(given, directory, settings)?;
        let client = Client::new(&cluster.endpoint(0))?;
        Ok(Self { size, cluster, client, by_creation: Vec::new(), by_name: Vec::new() })
    }

    /// Creates the objects, with names in no particular order.
    pub(super) async fn fill(&self) -> Result<()> {
        let creates = (0..2 * self.size as u64).map(|number| {
            let token = if number % 2 == 0 { TOKEN } else { NEIGHBOUR };
            let name = format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            async move { self.client.make(token, &name).await }
        });
        futures::stream::iter(creates).buffer_unordered(TOGETHER).try_collect().await
    }

    /// Checks that the full list, in both orders, is sorted and has each of the project's objects once.
    pub(super) async fn walk(&mut self) -> Result<()> {
        self.by_creation = self.all(Order::Creation).await?.into_iter().map(|(_, uuid)| uuid).collect();
        let named = self.all(Order::Name).await?;
        if named.windows(2).any(|pair| matches!(pair, [one, two] if one.0 > two.0)) {
            return Err("a list sorted by name is out of order".into());
        }
        self.by_name = named.into_iter().map(|(_, uuid)| uuid).collect();
        let [created, named] =
            [&self.by_creation, &self.by_name].map(|uuids| uuids.iter().collect::<BTreeSet<_>>());
        if created != named || created.len() != self.size || self.by_creation.len() != self.size {
            return Err(format!(
                "the lists have {} and {} objects, expected {}",
                created.len(),
                named.len(),
                self.size
            )
            .into());
        }
        Ok(())
    }

    async fn all(&self, order: Order) -> Result<Vec<(String, String)>> {
        let mut all: Vec<(String, String)> = Vec::new();
        loop {
            let page = self.client.rows(order, STRIDE, all.last().map(|(_, uuid)| uuid.as_str())).await?;
            let full = page.len() == STRIDE;
            all.extend(page);
            if !full || all.len() > self.size {
                return Ok(all);
            }
        }
    }

    /// Returns the marker for a round. Markers are spread over the list and always leave a full page.
    fn marker(&self, order: Order, page: usize, round: usize) -> Option<&str> {
        let uuids = if order == Order::Name { &self.by_name } else { &self.by_creation };
        // A prime, so that the rounds spread over the list.
        let first = round.wrapping_mul(7_919) % (self.size.saturating_sub(page) + 1);
        uuids.get(first.checked_sub(1)?).map(String::as_str)
    }

    /// Measures the time to the last byte of one page.
    pub(super) async fn time(&self, order: Order, page: usize, round: usize) -> Result<Duration> {
        self.client.time(order, page, self.marker(order, page, round)).await
    }

    /// Measures the member's memory per page during concurrent requests, in bytes.
    pub(super) async fn memory(&self, order: Order, page: usize) -> Result<u64> {
        let pid = self.cluster.pids().first().copied().ok_or("the store has no member")?;
        usage::forget_peak(pid)?;
        let (before, _) = usage::resident(pid)?;
        let crowd = (0..CROWD).map(|round| self.time(order, page, round));
        futures::future::try_join_all(crowd).await?;
        let (_, peak) = usage::resident(pid)?;
        Ok(peak.saturating_sub(before) / CROWD as u64)
    }
}
