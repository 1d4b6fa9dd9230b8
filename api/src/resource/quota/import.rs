//! `POST /v1/jeroboam/import/quota`: creates a quota with its original timestamps.

use model::{Command, command::QuotaSet, quota::query};

use super::{current, operations};
use crate::{
    error::Error,
    resource::import::{self, Imported, Timestamps},
    rest::{call::Call, decode::Fields, reply::Reply},
};

fn read(fields: &mut Fields) -> (QuotaSet, Timestamps) {
    // A quota is addressed by project and resource. Its number only orders lists, and is assigned anew.
    fields.ignore(&["id"]);
    let timestamps = Timestamps::read(fields);
    let (hard_limit, project_id, resource) = current::read_new(fields);
    (QuotaSet { project_id, resource, hard_limit, create: Some(true) }, timestamps)
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// Handles the request.
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    import::allow(call, "quota:create")?;
    let mut fields = call.fields()?;
    let (quota, timestamps) = read(&mut fields);
    fields.finish()?;
    let existing = query::limit(&*call.read_newest().await?.view, &quota.project_id, &quota.resource)?;
    match existing {
        Some(limit) if limit == quota.hard_limit => return Imported::Unchanged.reply(call),
        Some(_) => return Imported::Different { fields: vec!["hard_limit".to_owned()] }.reply(call),
        None => operations::validate_new(call, &quota.project_id, &quota.resource).await?,
    }
    if !call.options.dry_run {
        import::write(call, call.actor(), timestamps.created_ms, Command::QuotaSet(quota.clone())).await?;
        if let Some(updated_ms) = timestamps.updated_ms {
            import::write(call, call.actor(), updated_ms, Command::QuotaSet(QuotaSet { create: Some(false), ..quota })).await?;
        }
    }
    Imported::Created.reply(call)
}
