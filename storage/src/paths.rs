//! File and directory names inside a data directory.

/// Identifies the member that owns the directory.
pub(crate) const IDENTITY: &str = "IDENTITY";
/// Present while the directory is being created; its other contents may then be discarded.
pub(crate) const CREATING: &str = "CREATING";
/// Names the directory that holds the state.
pub(crate) const CURRENT_STATE: &str = "CURRENT_STATE";
/// Present while the log or the vote may have gone backwards.
pub(crate) const REPAIR: &str = "REPAIR";
/// Present once a leader has contradicted entries that this member knows to be committed.
pub(crate) const CONFLICT: &str = "CONFLICT";
/// Present after a checksum mismatch, until a start has read the whole state without one.
pub(crate) const VERIFY: &str = "VERIFY";
/// Records how far the log was synced.
pub(crate) const WATERMARK: &str = "WATERMARK";
/// The log's database.
pub(crate) const LOG: &str = "log";
/// The prefix of the state's database directories; a number follows.
pub(crate) const STATE: &str = "state-";
/// Snapshots built by this member.
pub(crate) const SNAPSHOTS: &str = "snapshots";
/// Snapshots being received.
pub(crate) const INCOMING: &str = "incoming";

/// Returns the name of state directory `number`.
pub(crate) fn state(number: u64) -> String {
    format!("{STATE}{number:06}")
}

/// Parses the number out of a state directory's name.
pub(crate) fn state_number(name: &str) -> Option<u64> {
    name.strip_prefix(STATE)?.parse().ok()
}
