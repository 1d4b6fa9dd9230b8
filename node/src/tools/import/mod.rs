//! Migration from Magnum.
//!
//! [`objects`] copies templates and quotas from Magnum's REST API to a member's, through the clients in
//! `service`, and fills a [`report`]. The member validates and compares each object, so this side holds no
//! rule about them. [`conf`] translates `magnum.conf`.

pub(crate) mod conf;
pub(crate) mod objects;
pub(crate) mod report;
pub(crate) mod service;
mod translate;

/// Escapes control characters, so that a tenant's text cannot control the administrator's terminal.
pub(crate) fn printable(text: &str) -> String {
    text.chars()
        .map(|char| if char.is_control() { char.escape_default().to_string() } else { char.to_string() })
        .collect()
}
