//! Cluster templates. The current and the classic API show nearly the same fields, which are in [`common`].

pub(crate) mod classic;
mod common;
pub(crate) mod current;
pub(crate) mod import;
pub(crate) mod operations;

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut crate::rest::decode::Fields) {
    common::read_create(fields);
}

/// Reads the fields of a template that another resource depends on.
pub(crate) fn read_spec(fields: &mut crate::rest::decode::Fields) -> model::template::TemplateSpec {
    common::read(fields)
}

pub use common::network_drivers;
