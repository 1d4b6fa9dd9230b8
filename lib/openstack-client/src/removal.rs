//! The progress of a deletion.

use http::StatusCode;

use crate::{error::Error, session::Target, transport::HttpResponse};

/// The result of a delete request. Repeat the request until it is [`Gone`](Self::Gone).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Removal {
    /// The resource does not exist.
    Gone,
    /// The deletion is in progress.
    Going,
    /// The resource is in use; holds the service's message.
    InUse(String),
}

impl Removal {
    /// Interprets the response to a `DELETE`. Success maps to `begun`; `in_use` lists the statuses that mean
    /// that the resource is in use.
    pub(crate) fn of(
        target: Target,
        response: &HttpResponse,
        begun: Self,
        in_use: &[StatusCode],
    ) -> Result<Self, Error> {
        match response.status {
            status if status.is_success() => Ok(begun),
            StatusCode::NOT_FOUND => Ok(Self::Gone),
            status if in_use.contains(&status) => Ok(Self::InUse(response.message())),
            status => Err(Error::Refused {
                service: target.name.to_owned(),
                status: status.as_u16(),
                message: response.message(),
            }),
        }
    }
}
