//! The declared labels, for the help of forms.

use serde_json::{Value, json};

use super::require_enabled;
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// `GET /console/labels`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Value>, Error> {
    require_enabled(call)?;
    let describe = |labels::Label { name, summary, kind, default, drivers, condition, change, .. }: &labels::Label| {
        let default = default.map(|default| format!("; default {default}")).unwrap_or_default();
        let condition = condition.map(|(text, _)| format!("; {text}")).unwrap_or_default();
        let help = format!("{summary} Value: {kind}{default}. Honoured by {drivers}{condition}. With openstack, a change {change}.");
        (*name, json!(help.replace('`', "")))
    };
    Reply::json(&Value::from_iter(labels::ALL.iter().map(describe)))
}
