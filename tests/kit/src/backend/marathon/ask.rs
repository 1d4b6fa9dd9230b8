//! Parses requests to Marathon and to the Mesos master.

use serde_json::Value;

use crate::backend::ask::{decoded, parameter};

/// A request of Marathon's API, or of a master's, as far as they are spoken here.
#[derive(Clone, Debug, PartialEq)]
pub struct MarathonRequest {
    /// The parsed request.
    pub what: MarathonAction,
    /// The `Authorization` header.
    pub authorization: String,
}

/// The action that a [`MarathonRequest`] requests.
#[derive(Clone, Debug, PartialEq)]
pub enum MarathonAction {
    /// `GET /v2/info`.
    Info,
    /// `GET /state` of a master.
    State,
    /// `GET /v2/apps`.
    Apps {
        /// Only those with this label, or with this value of it.
        label: Option<(String, Option<String>)>,
        /// The related resources to embed.
        embed: Vec<String>,
    },
    /// `POST /v2/apps`.
    Create {
        /// The definition.
        body: Value,
        /// Whether to cancel the deployments that lock the app.
        force: bool,
    },
    /// `GET /v2/apps/<id>`.
    App {
        /// The app.
        id: String,
        /// The related resources to embed.
        embed: Vec<String>,
    },
    /// `PUT /v2/apps/<id>`.
    Change {
        /// The app.
        id: String,
        /// The changed fields.
        body: Value,
        /// Whether the body replaces the whole definition.
        whole: bool,
        /// Whether to cancel the deployments that lock the app.
        force: bool,
    },
    /// `DELETE /v2/apps/<id>`.
    Remove {
        /// The app.
        id: String,
        /// Whether to cancel the deployments that lock the app.
        force: bool,
    },
    /// `GET /v2/deployments`.
    Deployments,
    /// A Marathon path that is not implemented.
    Unknown,
}

impl MarathonRequest {
    /// Reads a request; `None`: it is for neither of the two.
    #[must_use]
    pub fn read((method, path, query): (&str, &str, &str), authorization: &str, body: &[u8]) -> Option<Self> {
        let what = match (method, path) {
            ("GET", "/state" | "/master/state") => MarathonAction::State,
            ("GET", "/v2/info") => MarathonAction::Info,
            ("GET", "/v2/deployments") => MarathonAction::Deployments,
            _ => Self::of_apps(method, path.strip_prefix("/v2/")?, query, body),
        };
        Some(Self { what, authorization: authorization.to_owned() })
    }

    fn of_apps(method: &str, path: &str, query: &str, body: &[u8]) -> MarathonAction {
        let Some(id) = path.strip_prefix("apps").map(decoded) else { return MarathonAction::Unknown };
        let json = || serde_json::from_slice(body).unwrap_or(Value::Null);
        let force = parameter(query, "force").as_deref() == Some("true");
        let embed: Vec<String> =
            query.split('&').filter_map(|pair| pair.strip_prefix("embed=")?.split_once('.')).map(|(_, part)| decoded(part)).collect();
        match (method, id.as_str()) {
            ("GET", "") => {
                let label = parameter(query, "label").map(|label| match label.split_once("==") {
                    Some((key, value)) => (key.to_owned(), Some(value.to_owned())),
                    None => (label, None),
                });
                MarathonAction::Apps { label, embed }
            }
            ("POST", "") => MarathonAction::Create { body: json(), force },
            ("GET", _) => MarathonAction::App { id, embed },
            ("PUT", _) => {
                MarathonAction::Change { id, body: json(), whole: parameter(query, "partialUpdate").as_deref() == Some("false"), force }
            }
            ("DELETE", _) => MarathonAction::Remove { id, force },
            _ => MarathonAction::Unknown,
        }
    }

    /// Returns the verb recorded in the journal.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self.what {
            MarathonAction::Info => "marathon.info",
            MarathonAction::State => "mesos.state",
            MarathonAction::Apps { .. } => "app.list",
            MarathonAction::Create { .. } => "app.create",
            MarathonAction::App { .. } => "app.show",
            MarathonAction::Change { .. } => "app.change",
            MarathonAction::Remove { .. } => "app.remove",
            MarathonAction::Deployments => "deployment.list",
            MarathonAction::Unknown => "unknown",
        }
    }

    /// Returns whether the request is mutating.
    #[must_use]
    pub fn changes(&self) -> bool {
        matches!(self.what, MarathonAction::Create { .. } | MarathonAction::Change { .. } | MarathonAction::Remove { .. })
    }

    /// Returns the id that the request refers to.
    #[must_use]
    pub fn key(&self) -> &str {
        match &self.what {
            MarathonAction::App { id, .. } | MarathonAction::Change { id, .. } | MarathonAction::Remove { id, .. } => id,
            MarathonAction::Create { body, .. } => body.get("id").and_then(Value::as_str).unwrap_or_default(),
            _ => "",
        }
    }
}
