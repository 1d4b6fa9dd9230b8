//! The backup in a fixture: the release saves it from the recorded data, and a later build restores it.

use std::{fs, path::Path};

use anyhow::Result;
use serde_json::Value;

use crate::{
    group::{Group, MEMBERS},
    observe,
};

/// Saves a backup of a group that is not running yet.
pub(crate) async fn save(mut group: Group, file: &Path) -> Result<()> {
    for member in MEMBERS {
        group.start(member, &[])?;
    }
    group.wait_for(1, "/v1/stats", |_| true).await?;
    group.command(1, &["backup", "save", &file.display().to_string()]).await.map(drop)
}

/// Replaces the group's data by a backup, keeping only its encryption key. Returns the stored objects as the
/// API shows them.
pub(crate) async fn restore(group: &mut Group, file: &Path) -> Result<Value> {
    fs::remove_dir_all(group.path("member-1"))?;
    group
        .command(1, &["backup", "restore", &file.display().to_string(), "--peer", &group.peer_address(1)])
        .await?;
    group.start(1, &[])?;
    let responses = observe::stored(group).await?.bodies.into();
    observe::sign(group).await?;
    Ok(responses)
}
