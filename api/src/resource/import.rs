//! What the routes under `/v1/jeroboam/import/` share. Each takes one object as Magnum's API shows it.
//!
//! An import never overwrites: an object that exists is only compared. A request can therefore be repeated without an idempotency key.

use model::{Actor, Command};
use raft::Write;
use serde::Serialize;

use crate::{
    audit::Importer,
    error::Error,
    rest::{call::Call, decode::Fields, dry_run, reply::Reply, time},
};

/// An object's original timestamps, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timestamps {
    pub(super) created_ms: u64,
    pub(super) updated_ms: Option<u64>,
}

impl Timestamps {
    pub(super) fn read(fields: &mut Fields) -> Self {
        let created = Some(fields.required("created_at")).filter(|text| !text.is_empty());
        let updated = fields.text("updated_at").some();
        let mut parse = |key: &str, text: Option<String>| {
            let ms = time::parse(&text?);
            if ms.is_none() {
                fields.add_error(format!("{key} must be a time with an offset, such as 2024-05-01T12:00:00+00:00"));
            }
            ms
        };
        Self { created_ms: parse("created_at", created).unwrap_or_default(), updated_ms: parse("updated_at", updated) }
    }
}

/// The result of importing one object.
#[derive(Debug, Serialize)]
#[serde(tag = "result", rename_all = "snake_case")]
pub(super) enum Imported {
    /// It was created, or would be without the dry run.
    Created,
    /// An identical object exists.
    Unchanged,
    /// An object with this identity exists and differs in these fields. It is left as it is.
    Different { fields: Vec<String> },
}

impl Imported {
    pub(super) fn reply(&self, call: &Call<'_>) -> Result<Reply, Error> {
        if call.options.dry_run { dry_run::listed(self) } else { Reply::ok(self) }
    }
}

/// Fails with 403 unless the caller is an administrator whom `rule` allows to create such an object.
pub(super) fn allow(call: &Call<'_>, rule: &str) -> Result<(), Error> {
    call.allow("jeroboam:admin")?;
    call.allow(rule)
}

/// Writes `command` as `actor` and dated `wall_ms`. The audit record names the caller and the present time.
///
/// # Errors
/// The refusal, or 503.
pub(super) async fn write(call: &Call<'_>, actor: Actor, wall_ms: u64, command: Command) -> Result<u64, Error> {
    if call.options.dry_run {
        return Err(Error::internal("a dry run attempted a write"));
    }
    let handle = &call.app.handle;
    let importer = Importer {
        at_ms: handle.platform().wall.now_ms(),
        global_request_id: &call.global_id,
        project_id: &call.caller.project_id,
        user_id: &call.caller.user_id,
    };
    let actor = Actor { global_request_id: importer.to_string(), ..actor };
    let written = handle.write_dated(Write { command, actor: Some(actor), key: None }, wall_ms, call.deadline).await?;
    let done = written.outcome.into_result()?;
    // Moves the response's log index past this write.
    call.read_local().await?;
    Ok(done.revision)
}
