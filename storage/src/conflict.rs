//! The marker of a data directory that holds committed entries which its Raft group has lost.
//!
//! The directory may be the only copy of acknowledged writes. The marker keeps the member from following a
//! leader, also after a restart.

use crate::checksummed;
use crate::disk::Disk;
use crate::error::Error;
use crate::paths;

const TITLE: &str = "jeroboam conflict";
const LIMIT: usize = 16 << 10;

/// Reads the marker's reason, if there is a marker.
pub(crate) fn read(disk: &dyn Disk) -> Result<Option<String>, Error> {
    let Some(bytes) = disk.read(paths::CONFLICT, 0, LIMIT)? else { return Ok(None) };
    Ok(Some(match checksummed::decode(TITLE, &bytes) {
        Ok(mut values) => values.remove("reason").unwrap_or_default(),
        Err(reason) => format!("the file {} is unreadable: {reason}", paths::CONFLICT),
    }))
}

/// Writes the marker durably.
pub(crate) fn mark(disk: &dyn Disk, reason: &str) -> Result<(), Error> {
    disk.replace(paths::CONFLICT, &checksummed::encode(TITLE, &[("reason", reason.to_owned())]))
}
