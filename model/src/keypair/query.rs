//! Queries for key pairs. Private keys stay encrypted.

use crate::{
    id::{ClusterId, KeyPairId},
    keypair::KeyPair,
    lookup::{Found, Ident, NamePage, Page},
    record::{self, Index, text_key},
    tables::{Fault, View},
};

/// Returns a key pair by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: KeyPairId) -> Result<Option<KeyPair>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a project's key pair by ID or name.
pub fn find(view: &(impl View + ?Sized), ident: Ident<'_>, project: &str) -> Result<Found<KeyPair>, Fault> {
    match ident {
        Ident::Id(uuid) => {
            Ok(by_id(view, KeyPairId::new(uuid))?.filter(|pair| pair.project_id == project).into())
        }
        Ident::Name(name) => {
            let fits = |pair: &KeyPair| pair.spec.name.as_deref() == Some(name) && pair.project_id == project;
            let sort = [text_key(project), text_key(name)].concat();
            let found = record::few(view, Index::KeyPairByProjectName, &sort, fits)?;
            Ok(Found::of(found))
        }
    }
}

/// Returns one page of a project's key pairs.
pub fn list(view: &(impl View + ?Sized), project: &str, page: &Page) -> Result<Vec<KeyPair>, Fault> {
    record::page(view, Index::KeyPairByProject, &text_key(project), page)
}

/// Returns one page of a project's key pairs, ordered by name.
pub fn list_by_name(
    view: &(impl View + ?Sized),
    project: &str,
    page: &NamePage<'_>,
) -> Result<Vec<KeyPair>, Fault> {
    record::page(view, Index::KeyPairByProjectName, &text_key(project), page)
}

/// Returns the key pairs of a cluster in order of creation.
pub fn of_cluster(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<KeyPair>, Fault> {
    record::page(view, Index::KeyPairByCluster, cluster.bytes(), &Page::ALL)
}
