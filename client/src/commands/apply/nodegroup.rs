//! Applies a cluster's node groups.

use std::ops::RangeInclusive;

use http::Method;
use serde_json::{Value, json};

use super::{
    diff::entries,
    format::{Change, DEFAULT_GROUP_FIELDS, DEFAULT_GROUPS, DEFAULT_WORKER, GROUP},
    pass::{Pass, patch},
    project::{self, named, uuid},
    read::Entry,
};
use crate::{Error, api::Request, commands::render::inline};

const GROUPS: &str = "nodegroups";

/// Returns a group's size and bounds after a change.
fn size(live: &Value, change: &Value) -> (u64, RangeInclusive<u64>) {
    let number = |name: &str, default| change[name].as_u64().or(live[name].as_u64()).unwrap_or(default);
    (number("node_count", 1), number("min_node_count", 0)..=number("max_node_count", u64::MAX))
}

impl Pass<'_> {
    pub(super) fn groups(&mut self, parent: &Entry, cluster: &Value) -> Result<(), Error> {
        let planned = |(name, count): (&str, &str)| json!({"name": name, "node_count": parent.value[count]});
        let groups = match cluster {
            Value::Null => DEFAULT_GROUPS.into_iter().zip(["master_count", "node_count"]).map(planned).collect(),
            _ => project::groups(&self.client.api, cluster)?,
        };
        let mut wanted = parent.children(GROUPS);
        if !parent.value["node_count"].is_null() && wanted.iter().all(|entry| entry.name() != DEFAULT_WORKER) {
            wanted.push(Entry { value: json!({"name": DEFAULT_WORKER}), node: parent.node.clone() });
        }
        for entry in &wanted {
            self.visit(format!("nodegroup {}/{}", parent.name(), entry.name()), entry, |pass| {
                let inherited = entries(&entry.value).find(|(name, _)| !DEFAULT_GROUP_FIELDS.contains(name));
                if let Some((name, _)) = inherited.filter(|_| DEFAULT_GROUPS.contains(&entry.name())) {
                    pass.line = entry.line(name);
                    return Err(Error::Refused(format!("a default group takes {name} from its cluster")));
                }
                let mut entry = entry.clone();
                if entry.name() == DEFAULT_WORKER {
                    entry.value["node_count"] = parent.value["node_count"].clone();
                }
                pass.group(&entry, cluster, &named(&groups, entry.name())?)
            })?;
        }
        // Last, so that the workloads have the new groups to move to.
        for live in groups.iter().filter(|live| live["is_default"] == false && wanted.iter().all(|entry| live["name"] != entry.name())) {
            self.visit(format!("nodegroup {}/{}", parent.name(), inline(&live["name"])), parent, |pass| {
                if pass.flags.prune && pass.deletion(live) {
                    pass.submit(cluster, |id| Request::new(Method::DELETE, &["clusters", id, GROUPS, uuid(live)]))?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn group(&mut self, entry: &Entry, cluster: &Value, live: &Value) -> Result<(), Error> {
        self.note_problem(live);
        let (count, bounds) = size(live, &entry.value);
        if !bounds.contains(&count) {
            self.line = entry.line("node_count");
            return Err(Error::Refused(format!("node_count is {count}, which is not between min_node_count and max_node_count")));
        }
        if live.is_null() {
            let mut body = self.creation(entry, &[])?;
            body["merge_labels"] = (body["merge_labels"] != false).into();
            return self.submit(cluster, |id| Ok(Request::new(Method::POST, &["clusters", id, GROUPS])?.json(body))).map(drop);
        }
        self.refuse_fixed(GROUP, entry, live)?;
        let update = |pass: &mut Self, changes: &Value| pass.submit(cluster, |id| patch(&["clusters", id, GROUPS, uuid(live)], changes));
        if let Some(changes) = self.changes(GROUP, Change::Patch, entry, live) {
            update(self, &changes)?;
        }
        // The size must be within the bounds after each request. A request that depends on an earlier one has no dry run.
        let (old_count, old_bounds) = size(live, &Value::Null);
        if self.changes(GROUP, Change::Resize, entry, live).is_some() {
            if !old_bounds.contains(&count) {
                let bound = if count < *old_bounds.start() { "min_node_count" } else { "max_node_count" };
                update(self, &json!({bound: entry.value[bound]}))?;
            }
            if !self.is_dry() || old_bounds.contains(&count) {
                let body = json!({"node_count": count, "nodegroup": live["uuid"]});
                self.submit(cluster, |id| Ok(Request::new(Method::POST, &["clusters", id, "actions", "resize"])?.json(body)))?;
            }
        }
        if let Some(changes) = self.changes(GROUP, Change::Bounds, entry, live)
            && (!self.is_dry() || bounds.contains(&old_count))
        {
            update(self, &changes)?;
        }
        Ok(())
    }
}
