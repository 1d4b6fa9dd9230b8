//! Queries for workloads.

use crate::{
    id::{ClusterId, WorkloadId},
    lookup::{Found, Ident, NamePage, Page},
    record::{self, Index, text_key},
    scope::Scope,
    tables::{Fault, View},
    workload::{Workload, WorkloadKind, WorkloadSpec, by_name_of_project, of_cluster, of_project, place},
};

/// Returns a workload by ID, in any project.
pub fn by_id(view: &(impl View + ?Sized), id: WorkloadId) -> Result<Option<Workload>, Fault> {
    record::get(view, id.bytes())
}

/// Finds a visible workload of a kind by ID or name, in one cluster or in all.
pub fn find(
    view: &(impl View + ?Sized),
    kind: WorkloadKind,
    cluster: Option<ClusterId>,
    ident: Ident<'_>,
    scope: Scope<'_>,
) -> Result<Found<Workload>, Fault> {
    let fits = |workload: &Workload| {
        let here = cluster.is_none_or(|cluster| cluster == workload.cluster);
        here && workload.spec.kind() == kind && scope.sees(&workload.project_id)
    };
    match ident {
        Ident::Id(uuid) => Ok(by_id(view, WorkloadId::new(uuid))?.filter(fits).into()),
        Ident::Name(name) => {
            let named = |workload: &Workload| workload.spec.name == name && fits(workload);
            let (index, prefix) = match scope {
                Scope::All => (Index::WorkloadByName, vec![kind.byte()]),
                Scope::Project(project) => (Index::WorkloadByProjectName, by_name_of_project(kind, project)),
            };
            Ok(Found::of(record::few(view, index, &[prefix, text_key(name)].concat(), named)?))
        }
    }
}

/// Returns the workload of the same kind, namespace and name in this cluster, if any.
pub fn placed(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    spec: &WorkloadSpec,
) -> Result<Option<Workload>, Fault> {
    Ok(record::list_by(view, Index::WorkloadByPlace, &place(cluster, spec), 1)?.pop())
}

/// Returns one page of the visible workloads of a kind.
pub fn list(
    view: &(impl View + ?Sized),
    kind: WorkloadKind,
    scope: Scope<'_>,
    page: &Page,
) -> Result<Vec<Workload>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::WorkloadBySerial, &[kind.byte()], page),
        Scope::Project(project) => {
            record::page(view, Index::WorkloadByProject, &of_project(kind, project), page)
        }
    }
}

/// Returns one page of the visible workloads of a kind, ordered by name.
pub fn list_by_name(
    view: &(impl View + ?Sized),
    kind: WorkloadKind,
    scope: Scope<'_>,
    page: &NamePage<'_>,
) -> Result<Vec<Workload>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::WorkloadByName, &[kind.byte()], page),
        Scope::Project(project) => {
            record::page(view, Index::WorkloadByProjectName, &by_name_of_project(kind, project), page)
        }
    }
}

/// Returns one page of a cluster's workloads of a kind, in any project.
pub fn of_kind(
    view: &(impl View + ?Sized),
    cluster: ClusterId,
    kind: WorkloadKind,
    page: &Page,
) -> Result<Vec<Workload>, Fault> {
    record::page(view, Index::WorkloadByCluster, &of_cluster(kind, cluster), page)
}

/// Returns all workloads of a cluster, in any project, grouped by kind.
pub fn all_of(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Vec<Workload>, Fault> {
    let mut workloads = Vec::new();
    for kind in WorkloadKind::ALL {
        workloads.extend(of_kind(view, cluster, kind, &Page::ALL)?);
    }
    Ok(workloads)
}
