//! What the routes under `/v1/jeroboam/import/` share. Each takes one object as Magnum's API shows it.
//!
//! An import never overwrites: an object that exists is only compared. A request can therefore be repeated
//! without an idempotency key.

use model::{Actor, Class, Command};
use schemars::JsonSchema;
use serde::Serialize;

use crate::{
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
                fields.add_error(format!(
                    "{key} must be a time with an offset, such as 2024-05-01T12:00:00+00:00"
                ));
            }
            ms
        };
        Self {
            created_ms: parse("created_at", created).unwrap_or_default(),
            updated_ms: parse("updated_at", updated),
        }
    }
}

/// The result of importing one object.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "result", rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum Imported {
    /// It was created, or would be without the dry run.
    Created,
    /// An identical object exists.
    Unchanged,
    /// An object with this identity exists and differs in these fields. It is left as it is.
    Different { fields: Vec<String> },
}

impl Imported {
    fn reply(&self, call: &Call<'_>) -> Result<Reply<Imported>, Error> {
        if call.options.dry_run { dry_run::reply(self) } else { Reply::json(self) }
    }
}

/// Fails with 403 unless the caller is an administrator whom `rule` allows to create such an object.
pub(super) fn allow(call: &Call<'_>, rule: &str) -> Result<(), Error> {
    call.allow("jeroboam:admin")?;
    call.allow(rule)
}

/// Writes an import command. The policy has allowed the import, so it may reach any project.
///
/// # Errors
/// The refusal, or 503.
pub(super) async fn write(call: &Call<'_>, command: Command) -> Result<Imported, Error> {
    if !call.options.dry_run {
        call.write_as(Actor { all_projects: true, ..call.actor() }, command).await?;
    }
    Ok(Imported::Created)
}

/// Runs `attempt` again if a concurrent import of the same object has won the write; it then finds the object
/// and compares it.
pub(super) async fn once<F: Future<Output = Result<Imported, Error>>>(
    call: &Call<'_>,
    attempt: impl Fn() -> F,
) -> Result<Reply<Imported>, Error> {
    let imported = match attempt().await {
        Err(error) if error.is(Class::Conflict) => attempt().await?,
        result => result?,
    };
    imported.reply(call)
}
