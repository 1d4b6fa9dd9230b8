//! Cuts observed state to sizes that no working engine exceeds.

use crate::{
    error::Error,
    observed::{ObservedContainer, ObservedEngine, ObservedNode},
    workload::ObservedWorkload,
};

/// The most bytes of a name, an ID, an address or a version. A DNS name with a port or a suffix fits.
pub const MAX_NAME: usize = 270;
/// The most bytes of a reason.
const MAX_REASON: usize = 2000;
/// The most bytes of a cluster's nodes and health, which must fit into one log entry of 1 MiB.
const MAX_STATUS: usize = 900 << 10;
/// The most bytes of a container's endpoints.
const MAX_ENDPOINTS: usize = 256 << 10;
/// The size of a record without its text.
const RECORD: usize = 64;

/// Cuts text to at most `max` bytes, and frees the rest.
pub fn cut(text: &mut String, max: usize) {
    if text.len() > max {
        text.truncate((0..=max).rfind(|end| text.is_char_boundary(*end)).unwrap_or_default());
        text.shrink_to_fit();
    }
}

/// Cuts names, and returns their total size.
fn cut_names<'a>(names: impl IntoIterator<Item = &'a mut String>) -> usize {
    let mut total = 0;
    for name in names {
        cut(name, MAX_NAME);
        total += name.len();
    }
    total
}

impl ObservedNode {
    /// Returns the approximate size of its record.
    fn cut(&mut self) -> usize {
        let required = [&mut self.external_id, &mut self.name];
        let optional = self.address.iter_mut().chain(&mut self.image);
        RECORD + cut_names(required) + cut_names(optional)
    }
}

impl ObservedEngine {
    /// Cuts its text. Fails if there are too many nodes, because those that were left out would seem to be
    /// down.
    pub fn bounded(mut self) -> Result<Self, Error> {
        let mut size = cut_names(self.coe_version.iter_mut().chain(&mut self.container_version));
        for node in &mut self.nodes {
            size += node.cut();
        }
        for (mut part, mut reason) in std::mem::take(&mut self.health_reason) {
            cut(&mut reason, MAX_REASON);
            size += cut_names([&mut part]) + reason.len();
            self.health_reason.insert(part, reason);
        }
        if size > MAX_STATUS {
            let count = self.nodes.len();
            let max = MAX_STATUS >> 10;
            return Err(Error::Broken(format!(
                "the status of the cluster's {count} nodes exceeds {max} KiB; delete those without a server"
            )));
        }
        Ok(self)
    }
}

impl ObservedContainer {
    /// Cuts the fields that are stored.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        cut(&mut self.external_id, MAX_NAME);
        if let Some(reason) = &mut self.reason {
            cut(reason, MAX_REASON);
        }
        if let Some(serving) = &mut self.serving {
            let mut size = 0;
            serving.endpoints.retain_mut(|endpoint| {
                size += RECORD + cut_names([&mut endpoint.host, &mut endpoint.node]);
                size <= MAX_ENDPOINTS
            });
        }
        self
    }
}

impl ObservedWorkload {
    /// Cuts the fields that are stored.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        cut_names([&mut self.external_id].into_iter().chain(&mut self.host).chain(&mut self.address));
        if let Some(reason) = &mut self.reason {
            cut(reason, MAX_REASON);
        }
        self
    }
}
