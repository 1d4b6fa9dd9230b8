//! Applies a cluster's own fields.

use http::Method;
use serde_json::{Value, json};

use super::{
    format::{CLUSTER, Change, TEMPLATE_ID},
    pass::{Pass, patch},
    project::{Project, named, problem, uuid},
    read::Entry,
};
use crate::{
    Error,
    api::{Request, printable},
    commands::{Resolved, progress::Progress, render::inline},
};

impl Pass<'_> {
    /// Returns the cluster, which may be [only planned](super::project::is_planned).
    pub(super) fn cluster(&mut self, entry: &Entry) -> Result<Value, Error> {
        let api = &self.client.api;
        let mut live = self.settled(named(&self.project.clusters, entry.name())?)?;
        self.note_problem(&live);
        self.line = entry.line(TEMPLATE_ID);
        let reference = entry.value[TEMPLATE_ID].as_str().or(live[TEMPLATE_ID].as_str());
        let reference = reference
            .ok_or_else(|| Error::Refused(format!("it does not exist, and a new one needs {TEMPLATE_ID}")))?;
        let template = self.project.template(api, reference)?;
        if template.is_null() && live[TEMPLATE_ID] != reference {
            return Err(Error::Refused(format!(
                "template {reference:?} is not in the file, not in the project and not public"
            )));
        }
        self.parent = format!("template {}", template["name"].as_str().unwrap_or_default());
        if live.is_null() {
            return self.create_cluster(entry, &template);
        }
        self.refuse_fixed(CLUSTER, entry, &live)?;
        let is_upgraded = !template.is_null() && template["uuid"] != live[TEMPLATE_ID];
        if is_upgraded {
            let old = self.project.template(api, &inline(&live[TEMPLATE_ID]))?;
            let shown = if old["name"] == template["name"] { "uuid" } else { "name" };
            self.show(entry, TEMPLATE_ID, &old[shown], &entry.value[TEMPLATE_ID]);
            let body = json!({"cluster_template": template["uuid"]});
            live = self.submit(&live, |id| {
                Ok(Request::new(Method::POST, &["clusters", id, "actions", "upgrade"])?.json(body))
            })?;
        }
        // A patch has all labels, and the inherited ones are known only after the upgrade.
        if let Some(changes) = self.changes(CLUSTER, Change::Patch, entry, &live)
            && !(self.is_dry() && is_upgraded && changes["labels"].is_object())
        {
            self.submit(&live, |id| patch(&["clusters", id], &changes))?;
        }
        Ok(live)
    }

    /// Waits for a change in progress, such as that of an interrupted run.
    fn settled(&self, mut live: Value) -> Result<Value, Error> {
        let api = &self.client.api;
        let is_busy = |cluster: &Value| inline(&cluster["status"]).ends_with("_IN_PROGRESS");
        if is_busy(&live) && !self.flags.plan && live["status"] != "DELETE_IN_PROGRESS" {
            // The status tells of a failure or a timeout.
            let _outcome =
                Progress::new(api, &self.client.cluster(uuid(&live))?, self.flags.timeout).of_cluster();
            live = api.send(&Request::get(&["clusters", uuid(&live)])?)?.body;
        }
        if is_busy(&live) {
            return Err(Error::Refused(format!(
                "its status is {}; try again after `jeroboam cluster wait`",
                inline(&live["status"])
            )));
        }
        if live["status"] == "CREATE_FAILED" || live["status"] == "DELETE_FAILED" {
            return Err(Error::Refused(
                problem(&live).unwrap_or_default() + "; retry that operation, or delete the cluster",
            ));
        }
        Ok(live)
    }

    fn create_cluster(&mut self, entry: &Entry, template: &Value) -> Result<Value, Error> {
        self.line = entry.node.line;
        let api = &self.client.api;
        let mut body = self.creation(entry, &[])?;
        body[TEMPLATE_ID] = template["uuid"].clone();
        body["merge_labels"] = (body["merge_labels"] != false).into();
        let request = Request::new(Method::POST, &["clusters"])?.json(body);
        if self.defer(&request) {
            return Ok(json!({"uuid": entry.name()}));
        }
        let created = Resolved { name: printable(entry.name()), index: 0, ..self.client.resolve(&request)? };
        self.yield_to_earlier("clusters", &Project::read(api)?.clusters, &created.uuid)?;
        Progress::new(api, &created, self.flags.timeout).of_request(&request)?;
        Ok(api.send(&Request::get(&["clusters", &created.uuid])?)?.body)
    }
}
