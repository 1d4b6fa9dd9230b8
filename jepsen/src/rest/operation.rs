//! Operations as the product lists them.

use std::time::Duration;

use serde::Deserialize;

use super::{Endpoint, Request};
use crate::Error;

/// Time limit for one list.
const LIMIT: Duration = Duration::from_secs(5);

/// One accepted change of a bay or a container. Times are the product's log time in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Operation {
    /// The operation's uuid.
    #[serde(rename = "operation")]
    pub id: String,
    /// The bay.
    #[serde(rename = "cluster")]
    pub bay: String,
    /// The container, if it is about one.
    pub container: Option<String>,
    /// `container.start`, …
    pub kind: String,
    /// `OPEN`, `SUCCEEDED`, …
    pub state: String,
    /// The time of acceptance.
    pub accepted_ms: u64,
    /// The time of completion.
    pub ended_ms: Option<u64>,
    /// The steps.
    pub steps: Vec<Step>,
}

/// A step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Step {
    /// The step's name.
    pub name: String,
    /// The number of attempts.
    pub attempts: u64,
    /// The start time of the last attempt.
    pub begun_ms: u64,
}

impl Operation {
    /// Returns whether the bay's status is updating while this operation is open.
    pub fn updates(&self) -> bool {
        self.container.is_none() && !["cluster.create", "cluster.delete"].contains(&self.kind.as_str())
    }
}

/// Fetches the retained operations of a bay from one member.
pub async fn of_bay(member: &Endpoint, bay: &str) -> Result<Vec<Operation>, Error> {
    let request = Request::get(format!("/v1/jeroboam/operations?cluster={bay}"));
    Vec::deserialize(&member.ask(&request, LIMIT).await?.body["operations"])
        .map_err(|error| member.unexpected(&request, error.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_row_is_read() {
        let steps = json!([{"name": "container.start", "attempts": 2, "begun_ms": 7}]);
        let row = json!({
            "operation": "o",
            "cluster": "b",
            "container": "c",
            "kind": "container.start",
            "state": "OPEN",
            "accepted_ms": 5,
            "ended_ms": null,
            "steps": steps,
        });
        let read = Operation::deserialize(&row).unwrap();
        assert!(!read.updates());
        assert!(Operation { kind: "cluster.heal".to_owned(), container: None, ..read.clone() }.updates());
        assert_eq!((read.id.as_str(), read.container.as_deref(), read.ended_ms), ("o", Some("c"), None));
        assert_eq!(read.steps, [Step { name: "container.start".to_owned(), attempts: 2, begun_ms: 7 }]);
    }
}
