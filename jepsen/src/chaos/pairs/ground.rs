//! What the clients' objects stand on: made once, before anything is broken.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{
    Error,
    chaos::{Stage, failover::made},
    rest::{bay, baymodel},
};

/// What one client's objects stand on.
#[derive(Clone, Debug, Default)]
pub(super) struct Ground {
    /// The model of its bays and clusters.
    pub(super) model: String,
    /// The bay of its containers.
    pub(super) home: String,
    /// Their image.
    pub(super) image: String,
    /// The cluster of its node groups.
    pub(super) grove: String,
}

/// How long what is made here may take.
const REST: Duration = Duration::from_secs(60);

/// Lays the ground of so many clients, with a cluster for node groups each.
pub(super) async fn lay(stage: &mut Stage, (clients, image): (usize, &str)) -> Result<Vec<Ground>, Error> {
    let key = stage.chance.key();
    let model = made(stage, baymodel::create("pairs", 0, key)).await?;
    let mut grounds = Vec::new();
    for client in 0..clients {
        let key = stage.chance.key();
        let home = made(stage, bay::create(&format!("home-{client}"), &model, key)).await?;
        let key = stage.chance.key();
        let grove = made(stage, bay::create(&format!("grove-{client}"), &model, key)).await?;
        grounds.push(Ground { model: model.clone(), home, image: image.to_owned(), grove });
    }
    for bay in grounds.iter().flat_map(|ground| [&ground.home, &ground.grove]) {
        complete(stage, bay).await?;
    }
    Ok(grounds)
}

async fn complete(stage: &Stage, bay: &str) -> Result<(), Error> {
    let started = Instant::now();
    while started.elapsed() < REST {
        if let Some(member) = stage.hopper.roster().at(0)
            && bay::status(&member, bay).await? == "CREATE_COMPLETE"
        {
            return Ok(());
        }
        sleep(Duration::from_millis(50)).await;
    }
    Err(Error::late(format!("the bay {bay} being complete"), REST))
}
