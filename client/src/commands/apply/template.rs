//! Applies a template.

use http::Method;
use serde_json::json;

use super::{
    diff::entries,
    format::{Change, TEMPLATE, TEMPLATE_ID},
    pass::{Pass, patch},
    project::{Project, named, uuid},
    read::Entry,
};
use crate::{Error, api::Request, commands::template::TEMPLATES};

/// Later dry runs cannot refer to a new template by its name, which a public one may have too.
#[expect(clippy::disallowed_methods, reason = "no simulation runs the client")]
fn new_id() -> String {
    ::uuid::Uuid::new_v4().to_string()
}

impl Pass<'_> {
    pub(super) fn template(&mut self, entry: &Entry) -> Result<(), Error> {
        let api = &self.client.api;
        let mut live = named(&self.project.templates, entry.name())?;
        let is_new = live.is_null();
        let mut requests = Vec::new();
        if is_new {
            live = self.creation(entry, &["coe", "image_id"])?;
            live["uuid"] = new_id().into();
            requests.push((self.line, Request::new(Method::POST, &[TEMPLATES])?.json(live.clone())));
        } else if let Some(changes) = self.changes(TEMPLATE, Change::Patch, entry, &live) {
            // A template in use takes one field at a time.
            if self.project.clusters.iter().any(|cluster| cluster[TEMPLATE_ID] == live["uuid"]) {
                for (name, new) in entries(&changes) {
                    requests.push((entry.line(name), patch(&[TEMPLATES, uuid(&live)], &json!({name: new}))?));
                }
            } else {
                requests.push((self.line, patch(&[TEMPLATES, uuid(&live)], &changes)?));
            }
        }
        for (line, request) in requests {
            self.line = line;
            if !self.defer(&request) {
                live = api.send(&request)?.body;
            }
        }
        if is_new && !self.is_dry() {
            self.yield_to_earlier(TEMPLATES, &Project::read(api)?.templates, uuid(&live))?;
        }
        self.project.templates.retain(|template| template["name"] != entry.name());
        self.project.templates.push(live);
        Ok(())
    }
}
