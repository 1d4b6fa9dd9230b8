//! Template operations shared by the current and the classic API.

use model::{
    Command, NamePage, Page,
    command::{TemplateCreate, TemplateDelete, TemplateUpdate},
    defaults,
    id::TemplateId,
    template::{Template, TemplateSpec, query},
};
use uuid::Uuid;

use crate::{
    error::Error,
    lookup,
    resource::cluster::{admission, driver},
    rest::{
        call::{Applied, Call, PolicyObject, ident, require_one},
        dry_run,
        page::Pager,
    },
};

/// The name of the resource in messages.
const NOUN: &str = "template";

/// The template after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct WriteResult {
    pub(super) template: Template,
    pub(super) replayed: bool,
}

/// Returns one page of the templates visible to the caller.
pub(super) async fn list(call: &Call<'_>, rule: &str) -> Result<(Vec<Template>, Pager), Error> {
    let detail = rule.ends_with("detail");
    let all =
        if detail { "clustertemplate:detail_all_projects" } else { "clustertemplate:get_all_all_projects" };
    let scope = call.allow_scoped(rule, all)?;
    let mut pager = Pager::of::<Template>(call)?;
    let reading = call.read().await?;
    let marker = match pager.marker {
        Some(uuid) => {
            let found = query::find(&*reading.view, model::Ident::Id(uuid), scope)?;
            Some(require_one(found, NOUN, &uuid.to_string())?)
        }
        None => None,
    };
    let rows = pager
        .select_named(
            marker.as_ref(),
            |page: &Page| query::list(&*reading.view, scope, page),
            |page: &NamePage<'_>| query::list_by_name(&*reading.view, scope, page),
        )
        .await?;
    Ok((rows, pager))
}

/// Checks `rule` on a template.
fn allow(call: &Call<'_>, rule: &str, template: &Template) -> Result<(), Error> {
    let object = PolicyObject {
        project_id: &template.project_id,
        user_id: &template.user_id,
        id: template.id.uuid(),
        name: &template.spec.name,
    };
    call.allow_to(rule, object)
}

/// Returns a template by id or name. A public one is visible to every caller who may read templates.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Template, Error> {
    call.allow_any("clustertemplate:get")?;
    let scope = call.admin_scope("clustertemplate:get_one_all_projects")?;
    let reading = call.read().await?;
    let template = require_one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    if !template.spec.public {
        allow(call, "clustertemplate:get", &template)?;
    }
    Ok(template)
}

/// Checks the network driver against the operator's restriction.
fn check_network_driver(call: &Call<'_>, spec: &TemplateSpec) -> Result<(), Error> {
    let driver = spec.network_driver.as_deref().unwrap_or_else(|| defaults::network_driver(&spec.coe));
    match call.app.settings.network_drivers.get(&spec.coe) {
        Some(allowed) if !allowed.iter().any(|name| name == driver) => Err(Error::invalid(format!(
            "network_driver {driver} is not allowed on this cloud; use one of {}",
            allowed.join(", ")
        ))),
        _ => Ok(()),
    }
}

/// Checks the labels and the drivers of a new template.
pub(super) async fn validate_new(call: &Call<'_>, spec: &TemplateSpec) -> Result<(), Error> {
    admission::validate_labels(&spec.labels)?;
    admission::advise_on_template(call, spec, &labels::Labels::new());
    check_network_driver(call, spec)?;
    if let Some(driver) = &spec.driver {
        driver::check_exists(call, &*call.read().await?.view, driver)?;
    }
    Ok(())
}

/// Creates a template.
pub(super) async fn create(
    call: &Call<'_>,
    id: Option<Uuid>,
    mut spec: TemplateSpec,
    kind: &str,
) -> Result<WriteResult, Error> {
    call.allow("clustertemplate:create")?;
    if spec.public || spec.hidden {
        call.allow("clustertemplate:publish")?;
    }
    let checks = async {
        validate_new(call, &spec).await?;
        lookup::template(call, &mut spec, None).await
    };
    if let Some(replayed) = call.check_unless_replay(checks).await? {
        return read_back(call, &replayed, None).await;
    }
    let rng = &call.app.handle.platform().rng;
    if spec.name.is_empty() {
        spec.name = defaults::name(rng.number(), rng.number(), kind);
    }
    let id = TemplateId::new(id.unwrap_or_else(|| call.uuid()));
    let command = TemplateCreate { id, spec: spec.clone() };
    if call.options.dry_run {
        return previewed(call, &call.read_newest().await?, id, Command::TemplateCreate(command));
    }
    let applied = call.write(Command::TemplateCreate(command)).await?;
    let Some(created_ms) = applied.wall_ms else { return read_back(call, &applied, None).await };
    let template = Template {
        id,
        revision: applied.done.revision,
        project_id: call.caller.project_id.clone(),
        user_id: call.caller.user_id.clone(),
        spec,
        created_ms,
        ..Template::default()
    };
    Ok(WriteResult { template, replayed: false })
}

/// Updates a template. `change` computes the new spec from the current one, and runs again after a concurrent
/// write.
pub(super) async fn update(
    call: &Call<'_>,
    name: &str,
    change: impl Fn(&TemplateSpec) -> Result<TemplateSpec, Error>,
) -> Result<WriteResult, Error> {
    call.allow_any("clustertemplate:update")?;
    let scope = call.admin_scope("clustertemplate:update_all_projects")?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied, None).await;
        }
        let template = require_one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
        allow(call, "clustertemplate:update", &template)?;
        call.check_revision(template.revision)?;
        let mut spec = change(&template.spec)?;
        if spec.labels != template.spec.labels {
            admission::validate_labels(&spec.labels)?;
            admission::advise_on_template(call, &spec, &template.spec.labels);
        }
        if spec.coe != template.spec.coe || spec.network_driver != template.spec.network_driver {
            check_network_driver(call, &spec)?;
        }
        if spec.driver != template.spec.driver
            && let Some(driver) = &spec.driver
        {
            driver::check_exists(call, &*reading.view, driver)?;
        }
        drop(reading);
        if spec.name.is_empty() {
            spec.name.clone_from(&template.spec.name);
        }
        if spec.public != template.spec.public || spec.hidden != template.spec.hidden {
            allow(call, "clustertemplate:publish", &template)?;
        }
        lookup::template(call, &mut spec, Some(&template.spec)).await?;
        let command =
            TemplateUpdate { id: template.id, expected_revision: template.revision, spec: spec.clone() };
        if call.options.dry_run {
            let reading = call.read_newest().await?;
            return previewed(call, &reading, template.id, Command::TemplateUpdate(command));
        }
        match call.write(Command::TemplateUpdate(command)).await {
            Ok(applied) => {
                let changed = Template {
                    revision: applied.done.revision,
                    spec,
                    updated_ms: applied.wall_ms,
                    ..template
                };
                return read_back(call, &applied, Some(&changed)).await;
            }
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Deletes a template. Returns whether the request was a replay.
pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<bool, Error> {
    call.allow_any("clustertemplate:delete")?;
    let scope = call.admin_scope("clustertemplate:delete_all_projects")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return Ok(applied.replayed);
    }
    let template = require_one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    drop(reading);
    allow(call, "clustertemplate:delete", &template)?;
    let expected_revision = call.bound_revision(template.revision)?;
    let applied =
        call.write(Command::TemplateDelete(TemplateDelete { id: template.id, expected_revision })).await?;
    Ok(applied.replayed)
}

/// Returns the template as `command` would leave it.
fn previewed(
    call: &Call<'_>,
    reading: &raft::Reading,
    id: TemplateId,
    command: Command,
) -> Result<WriteResult, Error> {
    let (_, state) = dry_run::preview(call, &*reading.view, reading, command)?;
    let template =
        query::by_id(&state, id)?.ok_or_else(|| Error::internal("a dry run produced no template"))?;
    Ok(WriteResult { template, replayed: false })
}

/// Reads the template after a write. If another request has changed or deleted it since, returns `written`
/// instead; a replay always gets the current record.
async fn read_back(
    call: &Call<'_>,
    applied: &Applied,
    written: Option<&Template>,
) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let present = query::by_id(&*reading.view, TemplateId::new(applied.object()))?;
    let written = if applied.replayed { None } else { written };
    let template = match (present, written) {
        (Some(present), written) if written.is_none() || present.revision == applied.done.revision => present,
        (_, Some(written)) => written.clone(),
        (_, None) => {
            return Err(Error::missing(
                "the first attempt succeeded, and the template has since been deleted",
            )
            .replayed(true));
        }
    };
    Ok(WriteResult { template, replayed: applied.replayed })
}
