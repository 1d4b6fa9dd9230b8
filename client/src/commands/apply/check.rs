//! Has the API check all requests of a plan, and finds the line of each refusal.

use std::collections::{BTreeMap, BTreeSet};

use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    diff::entries,
    pass::Report,
    read::{Entry, Mistake},
};
use crate::{
    Error,
    api::{Api, Request, decode, invalid_response},
};

/// The API's limit for one dry run.
const MAX_REQUESTS: usize = 1000;

#[derive(Deserialize)]
struct DryRuns {
    /// One for each step.
    results: Vec<Outcome>,
}

#[derive(Deserialize)]
struct Outcome {
    /// The reason why the request would be refused.
    error: Option<String>,
    /// The number of servers for each action.
    #[serde(default)]
    servers: BTreeMap<String, u64>,
    #[serde(default)]
    api_pause: bool,
}

/// A request of the plan.
pub(super) struct Step {
    pub(super) request: Request,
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
        for word in cause.split(|char: char| !char.is_alphanumeric() && char != '_') {
            for (name, value) in entries(&self.entry.value) {
                let is_named = matches!(name.strip_prefix(word), Some("" | "s" | "_id"));
                // A key without an underscore may be an ordinary word.
                let has_key = word.contains('_') && value.get(0).unwrap_or(value).get(word).is_some();
                if (is_named || has_key) && name != "name" && self.sets(name) {
                    return self.entry.line(name);
                }
            }
        }
        self.line
    }

    /// Whether the request's object or patch has this field.
    fn sets(&self, field: &str) -> bool {
        match &self.request.body {
            Some(Value::Array(patch)) => {
                patch.iter().any(|operation| operation["path"] == format!("/{field}"))
            }
            Some(object) => !object[field].is_null(),
            None => false,
        }
    }
}

/// Adds the refusals, and the effects on servers, to the report.
pub(super) fn run(api: &Api, steps: &[Step], report: &mut Report) -> Result<(), Error> {
    if steps.is_empty() {
        return Ok(());
    }
    if steps.len() > MAX_REQUESTS {
        let cause =
            format!("one run can make {MAX_REQUESTS} changes, but this has {}; split the file", steps.len());
        report.mistakes.push(Mistake { line: 1, cause });
        return Ok(());
    }
    let requests = Vec::from_iter(steps.iter().map(|step| step.request.to_step()));
    let request = Request::new(Method::POST, &["dry-runs"])?.json(json!({"requests": requests}));
    let Some(response) = api.send_unless(&request.waits_for_engine(), &[StatusCode::PAYLOAD_TOO_LARGE])?
    else {
        let cause = "the changes are too large for one run; split the file".to_owned();
        report.mistakes.push(Mistake { line: 1, cause });
        return Ok(());
    };
    let DryRuns { results } = decode(response.body)?;
    if results.len() != steps.len() {
        return Err(invalid_response("a dry run has no result"));
    }
    // The refusal of a new object also explains those of the objects that need it.
    let mut missing = BTreeSet::new();
    for (step, result) in steps.iter().zip(&results) {
        let Some(cause) = &result.error else { continue };
        if !missing.contains(&step.parent) {
            let line = step.line_of(cause);
            report.mistakes.push(Mistake { line, cause: format!("{}: {cause}", step.subject) });
        }
        if step.request.method == Method::POST {
            missing.insert(&step.subject);
        }
    }
    // From the end, so that an insertion moves no position that is still needed.
    for (step, result) in steps.iter().zip(&results).rev() {
        let mut effects = Vec::new();
        for (action, count) in &result.servers {
            effects.push(format!("#     servers to {action}: {count}"));
        }
        if result.api_pause {
            effects.push("#     the cluster's API stops for some minutes".to_owned());
        }
        report.diff.splice(step.position..step.position, effects);
    }
    Ok(())
}
