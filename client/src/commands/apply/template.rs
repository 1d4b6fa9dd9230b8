//! Applies a template.

use http::Method;
use serde_json::json;

use super::{
    diff::entries,
    format::{Change, TEMPLATE},
    pass::{Pass, patch},
    project::{Project, named},
    read::Entry,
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

    fn update_template(
        &mut self,
        entry: &Entry,
        mut live: Document<Template>,
    ) -> Result<Document<Template>, Error> {
        let Some(changes) = self.changes(TEMPLATE, Change::Patch, entry, &live.json) else { return Ok(live) };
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
