//! Queries for federations.

use crate::{
    federation::Federation,
    id::FederationId,
    lookup::{Found, Ident, NamePage, Page},
    record::{self, Index, text_key},
    scope::Scope,
    tables::{Fault, View},
};

/// Returns a federation by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: FederationId) -> Result<Option<Federation>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a visible federation by ID or name.
pub fn find(
    view: &(impl View + ?Sized),
    ident: Ident<'_>,
    scope: Scope<'_>,
) -> Result<Found<Federation>, Fault> {
    match ident {
        Ident::Id(uuid) => Ok(by_id(view, FederationId::new(uuid))?
            .filter(|federation| scope.sees(&federation.project_id))
            .into()),
        Ident::Name(name) => {
            let fits =
                |federation: &Federation| federation.name == name && scope.sees(&federation.project_id);
            let indexes = (Index::FederationByName, Index::FederationByProjectName);
            let found = record::named_in(view, scope, indexes, name, fits)?;
            Ok(Found::of(found))
        }
    }
}

/// Returns one page of the visible federations.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Federation>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::FederationBySerial, &[], page),
        Scope::Project(project) => record::page(view, Index::FederationByProject, &text_key(project), page),
    }
}

/// Returns one page of the visible federations, ordered by name.
pub fn list_by_name(
    view: &(impl View + ?Sized),
    scope: Scope<'_>,
    page: &NamePage<'_>,
) -> Result<Vec<Federation>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::FederationByName, &[], page),
        Scope::Project(project) => {
            record::page(view, Index::FederationByProjectName, &text_key(project), page)
        }
    }
}
