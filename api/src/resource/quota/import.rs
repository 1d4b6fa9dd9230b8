//! `POST /v1/jeroboam/import/quota`: creates a quota with its original timestamps.

use model::{Command, command::QuotaImport, quota::query};

use super::{current, operations};
use crate::{
    error::Error,
    resource::import::{self, Imported, Timestamps},
    rest::{call::Call, decode::Fields, reply::Reply},
};

fn read(fields: &mut Fields) -> QuotaImport {
    // A quota is addressed by project and resource. Its number only orders lists, and is assigned anew.
    fields.ignore(&["id"]);
    let Timestamps { created_ms, updated_ms } = Timestamps::read(fields);
    let current::CreateRequest { hard_limit, project_id, resource } = current::read_new(fields);
    QuotaImport { project_id, resource, hard_limit, created_ms, updated_ms }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// Handles the request.
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<Imported>, Error> {
    import::allow(call, "quota:create")?;
    let mut fields = call.fields()?;
    let quota = read(&mut fields);
    fields.finish()?;
    import::once(call, || compare_or_insert(call, &quota)).await
}

async fn compare_or_insert(call: &Call<'_>, quota: &QuotaImport) -> Result<Imported, Error> {
    let existing = query::limit(&*call.read_newest().await?.view, &quota.project_id, &quota.resource)?;
    match existing {
        Some(limit) if limit == quota.hard_limit => Ok(Imported::Unchanged),
        Some(_) => Ok(Imported::Different { fields: vec!["hard_limit".to_owned()] }),
        None => {
            operations::validate_new(call, &quota.project_id, &quota.resource).await?;
            import::write(call, Command::QuotaImport(quota.clone())).await
        }
    }
}
