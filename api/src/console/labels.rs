//! The declared labels, which forms offer.

use labels::{Change, Kind, Label};
use schemars::JsonSchema;
use serde::Serialize;

use super::require_enabled;
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

#[derive(Serialize, JsonSchema)]
pub(crate) struct OfferedLabel {
    name: &'static str,
    help: String,
    /// The value that a form starts with. For a switch, it is the opposite of the default.
    suggestion: &'static str,
    is_per_group: bool,
    /// Whether a running cluster can get another value.
    is_changeable: bool,
}

fn offer(
    Label { name, summary, kind, default, drivers, condition, change, is_per_group, .. }: &Label,
) -> OfferedLabel {
    let suggestion = match (kind, *default) {
        (Kind::Boolean, Some("true")) => "false",
        (Kind::Boolean, _) => "true",
        _ => default.unwrap_or_default(),
    };
    let default = default.map(|default| format!("; default {default}")).unwrap_or_default();
    let condition = condition.map(|(text, _)| format!("; {text}")).unwrap_or_default();
    let help = format!(
        "{summary} Value: {kind}{default}. Honoured by {drivers}{condition}. With openstack, a change \
         {change}."
    );
    let is_changeable = !matches!(change, Change::Fixed | Change::FixedRange | Change::Elsewhere(_));
    OfferedLabel { name, help: help.replace('`', ""), suggestion, is_per_group: *is_per_group, is_changeable }
}

/// `GET /console/labels`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Vec<OfferedLabel>>, Error> {
    require_enabled(call)?;
    Reply::json(&labels::ALL.iter().map(offer).collect::<Vec<_>>())
}
