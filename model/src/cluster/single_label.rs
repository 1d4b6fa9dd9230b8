//! Edits one label of a cluster outside a change.

use crate::{
    cluster::{Cluster, own_labels},
    context::Context,
    nodegroup::{self, NodeGroup},
    tables::Fault,
};

/// Sets or removes a cluster's label, and stores the copies that its default groups have.
pub(super) fn set(
    context: &mut Context<'_>,
    cluster: &mut Cluster,
    name: &str,
    value: Option<&String>,
) -> Result<(), Fault> {
    let spec = &mut cluster.wanted;
    if spec.labels.get(name) == value {
        return Ok(());
    }
    let mut edited = spec.shown_labels().into_owned();
    edited.remove(name);
    edited.extend(value.map(|value| (name.to_owned(), value.clone())));
    own_labels::edit(&mut spec.labels, &mut spec.own_labels, &edited);
    for group in nodegroup::query::of_cluster(context.tables, cluster.id)? {
        if group.is_default {
            let relabelled = NodeGroup { labels: spec.labels.clone(), ..group.clone() };
            nodegroup::apply::store(context, &group, relabelled);
        }
    }
    Ok(())
}
