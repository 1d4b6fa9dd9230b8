//! The `CURRENT_STATE` file, which names the state's directory. Replacing it is the commit point of a
//! snapshot installation.

use crate::checksummed;
use crate::disk::Disk;
use crate::error::Error;
use crate::paths;

const TITLE: &str = "jeroboam current state";
const LIMIT: usize = 4 << 10;

/// Returns the name of the state's directory.
pub(crate) fn read(disk: &dyn Disk) -> Result<String, Error> {
    let damaged = |reason: String| Error::Damaged {
        directory: disk.name(),
        reason: format!("the file CURRENT_STATE {reason}").into(),
    };
    let bytes = disk.read(paths::CURRENT_STATE, 0, LIMIT)?.ok_or_else(|| damaged("is missing".into()))?;
    let values =
        checksummed::decode(TITLE, &bytes).map_err(|reason| damaged(format!("is unreadable: {reason}")))?;
    let directory = values.get("folder").filter(|name| paths::state_number(name).is_some());
    directory.cloned().ok_or_else(|| damaged("names no state directory".into()))
}

/// Switches to another directory, durably.
pub(crate) fn write(disk: &dyn Disk, directory: &str) -> Result<(), Error> {
    disk.replace(paths::CURRENT_STATE, &checksummed::encode(TITLE, &[("folder", directory.to_owned())]))
}

/// Returns an unused name for a state directory.
pub(crate) fn next(disk: &dyn Disk) -> Result<String, Error> {
    let highest = disk.list("")?.iter().filter_map(|name| paths::state_number(name)).max();
    Ok(paths::state(highest.unwrap_or(0) + 1))
}

/// Removes every state directory except `current`. Call it only before any is opened.
pub(crate) fn sweep(disk: &dyn Disk, current: &str) -> Result<(), Error> {
    for name in disk.list("")? {
        if paths::state_number(&name).is_some() && name != current {
            disk.remove(&name)?;
        }
    }
    Ok(())
}
