//! The version catalog: the operator's verdict on templates, and their successors. A template without an
//! entry counts as current.

use prost::Message;

use crate::{
    id::TemplateId,
    record::{self, Record},
    tables::{Fault, View, table},
};

pub(crate) mod apply;
pub mod fleet;

/// A template's entry as stored.
#[derive(Clone, PartialEq, Message)]
pub struct CatalogEntry {
    /// The template.
    #[prost(message, required, tag = "1")]
    pub template: TemplateId,
    /// Log index of the last change.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The template's state.
    #[prost(enumeration = "Support", tag = "3")]
    pub support: i32,
    /// The template that its clusters should be upgraded to. It cannot be deleted.
    #[prost(message, optional, tag = "4")]
    pub successor: Option<TemplateId>,
    /// The upgrade of its clusters to the successor, once one has been started.
    #[prost(message, optional, tag = "5")]
    pub fleet: Option<fleet::Fleet>,
}

/// The state of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Support {
    /// Recommended.
    Current = 0,
    /// New clusters get a warning.
    Deprecated = 1,
    /// No cluster is created from it or upgraded to it. Existing ones are not restricted.
    Expired = 2,
}

impl Support {
    /// Returns the name used in the API.
    pub fn word(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Deprecated => "deprecated",
            Self::Expired => "expired",
        }
    }
}

impl Record for CatalogEntry {
    const TABLE: u8 = table::CATALOG;

    fn key(&self) -> Vec<u8> {
        self.template.bytes().to_vec()
    }
}

/// Returns a template's entry.
pub fn entry(view: &(impl View + ?Sized), template: TemplateId) -> Result<Option<CatalogEntry>, Fault> {
    record::get(view, template.bytes())
}

/// Returns all entries; there are at most a thousand.
pub fn entries(view: &(impl View + ?Sized)) -> Result<Vec<CatalogEntry>, Fault> {
    record::all(view)
}
