//! Per-project counters of every resource except clusters, which have an older row of their own
//! ([`super::Usage`]).
//!
//! The counters exist from [`Gate::QuotasForAllResources`] on. The entry that opens the gate counts the
//! stored objects once.

use std::collections::BTreeMap;

use prost::Message;

use crate::{
    cluster,
    container::Container,
    context::{Abort, Context, refuse},
    federation::Federation,
    keypair::KeyPair,
    node::Node,
    nodegroup::NodeGroup,
    outcome::Class,
    quota::{Resource, query},
    record::{self, Record},
    tables::{Fault, Tables, View, Visit, table},
    template::Template,
    version::Gate,
    workload::Workload,
};

/// The first key byte of the counters in the metadata table.
pub(crate) const PREFIX: u8 = b'q';

/// The number of a project's objects of one resource. A count of 0 has no row.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Counter {
    /// The number of a [`Resource`].
    #[prost(uint32, tag = "1")]
    resource: u32,
    #[prost(string, tag = "2")]
    project_id: String,
    #[prost(uint64, tag = "3")]
    count: u64,
}

impl Record for Counter {
    const TABLE: u8 = table::META;
    fn key(&self) -> Vec<u8> {
        key(self.resource, &self.project_id)
    }
}

fn key(resource: u32, project: &str) -> Vec<u8> {
    record::joined([&[PREFIX], &resource.to_be_bytes(), project.as_bytes()])
}

impl Counter {
    fn read(view: &(impl View + ?Sized), resource: Resource, project: &str) -> Result<Self, Fault> {
        let empty = || Self { resource: resource as u32, project_id: project.to_owned(), count: 0 };
        Ok(record::get(view, &key(resource as u32, project))?.unwrap_or_else(empty))
    }
}

/// Counts a new object, or refuses it if the project has reached its limit. This writes, so it must be the
/// last check of a command.
pub(crate) fn charge(context: &mut Context<'_>, resource: Resource, project: &str) -> Result<(), Abort> {
    if !context.is_open(Gate::QuotasForAllResources) {
        return Ok(());
    }
    let mut counter = Counter::read(context.tables, resource, project)?;
    let limit = query::limit(context.tables, project, resource.name())?.or(context.actor.default_quota);
    if let Some(limit) = limit
        && counter.count >= u64::from(limit)
    {
        let name = resource.name();
        let count = counter.count;
        let message = format!("quota exceeded for {name}: the limit is {limit}, and the project has {count}");
        return refuse(Class::OverQuota, "quota-exceeded", message);
    }
    counter.count = counter.count.saturating_add(1);
    record::overwrite(context.tables, &counter);
    Ok(())
}

/// Counts an object that exists already, whatever the limit.
pub(crate) fn count(tables: &mut dyn Tables, resource: Resource, project: &str) -> Result<(), Fault> {
    let counter = Counter::read(tables, resource, project)?;
    record::replace(tables, None, &Counter { count: counter.count.saturating_add(1), ..counter });
    Ok(())
}

/// [`charge`] for the project of the actor.
pub(crate) fn charge_actor(context: &mut Context<'_>, resource: Resource) -> Result<(), Abort> {
    let project = context.actor.project_id.clone();
    charge(context, resource, &project)
}

/// Counts a deleted object. Does nothing while the gate is closed, because no counter exists then.
pub(crate) fn release(tables: &mut dyn Tables, resource: Resource, project: &str) -> Result<(), Fault> {
    let counter = Counter::read(tables, resource, project)?;
    match counter.count {
        0 => {}
        1 => record::delete(tables, &counter),
        count => record::replace(tables, None, &Counter { count: count - 1, ..counter }),
    }
    Ok(())
}

/// Computes all counters from the stored objects, in key order.
pub(crate) fn recount(view: &(impl View + ?Sized)) -> Result<Vec<Counter>, Fault> {
    let mut counts: BTreeMap<(Resource, String), u64> = BTreeMap::new();
    let mut count = |resource: Resource, project: String| {
        *counts.entry((resource, project)).or_default() += 1;
        Visit::Continue
    };
    record::each(view, &mut |template: Template| count(Resource::ClusterTemplate, template.project_id))?;
    record::each(view, &mut |node: Node| {
        if node.cluster.is_none() { count(Resource::Node, node.project_id) } else { Visit::Continue }
    })?;
    record::each(view, &mut |container: Container| count(Resource::Container, container.project_id))?;
    record::each(view, &mut |workload: Workload| count(workload.spec.kind().into(), workload.project_id))?;
    record::each(view, &mut |pair: KeyPair| count(Resource::X509KeyPair, pair.project_id))?;
    record::each(view, &mut |federation: Federation| count(Resource::Federation, federation.project_id))?;
    let mut parents = Vec::new();
    record::each(view, &mut |group: NodeGroup| {
        if !group.is_default {
            parents.push(group.cluster);
        }
        Visit::Continue
    })?;
    for parent in parents {
        if let Some(cluster) = cluster::query::by_id(view, parent)? {
            count(Resource::NodeGroup, cluster.project_id);
        }
    }
    Ok(counts
        .into_iter()
        .map(|((resource, project_id), count)| Counter { resource: resource as u32, project_id, count })
        .collect())
}

/// Writes the counters of a state that has none yet.
pub(crate) fn initialize(tables: &mut dyn Tables) -> Result<(), Fault> {
    for counter in recount(tables)? {
        record::replace(tables, None, &counter);
    }
    Ok(())
}
