//! Has the API check all requests of a plan, and finds the line of each refusal.

use std::collections::BTreeSet;

use http::Method;
use serde_json::{Value, json};

use super::{diff::entries, pass::Report, read::Entry};
use crate::{
    Error,
    api::{Api, Request, invalid_response},
};

/// A request of the plan.
pub(super) struct Step {
    pub(super) request: Value,
    pub(super) subject: String,
    /// The subject of its template or cluster.
    pub(super) parent: String,
    pub(super) entry: Entry,
    /// For a refusal that names no field.
    pub(super) line: usize,
    /// The end of its lines in the diff.
    pub(super) position: usize,
}

impl Step {
    /// Returns the line of the first field of the request that a refusal names, by itself or by one of its
    /// keys.
    fn line_of(&self, cause: &str) -> usize {
        let body = &self.request["body"];
        let is_patched = |name: &str| {
            body.as_array().into_iter().flatten().any(|operation| operation["path"] == format!("/{name}"))
        };
        let sent = || {
            entries(&self.entry.value)
                .filter(|(name, _)| *name != "name" && (!body[*name].is_null() || is_patched(name)))
        };
        let field = cause.split(|char: char| !char.is_alphanumeric() && char != '_').find_map(|word| {
            let is_named = |name: &str| matches!(name.strip_prefix(word), Some("" | "s" | "_id"));
            // A key without an underscore may be an ordinary word.
            sent().find(|(name, value)| {
                is_named(name) || (word.contains('_') && value.get(0).unwrap_or(value).get(word).is_some())
            })
        });
        field.map_or(self.line, |(name, _)| self.entry.line(name))
    }
}

/// Adds the refusals, and the effects on servers, to the report.
pub(super) fn run(api: &Api, steps: &[Step], report: &mut Report) -> Result<(), Error> {
    if steps.is_empty() {
        return Ok(());
    }
    let body = json!({"requests": Vec::from_iter(steps.iter().map(|step| &step.request))});
    let response = api.send(&Request::new(Method::POST, &["dry-runs"])?.json(body).waits_for_engine())?.body;
    let results = response["results"].as_array().filter(|results| results.len() == steps.len());
    let results = results.ok_or_else(|| invalid_response("a dry run has no result"))?;
    // The refusal of a new object also explains those of the objects that need it.
    let mut missing = BTreeSet::new();
    for (step, cause) in
        steps.iter().zip(results).filter_map(|(step, result)| Some((step, result["error"].as_str()?)))
    {
        if !missing.contains(&step.parent) {
            report.mistakes.push((step.line_of(cause), format!("{}: {cause}", step.subject)));
        }
        if step.request["method"] == "POST" {
            missing.insert(&step.subject);
        }
    }
    for (step, result) in steps.iter().zip(results).rev() {
        let servers =
            entries(&result["servers"]).map(|(action, count)| format!("#     servers to {action}: {count}"));
        let pause = (result["api_pause"] == true)
            .then(|| "#     the cluster's API stops for some minutes".to_owned());
        report.diff.splice(step.position..step.position, servers.chain(pause));
    }
    Ok(())
}
