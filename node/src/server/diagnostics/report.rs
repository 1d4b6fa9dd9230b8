//! A Guru Meditation Report, and its text form with the headings of oslo.reports.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The sections by title, in order. They are plain JSON, so any release can print the report of any other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report(Map<String, Value>);

impl Report {
    pub(super) fn add(&mut self, title: &str, section: Value) {
        self.0.insert(title.to_owned(), section);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        heading(f, "Guru Meditation")?;
        writeln!(f, "{:|<72}\n", "")?;
        for (title, section) in &self.0 {
            heading(f, title)?;
            block(f, section, 0)?;
            writeln!(f)?;
        }
        Ok(())
    }
}

fn heading(f: &mut fmt::Formatter<'_>, title: &str) -> fmt::Result {
    writeln!(f, "{0:=<72}\n===={1:^64}====\n{0:=<72}", "", escape(title))
}

/// Writes an object as `key = value` lines, and a list with one item per line.
fn block(f: &mut fmt::Formatter<'_>, value: &Value, indent: usize) -> fmt::Result {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                if value.is_object() || value.get(0).is_some_and(Value::is_object) {
                    writeln!(f, "{:indent$}{}:", "", escape(key))?;
                    block(f, value, indent + 2)?;
                } else {
                    writeln!(f, "{:indent$}{} = {}", "", escape(key), inline(value))?;
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                writeln!(f, "{:indent$}{}", "", inline(item))?;
            }
        }
        scalar => writeln!(f, "{:indent$}{}", "", inline(scalar))?,
    }
    Ok(())
}

fn inline(value: &Value) -> String {
    match value {
        Value::Null => "None".to_owned(),
        Value::String(text) => escape(text),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, value)| format!("{}={}", escape(key), inline(value)))
            .collect::<Vec<_>>()
            .join(" "),
        Value::Array(items) => format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

/// Escapes control characters: a cluster's name must not forge a line of the report or drive the operator's
/// terminal.
fn escape(text: &str) -> String {
    text.chars()
        .map(|char| if char.is_control() { char.escape_default().to_string() } else { char.to_string() })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sections_have_oslo_headings_and_names_stay_on_their_line() {
        let mut report = Report::default();
        report.add(
            "Raft",
            json!({
                "leader": null,
                "voters": [1, 2],
                "log": {"applied": 7},
                "owned": [{"name": "a\n\u{1b}[2J", "epoch": 3}],
            }),
        );
        let text = report.to_string();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines[..2],
            ["=".repeat(72), format!("===={}Guru Meditation{}====", " ".repeat(24), " ".repeat(25))]
        );
        assert_eq!(
            lines[8..],
            [
                "leader = None",
                "voters = [1, 2]",
                "log:",
                "  applied = 7",
                "owned:",
                r"  name=a\n\u{1b}[2J epoch=3",
                ""
            ]
        );
    }
}
