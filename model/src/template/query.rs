//! Queries for templates. A project sees its own, and other projects' public ones that are not hidden.

use crate::{
    id::TemplateId,
    lookup::{Found, Ident, NamePage, Page, SortKey},
    record::{self, Index},
    scope::Scope,
    tables::{Fault, View},
    template::Template,
};

/// Returns whether a scope sees a template.
pub fn visible(template: &Template, scope: Scope<'_>) -> bool {
    scope.sees(&template.project_id) || (template.spec.public && !template.spec.hidden)
}

/// Returns a template by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: TemplateId) -> Result<Option<Template>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a visible template by ID or name.
pub fn find(
    view: &(impl View + ?Sized),
    ident: Ident<'_>,
    scope: Scope<'_>,
) -> Result<Found<Template>, Fault> {
    match ident {
        Ident::Id(uuid) => {
            Ok(by_id(view, TemplateId::new(uuid))?.filter(|template| visible(template, scope)).into())
        }
        Ident::Name(name) => {
            let fits = |template: &Template| template.spec.name == name && visible(template, scope);
            let indexes = (Index::TemplateByName, Index::TemplateByProjectName);
            let mut found = record::named_in(view, scope, indexes, name, fits)?;
            if let Scope::Project(project) = scope {
                let is_foreign = |template: &Template| fits(template) && template.project_id != project;
                found.extend(record::named(view, Index::TemplatePublicByName, name, is_foreign)?);
            }
            Ok(Found::of(found))
        }
    }
}

/// Returns one page of the visible templates.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Template>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::TemplateBySerial, &[], page),
        Scope::Project(project) => {
            merge_with_public(view, project, Index::TemplateByProject, Index::TemplatePublic, page, |row| {
                ("", row.serial)
            })
        }
    }
}

/// Returns one page of the visible templates, ordered by name.
pub fn list_by_name(
    view: &(impl View + ?Sized),
    scope: Scope<'_>,
    page: &NamePage<'_>,
) -> Result<Vec<Template>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::TemplateByName, &[], page),
        Scope::Project(project) => merge_with_public(
            view,
            project,
            Index::TemplateByProjectName,
            Index::TemplatePublicByName,
            page,
            |row| (&row.spec.name, row.serial),
        ),
    }
}

/// Merges a page of the project's templates with a page of the public ones. Both are sorted, so a page of
/// each suffices.
fn merge_with_public<P: SortKey>(
    view: &(impl View + ?Sized),
    project: &str,
    own: Index,
    public: Index,
    page: &Page<P>,
    sort_key: fn(&Template) -> (&str, u64),
) -> Result<Vec<Template>, Fault> {
    let mut rows: Vec<Template> = record::page(view, own, &record::text_key(project), page)?;
    let public: Vec<Template> = record::page(view, public, &[], page)?;
    rows.extend(public.into_iter().filter(|template| template.project_id != project));
    rows.sort_unstable_by(|one, other| {
        if page.descending {
            sort_key(other).cmp(&sort_key(one))
        } else {
            sort_key(one).cmp(&sort_key(other))
        }
    });
    rows.truncate(page.limit);
    Ok(rows)
}

/// Returns whether any cluster uses the template.
pub fn referenced(view: &(impl View + ?Sized), id: TemplateId) -> Result<bool, Fault> {
    let users =
        record::keys_by::<crate::cluster::Cluster>(view, Index::ClusterByTemplate, id.bytes(), 16, 1)?;
    Ok(!users.is_empty())
}
