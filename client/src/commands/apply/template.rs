//! Applies a template.

use http::Method;
use serde_json::{Value, json};

use super::{
    diff::entries,
    format::{Change, TEMPLATE},
    pass::{Pass, patch},
    project::{Project, named},
    read::Entry,
    target::without_nulls,
};
use crate::{
    Error,
    api::{
        Request, decode,
        objects::{Document, Template},
    },
    commands::template::TEMPLATES,
};

/// Later dry runs cannot refer to a new template by its name, which a public one may have too.
#[expect(clippy::disallowed_methods, reason = "no simulation runs the client")]
fn new_id() -> String {
    uuid::Uuid::new_v4().to_string()
}

impl Pass<'_> {
    pub(super) fn template(&mut self, entry: &Entry) -> Result<(), Error> {
        let template = match named(&self.project.templates, entry.name())? {
            Some(live) => self.update_template(entry, live.clone())?,
            None => self.create_template(entry)?,
        };
        // The file's clusters look their templates up here.
        self.project.templates.retain(|other| other.name != entry.name());
        self.project.templates.push(template);
        Ok(())
    }

    fn create_template(&mut self, entry: &Entry) -> Result<Document<Template>, Error> {
        let api = &self.client.api;
        let mut body = self.creation(entry, &["coe", "image_id"])?;
        body["uuid"] = new_id().into();
        let request = Request::new(Method::POST, &[TEMPLATES])?.json(body.clone());
        if self.defer(&request) {
            return decode(body);
        }
        let created: Document<Template> = api.fetch(&request)?;
        self.yield_to_earlier(TEMPLATES, &Project::read(api)?.templates, &created.uuid)?;
        Ok(created)
    }

    /// Asks the API for the defaults, which depend on the engine and on the operator's settings.
    fn fresh_template(&self, entry: &Entry, live: &Document<Template>) -> Result<Value, Error> {
        let mut body = without_nulls(&entry.value);
        for needed in ["coe", "image_id"] {
            if body[needed].is_null() {
                body[needed] = live.json[needed].clone();
            }
        }
        let request = Request::new(Method::POST, &[TEMPLATES])?.json(body).dry_run();
        let unsets = self.is_whole || entry.value != without_nulls(&entry.value);
        let mut fresh: Value = match self.client.api.fetch(&request) {
            // A file of version 1 may describe only a part of a valid template.
            Err(Error::Refused(_)) if !unsets => live.json.clone(),
            previewed => previewed?,
        };
        fresh["labels"] = Value::Null;
        Ok(fresh)
    }

    fn update_template(
        &mut self,
        entry: &Entry,
        mut live: Document<Template>,
    ) -> Result<Document<Template>, Error> {
        let fresh = self.fresh_template(entry, &live)?;
        // It matters only at creation, so another one is no mistake.
        if fresh["cluster_distro"] != live.json["cluster_distro"] {
            self.note_kept("cluster_distro, unlike a new one");
        }
        let entry = &self.resolve(TEMPLATE, entry, &live.json, &fresh);
        let Some(changes) = self.changes(TEMPLATE, Change::Patch, entry, &live.json) else { return Ok(live) };
        // The file's clusters are planned against the changed template.
        for (name, new) in entries(&changes) {
            live.json[name] = new.clone();
        }
        let is_used = self.project.clusters.iter().any(|cluster| cluster.cluster_template_id == live.uuid);
        // A template in use takes one field at a time.
        let patches = if is_used {
            Vec::from_iter(entries(&changes).map(|(name, new)| (entry.line(name), json!({name: new}))))
        } else {
            vec![(self.line, changes)]
        };
        for (line, changes) in patches {
            self.line = line;
            let request = patch(&[TEMPLATES, &live.uuid], &changes)?;
            if !self.defer(&request) {
                live = self.client.api.fetch(&request)?;
            }
        }
        Ok(live)
    }
}
