//! Queries for containers.

use crate::{
    container::Container,
    id::{ClusterId, ContainerId},
    lookup::{Found, Ident, NamePage, Page},
    record::{self, Index, text_key},
    scope::Scope,
    tables::{Fault, View},
};

/// Returns a container by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: ContainerId) -> Result<Option<Container>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a visible container by ID or name.
pub fn find(
    view: &(impl View + ?Sized),
    ident: Ident<'_>,
    scope: Scope<'_>,
) -> Result<Found<Container>, Fault> {
    match ident {
        Ident::Id(uuid) => Ok(by_id(view, ContainerId::new(uuid))?
            .filter(|container| scope.sees(&container.project_id))
            .into()),
        Ident::Name(name) => {
            let fits =
                |container: &Container| container.spec.name == name && scope.sees(&container.project_id);
            let indexes = (Index::ContainerByName, Index::ContainerByProjectName);
            let found = record::named_in(view, scope, indexes, name, fits)?;
            Ok(Found::of(found))
        }
    }
}

/// Returns one page of the visible containers.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Container>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::ContainerBySerial, &[], page),
        Scope::Project(project) => record::page(view, Index::ContainerByProject, &text_key(project), page),
    }
}

/// Returns one page of the visible containers, ordered by name.
pub fn list_by_name(
    view: &(impl View + ?Sized),
    scope: Scope<'_>,
    page: &NamePage<'_>,
) -> Result<Vec<Container>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::ContainerByName, &[], page),
        Scope::Project(project) => {
            record::page(view, Index::ContainerByProjectName, &text_key(project), page)
        }
    }
}

/// Returns one page of a cluster's containers, in any project.
pub fn of_cluster(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    page: &Page,
) -> Result<Vec<Container>, Fault> {
    record::page(view, Index::ContainerByCluster, cluster.bytes(), page)
}
