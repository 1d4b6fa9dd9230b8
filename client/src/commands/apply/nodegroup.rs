//! Applies a cluster's node groups.

use http::Method;
use serde_json::{Value, json};

use super::{
    diff::entries,
    format::{Change, DEFAULT_GROUP_FIELDS, DEFAULT_GROUPS, DEFAULT_WORKER, GROUP},
    pass::{Pass, patch},
    project::{self, is_planned, named, uuid},
    read::Entry,
};
use crate::{Error, api::Request, commands::render::inline};

const GROUPS: &str = "nodegroups";

/// Returns the bound of a group that excludes a size. A maximum of 0 is none.
fn excluding_bound(live: &Value, count: Option<u64>) -> Option<&'static str> {
    if count < live["min_node_count"].as_u64() {
        return Some("min_node_count");
    }
    live["max_node_count"].as_u64().filter(|max| *max != 0 && count > Some(*max)).map(|_| "max_node_count")
}

impl Pass<'_> {
    pub(super) fn groups(&mut self, parent: &Entry, cluster: &Value) -> Result<(), Error> {
        let planned = |(name, count): (&str, &str)| {
            json!({
                "uuid": name,
                "name": name,
                "node_count": parent.value[count],
            })
        };
        let groups = if is_planned(cluster) {
            DEFAULT_GROUPS.into_iter().zip(["master_count", "node_count"]).map(planned).collect()
        } else {
            project::groups(&self.client.api, cluster)?
        };
        let mut wanted = parent.children(GROUPS);
        if !parent.value["node_count"].is_null() && wanted.iter().all(|entry| entry.name() != DEFAULT_WORKER)
        {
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
        for live in groups.iter().filter(|live| {
            live["is_default"] == false && wanted.iter().all(|entry| live["name"] != entry.name())
        }) {
            self.visit(format!("nodegroup {}/{}", parent.name(), inline(&live["name"])), parent, |pass| {
                if pass.flags.prune && pass.deletion(live) {
                    pass.submit(cluster, |id| {
                        Request::new(Method::DELETE, &["clusters", id, GROUPS, uuid(live)])
                    })?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn group(&mut self, entry: &Entry, cluster: &Value, live: &Value) -> Result<(), Error> {
        self.note_problem(live);
        if live.is_null() {
            let mut body = self.creation(entry, &[])?;
            body["merge_labels"] = (body["merge_labels"] != false).into();
            return self
                .submit(cluster, |id| Ok(Request::new(Method::POST, &["clusters", id, GROUPS])?.json(body)))
                .map(drop);
        }
        self.refuse_fixed(GROUP, entry, live)?;
        let update = |pass: &mut Self, changes: &Value| {
            pass.submit(cluster, |id| patch(&["clusters", id, GROUPS, uuid(live)], changes))
        };
        if let Some(changes) = self.changes(GROUP, Change::Patch, entry, live) {
            update(self, &changes)?;
        }
        // The size must be within the bounds after each request.
        if self.changes(GROUP, Change::Resize, entry, live).is_some() {
            let count = entry.value["node_count"].as_u64();
            if let Some(bound) = excluding_bound(live, count).filter(|bound| !entry.value[*bound].is_null()) {
                update(self, &json!({bound: entry.value[bound]}))?;
            }
            let body = json!({"node_count": count, "nodegroup": live["uuid"]});
            self.submit(cluster, |id| {
                Ok(Request::new(Method::POST, &["clusters", id, "actions", "resize"])?.json(body))
            })?;
        }
        if let Some(changes) = self.changes(GROUP, Change::Bounds, entry, live) {
            update(self, &changes)?;
        }
        Ok(())
    }
}
