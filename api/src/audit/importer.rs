//! The administrator behind an imported object's event.
//!
//! An import writes as the object's original owner and with its original time, because the state machine takes both from the log entry.
//! The audit record must still say who really acted, and when. That travels in the entry's global request ID, where no client can forge
//! it: the header is accepted only in the form `req-<uuid>`.

use std::fmt;

const PREFIX: &str = "import\n";

/// Who imported an object, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Importer<'a> {
    /// The time of the import, in Unix milliseconds.
    pub(crate) at_ms: u64,
    /// The client's own global request ID; may be empty.
    pub(crate) global_request_id: &'a str,
    pub(crate) project_id: &'a str,
    pub(crate) user_id: &'a str,
}

impl<'a> Importer<'a> {
    /// Reads an event's global request ID. Returns `None` unless an import wrote it.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.strip_prefix(PREFIX)?.splitn(4, '\n');
        let at_ms = parts.next()?.parse().ok()?;
        Some(Self { at_ms, global_request_id: parts.next()?, project_id: parts.next()?, user_id: parts.next()? })
    }
}

/// The stored form, which later releases must keep reading.
impl fmt::Display for Importer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}\n{}\n{}\n{}", self.at_ms, self.global_request_id, self.project_id, self.user_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_form_is_stable() {
        let importer = Importer { at_ms: 7, global_request_id: "", project_id: "ops", user_id: "root" };
        assert_eq!(importer.to_string(), "import\n7\n\nops\nroot");
        assert_eq!(Importer::parse("import\n7\n\nops\nroot"), Some(importer));
        assert_eq!(Importer::parse("req-6f1c7a52-8d0e-4c57-9a55-0c3f1b7e2d11"), None);
    }
}
