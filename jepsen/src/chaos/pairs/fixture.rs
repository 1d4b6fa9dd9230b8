//! The parent objects that the clients need, created before any fault.

use std::time::Duration;

use crate::{Error, Wait, chaos::Harness, rest::bay};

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
pub(super) async fn create_all(
    harness: &mut Harness,
    (clients, image): (usize, &str),
) -> Result<Vec<Fixture>, Error> {
    let model = harness.create_template("pairs").await?;
    let mut fixtures = Vec::new();
    for client in 0..clients {
        let home = harness.create_bay(&format!("home-{client}"), &model).await?;
        let grove = harness.create_bay(&format!("grove-{client}"), &model).await?;
        fixtures.push(Fixture { model: model.clone(), home, image: image.to_owned(), grove });
    }
    for bay in fixtures.iter().flat_map(|fixture| [&fixture.home, &fixture.grove]) {
        let complete =
            async || Ok(bay::status(&harness.api_client.roster().first()?, bay).await? == "CREATE_COMPLETE");
        Wait::every_ms(50, SETTLE_LIMIT)
            .until(&format!("bay {bay} to reach CREATE_COMPLETE"), complete)
            .await?;
    }
    Ok(fixtures)
}
