//! Checks for containers: adoption, lifecycle, ownership and invalid requests.

use std::time::Duration;

use drivers_core::{Class, DesiredContainer, Mark, ObservedContainer};
use futures::future::join_all;
use model::container::ContainerStatus;

use crate::{CheckResult, Fixture, LONG_RUNNING, ensure, fails, succeeds, until};

/// Checks that repeated and concurrent creates yield one container, which its cluster lists.
pub async fn adoption(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let desired = fixture.desired(1, LONG_RUNNING);
    ensure(
        succeeds("look before", engine.container(desired.id).await)?.is_none(),
        "what was not made is not there",
    )?;
    let created = succeeds("create", engine.create(&fixture.mark(7), &desired).await)?;
    shows(fixture, &created, &desired)?;
    ensure(
        created.epoch == 7 && created.operation == Some(fixture.mark(7).operation),
        "it carries epoch and operation",
    )?;
    ensure(created.status == ContainerStatus::Stopped, "create does not start")?;

    let adopted =
        succeeds("create again, under a newer epoch", engine.create(&fixture.mark(8), &desired).await)?;
    ensure(adopted.external_id == created.external_id, "a second create adopts what is there")?;
    let late =
        succeeds("create again, under an older epoch", engine.create(&fixture.mark(6), &desired).await)?;
    ensure(late.external_id == created.external_id, "a late create adopts what is there")?;

    let racers: Vec<Mark> = (1..=8).map(|epoch| fixture.mark(epoch)).collect();
    let other = fixture.desired(2, LONG_RUNNING);
    let race = join_all(racers.iter().map(|mark| engine.create(mark, &other))).await;
    let mut winners = Vec::new();
    for one in race {
        match one {
            Ok(observed) => winners.push(observed.external_id),
            // A racing create may fail, but only as busy.
            Err(error) => ensure(error.class() == Class::Busy, "a racing create succeeds or is busy")?,
        }
    }
    winners.dedup();
    ensure(winners.len() == 1, "eight racing creates make one container")?;

    let listed = succeeds("list", engine.containers(fixture.cluster).await)?;
    let ids: Vec<_> = listed.iter().map(|observed| observed.id).collect();
    ensure(ids == [fixture.id(1), fixture.id(2)], "the list shows each once, in the order of ids")?;
    let single = succeeds("look", engine.container(desired.id).await)?;
    ensure(listed.first() == single.as_ref(), "list and look show the same")?;
    fixture.end(1).await?;
    fixture.end(2).await?;
    ensure(
        succeeds("list", engine.containers(fixture.cluster).await)?.is_empty(),
        "what was removed is not listed",
    )
}

fn shows(fixture: &Fixture, observed: &ObservedContainer, desired: &DesiredContainer) -> CheckResult {
    ensure(observed.id == desired.id && observed.cluster == fixture.cluster, "it carries its ids")?;
    ensure(observed.name == desired.spec.name, "it carries its user's name")?;
    ensure(!observed.external_id.is_empty(), "it has an id of the engine's")
}

/// Checks that a call which is cancelled at any point, and repeated by a new owner, leaves one container, and
/// finally none.
pub async fn interruption(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let desired = fixture.desired(71, LONG_RUNNING);
    for moment in 0..12_u64 {
        let former = fixture.mark(2 * moment + 1);
        let successor = fixture.mark(2 * moment + 2);
        let cancel_after = Duration::from_micros(1500 * moment);
        // A crashed owner never sees the result.
        drop(tokio::time::timeout(cancel_after, engine.create(&former, &desired)).await);
        let created = succeeds("create after a death", engine.create(&successor, &desired).await)?;
        let listed = succeeds("list", engine.containers(fixture.cluster).await)?;
        ensure(
            listed.len() == 1 && listed.first() == Some(&created),
            "a create that was cut short leaves one container",
        )?;
        drop(tokio::time::timeout(5 * cancel_after, engine.start(&former, desired.id)).await);
        let observed = succeeds("start after a death", engine.start(&successor, desired.id).await)?;
        ensure(observed.status == ContainerStatus::Running, "a start that was cut short is completed")?;
        ensure(observed.external_id == created.external_id, "it is the same container")?;
        drop(tokio::time::timeout(cancel_after, engine.stop(&former, desired.id)).await);
        drop(tokio::time::timeout(cancel_after, engine.remove(&former, desired.id)).await);
        fixture.end(71).await?;
        until(10, "a removal that was cut short is completed", || async {
            Ok(succeeds("list", engine.containers(fixture.cluster).await)?.is_empty())
        })
        .await?;
    }
    Ok(())
}

/// Checks that start, stop, reboot and remove reach their states, also when repeated.
pub async fn lifecycle(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let mark = fixture.mark(1);
    let desired = fixture.desired(11, LONG_RUNNING);
    let status = |observed: ObservedContainer| observed.status;
    succeeds("create", engine.create(&mark, &desired).await)?;
    ensure(
        succeeds("stop before start", engine.stop(&mark, desired.id).await).map(status)?
            == ContainerStatus::Stopped,
        "stopped is stopped",
    )?;
    for round in ["first", "second"] {
        let observed = succeeds("start", engine.start(&mark, desired.id).await)?;
        ensure(observed.status == ContainerStatus::Running, "start leads to running")?;
        ensure(observed.reason.is_none() && observed.exit_code.is_none(), "what runs has no reason not to")?;
        ensure(
            succeeds("start", engine.start(&mark, desired.id).await)? == observed,
            "start of what runs changes nothing",
        )?;
        if round == "first" {
            ensure(
                succeeds("reboot", engine.reboot(&mark, desired.id).await).map(status)?
                    == ContainerStatus::Running,
                "reboot leads to running",
            )?;
        }
        let listed = succeeds("list", engine.containers(fixture.cluster).await)?;
        ensure(
            listed.iter().any(|one| one.id == desired.id && one.status == ContainerStatus::Running),
            "the list shows it running",
        )?;
        let observed = succeeds("stop", engine.stop(&mark, desired.id).await)?;
        ensure(observed.status == ContainerStatus::Stopped, "stop leads to stopped")?;
        ensure(
            succeeds("stop", engine.stop(&mark, desired.id).await)? == observed,
            "stop of what is stopped changes nothing",
        )?;
        let listed = succeeds("list", engine.containers(fixture.cluster).await)?;
        ensure(listed.contains(&observed), "the list shows it stopped, with all there is to see")?;
    }
    succeeds("start", engine.start(&mark, desired.id).await)?;
    fixture.end(11).await?;
    ensure(succeeds("look", engine.container(desired.id).await)?.is_none(), "what runs can be removed")?;
    fixture.end(11).await?;
    fixture.run(12, "sh -c 'exit 3'").await?;
    until(10, "a process that ended leaves its status", || async {
        let observed = succeeds("look", engine.container(fixture.id(12)).await)?.ok_or("it vanished")?;
        Ok(observed.status == ContainerStatus::Stopped
            && observed.exit_code == Some(3)
            && observed.reason.is_some())
    })
    .await?;
    fixture.end(12).await
}

/// Checks pause and unpause, and that invalid transitions are rejected.
pub async fn pausing(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let mark = fixture.mark(1);
    let id = fixture.id(21);
    succeeds("create", engine.create(&mark, &fixture.desired(21, LONG_RUNNING)).await)?;
    let error = fails("pausing what is stopped", engine.pause(&mark, id).await)?;
    ensure(error.class() == Class::State, "pausing what is stopped is refused for its state")?;
    succeeds("start", engine.start(&mark, id).await)?;
    for _ in 0..2 {
        let observed = succeeds("pause", engine.pause(&mark, id).await)?;
        ensure(observed.status == ContainerStatus::Paused, "pause leads to paused, twice too")?;
    }
    let error = fails("starting what is paused", engine.start(&mark, id).await)?;
    ensure(error.class() == Class::State, "starting what is paused is refused for its state")?;
    for _ in 0..2 {
        let observed = succeeds("unpause", engine.unpause(&mark, id).await)?;
        ensure(observed.status == ContainerStatus::Running, "unpause leads to running, twice too")?;
    }
    succeeds("pause", engine.pause(&mark, id).await)?;
    fixture.end(21).await?;
    ensure(succeeds("look", engine.container(id).await)?.is_none(), "what is paused can be removed")
}

/// Checks that user-given names may collide, and that one cluster cannot change another's containers.
pub async fn ownership(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let mark = fixture.mark(1);
    let mut first = fixture.desired(31, LONG_RUNNING);
    let mut second = fixture.desired(32, LONG_RUNNING);
    first.spec.name = "the same".to_owned();
    second.spec.name = "the same".to_owned();
    succeeds("create", engine.create(&mark, &first).await)?;
    succeeds("create of a second with the same name", engine.create(&mark, &second).await)?;
    succeeds("start", engine.start(&mark, first.id).await)?;

    let stranger = Mark { cluster: uuid::Uuid::from_u128(fixture.seed.wrapping_add(98)).into(), ..mark };
    let refused = |error: drivers_core::Error| error.class() == Class::Refused;
    ensure(
        refused(fails("a stranger's create", engine.create(&stranger, &first).await)?),
        "no stranger adopts",
    )?;
    ensure(
        refused(fails("a stranger's stop", engine.stop(&stranger, first.id).await)?),
        "no stranger stops",
    )?;
    ensure(
        refused(fails("a stranger's execute", engine.execute(&stranger, first.id, "true").await)?),
        "no stranger executes",
    )?;
    ensure(
        refused(fails("a stranger's remove", engine.remove(&stranger, first.id).await)?),
        "no stranger removes",
    )?;
    ensure(
        succeeds("list", engine.containers(stranger.cluster).await)?.is_empty(),
        "a stranger's list is its own",
    )?;
    let observed =
        succeeds("look", engine.container(first.id).await)?.ok_or("does not hold: it is still there")?;
    ensure(observed.status == ContainerStatus::Running, "it still runs")?;

    fixture.end(31).await?;
    ensure(
        succeeds("look", engine.container(second.id).await)?.is_some(),
        "removing one leaves the other of the same name",
    )?;
    fixture.end(32).await
}

/// Checks that a missing container is reported as gone, and that an invalid create is rejected without
/// leftovers.
pub async fn refusals(fixture: &Fixture) -> CheckResult {
    let engine = &fixture.engine;
    let mark = fixture.mark(1);
    let id = fixture.id(41);
    for (what, response) in [
        ("start", engine.start(&mark, id).await),
        ("stop", engine.stop(&mark, id).await),
        ("reboot", engine.reboot(&mark, id).await),
    ] {
        ensure(fails(what, response)?.class() == Class::Gone, "a change of what is not there is gone")?;
    }
    fixture.end(41).await?;

    let mut bad = [
        fixture.desired(42, "sh 'open"),
        fixture.desired(42, LONG_RUNNING),
        fixture.desired(42, LONG_RUNNING),
        fixture.desired(42, LONG_RUNNING),
    ];
    let [_, memory, image, environment] = &mut bad;
    memory.spec.memory = Some("a lot".to_owned());
    image.spec.image = "../no image".to_owned();
    environment.spec.environment.insert("a=b".to_owned(), String::new());
    for desired in &bad {
        let error = fails("a senseless create", engine.create(&mark, desired).await)?;
        ensure(error.class() == Class::Refused, "a senseless create is refused")?;
    }
    let mut missing = fixture.desired(43, LONG_RUNNING);
    missing.spec.image = "registry.invalid/nowhere:1".to_owned();
    missing_image(fixture, &missing).await?;

    succeeds("create", engine.create(&mark, &fixture.desired(44, "/no/such/program")).await)?;
    let error = fails("a start of a program that is not there", engine.start(&mark, fixture.id(44)).await)?;
    ensure(error.class() == Class::Refused, "a start of a program that is not there is refused")?;
    let observed = succeeds("look", engine.container(fixture.id(44)).await)?
        .ok_or("does not hold: it is there after a failed start")?;
    ensure(
        observed.status == ContainerStatus::Error && observed.reason.is_some(),
        "a failed start shows as an error with a reason",
    )?;
    fixture.end(44).await?;
    ensure(
        succeeds("list", engine.containers(fixture.cluster).await)?.is_empty(),
        "refused creates leave nothing behind",
    )
}

/// Checks that the create, the start or the later status names a missing image.
async fn missing_image(fixture: &Fixture, desired: &DesiredContainer) -> CheckResult {
    let engine = &fixture.engine;
    let mark = fixture.mark(1);
    let created = match engine.create(&mark, desired).await {
        Ok(_) => engine.start(&mark, desired.id).await.map(drop),
        Err(error) => Err(error),
    };
    if let Err(error) = created {
        ensure(error.to_string().contains(&desired.spec.image), "the error names the image that nobody has")?;
    } else {
        until(20, "what cannot run for want of its image is an error that names it", || async {
            let observed = succeeds("look", engine.container(desired.id).await)?.ok_or("it vanished")?;
            Ok(observed.status == ContainerStatus::Error
                && observed.reason.is_some_and(|reason| reason.contains(&desired.spec.image)))
        })
        .await?;
    }
    fixture.end(43).await
}
