//! The conformance suite that every driver must pass.
//!
//! It uses only the traits, so a driver's tests start a backend and call these functions; mock backends must
//! pass them too. Each returns the first violated expectation. A driver that does not support a feature, such
//! as pausing in swarm mode, skips that check.
//!
//! IDs are derived from the caller's seed, so the suite is deterministic. They must be new to the backend.

mod containers;
pub mod encrypted;
mod faults;
mod nodes;
mod output;
mod provision;
mod sample;
mod volumes;
mod workloads;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use drivers_core::{DesiredContainer, Engine, Error, Mark};
use model::{
    container::ContainerSpec,
    id::{ClusterId, ContainerId, OperationId},
};
use tokio::time::Instant;
use uuid::Uuid;

pub use containers::{adoption, interruption, lifecycle, ownership, pausing, refusals};
pub use faults::{InjectedFault, engine_faults, provisioner_faults};
pub use nodes::{groups, nodes, without_nodes};
pub use output::{executions, logs};
pub use provision::provisioner;
pub use volumes::volumes;
pub use workloads::{machines, workloads};

/// The engine under test and its parameters.
#[derive(Clone)]
pub struct Fixture {
    /// The engine.
    pub engine: Arc<dyn Engine>,
    /// An image that the engine has or can pull, with `sh` and basic utilities.
    pub image: String,
    /// The cluster that the engine was provisioned for.
    pub cluster: ClusterId,
    /// The first of the hundred IDs that this run uses.
    pub seed: u128,
}

impl std::fmt::Debug for Fixture {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Place")
            .field("image", &self.image)
            .field("cluster", &self.cluster)
            .finish_non_exhaustive()
    }
}

/// A command that runs until SIGTERM, and then exits at once.
const LONG_RUNNING: &str = "sh -c 'trap \"exit 0\" TERM; while true; do sleep 0.1; done'";

/// An epoch that is newer than all others in the suite.
const LAST_EPOCH: u64 = 1 << 20;

impl Fixture {
    fn mark(&self, epoch: u64) -> Mark {
        let operation = OperationId::new(Uuid::from_u128(self.seed.wrapping_add(99)));
        Mark { cluster: self.cluster, epoch, operation }
    }

    /// Returns the container ID at this offset from the seed.
    fn id(&self, number: u8) -> ContainerId {
        ContainerId::new(Uuid::from_u128(self.seed.wrapping_add(u128::from(number))))
    }

    /// Returns the spec of a container that runs `command`.
    fn desired(&self, number: u8, command: &str) -> DesiredContainer {
        let spec = ContainerSpec {
            name: format!("contract {number}"),
            image: self.image.clone(),
            command: Some(command.to_owned()),
            ..ContainerSpec::default()
        };
        DesiredContainer { id: self.id(number), spec, ..DesiredContainer::default() }
    }

    /// Creates and starts a container.
    async fn run(&self, number: u8, command: &str) -> CheckResult {
        let mark = self.mark(1);
        succeeds("create", self.engine.create(&mark, &self.desired(number, command)).await)?;
        succeeds("start", self.engine.start(&mark, self.id(number)).await)?;
        Ok(())
    }

    /// Removes a container under the newest epoch, and retries while the engine is busy.
    async fn end(&self, number: u8) -> CheckResult {
        let end = Instant::now() + Duration::from_secs(20);
        loop {
            match self.engine.remove(&self.mark(LAST_EPOCH), self.id(number)).await {
                Err(Error::Busy { retry_after, .. }) if Instant::now() < end => {
                    tokio::time::sleep(retry_after).await
                }
                response => return succeeds("remove", response),
            }
        }
    }
}

/// The result of a check. The error describes the violated expectation.
pub type CheckResult = Result<(), String>;

/// Checks the engine's report of its version and nodes.
pub async fn observation(fixture: &Fixture) -> CheckResult {
    let first = succeeds("look", fixture.engine.look().await)?;
    ensure(
        first.coe_version.as_ref().is_some_and(|version| !version.is_empty()),
        "an engine knows its version",
    )?;
    ensure(!first.nodes.is_empty(), "a cluster has a node")?;
    let nodes = |observed: &drivers_core::ObservedEngine| {
        observed.nodes.iter().map(|node| node.external_id.clone()).collect::<Vec<_>>()
    };
    let mut ids = nodes(&first);
    ensure(ids.iter().all(|id| !id.is_empty()), "a node has an id of the engine's")?;
    ensure(first.nodes.is_sorted_by(|a, b| a.name <= b.name), "nodes come in the order of their names")?;
    let again = succeeds("look again", fixture.engine.look().await)?;
    ensure(nodes(&again) == ids, "two looks show the same nodes in the same order")?;
    ids.dedup();
    ensure(ids.len() == again.nodes.len(), "no node is shown twice")
}

/// Returns the value of a call that must succeed.
fn succeeds<T>(what: &str, result: Result<T, Error>) -> Result<T, String> {
    result.map_err(|error| format!("{what} must succeed, but: {error:?}"))
}

fn ensure(holds: bool, sentence: &str) -> CheckResult {
    if holds { Ok(()) } else { Err(format!("does not hold: {sentence}")) }
}

/// Returns the error of a call that must fail.
fn fails<T: std::fmt::Debug>(what: &str, result: Result<T, Error>) -> Result<Error, String> {
    match result {
        Ok(value) => Err(format!("{what} must fail, but answered {value:?}")),
        Err(error) => Ok(error),
    }
}

/// Polls `look` until it returns true, for at most `seconds`.
async fn until<F: Future<Output = Result<bool, String>>>(
    seconds: u64,
    sentence: &str,
    mut look: impl FnMut() -> F,
) -> CheckResult {
    let end = Instant::now() + Duration::from_secs(seconds);
    while !look().await? {
        ensure(Instant::now() < end, sentence)?;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Returns the labels with these names and values.
pub fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}
