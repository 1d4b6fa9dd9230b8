//! A cluster has its two default groups, its template, its place among the owned or unowned; nothing is left of a cluster that is gone.

use std::collections::{BTreeMap, BTreeSet};

use super::indexes::serials;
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

pub(super) fn check(view: &(impl View + ?Sized), wrong: &mut Vec<String>) -> Result<(), Fault> {
    let clusters: BTreeMap<ClusterId, Cluster> = record::all::<Cluster>(view)?.into_iter().map(|cluster| (cluster.id, cluster)).collect();
    let meta = Meta::read(view)?;
    serials("cluster", meta.clusters, clusters.values().map(|cluster| cluster.serial), wrong);
    templates(view, &meta, &clusters, wrong)?;
    groups(view, &meta, &clusters, wrong)?;
    containers(view, &meta, &clusters, wrong)?;
    workloads(view, &meta, &clusters, wrong)?;
    nodes(view, &meta, &clusters, wrong)?;
    owners(view, &clusters, wrong)
}

type Clusters = BTreeMap<ClusterId, Cluster>;

fn templates(view: &(impl View + ?Sized), meta: &Meta, clusters: &Clusters, wrong: &mut Vec<String>) -> Result<(), Fault> {
    let templates: Vec<Template> = record::all(view)?;
    serials("template", meta.templates, templates.iter().map(|template| template.serial), wrong);
    let ids: BTreeSet<_> = templates.iter().map(|template| template.id).collect();
    for cluster in clusters.values() {
        for id in [Some(cluster.template_id), cluster.next_template_id].into_iter().flatten().filter(|id| !ids.contains(id)) {
            wrong.push(format!("cluster {} has lost its template {id}", cluster.id));
        }
    }
    Ok(())
}

fn groups(view: &(impl View + ?Sized), meta: &Meta, clusters: &Clusters, wrong: &mut Vec<String>) -> Result<(), Fault> {
    let groups: Vec<NodeGroup> = record::all(view)?;
    serials("node group", meta.node_groups, groups.iter().map(|group| group.serial), wrong);
    let mut names: BTreeMap<ClusterId, Vec<&str>> = BTreeMap::new();
    let mut taken = BTreeSet::new();
    for group in &groups {
        if !taken.insert((group.cluster, &group.name)) {
            wrong.push(format!("cluster {} has two node groups {:?}", group.cluster, group.name));
        }
        match clusters.get(&group.cluster) {
            None => wrong.push(format!("node group {} belongs to cluster {}, which is gone", group.id, group.cluster)),
            Some(cluster) if group.leaves() && stays(cluster) && (group.is_default || group.node_count != 0) => {
                wrong.push(format!("node group {} is to go alone, and still wants machines", group.id));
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
            wrong.push(format!("cluster {} has these default groups: {defaults:?}", cluster.id));
        }
    }
    Ok(())
}

/// Whether nobody wants the cluster as a whole to go.
fn stays(cluster: &Cluster) -> bool {
    !matches!(cluster.status(), Status::DeleteInProgress | Status::DeleteFailed)
}

fn containers(view: &(impl View + ?Sized), meta: &Meta, clusters: &Clusters, wrong: &mut Vec<String>) -> Result<(), Fault> {
    let containers: Vec<Container> = record::all(view)?;
    serials("container", meta.containers, containers.iter().map(|container| container.serial), wrong);
    for container in containers {
        match clusters.get(&container.cluster) {
            None => wrong.push(format!("container {} belongs to cluster {}, which is gone", container.id, container.cluster)),
            Some(cluster) if cluster.status() == Status::DeleteInProgress && container.wanted() != Wanted::Deleted => {
                wrong.push(format!("container {} is wanted though its cluster {} is being deleted", container.id, cluster.id));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Each belongs to a cluster that is there, and has its place in it alone.
fn workloads(view: &(impl View + ?Sized), meta: &Meta, clusters: &Clusters, wrong: &mut Vec<String>) -> Result<(), Fault> {
    let workloads: Vec<Workload> = record::all(view)?;
    serials("workload", meta.workloads, workloads.iter().map(|workload| workload.serial), wrong);
    let mut places: BTreeSet<(ClusterId, WorkloadKind, &str, &str)> = BTreeSet::new();
    for workload in &workloads {
        match clusters.get(&workload.cluster) {
            None => wrong.push(format!("workload {} belongs to cluster {}, which is gone", workload.id, workload.cluster)),
            Some(cluster) if cluster.status() == Status::DeleteInProgress && !workload.leaving => {
                wrong.push(format!("workload {} stays though its cluster {} is being deleted", workload.id, cluster.id));
            }
            Some(_) => {}
        }
        let wish = &workload.wish;
        if !places.insert((workload.cluster, wish.kind(), wish.namespace.as_str(), wish.name.as_str())) {
            wrong.push(format!("workload {} has the name of another one", workload.id));
        }
    }
    Ok(())
}

fn nodes(view: &(impl View + ?Sized), meta: &Meta, clusters: &Clusters, wrong: &mut Vec<String>) -> Result<(), Fault> {
    let nodes: Vec<Node> = record::all(view)?;
    serials("node", meta.nodes, nodes.iter().map(|node| node.serial), wrong);
    for node in nodes {
        if node.cluster.is_some_and(|cluster| !clusters.contains_key(&cluster)) {
            wrong.push(format!("node {} belongs to a cluster that is gone", node.id));
        }
    }
    for removed in record::all::<RemovedNodes>(view)?.iter().filter(|removed| !clusters.contains_key(&removed.cluster)) {
        wrong.push(format!("deleted cluster {} still has a list of removed nodes", removed.cluster));
    }
    Ok(())
}

fn owners(view: &(impl View + ?Sized), clusters: &Clusters, wrong: &mut Vec<String>) -> Result<(), Fault> {
    let members: BTreeMap<u64, Member> = record::all::<Member>(view)?.into_iter().map(|member| (member.number, member)).collect();
    let mut placed = BTreeSet::new();
    for ownership in record::all::<Ownership>(view)? {
        placed.insert(ownership.cluster);
        if !clusters.contains_key(&ownership.cluster) {
            wrong.push(format!("cluster {} has an owner and is gone", ownership.cluster));
        }
        if ownership.pin != 0 && !members.contains_key(&ownership.pin) {
            wrong.push(format!("cluster {} is pinned to {}, which is no member", ownership.cluster, ownership.pin));
        }
        if ownership.member == 0 {
            continue;
        }
        match members.get(&ownership.member) {
            None => wrong.push(format!("cluster {} is owned by {}, which is no member", ownership.cluster, ownership.member)),
            Some(member) if ownership.incarnation > member.incarnation => {
                wrong.push(format!("cluster {} is owned by a start of member {} that is yet to come", ownership.cluster, member.number));
            }
            Some(_) if ownership.epoch == 0 => wrong.push(format!("cluster {} is owned under no epoch", ownership.cluster)),
            Some(_) => {}
        }
    }
    for id in clusters.keys().filter(|id| !placed.contains(*id)) {
        wrong.push(format!("cluster {id} is neither among the owned nor among the unowned"));
    }
    Ok(())
}
