//! The upgrades that the [version catalog](model::catalog) offers to clusters.

use std::collections::BTreeMap;

use model::{
    Fault, Scope, View,
    catalog::{self, Support},
    cluster::Cluster,
    id::TemplateId,
    template::{self, Template},
};

/// The successor of each template that has one.
#[derive(Debug)]
pub(crate) struct Successors(BTreeMap<TemplateId, Template>);

impl Successors {
    /// Reads the catalog. A successor that has expired itself takes no cluster, and is left out.
    pub(crate) fn read(view: &dyn View) -> Result<Self, Fault> {
        let entries = catalog::entries(view)?;
        let has_expired =
            |id| entries.iter().any(|entry| entry.template == id && entry.support() == Support::Expired);
        let mut successors = BTreeMap::new();
        for entry in &entries {
            if let Some(id) = entry.successor.filter(|id| !has_expired(*id))
                && let Some(successor) = template::query::by_id(view, id)?
            {
                successors.insert(entry.template, successor);
            }
        }
        Ok(Self(successors))
    }

    /// Returns the template that a cluster should be upgraded to, if its project can use that.
    pub(crate) fn of(&self, cluster: &Cluster) -> Option<&Template> {
        let successor = self.0.get(&cluster.template_id)?;
        template::query::visible(successor, Scope::Project(&cluster.project_id)).then_some(successor)
    }
}
