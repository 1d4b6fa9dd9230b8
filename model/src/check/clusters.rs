//! Invariants of clusters: each has two default groups, a template and an ownership row, and no record refers
//! to a deleted cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::indexes::serials;
use crate::{
    cluster::adoption::{Need, Stage},
    operation::{self, Kind, Subject},
};
use crate::{
    cluster::{Cluster, Status},
    container::{Container, Wanted},
    id::ClusterId,
    member::Member,
    meta::Meta,
    node::{Node, removed::RemovedNodes},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    ownership::Ownership,
    record,
    tables::{Fault, View},
    template::Template,
    workload::{Workload, WorkloadKind},
};

pub(super) fn check(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let clusters: BTreeMap<ClusterId, Cluster> =
        record::all::<Cluster>(view)?.into_iter().map(|cluster| (cluster.id, cluster)).collect();
    let meta = Meta::read(view)?;
    serials("cluster", meta.clusters, clusters.values().map(|cluster| cluster.serial), violations);
    templates(view, &meta, &clusters, violations)?;
    groups(view, &meta, &clusters, violations)?;
    containers(view, &meta, &clusters, violations)?;
    workloads(view, &meta, &clusters, violations)?;
    nodes(view, &meta, &clusters, violations)?;
    adoptions(view, &clusters, violations)?;
    owners(view, &clusters, violations)
}

type Clusters = BTreeMap<ClusterId, Cluster>;

fn templates(
    view: &(impl View + ?Sized),
    meta: &Meta,
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let templates: Vec<Template> = record::all(view)?;
    serials("template", meta.templates, templates.iter().map(|template| template.serial), violations);
    let ids: BTreeSet<_> = templates.iter().map(|template| template.id).collect();
    for cluster in clusters.values() {
        for id in [cluster.template_id].into_iter().chain(cluster.next_template_id) {
            if !ids.contains(&id) {
                violations.push(format!("cluster {} refers to missing template {id}", cluster.id));
            }
        }
    }
    Ok(())
}

fn groups(
    view: &(impl View + ?Sized),
    meta: &Meta,
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let groups: Vec<NodeGroup> = record::all(view)?;
    serials("node group", meta.node_groups, groups.iter().map(|group| group.serial), violations);
    let mut names: BTreeMap<ClusterId, Vec<&str>> = BTreeMap::new();
    let mut taken = BTreeSet::new();
    for group in &groups {
        if !taken.insert((group.cluster, &group.name)) {
            violations.push(format!("cluster {} has two node groups {:?}", group.cluster, group.name));
        }
        match clusters.get(&group.cluster) {
            None => violations
                .push(format!("node group {} belongs to cluster {}, which is gone", group.id, group.cluster)),
            Some(cluster)
                if group.leaves() && stays(cluster) && (group.is_default || group.node_count != 0) =>
            {
                violations.push(format!(
                    "node group {} is marked for deletion but still has a size or is a default group",
                    group.id
                ));
            }
            Some(_) => {}
        }
        if group.is_default {
            names.entry(group.cluster).or_default().push(&group.name);
        }
    }
    for cluster in clusters.values() {
        let mut defaults = names.remove(&cluster.id).unwrap_or_default();
        defaults.sort_unstable();
        if defaults != [DEFAULT_MASTER, DEFAULT_WORKER] {
            violations.push(format!("cluster {} has these default groups: {defaults:?}", cluster.id));
        }
    }
    Ok(())
}

/// Returns whether the cluster is not marked for deletion.
fn stays(cluster: &Cluster) -> bool {
    !matches!(cluster.status(), Status::DeleteInProgress | Status::DeleteFailed)
}

fn containers(
    view: &(impl View + ?Sized),
    meta: &Meta,
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let containers: Vec<Container> = record::all(view)?;
    serials("container", meta.containers, containers.iter().map(|container| container.serial), violations);
    for container in containers {
        match clusters.get(&container.cluster) {
            None => violations.push(format!(
                "container {} belongs to cluster {}, which is gone",
                container.id, container.cluster
            )),
            Some(cluster)
                if cluster.status() == Status::DeleteInProgress && container.wanted() != Wanted::Deleted =>
            {
                violations.push(format!(
                    "container {} is not marked for deletion though its cluster {} is being deleted",
                    container.id, cluster.id
                ));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that each workload belongs to an existing cluster and has a unique name in it.
fn workloads(
    view: &(impl View + ?Sized),
    meta: &Meta,
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let workloads: Vec<Workload> = record::all(view)?;
    serials("workload", meta.workloads, workloads.iter().map(|workload| workload.serial), violations);
    let mut places: BTreeSet<(ClusterId, WorkloadKind, &str, &str)> = BTreeSet::new();
    for workload in &workloads {
        match clusters.get(&workload.cluster) {
            None => violations.push(format!(
                "workload {} belongs to cluster {}, which is gone",
                workload.id, workload.cluster
            )),
            Some(cluster) if cluster.status() == Status::DeleteInProgress && !workload.leaving => {
                violations.push(format!(
                    "workload {} is not marked for deletion though its cluster {} is being deleted",
                    workload.id, cluster.id
                ));
            }
            Some(_) => {}
        }
        let spec = &workload.spec;
        if !places.insert((workload.cluster, spec.kind(), spec.namespace.as_str(), spec.name.as_str())) {
            violations.push(format!("workload {} has the name of another one", workload.id));
        }
    }
    Ok(())
}

fn nodes(
    view: &(impl View + ?Sized),
    meta: &Meta,
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let nodes: Vec<Node> = record::all(view)?;
    serials("node", meta.nodes, nodes.iter().map(|node| node.serial), violations);
    for node in nodes {
        if node.cluster.is_some_and(|cluster| !clusters.contains_key(&cluster)) {
            violations.push(format!("node {} belongs to a cluster that is gone", node.id));
        }
    }
    for removed in record::all::<RemovedNodes>(view)? {
        if !clusters.contains_key(&removed.cluster) {
            violations.push(format!("deleted cluster {} still has a list of removed nodes", removed.cluster));
        }
    }
    Ok(())
}

/// Checks that no adopted cluster has an operation that its stage does not permit.
fn adoptions(
    view: &(impl View + ?Sized),
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    for cluster in clusters.values() {
        let Some(adoption) = &cluster.adoption else { continue };
        let stage = adoption.stage();
        for open in operation::query::open(view, cluster.id)? {
            if open.subject() != Subject::Cluster {
                continue;
            }
            let has_master = open.roll.iter().flat_map(|roll| roll.resume()).any(|node| node.master);
            let need = match open.kind() {
                Kind::ClusterDelete if stage == Stage::Returned => continue,
                Kind::ClusterDelete => Need::Deletion,
                Kind::ClusterUpdate | Kind::ClusterResize | Kind::ClusterHeal | Kind::NodeGroupUpdate
                    if !has_master =>
                {
                    Need::Workers
                }
                _ => Need::Whole,
            };
            if !stage.permits(need) {
                violations.push(format!(
                    "cluster {} is {}, and has the operation {}",
                    cluster.id,
                    stage.word(),
                    open.kind().word()
                ));
            }
        }
    }
    Ok(())
}

fn owners(
    view: &(impl View + ?Sized),
    clusters: &Clusters,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let members: BTreeMap<u64, Member> =
        record::all::<Member>(view)?.into_iter().map(|member| (member.number, member)).collect();
    let mut placed = BTreeSet::new();
    for ownership in record::all::<Ownership>(view)? {
        placed.insert(ownership.cluster);
        if !clusters.contains_key(&ownership.cluster) {
            violations.push(format!("cluster {} has an owner and is gone", ownership.cluster));
        }
        if ownership.pin != 0 && !members.contains_key(&ownership.pin) {
            violations.push(format!(
                "cluster {} is pinned to {}, which is no member",
                ownership.cluster, ownership.pin
            ));
        }
        if ownership.member == 0 {
            continue;
        }
        match members.get(&ownership.member) {
            None => violations.push(format!(
                "cluster {} is owned by {}, which is no member",
                ownership.cluster, ownership.member
            )),
            Some(member) if ownership.incarnation > member.incarnation => {
                violations.push(format!(
                    "cluster {} is owned by a future incarnation of member {}",
                    ownership.cluster, member.number
                ));
            }
            Some(_) if ownership.epoch == 0 => {
                violations.push(format!("cluster {} is owned under no epoch", ownership.cluster))
            }
            Some(_) => {}
        }
    }
    for id in clusters.keys().filter(|id| !placed.contains(*id)) {
        violations.push(format!("cluster {id} has no ownership row"));
    }
    Ok(())
}
