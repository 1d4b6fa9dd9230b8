//! Reading templates. A project sees its own and the public ones of others that are not hidden.

use crate::{
    found::{Found, Ident, NamePage, Page, Place},
    id::TemplateId,
    record::{self, Index},
    scope::Scope,
    tables::{Fault, View},
    template::Template,
};

/// Whether a scope sees a template.
pub fn visible(template: &Template, scope: Scope<'_>) -> bool {
    scope.sees(&template.project_id) || (template.wish.public && !template.wish.hidden)
}

/// A template by id, whoever's it is.
pub fn by_id(view: &(impl View + ?Sized), id: TemplateId) -> Result<Option<Template>, Fault> {
    record::get(view, id.bytes())
}

/// A visible template by id or name.
pub fn find(view: &(impl View + ?Sized), ident: Ident<'_>, scope: Scope<'_>) -> Result<Found<Template>, Fault> {
    match ident {
        Ident::Id(uuid) => Ok(by_id(view, TemplateId::new(uuid))?.filter(|template| visible(template, scope)).into()),
        Ident::Name(name) => {
            let fits = |template: &Template| template.wish.name == name && visible(template, scope);
            Ok(Found::of(record::named(view, Index::TemplateByName, name, fits)?))
        }
    }
}

/// One page of the visible templates.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Template>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::TemplateBySerial, &[], page),
        Scope::Project(project) => shared(view, (Index::TemplateByProject, project), Index::TemplatePublic, page, |row| ("", row.serial)),
    }
}

/// One page of the visible templates, in order of names.
pub fn list_by_name(view: &(impl View + ?Sized), scope: Scope<'_>, page: &NamePage<'_>) -> Result<Vec<Template>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::TemplateByName, &[], page),
        Scope::Project(project) => {
            shared(view, (Index::TemplateByProjectName, project), Index::TemplatePublicByName, page, |row| (&row.wish.name, row.serial))
        }
    }
}

/// A page of a project's own templates and of the public ones. They are two sorted runs that overlap: a page of their union needs at most a
/// page of each.
fn shared<P: Place>(
    view: &(impl View + ?Sized),
    (own, project): (Index, &str),
    public: Index,
    page: &Page<P>,
    place: fn(&Template) -> (&str, u64),
) -> Result<Vec<Template>, Fault> {
    let mut rows: Vec<Template> = record::page(view, own, &record::text_key(project), page)?;
    let public: Vec<Template> = record::page(view, public, &[], page)?;
    rows.extend(public.into_iter().filter(|template| template.project_id != project));
    rows.sort_unstable_by(|one, other| if page.descending { place(other).cmp(&place(one)) } else { place(one).cmp(&place(other)) });
    rows.truncate(page.limit);
    Ok(rows)
}

/// Whether a cluster was made from it and still exists.
pub fn referenced(view: &(impl View + ?Sized), id: TemplateId) -> Result<bool, Fault> {
    Ok(!record::keys_by::<crate::cluster::Cluster>(view, Index::ClusterByTemplate, id.bytes(), 16, 1)?.is_empty())
}
