//! `POST /v1/jeroboam/import/clustertemplate`: creates a template with its original UUID, owner and timestamps.

use model::{
    Actor, Class, Command,
    command::{TemplateCreate, TemplateUpdate},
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

/// Only an update that changes something sets `updated_at`. A template that has one is therefore created with this text in
/// `ssh_authorized_key`, which has no effect, and a second write removes it. If that write is lost, the next import makes it.
const UNFINISHED: &str = "import in progress";

/// Attempts when another import of the same template wins a write.
const ATTEMPTS: usize = 3;

struct Request {
    id: TemplateId,
    project_id: String,
    user_id: String,
    timestamps: Timestamps,
    spec: TemplateSpec,
    /// Do not look up the image, flavors and networks: a name that is unique in the owner's project may not be for an administrator.
    skip_lookups: bool,
}

fn read(fields: &mut Fields) -> Request {
    fields.ignore(&["links"]);
    let has_id = fields.has("uuid");
    let (project_id, user_id) = (fields.required("project_id"), fields.optional_text("user_id").unwrap_or_default());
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
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply, Error> {
    import::allow(call, "clustertemplate:create")?;
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    if request.spec.public || request.spec.hidden {
        call.allow("clustertemplate:publish")?;
    }
    let mut attempt = 1;
    loop {
        let existing = query::by_id(&*call.read_newest().await?.view, request.id)?;
        let result = match existing {
            Some(existing) => compare(call, &request, existing).await,
            None => insert(call, &request).await,
        };
        match result {
            Err(error) if attempt < ATTEMPTS && (error.is(Class::Conflict) || error.is(Class::Precondition)) => attempt += 1,
            result => return result?.reply(call),
        }
    }
}

async fn insert(call: &Call<'_>, request: &Request) -> Result<Imported, Error> {
    let mut spec = request.spec.clone();
    operations::validate_new(call, &spec).await?;
    if !request.skip_lookups {
        // On a copy, because a lookup replaces the distribution with the image's current one.
        lookup::template(call, &mut spec.clone(), None).await?;
    }
    if call.options.dry_run {
        return Ok(Imported::Created);
    }
    if spec.name.is_empty() {
        let rng = &call.app.handle.platform().rng;
        spec.name = defaults::name(rng.number(), rng.number(), "template");
    }
    let mut first = spec.clone();
    if request.timestamps.updated_ms.is_some() {
        first.ssh_authorized_key = Some(UNFINISHED.to_owned());
    }
    let command = Command::TemplateCreate(TemplateCreate { id: request.id, spec: first });
    let revision = import::write(call, owner(call, request), request.timestamps.created_ms, command).await?;
    if request.timestamps.updated_ms.is_some() {
        finish(call, request, revision, spec).await?;
    }
    Ok(Imported::Created)
}

async fn finish(call: &Call<'_>, request: &Request, expected_revision: u64, spec: TemplateSpec) -> Result<(), Error> {
    let command = Command::TemplateUpdate(TemplateUpdate { id: request.id, expected_revision, spec });
    let Timestamps { created_ms, updated_ms } = request.timestamps;
    import::write(call, owner(call, request), updated_ms.unwrap_or(created_ms), command).await.map(drop)
}

async fn compare(call: &Call<'_>, request: &Request, mut existing: Template) -> Result<Imported, Error> {
    let unfinished = existing.spec.ssh_authorized_key.as_deref() == Some(UNFINISHED);
    if unfinished {
        existing.spec.ssh_authorized_key.clone_from(&request.spec.ssh_authorized_key);
    }
    let fields = differences(request, &existing);
    if !fields.is_empty() {
        return Ok(Imported::Different { fields });
    }
    if !unfinished {
        return Ok(Imported::Unchanged);
    }
    if !call.options.dry_run {
        finish(call, request, existing.revision, existing.spec).await?;
    }
    Ok(Imported::Created)
}

/// Names the fields that differ. Timestamps do not count, nor does the name generated for a template that had none.
fn differences(request: &Request, existing: &Template) -> Vec<String> {
    let owners = [("project_id", request.project_id != existing.project_id), ("user_id", request.user_id != existing.user_id)];
    let owners = owners.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name.to_owned());
    let pairs = common::document(&request.spec).into_iter().zip(common::document(&existing.spec));
    let changed = pairs.filter(|(wanted, present)| wanted != present).map(|((name, _), _)| name);
    owners.chain(changed.filter(|name| name != "name" || !request.spec.name.is_empty())).collect()
}

fn owner(call: &Call<'_>, request: &Request) -> Actor {
    Actor { project_id: request.project_id.clone(), user_id: request.user_id.clone(), ..call.actor() }
}
