//! What can be done with templates, in no vocabulary.

use model::{
    Command, NamePage, Page,
    command::{TemplateCreate, TemplateDelete, TemplateUpdate},
    defaults,
    id::TemplateId,
    template::{Template, TemplateWish, query},
};
use uuid::Uuid;

use crate::{
    call::{Applied, Call, ident, one},
    cluster::{driver, labels},
    error::Error,
    lookup,
    page::Wanted,
};

/// What people call it in messages.
const NOUN: &str = "template";

/// A template as this request left it.
#[derive(Debug)]
pub(super) struct Changed {
    pub(super) template: Template,
    pub(super) replayed: bool,
}

/// One page of the templates the caller sees.
pub(super) async fn list(call: &Call<'_>, rule: &str) -> Result<(Vec<Template>, Wanted), Error> {
    let detail = rule.ends_with("detail");
    let all = if detail { "clustertemplate:detail_all_projects" } else { "clustertemplate:get_all_all_projects" };
    let scope = call.allow_widely(rule, all)?;
    let mut wanted = Wanted::of::<Template>(call)?;
    let reading = call.read().await?;
    let marker = match wanted.marker {
        Some(uuid) => Some(one(query::find(&*reading.view, model::Ident::Id(uuid), scope)?, NOUN, &uuid.to_string())?),
        None => None,
    };
    let rows = wanted.select_named(
        marker.as_ref(),
        |page: &Page| query::list(&*reading.view, scope, page),
        |page: &NamePage<'_>| query::list_by_name(&*reading.view, scope, page),
    )?;
    Ok((rows, wanted))
}

/// Whether the caller may do this to a template that was found.
fn allow(call: &Call<'_>, rule: &str, template: &Template) -> Result<(), Error> {
    call.allow_to(rule, (&template.project_id, &template.user_id), template.id.uuid(), &template.wish.name)
}

/// One template by id or name. A public one is for everybody who may look at any.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Template, Error> {
    call.allow_some("clustertemplate:get")?;
    let scope = call.widely("clustertemplate:get_one_all_projects")?;
    let reading = call.read().await?;
    let template = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    if !template.wish.public {
        allow(call, "clustertemplate:get", &template)?;
    }
    Ok(template)
}

/// Makes a template.
pub(super) async fn create(call: &Call<'_>, id: Option<Uuid>, mut wish: TemplateWish, kind: &str) -> Result<Changed, Error> {
    call.allow("clustertemplate:create")?;
    if wish.public || wish.hidden {
        call.allow("clustertemplate:publish")?;
    }
    if call.app.settings.lookups.is_some() && call.wishes.key.is_some() {
        // A request that was sent before is answered as it was then, whatever has become of what it named.
        let reading = call.read_newest().await?;
        if let Some(applied) = call.remembered(&reading)? {
            return settled(call, &applied, Template::default()).await;
        }
    }
    labels::validate(&wish.labels)?;
    if let Some(driver) = &wish.driver {
        driver::known(call, &*call.read().await?.view, driver)?;
    }
    lookup::template(call, &mut wish, None).await?;
    let chance = &call.app.handle.seams().chance;
    if wish.name.is_empty() {
        wish.name = defaults::name(chance.number(), chance.number(), kind);
    }
    let id = TemplateId::new(id.unwrap_or_else(|| call.uuid()));
    let command = TemplateCreate { id, wish: wish.clone() };
    let applied = call.write(Command::TemplateCreate(command)).await?;
    let made = Template {
        id,
        revision: applied.done.revision,
        project_id: call.caller.project_id.clone(),
        user_id: call.caller.user_id.clone(),
        wish,
        created_ms: call.app.handle.seams().wall.now_ms(),
        ..Template::default()
    };
    settled(call, &applied, made).await
}

/// Changes a template: `change` computes the new wish from the present one, again when somebody else was faster.
pub(super) async fn update(
    call: &Call<'_>,
    name: &str,
    change: impl Fn(&TemplateWish) -> Result<TemplateWish, Error>,
) -> Result<Changed, Error> {
    call.allow_some("clustertemplate:update")?;
    let scope = call.widely("clustertemplate:update_all_projects")?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.remembered(&reading)? {
            return settled(call, &applied, Template::default()).await;
        }
        let template = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
        allow(call, "clustertemplate:update", &template)?;
        call.check_revision(template.revision)?;
        let mut wish = change(&template.wish)?;
        if wish.labels != template.wish.labels {
            labels::validate(&wish.labels)?;
        }
        if let Some(driver) = wish.driver.as_ref().filter(|driver| Some(*driver) != template.wish.driver.as_ref()) {
            driver::known(call, &*reading.view, driver)?;
        }
        drop(reading);
        if wish.name.is_empty() {
            wish.name.clone_from(&template.wish.name);
        }
        if (wish.public, wish.hidden) != (template.wish.public, template.wish.hidden) {
            allow(call, "clustertemplate:publish", &template)?;
        }
        lookup::template(call, &mut wish, Some(&template.wish)).await?;
        let command = TemplateUpdate { id: template.id, expected_revision: template.revision, wish: wish.clone() };
        match call.write(Command::TemplateUpdate(command)).await {
            Ok(applied) => {
                let updated_ms = Some(call.app.handle.seams().wall.now_ms());
                let changed = Template { revision: applied.done.revision, wish, updated_ms, ..template };
                return settled(call, &applied, changed).await;
            }
            Err(error) if call.again(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Removes a template. Whether it was removed before, by the same request.
pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<bool, Error> {
    call.allow_some("clustertemplate:delete")?;
    let scope = call.widely("clustertemplate:delete_all_projects")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.remembered(&reading)? {
        return Ok(applied.replayed);
    }
    let template = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    drop(reading);
    allow(call, "clustertemplate:delete", &template)?;
    let expected_revision = call.bound_revision(template.revision)?;
    let applied = call.write(Command::TemplateDelete(TemplateDelete { id: template.id, expected_revision })).await?;
    Ok(applied.replayed)
}

/// The template as the state has it after this request. Where somebody else has changed or removed it since, what this request made of
/// it (`written`); for a request that was sent before, whatever it is now.
async fn settled(call: &Call<'_>, applied: &Applied, written: Template) -> Result<Changed, Error> {
    let reading = call.read_after(applied.index).await?;
    let present = query::by_id(&*reading.view, TemplateId::new(applied.object()))?;
    let template = match present {
        Some(present) if applied.replayed || present.revision == applied.done.revision => present,
        None if applied.replayed => {
            return Err(Error::missing("the first attempt succeeded, and the template is gone since").replayed(true));
        }
        _ => written,
    };
    Ok(Changed { template, replayed: applied.replayed })
}
