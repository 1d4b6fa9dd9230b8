//! Checks that failures are classified correctly and cause no duplicates.
//!
//! They need a mock backend: the caller passes a function that injects each fault.

use drivers_core::{Class, DesiredCluster, Error, Mark, Registry};
use model::id::OperationId;
use uuid::Uuid;

use super::{
    CheckResult, Fixture, ensure, fails,
    provision::{gone, ready, tagged},
    succeeds,
};

/// A fault that a mock backend injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedFault {
    /// No fault.
    None,
    /// The next read outlasts its timeout.
    Slow,
    /// The next change fails without an effect.
    Broken,
    /// The next change takes effect, but its response is lost.
    Lost,
}

/// Checks that an engine tells timeouts, failures and lost responses apart, and adopts a resource whose
/// create response was lost.
pub async fn engine_faults(fixture: &Fixture, inject: impl Fn(InjectedFault)) -> CheckResult {
    let look = async || fixture.engine.look().await.map(drop);
    check_faults(
        &inject,
        look,
        async |epoch: u64| fixture.run_sample(epoch).await,
        async || fixture.count_samples().await,
    )
    .await?;
    fixture.remove_sample().await
}

/// As [`engine_faults`], for a provisioner. `desired` must not exist yet.
pub async fn provisioner_faults(
    registry: &Registry,
    desired: &DesiredCluster,
    seed: u128,
    inject: impl Fn(InjectedFault),
) -> CheckResult {
    let provisioner = succeeds("finding the driver", registry.provisioner(desired))?;
    let mark =
        |epoch: u64| Mark { cluster: desired.id, epoch, operation: OperationId::new(Uuid::from_u128(seed)) };
    let look = async || provisioner.look(desired).await.map(drop);
    let make =
        async |epoch: u64| ready(&provisioner, &mark(epoch), desired).await.map(|created| created.backend_id);
    check_faults(&inject, look, make, async || tagged(&provisioner, desired).await).await?;
    succeeds("delete", gone(&provisioner, &mark(9), desired).await)
}

/// `make` creates or adopts a resource under an epoch and returns its external ID; `count` counts such
/// resources.
async fn check_faults(
    inject: &impl Fn(InjectedFault),
    look: impl AsyncFn() -> Result<(), Error>,
    make: impl AsyncFn(u64) -> Result<String, Error>,
    count: impl AsyncFn() -> Result<usize, Error>,
) -> CheckResult {
    inject(InjectedFault::Slow);
    let slow = fails("a look that is not answered", look().await)?;
    ensure(
        slow.class() == Class::Timeout,
        "a look that is not answered ends in time, as one without an answer",
    )?;
    inject(InjectedFault::Broken);
    let broken = fails("a create that fails", make(1).await)?;
    inject(InjectedFault::None);
    ensure(broken.class() == Class::Broken, "a create that fails is said to be broken")?;
    ensure(succeeds("count", count().await)? == 0, "a create that fails makes nothing")?;
    inject(InjectedFault::Lost);
    let lost = fails("a create whose answer is lost", make(2).await)?;
    inject(InjectedFault::None);
    ensure(lost.class() == Class::Timeout, "of a create whose answer is lost nobody says that it failed")?;
    let adopted = succeeds("create by the next owner", make(3).await)?;
    ensure(
        succeeds("create by the one after it", make(4).await)? == adopted,
        "each owner adopts what the one before it had",
    )?;
    ensure(
        succeeds("count", count().await)? == 1,
        "what was made without an answer is adopted, and nothing is made beside it",
    )
}
