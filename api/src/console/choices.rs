//! The cloud's resources, as suggestions in forms.

use super::require_enabled;
use crate::{
    error::Error,
    lookup::choices::{Choices, Kind},
    rest::{call::Call, reply::Reply},
};

/// `GET /console/choices/{kind}`. It needs no policy rule, because the cloud judges the caller's own token.
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Choices>, Error> {
    require_enabled(call)?;
    let kind = Kind::named(call.param(0)).ok_or_else(Error::path)?;
    let Some(lookups) = &call.app.settings.lookups else { return Reply::json(&Choices::default()) };
    Reply::json(&lookups.choices(call.requester(), kind).await?)
}
