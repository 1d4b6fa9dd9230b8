//! One pass over the file, and the steps that all kinds of object share.

use std::{collections::BTreeMap, time::Instant};

use http::Method;
use serde_json::{Map, Value, json};

use super::{
    Apply,
    check::{self, Step},
    diff,
    format::{Change, Field, WHOLE},
    project::{Live, Project},
    read::{Entry, Mistake},
    target::{Comparison, without_nulls},
};
use crate::{
    Error,
    api::{
        Request,
        objects::{Cluster, Document},
    },
    commands::{Client, progress::Progress},
};

/// The most objects that one note names.
const MAX_NAMES: usize = 20;

#[derive(Default)]
pub(super) struct Report {
    pub(super) diff: Vec<String>,
    /// These prevent all changes.
    pub(super) mistakes: Vec<Mistake>,
    /// Objects in a failed state. They prevent no change, because it may be the repair.
    pub(super) problems: Vec<Mistake>,
    /// The ways in which the file's objects stay unlike new ones.
    pub(super) kept: Vec<Mistake>,
    /// The objects that the file lacks, and that stay.
    pub(super) unlisted: Vec<Mistake>,
    /// The subject of each UUID, with the data that goes.
    pub(super) deletions: BTreeMap<String, String>,
}

pub(super) struct Pass<'a> {
    pub(super) client: &'a Client,
    pub(super) flags: &'a Apply,
    pub(super) project: Project,
    /// Whether an omitted field is unset.
    pub(super) is_whole: bool,
    /// The requests of a dry pass.
    steps: Vec<Step>,
    /// The subject of the current object's template or cluster.
    pub(super) parent: String,
    /// The plan that this pass carries out. Without one, it changes nothing.
    approved: Option<&'a Report>,
    report: Report,
    /// The current object, as in `cluster web`.
    subject: String,
    entry: Entry,
    /// The line that an error is about.
    pub(super) line: usize,
    has_heading: bool,
    /// The time by which the containers that this pass has started show whether they keep running.
    pub(super) settles: Instant,
}

/// Builds the request that sets the fields of `changes`, and removes those that are null.
pub(super) fn patch(path: &[&str], changes: &Value) -> Result<Request, Error> {
    let operations = diff::entries(changes).map(|(name, value)| match value {
        Value::Null => json!({"op": "remove", "path": format!("/{name}")}),
        value => json!({"op": "replace", "path": format!("/{name}"), "value": without_nulls(value)}),
    });
    Ok(Request::new(Method::PATCH, path)?.json(operations.collect()))
}

impl<'a> Pass<'a> {
    pub(super) fn run(
        client: &'a Client,
        flags: &'a Apply,
        file: &Entry,
        approved: Option<&'a Report>,
    ) -> Result<Report, Error> {
        let mut pass = Self {
            client,
            flags,
            project: Project::read(&client.api)?,
            is_whole: file.value["version"] == WHOLE,
            steps: Vec::new(),
            parent: String::new(),
            approved,
            report: Report::default(),
            subject: String::new(),
            entry: file.clone(),
            line: 1,
            has_heading: false,
            settles: Instant::now(),
        };
        for entry in file.children("templates") {
            pass.visit(format!("template {}", entry.name()), &entry, |pass| pass.template(&entry))?;
        }
        for entry in file.children("clusters") {
            let subject = format!("cluster {}", entry.name());
            if let Some(cluster) = pass.visit(subject, &entry, |pass| pass.cluster(&entry))? {
                pass.parent.clone_from(&pass.subject);
                pass.groups(&entry, &cluster)?;
                pass.containers(&entry, &cluster)?;
            }
        }
        pass.note_unlisted_parents(file);
        pass.await_settled();
        check::run(&client.api, &pass.steps, &mut pass.report)?;
        Ok(pass.report)
    }

    fn note_unlisted_parents(&mut self, file: &Entry) {
        let templates = Vec::from_iter(self.project.templates.iter().map(|live| live.name.clone()));
        let clusters = Vec::from_iter(self.project.clusters.iter().map(|live| live.name.clone()));
        for (list, names) in [("templates", templates), ("clusters", clusters)] {
            self.note_unlisted(file, list, names, "apply never deletes them");
        }
    }

    /// Names those of the existing objects that a list of the file lacks.
    pub(super) fn note_unlisted(&mut self, parent: &Entry, list: &str, mut names: Vec<String>, rule: &str) {
        let listed = parent.children(list);
        names.retain(|name| listed.iter().all(|entry| entry.name() != name));
        if names.is_empty() {
            return;
        }
        let further = names.len().saturating_sub(MAX_NAMES);
        names.truncate(MAX_NAMES);
        names.extend((further > 0).then(|| format!("and {further} more")));
        let cause = format!("the file lacks the {list} {}; {rule}", names.join(", "));
        self.report.unlisted.push(Mistake { line: parent.line(list), cause });
    }

    /// Returns an existing object's entry with all fields that are to be compared, and names those that stay.
    /// `fresh` is as in [`Comparison`].
    pub(super) fn resolve(&mut self, fields: &[Field], entry: &Entry, live: &Value, fresh: &Value) -> Entry {
        let target = Comparison { given: &entry.value, live, fresh, is_whole: self.is_whole }.target(fields);
        self.note_omitted(&target.omitted);
        if !target.kept.is_empty() {
            self.note_kept(&format!("{}, unlike a new one", target.kept.join(", ")));
        }
        let mut value = entry.value.clone();
        for field in fields.iter().filter(|field| field.change != Change::Ignored) {
            match (target.fields.get(field.name), value.as_object_mut()) {
                (Some(new), Some(all)) => drop(all.insert(field.name.to_owned(), new.clone())),
                (None, Some(all)) => drop(all.shift_remove(field.name)),
                (_, None) => {}
            }
        }
        Entry { value, node: entry.node.clone() }
    }

    /// Names fields that stay only because the file has version 1.
    pub(super) fn note_omitted(&mut self, paths: &[String]) {
        if !paths.is_empty() {
            let remedy = "write null for each, or begin the file with `version: 2`";
            self.note_kept(&format!("{}, which the file omits; to unset them, {remedy}", paths.join(", ")));
        }
    }

    pub(super) fn note_kept(&mut self, what: &str) {
        let cause = format!("{} keeps its {what}", self.subject);
        self.report.kept.push(Mistake { line: self.entry.node.line, cause });
    }

    /// Adds an effect of the last change to the plan.
    pub(super) fn explain(&mut self, effect: &str) {
        self.report.diff.push(format!("#     {effect}"));
    }

    pub(super) fn await_settled(&self) {
        self.client.api.sleep(self.settles.saturating_duration_since(Instant::now()));
    }

    pub(super) fn is_dry(&self) -> bool {
        self.approved.is_none()
    }

    /// Works on one object. A dry pass goes on after a refusal, to find the other mistakes too.
    pub(super) fn visit<T>(
        &mut self,
        subject: String,
        entry: &Entry,
        work: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        self.subject = subject;
        self.entry = entry.clone();
        self.line = entry.node.line;
        self.has_heading = false;
        let mistake = match work(self) {
            Err(Error::Refused(cause) | Error::Usage(cause)) => self.mistake(&cause),
            result => return result.map(Some),
        };
        if !self.is_dry() {
            return Err(Error::Refused(
                self.flags.locate(vec![mistake]).concat()
                    + "\nEarlier changes are kept; later ones were not made.",
            ));
        }
        self.report.mistakes.push(mistake);
        Ok(None)
    }

    fn mistake(&self, cause: &str) -> Mistake {
        Mistake { line: self.line, cause: format!("{}: {cause}", self.subject) }
    }

    pub(super) fn note_problem(&mut self, problem: Option<String>) {
        if let Some(cause) = problem {
            self.report.problems.push(self.mistake(&cause));
        }
    }

    /// Shows a new object, and returns its own fields.
    pub(super) fn creation(&mut self, entry: &Entry, needed: &[&str]) -> Result<Value, Error> {
        if let Some(field) = needed.iter().find(|field| entry.value[**field].is_null()) {
            return Err(Error::Refused(format!("it does not exist, and a new one needs {field}")));
        }
        self.report.diff.push(format!("+ {}", self.subject));
        let mut own = Map::new();
        for (name, value) in diff::entries(&without_nulls(&entry.value)) {
            if matches!(name, "nodegroups" | "containers") {
                continue;
            }
            if name != "name" {
                self.report.diff.extend(diff::lines(name, &Value::Null, value));
            }
            own.insert(name.to_owned(), value.clone());
        }
        Ok(own.into())
    }

    pub(super) fn show(&mut self, entry: &Entry, field: &str, old: &Value, new: &Value) {
        if !self.has_heading {
            self.has_heading = true;
            self.report.diff.push(format!("~ {}", self.subject));
        }
        self.report.diff.extend(diff::lines(field, old, new));
        self.line = entry.line(field);
    }

    /// Shows the differences that one kind of request removes, and returns their new values.
    pub(super) fn changes(
        &mut self,
        fields: &[Field],
        change: Change,
        entry: &Entry,
        live: &Value,
    ) -> Option<Value> {
        let live = diff::declared(fields, live);
        let mut found = diff::differences(fields, &entry.value, &live);
        found.retain(|(field, _)| field.change == change);
        let (first, _) = found.first()?;
        for (field, new) in &found {
            self.show(entry, field.name, &live[field.name], new);
        }
        self.line = entry.line(first.name);
        Some(found.into_iter().map(|(field, new)| (field.name, new)).collect())
    }

    pub(super) fn refuse_fixed(
        &mut self,
        fields: &[Field],
        entry: &Entry,
        live: &Value,
    ) -> Result<(), Error> {
        let Some(changes) = self.changes(fields, Change::Fixed, entry, live) else { return Ok(()) };
        let names = Vec::from_iter(diff::entries(&changes).map(|(name, _)| name)).join(", ");
        Err(Error::Refused(format!(
            "{names} cannot be changed by apply; give the present value. One of another name would be new, and \
             have none of this one's data"
        )))
    }

    /// Shows a deletion with the data that goes, and returns false for one that the user has not seen in the
    /// plan.
    pub(super) fn deletion(&mut self, uuid: &str, losses: &[String]) -> bool {
        self.report.diff.push(format!("- {}", self.subject));
        for loss in losses {
            self.explain(&format!("{loss} is deleted"));
        }
        self.report
            .deletions
            .insert(uuid.to_owned(), format!("{}, with {}", self.subject, losses.join(" and ")));
        self.approved.is_none_or(|plan| plan.deletions.contains_key(uuid))
    }

    /// Names are not unique, so two runs at once may both create an object. The later one deletes its own,
    /// which is still unused.
    pub(super) fn yield_to_earlier<T: Live>(
        &self,
        collection: &str,
        all: &[Document<T>],
        created: &str,
    ) -> Result<(), Error> {
        let first = all.iter().find(|other| other.name() == self.entry.name() && !other.is_being_deleted());
        if first.is_none_or(|first| first.uuid() == created) {
            return Ok(());
        }
        if !self.entry.value["labels"]["deletion_protection"].is_null() && collection == "clusters" {
            let unprotect = json!([{"op": "remove", "path": "/labels/deletion_protection"}]);
            self.client.api.send(&Request::new(Method::PATCH, &[collection, created])?.json(unprotect))?;
        }
        self.client.api.send(&Request::new(Method::DELETE, &[collection, created])?.waits_for_engine())?;
        Err(Error::Refused("another run has just created it; apply again when that has ended".to_owned()))
    }

    /// In a dry pass, keeps a request for the check at the end, and returns true.
    pub(super) fn defer(&mut self, request: &Request) -> bool {
        if self.is_dry() {
            self.steps.push(Step {
                request: request.clone(),
                subject: self.subject.clone(),
                parent: self.parent.clone(),
                entry: self.entry.clone(),
                line: self.line,
                position: self.report.diff.len(),
            });
        }
        self.is_dry()
    }

    /// Changes a cluster or its groups, waits, and returns the cluster. A dry pass returns `None`.
    pub(super) fn submit(
        &mut self,
        cluster: &str,
        request: &Request,
    ) -> Result<Option<Document<Cluster>>, Error> {
        if self.defer(request) {
            return Ok(None);
        }
        let api = &self.client.api;
        let resolved = self.client.cluster(cluster)?;
        api.send(request)?;
        Progress::new(api, &resolved, self.flags.timeout).of_request(request)?;
        api.fetch(&Request::get(&["clusters", cluster])?).map(Some)
    }
}
