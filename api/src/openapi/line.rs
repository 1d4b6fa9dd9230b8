//! The documentation of a route that the route table lacks: request body and summary.

use crate::rest::decode::Fields;

/// A route's request body.
#[derive(Clone, Copy)]
pub(super) enum Body {
    /// No body.
    None,
    /// An object with the fields that this function reads. The handler uses the same reader.
    Fields(fn(&mut Fields)),
    /// Like `Fields`, but the body may be omitted.
    Optional(fn(&mut Fields)),
    /// A JSON Patch.
    Patch,
}

/// The documentation of one route.
#[derive(Clone, Copy)]
pub(super) struct Line {
    /// Method and path, as in the route table.
    pub(super) route: &'static str,
    pub(super) body: Body,
    pub(super) summary: &'static str,
}

/// Documents a route without a body.
pub(super) const fn plain(route: &'static str, summary: &'static str) -> Line {
    Line { route, body: Body::None, summary }
}

/// Documents a route that takes an object.
pub(super) const fn fields(route: &'static str, read: fn(&mut Fields), summary: &'static str) -> Line {
    Line { route, body: Body::Fields(read), summary }
}

/// Documents a route that takes a JSON Patch.
pub(super) const fn patch(route: &'static str, summary: &'static str) -> Line {
    Line { route, body: Body::Patch, summary }
}
