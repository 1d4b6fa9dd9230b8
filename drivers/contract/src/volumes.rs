//! Checks for volumes. They use exit codes, which every container engine reports.

use drivers_core::{DesiredContainer, Mark};
use model::container::Volume;

use crate::{CheckResult, Fixture, succeeds, until};

/// Exits with 3 on an empty volume, and with 7 if it has run on it before.
const WRITES: &str = "sh -c 'test -e /data/word && exit 7; echo kept > /data/word && exit 3'";
/// Exits with 7 if it can write.
const TRIES: &str = "sh -c 'touch /data/word && exit 7; exit 3'";

/// Checks that an anonymous volume survives restarts and changes of owner, and is removed with its container.
pub async fn volumes(fixture: &Fixture) -> CheckResult {
    let at = |read_only| vec![Volume { mount_path: "/data".to_owned(), read_only, ..Volume::default() }];
    let mut desired = fixture.desired(81, WRITES);
    desired.spec.volumes = at(false);
    ends(fixture, &fixture.mark(1), &desired, 3, "a new volume is empty").await?;
    ends(fixture, &fixture.mark(2), &desired, 7, "the next owner's start finds what was written").await?;
    fixture.end(81).await?;
    ends(fixture, &fixture.mark(3), &desired, 3, "a volume that was made for a container goes with it")
        .await?;
    fixture.end(81).await?;

    let mut reader = fixture.desired(82, TRIES);
    reader.spec.volumes = at(true);
    ends(fixture, &fixture.mark(1), &reader, 3, "nobody writes where it may only read").await?;
    fixture.end(82).await
}

/// Creates or adopts the container, starts it, and waits for this exit code.
async fn ends(
    fixture: &Fixture,
    mark: &Mark,
    desired: &DesiredContainer,
    code: i64,
    sentence: &str,
) -> CheckResult {
    succeeds("create", fixture.engine.create(mark, desired).await)?;
    succeeds("start", fixture.engine.start(mark, desired.id).await)?;
    until(20, sentence, || async {
        let observed = succeeds("look", fixture.engine.container(desired.id).await)?.ok_or("it vanished")?;
        Ok(observed.exit_code == Some(code))
    })
    .await
}
