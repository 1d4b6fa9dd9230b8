//! The [version catalog](model::catalog), which tenants read and operators edit. Not part of Magnum's API.

use model::{
    Command, View,
    catalog::{self, CatalogEntry, Support},
    command::CatalogSet,
    template::{self, Template},
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use crate::{
    admin::RULE,
    error::Error,
    rest::{
        call::{Call, ident, require_one},
        decode::Fields,
        reply::Reply,
    },
};

const STATES: [Support; 3] = [Support::Current, Support::Deprecated, Support::Expired];

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "CatalogEntry")]
pub(crate) struct EntryResponse {
    cluster_template_id: Uuid,
    name: String,
    /// `current`, `deprecated` or `expired`.
    state: &'static str,
    successor: Option<Uuid>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Catalog {
    catalog: Vec<EntryResponse>,
}

fn response(template: Template, entry: &CatalogEntry) -> EntryResponse {
    let successor = entry.successor.map(|id| id.uuid());
    EntryResponse {
        cluster_template_id: template.id.uuid(),
        name: template.spec.name,
        state: entry.support().word(),
        successor,
    }
}

/// Returns the template with this ID or name, or 404.
pub(crate) fn find(call: &Call<'_>, view: &dyn View, name: &str) -> Result<Template, Error> {
    require_one(template::query::find(view, ident(name), call.visible_scope())?, "template", name)
}

/// `GET /v1/catalog`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Catalog>, Error> {
    let scope = call.allow_scoped("clustertemplate:get_all", "clustertemplate:get_all_all_projects")?;
    let view = call.read().await?.view;
    let mut catalog = Vec::new();
    for entry in catalog::entries(&*view)? {
        let Some(template) = template::query::by_id(&*view, entry.template)? else { continue };
        if template::query::visible(&template, scope) {
            catalog.push(response(template, &entry));
        }
    }
    Reply::json(&Catalog { catalog })
}

fn read(fields: &mut Fields) -> (Support, Option<String>) {
    let is_present = fields.has("state");
    let state = fields.choice("state", &STATES.map(Support::word));
    let state = fields.mandatory("state", state, is_present);
    let support = STATES.into_iter().find(|known| known.word() == state).unwrap_or_default();
    (support, fields.optional_text("successor"))
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `PUT /v1/jeroboam/catalog/{template}`
pub(crate) async fn set(call: &Call<'_>) -> Result<Reply<EntryResponse>, Error> {
    call.allow(RULE)?;
    let mut fields = call.fields()?;
    let (support, successor) = read(&mut fields);
    fields.finish()?;
    let view = call.read_newest().await?.view;
    let template = find(call, &*view, call.param(0))?;
    let support = support.into();
    let successor = match successor {
        Some(name) => Some(find(call, &*view, &name)?.id),
        None => None,
    };
    drop(view);
    let applied =
        call.write(Command::CatalogSet(CatalogSet { template: template.id, support, successor })).await?;
    let entry = CatalogEntry { support, successor, ..CatalogEntry::default() };
    Ok(Reply::json(&response(template, &entry))?.replayed(applied.replayed))
}
