//! Arms fail points in test binaries, among them the switches that `tests/planted-bugs.patch` adds to a copy
//! of the source.

/// Arms the fail points in `JEROBOAM_FAULTS` (`planted::m8=return;…`). A member reads that variable in `node`
/// instead.
///
/// # Errors
/// If an entry is malformed.
pub fn arm() -> Result<(), String> {
    let rules = std::env::var("JEROBOAM_FAULTS").unwrap_or_default();
    for rule in rules.split(';').filter(|rule| !rule.is_empty()) {
        let (name, action) = rule.split_once('=').ok_or_else(|| {
            format!("invalid fault {rule:?}: expected NAME=ACTION, such as planted::m8=return")
        })?;
        fail::cfg(name, action)?;
    }
    Ok(())
}
