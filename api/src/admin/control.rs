//! Commands that the `jeroboam` CLI sends from another machine.
//!
//! The embedding process defines and executes them, as it does on its control socket. This module authorizes
//! the caller and names the actor. The format may change in any release; other programs should use the other
//! routes.

use axum::body::Body as HttpBody;
use http::header;
use serde::Deserialize;
use serde_json::Value;

use super::RULE;
use crate::{
    control::Operator,
    error::Error,
    rest::{
        call::Call,
        decode::Fields,
        reply::{MediaType, Raw, Reply},
    },
};

#[derive(Deserialize)]
struct Body {
    command: Value,
}

/// Declares and checks the request's fields.
pub(crate) fn declare_fields(fields: &mut Fields) {
    let given = fields.take("command").some();
    if given.is_none() {
        fields.add_error("command is mandatory");
    }
}

/// `POST /v1/jeroboam/control` with `{"command": …}`
pub(crate) async fn command(call: &Call<'_>) -> Result<Reply<Value>, Error> {
    call.allow(RULE)?;
    let mut fields = call.fields()?;
    declare_fields(&mut fields);
    fields.finish()?;
    let control = call
        .app
        .settings
        .control
        .as_ref()
        .ok_or_else(|| Error::missing("this member does not accept remote commands"))?;
    let unknown = |_| {
        Error::invalid(
            "this member does not understand the command; use the same version of jeroboam as the member",
        )
    };
    let text = input::decode(&call.body).map_err(|error| Error::invalid(error.to_string()))?;
    let Body { command } = serde_json::from_str(&text).map_err(unknown)?;
    let operator = Operator { actor: call.actor(), key: call.options.key.clone() };
    let answer = control.execute(command, &operator).await.map_err(unknown)?;
    // Some responses contain secrets.
    Ok(Reply::json(&answer)?.with(header::CACHE_CONTROL, "no-store"))
}

/// A backup file.
pub(crate) enum BackupFile {}

impl MediaType for BackupFile {
    const NAME: &'static str = "application/octet-stream";
}

/// `GET /v1/jeroboam/backup`
pub(crate) async fn backup(call: &Call<'_>) -> Result<Reply<Raw<BackupFile>>, Error> {
    call.allow(RULE)?;
    let control = call
        .app
        .settings
        .control
        .as_ref()
        .ok_or_else(|| Error::missing("this member does not serve backups"))?;
    let bytes = control.backup(&Operator { actor: call.actor(), key: None }).await.map_err(Error::busy)?;
    Ok(Reply::raw(HttpBody::from_stream(bytes)).with(header::CACHE_CONTROL, "no-store"))
}
