//! The marker of a data directory whose log or vote may have gone backwards.
//!
//! Raft is safe only if a member remembers every vote and entry that it acknowledged. While this marker
//! exists, that cannot be assumed, and the member must not vote. The marker is durable, because the evidence
//! for it is usually gone after the first start.

use crate::checksummed;
use crate::disk::Disk;
use crate::error::Error;
use crate::paths;

const TITLE: &str = "jeroboam repair";
const LIMIT: usize = 16 << 10;

/// The reason why a member needs repair by its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// The evidence, for the operator.
    pub reason: String,
    /// Whether acknowledged data is known to be missing. Otherwise it only may be, as in a copy of the
    /// directory.
    pub certain: bool,
}

/// Reads the marker, if there is one.
pub(crate) fn read(disk: &dyn Disk) -> Result<Option<Repair>, Error> {
    let Some(bytes) = disk.read(paths::REPAIR, 0, LIMIT)? else { return Ok(None) };
    Ok(Some(match checksummed::decode(TITLE, &bytes) {
        Ok(mut values) => Repair {
            reason: values.remove("reason").unwrap_or_default(),
            certain: values.get("certain").is_none_or(|certain| certain != "false"),
        },
        Err(reason) => {
            Repair { reason: format!("the file {} is unreadable: {reason}", paths::REPAIR), certain: true }
        }
    }))
}

/// Writes the marker durably. An existing one is replaced only by stronger evidence.
pub(crate) fn mark(disk: &dyn Disk, repair: &Repair) -> Result<(), Error> {
    if read(disk)?.is_some_and(|existing| existing.certain || !repair.certain) {
        return Ok(());
    }
    let values = [("reason", repair.reason.clone()), ("certain", repair.certain.to_string())];
    disk.replace(paths::REPAIR, &checksummed::encode(TITLE, &values))
}
