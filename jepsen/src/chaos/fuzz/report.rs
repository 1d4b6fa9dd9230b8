//! Parses the report that `hooks.py` writes.

use std::{collections::BTreeMap, path::Path};

use serde_json::Value;

use crate::Error;

/// The number of calls by status, and the violations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    statuses: BTreeMap<String, u64>,
    pub(super) wrong: Vec<String>,
}

impl Report {
    /// Reads a report. A missing file is an empty report.
    pub(super) fn read(path: &Path) -> Result<Self, Error> {
        match std::fs::read_to_string(path) {
            Ok(text) => Self::parse(&text),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(Error::file("read", path)(error)),
        }
    }

    fn parse(text: &str) -> Result<Self, Error> {
        let mut report = Self::default();
        for line in text.lines() {
            let said: Value = serde_json::from_str(line).map_err(|error| {
                Error::Setup(format!("failed to parse the fuzzer's report: {error}: {line}"))
            })?;
            for (status, count) in said.get("statuses").and_then(Value::as_object).into_iter().flatten() {
                *report.statuses.entry(status.clone()).or_default() += count.as_u64().unwrap_or_default();
            }
            if said.get("wrong").is_some() {
                report.wrong.push(said.to_string());
            }
        }
        Ok(report)
    }

    /// Requests that were sent.
    pub(super) fn calls(&self) -> u64 {
        self.statuses.values().sum()
    }

    /// Counts the responses whose status has this prefix.
    pub(super) fn of(&self, beginning: &str) -> u64 {
        self.statuses.iter().filter(|(status, _)| status.starts_with(beginning)).map(|(_, count)| count).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_summed_and_findings_kept() {
        let text = concat!(
            "{\"calls\": 3, \"statuses\": {\"200\": 2, \"404\": 1}}\n",
            "{\"wrong\": \"no answer\", \"url\": \"/v1\"}\n",
            "{\"calls\": 2, \"statuses\": {\"200\": 1, \"none\": 1}}\n",
        );
        let report = Report::parse(text).unwrap();
        assert_eq!((report.calls(), report.of("2"), report.of("404"), report.wrong.len()), (5, 3, 1, 1));
        assert!(report.wrong[0].contains("no answer"));
        assert!(Report::parse("half a li").is_err());
    }
}
