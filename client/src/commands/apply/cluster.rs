//! Applies a cluster's own fields.

use http::Method;
use serde_json::{Value, json};

use super::{
    diff::entries,
    format::{CLUSTER, Change, TEMPLATE_ID},
    pass::{Pass, patch},
    project::{Live as _, Project, named},
    read::Entry,
    target::without_nulls,
};
use crate::{
    Error,
    api::{
        Request,
        objects::{Cluster, Document, Template},
        printable,
    },
    commands::{Resolved, progress::Progress},
};

const DEFAULT_TIMEOUT_MIN: u64 = 60;

/// The cluster that node groups and containers are applied to.
pub(super) struct Parent {
    /// The name stands for the UUID of a planned cluster.
    pub(super) uuid: String,
    /// Whether the plan has yet to create it.
    pub(super) is_planned: bool,
    /// Its fields once its own changes are made. Groups inherit from them.
    pub(super) fields: Value,
    /// Its template after this run, if the project can see that.
    pub(super) template: Option<Document<Template>>,
}

/// Returns the fields that a new cluster inherits. Without its template, the present ones count as inherited.
fn fresh(template: Option<&Document<Template>>, live: &Value) -> Value {
    let Some(template) = template else { return live.clone() };
    let mut fresh = template.json.clone();
    fresh["keypair"] = template.json["keypair_id"].clone();
    fresh[TEMPLATE_ID] = live[TEMPLATE_ID].clone();
    fresh
}

impl Pass<'_> {
    pub(super) fn cluster(&mut self, entry: &Entry) -> Result<Parent, Error> {
        let Some(live) = named(&self.project.clusters, entry.name())? else {
            return self.create_cluster(entry);
        };
        let mut live = self.settled(live.clone())?;
        self.note_problem(live.problem());
        self.line = entry.line(TEMPLATE_ID);
        let reference = entry.value[TEMPLATE_ID].as_str().unwrap_or(&live.cluster_template_id);
        let template = self.project.template(&self.client.api, reference)?;
        // A cluster may keep a template that this project cannot see.
        if template.is_none() && live.cluster_template_id != reference {
            return Err(unknown_template(reference));
        }
        self.parent = format!("template {}", template.as_ref().map_or("", |template| &template.name));
        self.refuse_fixed(
            CLUSTER,
            &Entry { value: without_nulls(&entry.value), ..entry.clone() },
            &live.json,
        )?;
        let upgrade = template.as_ref().filter(|template| template.uuid != live.cluster_template_id);
        if let Some(template) = upgrade
            && let Some(upgraded) = self.upgrade(entry, &live, template)?
        {
            live = upgraded;
        }
        let entry = &self.resolve(CLUSTER, entry, &live.json, &fresh(template.as_ref(), &live.json));
        self.refuse_fixed(CLUSTER, entry, &live.json)?;
        self.note_timeout(entry, &live.json);
        let mut fields = live.json.clone();
        if let Some(changes) = self.changes(CLUSTER, Change::Patch, entry, &live.json) {
            // A patch has all labels, and the inherited ones are known only after the upgrade.
            let is_unknown = self.is_dry() && upgrade.is_some() && changes["labels"].is_object();
            if !is_unknown {
                self.submit(&live.uuid, &patch(&["clusters", &live.uuid], &changes)?)?;
            }
            for (name, new) in entries(&changes) {
                fields[name] = new.clone();
            }
        }
        Ok(Parent { uuid: live.uuid.clone(), is_planned: false, fields, template })
    }

    /// The timeout matters only at creation, so another one is no mistake.
    fn note_timeout(&mut self, entry: &Entry, live: &Value) {
        let minutes = |cluster: &Value| cluster["create_timeout"].as_u64().unwrap_or(DEFAULT_TIMEOUT_MIN);
        if minutes(&entry.value) != minutes(live) {
            self.note_kept("create_timeout, unlike a new one");
        }
    }

    /// Returns the upgraded cluster, except in a dry pass.
    fn upgrade(
        &mut self,
        entry: &Entry,
        live: &Cluster,
        template: &Template,
    ) -> Result<Option<Document<Cluster>>, Error> {
        let old = self.project.template(&self.client.api, &live.cluster_template_id)?;
        let shown = old.as_ref().map(|old| if old.name == template.name { &old.uuid } else { &old.name });
        self.show(entry, TEMPLATE_ID, &json!(shown), &entry.value[TEMPLATE_ID]);
        let request = Request::new(Method::POST, &["clusters", &live.uuid, "actions", "upgrade"])?;
        self.submit(&live.uuid, &request.json(json!({"cluster_template": template.uuid})))
    }

    /// Waits for a change in progress, such as that of an interrupted run.
    fn settled(&self, mut live: Document<Cluster>) -> Result<Document<Cluster>, Error> {
        let api = &self.client.api;
        if live.is_busy() && !self.flags.plan && !live.is_being_deleted() {
            let cluster = self.client.cluster(&live.uuid)?;
            // The status tells of a failure or a timeout.
            let _outcome = Progress::new(api, &cluster, self.flags.timeout).of_cluster();
            live = api.fetch(&Request::get(&["clusters", &live.uuid])?)?;
        }
        if live.is_busy() {
            let status = printable(&live.status);
            return Err(Error::Refused(format!(
                "its status is {status}; try again after `jeroboam cluster wait`"
            )));
        }
        if matches!(live.status.as_str(), "CREATE_FAILED" | "DELETE_FAILED") {
            let problem = live.problem().unwrap_or_default();
            return Err(Error::Refused(format!("{problem}; retry that operation, or delete the cluster")));
        }
        Ok(live)
    }

    fn create_cluster(&mut self, entry: &Entry) -> Result<Parent, Error> {
        let api = &self.client.api;
        self.line = entry.line(TEMPLATE_ID);
        let Some(reference) = entry.value[TEMPLATE_ID].as_str() else {
            return Err(Error::Refused(format!("it does not exist, and a new one needs {TEMPLATE_ID}")));
        };
        let template = self.project.template(api, reference)?.ok_or_else(|| unknown_template(reference))?;
        self.parent = format!("template {}", template.name);
        self.line = entry.node.line;
        let mut body = self.creation(entry, &[])?;
        body[TEMPLATE_ID] = json!(template.uuid);
        body["merge_labels"] = (body["merge_labels"] != false).into();
        let request = Request::new(Method::POST, &["clusters"])?.json(body.clone());
        let template = Some(template);
        if self.defer(&request) {
            return Ok(Parent { uuid: entry.name().to_owned(), is_planned: true, fields: body, template });
        }
        let created = Resolved { name: printable(entry.name()), index: 0, ..self.client.resolve(&request)? };
        self.yield_to_earlier("clusters", &Project::read(api)?.clusters, &created.uuid)?;
        Progress::new(api, &created, self.flags.timeout).of_request(&request)?;
        // The wait also ends if the cluster has been deleted meanwhile.
        let fields = api.fetch(&Request::get(&["clusters", &created.uuid])?)?;
        Ok(Parent { uuid: created.uuid, is_planned: false, fields, template })
    }
}

fn unknown_template(reference: &str) -> Error {
    Error::Refused(format!("template {reference:?} is not in the file, not in the project and not public"))
}
