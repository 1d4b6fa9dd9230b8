//! Shows the bay's event log.

use anyhow::{Context as _, Result, ensure};

use super::{Demo, owner};
use crate::console::{chapter, line, quote};

/// Prints `jeroboam events` for the bay, and checks that it shows the kill.
pub(super) async fn tell(demo: &mut Demo) -> Result<()> {
    chapter("5. The bay's event log");
    let rest = demo.rest.clone();
    let bay = demo.bay()?;
    let any = demo.any()?;
    let (_, epoch) = owner(&rest, &any, &bay).await.context("the bay has no owner")?;
    let told = demo.members.command(3, &["events", &bay]).await?;
    line(&format!("$ jeroboam events {bay} --data-dir {}", demo.members.member(3)?.data.display()));
    quote(&told);
    for expected in [
        "requests the cluster",
        "provision.create: success",
        "the cluster is CREATE_COMPLETE",
        &format!("epoch {epoch}"),
    ] {
        ensure!(told.contains(expected), "the bay's event log does not contain: {expected}");
    }
    line("each event is written by the log entry that caused it, so all members show the same events");
    Ok(())
}
