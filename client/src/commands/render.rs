//! Formats the API's JSON for a terminal. All of its text is escaped, because public templates and shared
//! projects hold others' names.

use std::io::IsTerminal as _;

use clap::Args;
use comfy_table::Cell;
use serde_json::Value;

use crate::{
    api::printable,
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
    pub(super) fn list(&self, rows: &[Value], fields: &[&str], extra: &str) -> String {
        list(rows, &Vec::from_iter(fields.iter().copied().filter(|field| *field != extra || self.is_wide())))
    }
}

/// Formats a value on one line.
pub(super) fn inline(value: &Value) -> String {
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
pub(super) fn list(rows: &[Value], fields: &[&str]) -> String {
    let headings = Vec::from_iter(fields.iter().map(|field| field.to_uppercase()));
    let mut table = table(&Vec::from_iter(headings.iter().map(String::as_str)));
    table.add_rows(rows.iter().map(|row| fields.iter().map(|field| cell(field, &row[*field]))));
    text(&table)
}

/// Formats the fields that have a value.
pub(super) fn object(object: &Value) -> String {
    let mut table = table(&["FIELD", "VALUE"]);
    let fields = object.as_object().into_iter().flatten().filter(|(name, _)| *name != "links");
    for (name, lines) in
        fields.map(|(name, value)| (name, lines(value))).filter(|(_, lines)| !lines.is_empty())
    {
        table.add_row([printable(name), lines.join("\n")]);
    }
    text(&table)
}

fn rows(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn ledger(ledger: &Value) -> String {
    let resources = list(rows(&ledger["resources"]), &["type", "role", "state", "borrowed", "id"]);
    let problems: String =
        rows(&ledger["problems"]).iter().map(|problem| format!("problem: {}\n", inline(problem))).collect();
    format!(
        "{resources}\n{}{problems}",
        list(rows(&ledger["nodes"]), &["name", "nodegroup", "stage", "reason"])
    )
}

pub(super) fn operation(operation: &Value) -> String {
    let fields = operation
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| *name != "steps" && !name.ends_with("_ms"));
    let summary = object(&fields.map(|(name, value)| (name.clone(), value.clone())).collect());
    format!("{summary}\n{}", list(rows(&operation["steps"]), &["name", "outcome", "attempts", "reason"]))
}

/// Formats the response to a dry run.
pub(super) fn plan(response: &Value) -> String {
    let operation = &response["operation"];
    let plan = &response["plan"];
    let effect = match plan["servers"].as_array() {
        None if operation.is_null() => "The request would be accepted, and start no operation.\n".to_owned(),
        None => format!(
            "The request would be accepted as {}. Its effect on servers is not known.\n",
            inline(&operation["kind"])
        ),
        Some(servers) if servers.is_empty() => {
            format!("{} would change no server.\n", inline(&operation["kind"]))
        }
        Some(servers) => {
            let table = list(servers, &["action", "nodegroup", "old_name", "new_name", "flavor"]);
            let amount = |(name, value): (&String, &Value)| {
                format!("{} {}", value.as_u64().map_or("unknown".into(), |n| n.to_string()), printable(name))
            };
            let quota =
                Vec::from_iter(plan["quota"].as_object().into_iter().flatten().map(amount)).join(", ");
            format!("{table}\nFurther quota needed: {quota}\n")
        }
    };
    let pause =
        if plan["api_pause"] == true { "The cluster's API would stop for some minutes.\n" } else { "" };
    effect + pause + "Nothing was changed.\n"
}

/// Formats the response to a resync.
pub(super) fn differences(response: &Value) -> String {
    let lines = String::from_iter(
        response["differences"].as_array().into_iter().flatten().map(|line| inline(line) + "\n"),
    );
    let is_pending = response["dry_run"] == true && !lines.is_empty();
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
        assert_eq!(plan(&response), expected);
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
