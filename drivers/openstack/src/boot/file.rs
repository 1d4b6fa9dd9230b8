//! A file that a node gets with its boot script or in a CA rotation.

pub(crate) struct NodeFile {
    /// Its name in `/etc/jeroboam`.
    pub name: String,
    pub text: String,
}

impl NodeFile {
    pub(crate) fn new(name: impl Into<String>, text: impl Into<String>) -> Self {
        Self { name: name.into(), text: text.into() }
    }
}
