//! Applies a cluster's node groups.

use http::Method;
use serde_json::{Value, json};

use super::{
    cluster::Parent,
    diff::entries,
    format::{Change, DEFAULT_GROUP_FIELDS, DEFAULT_GROUPS, DEFAULT_MASTER, DEFAULT_WORKER, GROUP},
    pass::{Pass, patch},
    project::{self, Live as _, named},
    read::Entry,
};
use crate::{
    Error,
    api::{
        Request, decode,
        objects::{Document, NodeGroup},
        printable,
    },
};

const GROUPS: &str = "nodegroups";

/// Returns the bound of a group that excludes a size. A maximum of 0 is none.
fn excluding_bound(live: &NodeGroup, count: u64) -> Option<&'static str> {
    if live.min_node_count.is_some_and(|min| count < min) {
        Some("min_node_count")
    } else if live.max_node_count.is_some_and(|max| max != 0 && count > max) {
        Some("max_node_count")
    } else {
        None
    }
}

/// Returns the default groups that a planned cluster will have. Their names stand for their UUIDs.
fn planned_groups(cluster: &Entry) -> Result<Vec<Document<NodeGroup>>, Error> {
    let group = |name: &str, count: &Value| {
        json!({
            "uuid": name,
            "name": name,
            "is_default": true,
            "node_count": count,
        })
    };
    let masters = group(DEFAULT_MASTER, &cluster.value["master_count"]);
    let workers = group(DEFAULT_WORKER, &cluster.value["node_count"]);
    decode(json!([masters, workers]))
}

impl Pass<'_> {
    pub(super) fn groups(&mut self, parent: &Entry, cluster: &Parent) -> Result<(), Error> {
        let groups = if cluster.is_planned {
            planned_groups(parent)?
        } else {
            project::groups(&self.client.api, &cluster.uuid)?
        };
        let subject = |name: &str| format!("nodegroup {}/{name}", parent.name());
        let worker_count = &parent.value["node_count"];
        let mut wanted = parent.children(GROUPS);
        if !worker_count.is_null() && wanted.iter().all(|entry| entry.name() != DEFAULT_WORKER) {
            wanted.push(Entry { value: json!({"name": DEFAULT_WORKER}), node: parent.node.clone() });
        }
        for entry in &wanted {
            self.visit(subject(entry.name()), entry, |pass| {
                pass.refuse_inherited(entry)?;
                let mut entry = entry.clone();
                if entry.name() == DEFAULT_WORKER {
                    entry.value["node_count"] = worker_count.clone();
                }
                match named(&groups, entry.name())? {
                    Some(live) => pass.update_group(&entry, &cluster.uuid, live),
                    None => pass.create_group(&entry, &cluster.uuid),
                }
            })?;
        }
        // Last, so that the workloads have the new groups to move to.
        for live in &groups {
            if live.is_default || wanted.iter().any(|entry| live.name == entry.name()) {
                continue;
            }
            self.visit(subject(&printable(&live.name)), parent, |pass| {
                if pass.flags.prune && pass.deletion(&live.uuid, &[]) {
                    let request =
                        Request::new(Method::DELETE, &["clusters", &cluster.uuid, GROUPS, &live.uuid])?;
                    pass.submit(&cluster.uuid, &request)?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn refuse_inherited(&mut self, entry: &Entry) -> Result<(), Error> {
        if !DEFAULT_GROUPS.contains(&entry.name()) {
            return Ok(());
        }
        for (name, _) in entries(&entry.value) {
            if !DEFAULT_GROUP_FIELDS.contains(&name) {
                self.line = entry.line(name);
                return Err(Error::Refused(format!("a default group takes {name} from its cluster")));
            }
        }
        Ok(())
    }

    fn create_group(&mut self, entry: &Entry, cluster: &str) -> Result<(), Error> {
        let mut body = self.creation(entry, &[])?;
        body["merge_labels"] = (body["merge_labels"] != false).into();
        let request = Request::new(Method::POST, &["clusters", cluster, GROUPS])?;
        self.submit(cluster, &request.json(body))?;
        Ok(())
    }

    fn update_group(
        &mut self,
        entry: &Entry,
        cluster: &str,
        live: &Document<NodeGroup>,
    ) -> Result<(), Error> {
        self.note_problem(live.problem());
        self.refuse_fixed(GROUP, entry, &live.json)?;
        let path = ["clusters", cluster, GROUPS, &live.uuid];
        if let Some(changes) = self.changes(GROUP, Change::Patch, entry, &live.json) {
            self.submit(cluster, &patch(&path, &changes)?)?;
        }
        let is_resized = self.changes(GROUP, Change::Resize, entry, &live.json).is_some();
        if is_resized && let Some(count) = entry.value["node_count"].as_u64() {
            // The size must be within the bounds after each request.
            if let Some(bound) = excluding_bound(live, count)
                && !entry.value[bound].is_null()
            {
                self.submit(cluster, &patch(&path, &json!({bound: entry.value[bound]}))?)?;
            }
            let request = Request::new(Method::POST, &["clusters", cluster, "actions", "resize"])?;
            self.submit(cluster, &request.json(json!({"node_count": count, "nodegroup": live.uuid})))?;
        }
        if let Some(changes) = self.changes(GROUP, Change::Bounds, entry, &live.json) {
            self.submit(cluster, &patch(&path, &changes)?)?;
        }
        Ok(())
    }
}
