//! `POST /v1/jeroboam/import/clustertemplate`: creates a template with its original UUID, owner and
//! timestamps.

use model::{
    Command,
    command::TemplateImport,
    defaults,
    id::TemplateId,
    template::{Template, TemplateSpec, query},
};

use super::{common, operations};
use crate::{
    error::Error,
    lookup,
    resource::import::{self, Imported, Timestamps},
    rest::{call::Call, decode::Fields, reply::Reply},
};

struct Request {
    id: TemplateId,
    project_id: String,
    user_id: String,
    timestamps: Timestamps,
    spec: TemplateSpec,
    /// Do not look up the image, flavors and networks: a name that is unique in the owner's project may not
    /// be for an administrator.
    skip_lookups: bool,
}

fn read(fields: &mut Fields) -> Request {
    fields.ignore(&["links"]);
    let has_id = fields.has("uuid");
    let project_id = fields.required("project_id");
    let user_id = fields.optional_text("user_id").unwrap_or_default();
    let timestamps = Timestamps::read(fields);
    let skip_lookups = fields.boolean("skip_lookups").or(false);
    let id = common::read_id(fields);
    let id = TemplateId::new(fields.mandatory("uuid", id, has_id));
    Request { id, project_id, user_id, timestamps, spec: common::read(fields), skip_lookups }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// Handles the request.
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<Imported>, Error> {
    import::allow(call, "clustertemplate:create")?;
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    if request.spec.public || request.spec.hidden {
        call.allow("clustertemplate:publish")?;
    }
    import::once(call, || compare_or_insert(call, &request)).await
}

async fn compare_or_insert(call: &Call<'_>, request: &Request) -> Result<Imported, Error> {
    let existing = query::by_id(&*call.read_newest().await?.view, request.id)?;
    let Some(existing) = existing else { return insert(call, request).await };
    let fields = differences(request, &existing);
    Ok(if fields.is_empty() { Imported::Unchanged } else { Imported::Different { fields } })
}

async fn insert(call: &Call<'_>, request: &Request) -> Result<Imported, Error> {
    let mut spec = request.spec.clone();
    operations::validate_new(call, &spec).await?;
    if !request.skip_lookups {
        // On a copy, because a lookup replaces the distribution with the image's current one.
        lookup::template(call, &mut spec.clone(), None).await?;
    }
    if spec.name.is_empty() {
        let rng = &call.app.handle.platform().rng;
        spec.name = defaults::name(rng.number(), rng.number(), "template");
    }
    let project_id = request.project_id.clone();
    let user_id = request.user_id.clone();
    let Timestamps { created_ms, updated_ms } = request.timestamps;
    let command = TemplateImport { id: request.id, spec, project_id, user_id, created_ms, updated_ms };
    import::write(call, Command::TemplateImport(command)).await
}

/// Names the fields that differ. Timestamps do not count, nor does the name generated for a template that had
/// none.
fn differences(request: &Request, existing: &Template) -> Vec<String> {
    let mut fields = Vec::new();
    if request.project_id != existing.project_id {
        fields.push("project_id".to_owned());
    }
    if request.user_id != existing.user_id {
        fields.push("user_id".to_owned());
    }
    let wanted = common::document(&request.spec);
    let present = common::document(&existing.spec);
    for ((name, wanted), (_, present)) in wanted.into_iter().zip(present) {
        let is_generated = name == "name" && request.spec.name.is_empty();
        if wanted != present && !is_generated {
            fields.push(name);
        }
    }
    fields
}
