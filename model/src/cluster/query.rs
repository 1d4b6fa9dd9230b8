//! Queries for clusters.

use crate::{
    cluster::Cluster,
    id::ClusterId,
    lookup::{Found, Ident, NamePage, Page, SortKey},
    quota::Usage,
    record::{self, Index, text_key},
    scope::Scope,
    tables::{Fault, View},
};

/// Returns a cluster by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: ClusterId) -> Result<Option<Cluster>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a visible cluster by ID or name.
pub fn find(
    view: &(impl View + ?Sized),
    ident: Ident<'_>,
    scope: Scope<'_>,
) -> Result<Found<Cluster>, Fault> {
    match ident {
        Ident::Id(uuid) => {
            Ok(by_id(view, ClusterId::new(uuid))?.filter(|cluster| scope.sees(&cluster.project_id)).into())
        }
        Ident::Name(name) => {
            let fits = |cluster: &Cluster| cluster.wanted.name == name && scope.sees(&cluster.project_id);
            let indexes = (Index::ClusterByName, Index::ClusterByProjectName);
            let found = record::named_in(view, scope, indexes, name, fits)?;
            Ok(Found::of(found))
        }
    }
}

/// Returns one page of the visible clusters.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Cluster>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::ClusterBySerial, &[], page),
        Scope::Project(project) => record::page(view, Index::ClusterByProject, &text_key(project), page),
    }
}

/// Returns one page of the visible clusters, ordered by name.
pub fn list_by_name(
    view: &(impl View + ?Sized),
    scope: Scope<'_>,
    page: &NamePage<'_>,
) -> Result<Vec<Cluster>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::ClusterByName, &[], page),
        Scope::Project(project) => record::page(view, Index::ClusterByProjectName, &text_key(project), page),
    }
}

/// Returns the number of a project's clusters, in any status.
pub fn count_of_project(view: &(impl View + ?Sized), project: &str) -> Result<u64, Fault> {
    Ok(Usage::read(view, project)?.clusters)
}

/// Returns the IDs of all clusters in order of creation.
pub fn ids(view: &(impl View + ?Sized)) -> Result<Vec<ClusterId>, Fault> {
    let rows = record::rows(view, Index::ClusterBySerial, &[], &Page::ALL)?;
    Ok(rows
        .iter()
        .filter_map(|row| uuid::Uuid::from_slice(u64::record_key(row)?).ok())
        .map(ClusterId::new)
        .collect())
}
