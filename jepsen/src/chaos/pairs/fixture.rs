//! The parent objects that the clients need, created before any fault.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{
    Error,
    chaos::{Harness, failover::made},
    rest::{bay, baymodel},
};

/// The parent objects of one client.
#[derive(Clone, Debug, Default)]
pub(super) struct Fixture {
    /// The model of its bays and clusters.
    pub(super) model: String,
    /// The bay of its containers.
    pub(super) home: String,
    /// Their image.
    pub(super) image: String,
    /// The cluster of its node groups.
    pub(super) grove: String,
}

/// Time limit for creating the fixtures.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);

/// Creates one fixture per client, each with a cluster for node groups.
pub(super) async fn create_all(harness: &mut Harness, (clients, image): (usize, &str)) -> Result<Vec<Fixture>, Error> {
    let key = harness.rng.key();
    let model = made(harness, baymodel::create("pairs", 0, key)).await?;
    let mut fixtures = Vec::new();
    for client in 0..clients {
        let key = harness.rng.key();
        let home = made(harness, bay::create(&format!("home-{client}"), &model, key)).await?;
        let key = harness.rng.key();
        let grove = made(harness, bay::create(&format!("grove-{client}"), &model, key)).await?;
        fixtures.push(Fixture { model: model.clone(), home, image: image.to_owned(), grove });
    }
    for bay in fixtures.iter().flat_map(|fixture| [&fixture.home, &fixture.grove]) {
        complete(harness, bay).await?;
    }
    Ok(fixtures)
}

async fn complete(harness: &Harness, bay: &str) -> Result<(), Error> {
    let started = Instant::now();
    while started.elapsed() < SETTLE_LIMIT {
        if let Some(member) = harness.api_client.roster().at(0)
            && bay::status(&member, bay).await? == "CREATE_COMPLETE"
        {
            return Ok(());
        }
        sleep(Duration::from_millis(50)).await;
    }
    Err(Error::late(format!("bay {bay} to reach CREATE_COMPLETE"), SETTLE_LIMIT))
}
