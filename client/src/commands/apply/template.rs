//! Applies a template.

use http::Method;
use serde_json::json;

use super::{
    diff::entries,
    format::{Change, TEMPLATE, TEMPLATE_ID},
    pass::{Pass, patch},
    project::{named, uuid},
    read::Entry,
};
use crate::{Error, api::Request, commands::template::TEMPLATES};

impl Pass<'_> {
    pub(super) fn template(&mut self, entry: &Entry) -> Result<(), Error> {
        let (api, mut live) = (&self.client.api, named(&self.project.templates, entry.name())?);
        let mut requests = Vec::new();
        if live.is_null() {
            requests.push(Request::new(Method::POST, &[TEMPLATES])?.json(self.creation(entry, &["coe", "image_id"])?));
        } else if let Some(changes) = self.changes(TEMPLATE, Change::Patch, entry, &live) {
            if self.project.clusters.iter().any(|cluster| cluster[TEMPLATE_ID] == live["uuid"]) {
                // The API has no dry run for this rule, and takes one field at a time.
                for (name, new) in entries(&changes) {
                    if !matches!((name, new.as_bool()), ("tags" | "hidden", _) | ("public", Some(true))) {
                        self.line = entry.line(name);
                        return Err(Error::Refused(format!("{name} cannot be changed while a cluster uses it; give it a new name")));
                    }
                    requests.push(patch(&[TEMPLATES, uuid(&live)], &json!({name: new}))?);
                }
            } else {
                requests.push(patch(&[TEMPLATES, uuid(&live)], &changes)?);
            }
        }
        for request in requests {
            if self.is_dry() {
                self.pending_templates.insert(entry.name().to_owned());
                entries(&entry.value).for_each(|(name, value)| live[name] = value.clone());
            } else {
                live = api.send(&request)?.body;
            }
        }
        self.project.templates.retain(|template| template["name"] != entry.name());
        self.project.templates.push(live);
        Ok(())
    }
}
