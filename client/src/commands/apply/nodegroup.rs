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

/// The API's spellings of a label that is on.
const TRUE_WORDS: [&str; 6] = ["true", "yes", "on", "y", "t", "1"];

/// Whether the cluster autoscaler sets this group's size.
pub(super) fn is_autoscaled(cluster: &Value, group: &NodeGroup) -> bool {
    let label = cluster["labels"]["auto_scaling_enabled"].as_str().unwrap_or_default();
    let is_on = TRUE_WORDS.iter().any(|word| label.eq_ignore_ascii_case(word));
    is_on && group.max_node_count.is_some_and(|max| max > 0)
}

/// Returns the fields that a new group inherits, and the present values of those that are not the file's.
fn fresh(cluster: &Parent, live: &Document<NodeGroup>) -> Value {
    let mut fresh = live.json.clone();
    let labels = &cluster.fields["labels"];
    let has_inherited_bounds = live.name == DEFAULT_MASTER
        || (live.is_default
            && entries(labels).any(|(key, _)| key.ends_with("_node_count") || key == "auto_scaling_enabled"));
    let mut own = vec!["node_labels", "node_taints"];
    own.extend(["min_node_count", "max_node_count"].into_iter().filter(|_| !has_inherited_bounds));
    own.extend(
        (live.name != DEFAULT_MASTER && !is_autoscaled(&cluster.fields, live)).then_some("node_count"),
    );
    own.extend((!live.is_default).then_some("role"));
    for name in own {
        fresh[name] = Value::Null;
    }
    for name in ["flavor_id", "docker_volume_size", "labels"].into_iter().filter(|_| !live.is_default) {
        fresh[name] = cluster.fields[name].clone();
    }
    fresh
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
        for name in DEFAULT_GROUPS {
            if wanted.iter().all(|entry| entry.name() != name) && groups.iter().any(|live| live.name == name)
            {
                wanted.push(Entry { value: json!({"name": name}), node: parent.node.clone() });
            }
        }
        for entry in &wanted {
            self.visit(subject(entry.name()), entry, |pass| {
                pass.refuse_inherited(entry)?;
                let mut entry = entry.clone();
                if entry.name() == DEFAULT_WORKER && !worker_count.is_null() {
                    entry.value["node_count"] = worker_count.clone();
                }
                match named(&groups, entry.name())? {
                    Some(live) => pass.update_group(&entry, cluster, live),
                    None => pass.create_group(&entry, &cluster.uuid),
                }
            })?;
        }
        if !self.flags.prune {
            let names = groups.iter().filter(|live| !live.is_default).map(|live| live.name.clone());
            self.note_unlisted(parent, GROUPS, names.collect(), "--prune deletes them");
        }
        // Last, so that the workloads have the new groups to move to.
        for live in &groups {
            if live.is_default || wanted.iter().any(|entry| live.name == entry.name()) {
                continue;
            }
            self.visit(subject(&printable(&live.name)), parent, |pass| {
                if pass.flags.prune && pass.deletion(&live.uuid, &["the data on its nodes' disks".to_owned()])
                {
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

    /// Gives a group that names no image that of its cluster's template, as a new one would have it.
    fn follow_template(
        &mut self,
        entry: &Entry,
        cluster: &Parent,
        live: &Document<NodeGroup>,
    ) -> Result<(), Error> {
        let Some(template) = cluster.template.as_ref().filter(|_| !live.is_default) else { return Ok(()) };
        let old = &live.json["image_id"];
        let new = &template.json["image_id"];
        let given = entry.value.get("image_id");
        if old == new || given.is_some_and(|image| !image.is_null()) {
            return Ok(());
        }
        let stays = live.json["labels"]["upgrade_with_cluster"]
            .as_str()
            .is_some_and(|text| text.eq_ignore_ascii_case("false"));
        if given.is_none() && (stays || !self.is_whole) {
            let remedy = "to upgrade it with its cluster, write `image_id: null`";
            self.note_kept(&format!("image_id {old}, although its cluster's template has {new}; {remedy}"));
            return Ok(());
        }
        self.show(entry, "image_id", old, new);
        let request = Request::new(Method::POST, &["clusters", &cluster.uuid, "actions", "upgrade"])?;
        self.submit(
            &cluster.uuid,
            &request.json(json!({"cluster_template": template.uuid, "nodegroup": live.uuid})),
        )?;
        Ok(())
    }

    fn update_group(
        &mut self,
        given: &Entry,
        parent: &Parent,
        live: &Document<NodeGroup>,
    ) -> Result<(), Error> {
        let cluster = parent.uuid.as_str();
        self.note_problem(live.problem());
        let entry = &self.resolve(GROUP, given, &live.json, &fresh(parent, live));
        self.refuse_fixed(GROUP, entry, &live.json)?;
        self.follow_template(given, parent, live)?;
        let path = ["clusters", cluster, GROUPS, &live.uuid];
        if let Some(changes) = self.changes(GROUP, Change::Patch, entry, &live.json) {
            self.submit(cluster, &patch(&path, &changes)?)?;
        }
        let is_resized = self.changes(GROUP, Change::Resize, entry, &live.json).is_some();
        if is_resized && let Some(count) = entry.value["node_count"].as_u64() {
            // The size must be within the bounds after each request.
            if let Some(bound) = excluding_bound(live, count)
                && entry.value.get(bound).is_some()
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

#[test]
fn the_autoscaler_is_on_in_every_spelling() {
    let group = json!({"uuid": "a", "name": "a", "is_default": false, "max_node_count": 5});
    let group: NodeGroup = decode(group).unwrap();
    for (label, expected) in [("True", true), ("yes", true), ("1", true), ("off", false), ("", false)] {
        assert_eq!(
            is_autoscaled(&json!({"labels": {"auto_scaling_enabled": label}}), &group),
            expected,
            "{label}"
        );
    }
}
