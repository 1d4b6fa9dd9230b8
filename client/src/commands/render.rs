//! Formats the API's JSON for a terminal. All of its text is escaped, because public templates and shared
//! projects hold others' names.

use std::io::IsTerminal as _;

use clap::Args;
use comfy_table::Cell;
use serde_json::Value;

use crate::{
    api::{
        objects::{Cluster, Document, DryRun, Finding, Ledger, Operation, Plan, Resync},
        printable,
    },
    table::{coloured, table, text},
};

#[derive(Debug, Args)]
pub(crate) struct Width {
    /// Print the table as on a terminal, with its further column
    #[arg(long)]
    wide: bool,
}

impl Width {
    /// Scripts select columns by position, so theirs never change.
    pub(super) fn is_wide(&self) -> bool {
        self.wide || std::io::stdout().is_terminal()
    }

    /// Like [`list`], but only a wide table has the field `extra`.
    pub(super) fn list<'a>(
        &self,
        rows: impl IntoIterator<Item = &'a Value>,
        fields: &[&str],
        extra: &str,
    ) -> String {
        let mut fields = fields.to_vec();
        if !self.is_wide() {
            fields.retain(|field| *field != extra);
        }
        list(rows, &fields)
    }
}

/// Formats a value on one line.
fn inline(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => printable(text),
        Value::Array(items) => Vec::from_iter(items.iter().map(inline)).join(", "),
        Value::Object(_) => lines(value).join(" "),
        _ => value.to_string(),
    }
}

fn lines(value: &Value) -> Vec<String> {
    match value {
        Value::Null => Vec::new(),
        Value::String(text) => text.lines().map(printable).collect(),
        Value::Array(items) => items.iter().map(inline).collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| format!("{}={}", printable(key), inline(value)))
            .collect(),
        _ => vec![value.to_string()],
    }
}

fn cell(field: &str, value: &Value) -> Cell {
    let text = inline(value);
    let is_bad = ["FAILED", "UNHEALTHY", "ERROR"].iter().any(|word| text.to_uppercase().ends_with(word));
    if is_bad && ["status", "health_status", "state", "stage"].contains(&field) {
        coloured(&text, false)
    } else {
        Cell::new(text)
    }
}

/// Formats a table with a column for each of these fields.
pub(super) fn list<'a>(rows: impl IntoIterator<Item = &'a Value>, fields: &[&str]) -> String {
    let headings = Vec::from_iter(fields.iter().map(|field| field.to_uppercase()));
    let mut table = table(&Vec::from_iter(headings.iter().map(String::as_str)));
    for row in rows {
        table.add_row(fields.iter().map(|field| cell(field, &row[*field])));
    }
    text(&table)
}

/// Formats the fields that have a value.
pub(super) fn object(object: &Value) -> String {
    let mut table = table(&["FIELD", "VALUE"]);
    for (name, value) in object.as_object().into_iter().flatten() {
        let lines = lines(value);
        if name != "links" && !lines.is_empty() {
            table.add_row([printable(name), lines.join("\n")]);
        }
    }
    text(&table)
}

/// Formats a cluster, with its findings below the fields.
pub(super) fn cluster(cluster: &Document<Cluster>) -> String {
    let mut fields = cluster.json.clone();
    if let Value::Object(fields) = &mut fields {
        fields.retain(|name, _| name != "findings");
    }
    // A finding stands for each warning. Members from before the findings send none.
    if let Some(Value::Object(parts)) = fields.get_mut("health_status_reason") {
        parts.retain(|part, _| cluster.findings.is_empty() || !part.starts_with("warning."));
    }
    let mut text = object(&fields);
    for Finding { code, warning, cause, remedy } in &cluster.findings {
        let severity = if *warning { "Warning" } else { "Problem" };
        text += &format!(
            "\n{severity} {}: {}\n  Remedy: {}\n",
            printable(code),
            printable(cause),
            printable(remedy)
        );
    }
    text
}

pub(super) fn ledger(ledger: &Ledger) -> String {
    let resources = list(&ledger.resources, &["type", "role", "state", "borrowed", "id"]);
    let nodes = list(ledger.nodes.iter().map(|node| &node.json), &["name", "nodegroup", "stage", "reason"]);
    let problems: String =
        ledger.problems.iter().map(|problem| format!("problem: {}\n", printable(problem))).collect();
    let mut text = format!("{resources}\n{nodes}{problems}");
    if let Some(failed) = &ledger.failed_boot {
        text +=
            &format!("\nThe boot of {} has failed: {}\n", printable(&failed.node), printable(&failed.reason));
        for line in failed.log.lines() {
            text += &format!("  {}\n", printable(line));
        }
    }
    text
}

pub(super) fn operation(operation: &Document<Operation>) -> String {
    let mut summary = operation.json.clone();
    if let Value::Object(fields) = &mut summary {
        fields.retain(|name, _| name != "steps" && !name.ends_with("_ms"));
    }
    let steps = list(&operation.steps, &["name", "outcome", "attempts", "reason"]);
    format!("{}\n{steps}", object(&summary))
}

/// Formats the response to a dry run.
pub(super) fn plan(response: &DryRun) -> String {
    let kind = response.operation.as_ref().map(|operation| printable(&operation.kind));
    let mut text = match (&response.plan, kind) {
        (None, None) => "The request would be accepted, and start no operation.\n".to_owned(),
        (None, Some(kind)) => {
            format!("The request would be accepted as {kind}. Its effect on servers is not known.\n")
        }
        (Some(plan), kind) if plan.servers.is_empty() => {
            format!("{} would change no server.\n", kind.unwrap_or_default())
        }
        (Some(plan), _) => servers_and_quota(plan),
    };
    if response.plan.as_ref().is_some_and(|plan| plan.api_pause) {
        text += "The cluster's API would stop for some minutes.\n";
    }
    text + "Nothing was changed.\n"
}

fn servers_and_quota(plan: &Plan) -> String {
    let mut columns = vec!["action", "nodegroup", "old_name", "new_name", "flavor"];
    if plan.servers.iter().any(|server| server["zone"].is_string()) {
        columns.push("zone");
    }
    let table = list(&plan.servers, &columns);
    let mut needs = Vec::new();
    for (resource, amount) in &plan.quota {
        let amount = amount.as_u64().map_or("unknown".to_owned(), |amount| amount.to_string());
        needs.push(format!("{amount} {}", printable(resource)));
    }
    format!("{table}\nFurther quota needed: {}\n", needs.join(", "))
}

/// Formats the response to a resync.
pub(super) fn differences(response: &Resync) -> String {
    let lines: String = response.differences.iter().flatten().map(|line| printable(line) + "\n").collect();
    let is_pending = response.dry_run && !lines.is_empty();
    lines + if is_pending { "Nothing was changed.\n" } else { "The records match the cloud.\n" }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_plan_lists_servers_and_quota() {
        let server = json!({
            "action": "replace",
            "nodegroup": "pool",
            "old_name": "pool-0",
            "new_name": "pool-1",
            "flavor": "large",
        });
        let response = json!({
            "operation": {"kind": "cluster.change"},
            "plan": {"servers": [server], "quota": {"instances": 1, "cores": null}},
        });
        let expected = "ACTION   NODEGROUP  OLD_NAME  NEW_NAME  FLAVOR\nreplace  pool       pool-0    \
                        pool-1    large\n\nFurther quota needed: 1 instances, unknown cores\nNothing was \
                        changed.\n";
        assert_eq!(plan(&crate::api::decode(response.clone()).unwrap()), expected);

        let mut zoned = response;
        zoned["plan"]["servers"][0]["zone"] = "az2".into();
        assert!(
            plan(&crate::api::decode(zoned).unwrap())
                .contains("ZONE\nreplace  pool       pool-0    pool-1    large   az2\n")
        );
    }

    #[test]
    fn text_cannot_control_the_terminal() {
        let name = "a\u{1b}[2J\r\u{9b}\u{202e}";
        let row = json!({"name": format!("{name}\nforged"), "labels": {name: [name]}, name: 1});
        let table = list(std::slice::from_ref(&row), &["name", "labels"]);
        assert_eq!(table.lines().count(), 2);
        assert!(
            (table + &object(&row))
                .chars()
                .all(|char| char == '\n' || char == ' ' || char.is_ascii_graphic())
        );
    }
}
