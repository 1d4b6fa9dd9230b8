//! Parses requests to Keystone, Heat, Cinder and Nova.

use serde_json::Value;

use super::{ComputeRequest, PROJECT, VolumeRequest};
use crate::backend::ask::{decoded, parameter};

/// The path of Keystone on the scripted endpoint.
const IDENTITY: &str = "identity";
/// The path of Heat on the scripted endpoint.
const ORCHESTRATION: &str = "orchestration";

/// A request of the cloud's APIs, as far as they are spoken here.
#[derive(Clone, Debug, PartialEq)]
pub enum HeatRequest {
    /// `POST /identity/v3/auth/tokens`, with the host that was asked.
    Token {
        /// The credentials.
        body: Value,
        /// The request's host and port, for the catalog.
        host: String,
    },
    /// `GET …/stacks`.
    List {
        /// The project and token.
        who: Credentials,
        /// Only those with all of these.
        tags: Vec<String>,
        /// Only those of this name.
        name: Option<String>,
        /// Only those behind the one with this id.
        marker: Option<String>,
        /// The page size.
        limit: Option<usize>,
    },
    /// `POST …/stacks`.
    Create {
        /// The project and token.
        who: Credentials,
        /// The request body.
        body: Value,
    },
    /// Anything at `…/stacks/{one word}`.
    Half {
        /// The project and token.
        who: Credentials,
        /// The word.
        which: String,
    },
    /// `GET …/stacks/{name}/{id}`.
    Show {
        /// The project and token.
        who: Credentials,
        /// The stack's name.
        name: String,
        /// The stack's id.
        id: String,
    },
    /// `GET …/stacks/{name}/{id}/resources`.
    Resources {
        /// The project and token.
        who: Credentials,
        /// The stack's name.
        name: String,
        /// The stack's id.
        id: String,
    },
    /// `PATCH` or `PUT …/stacks/{name}/{id}`.
    Update {
        /// The project and token.
        who: Credentials,
        /// The stack's name.
        name: String,
        /// The stack's id.
        id: String,
        /// The request body.
        body: Value,
    },
    /// `DELETE …/stacks/{name}/{id}`.
    Delete {
        /// The project and token.
        who: Credentials,
        /// The stack's name.
        name: String,
        /// The stack's id.
        id: String,
    },
    /// A request about servers.
    Compute {
        /// The project and token.
        who: Credentials,
        /// The parsed request.
        request: ComputeRequest,
    },
    /// Something about volumes.
    Volume {
        /// The project and token.
        who: Credentials,
        /// The parsed request.
        ask: VolumeRequest,
    },
}

/// The project and token of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// The project in the path.
    pub project: String,
    /// `X-Auth-Token`.
    pub token: String,
}

impl HeatRequest {
    /// Reads a request; `None`: it is for none of them.
    #[must_use]
    pub fn read(head: &hyper::http::request::Parts, body: &[u8]) -> Option<Self> {
        let header = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let (method, path, query) = (head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default());
        let (host, token) = (header("host"), header("x-auth-token"));
        let parts: Vec<String> = path.split('/').filter(|part| !part.is_empty()).map(decoded).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let json = || serde_json::from_slice(body).unwrap_or(Value::Null);
        if let Some((project, ask)) = VolumeRequest::read((method, parts.as_slice(), query), json) {
            return Some(Self::Volume { who: Credentials { project, token: token.to_owned() }, ask });
        }
        if let Some(request) = ComputeRequest::read((method, parts.as_slice(), query), json) {
            return Some(Self::Compute { who: Credentials { project: PROJECT.to_owned(), token: token.to_owned() }, request });
        }
        let (project, rest) = match parts.as_slice() {
            [first, "v3", "auth", "tokens"] if *first == IDENTITY && method == "POST" => {
                return Some(Self::Token { body: json(), host: host.to_owned() });
            }
            [first, "v1", project, "stacks", rest @ ..] if *first == ORCHESTRATION => (*project, rest),
            _ => return None,
        };
        let who = Credentials { project: project.to_owned(), token: token.to_owned() };
        let owned = |word: &str| word.to_owned();
        Some(match (method, rest) {
            ("GET", []) => {
                let tags = parameter(query, "tags").unwrap_or_default();
                let tags = tags.split(',').filter(|tag| !tag.is_empty()).map(str::to_owned).collect();
                let limit = parameter(query, "limit").and_then(|limit| limit.parse().ok());
                Self::List { who, tags, name: parameter(query, "name"), marker: parameter(query, "marker"), limit }
            }
            ("POST", []) => Self::Create { who, body: json() },
            (_, [which]) => Self::Half { who, which: owned(which) },
            ("GET", [name, id]) => Self::Show { who, name: owned(name), id: owned(id) },
            ("GET", [name, id, "resources"]) => Self::Resources { who, name: owned(name), id: owned(id) },
            ("PATCH" | "PUT", [name, id]) => Self::Update { who, name: owned(name), id: owned(id), body: json() },
            ("DELETE", [name, id]) => Self::Delete { who, name: owned(name), id: owned(id) },
            _ => return None,
        })
    }

    /// Returns the verb recorded in the journal.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Token { .. } => "token",
            Self::List { .. } => "stack.list",
            Self::Create { .. } => "stack.create",
            Self::Half { .. } => "stack.half",
            Self::Show { .. } => "stack.show",
            Self::Resources { .. } => "stack.resources",
            Self::Update { .. } => "stack.update",
            Self::Delete { .. } => "stack.delete",
            Self::Compute { request, .. } => request.verb(),
            Self::Volume { ask, .. } => ask.verb(),
        }
    }

    /// Returns whether the request is mutating.
    #[must_use]
    pub fn changes(&self) -> bool {
        match self {
            Self::Compute { request, .. } => matches!(request, ComputeRequest::Delete(_)),
            Self::Volume { ask, .. } => ask.changes(),
            _ => matches!(self, Self::Create { .. } | Self::Update { .. } | Self::Delete { .. }),
        }
    }

    /// Returns the name or id that the request refers to.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Token { .. } => "",
            Self::List { tags, .. } => tags.first().map_or("", String::as_str),
            Self::Create { body, .. } => body.get("stack_name").and_then(Value::as_str).unwrap_or_default(),
            Self::Half { which, .. } => which,
            Self::Compute { request, .. } => request.key(),
            Self::Volume { ask, .. } => ask.key(),
            Self::Show { name, .. } | Self::Resources { name, .. } | Self::Update { name, .. } | Self::Delete { name, .. } => name,
        }
    }

    fn who(&self) -> Option<&Credentials> {
        match self {
            Self::Token { .. } => None,
            Self::List { who, .. }
            | Self::Create { who, .. }
            | Self::Half { who, .. }
            | Self::Show { who, .. }
            | Self::Resources { who, .. }
            | Self::Update { who, .. }
            | Self::Delete { who, .. }
            | Self::Compute { who, .. }
            | Self::Volume { who, .. } => Some(who),
        }
    }

    /// Returns the request's token.
    #[must_use]
    pub fn token(&self) -> &str {
        self.who().map_or("", |who| &who.token)
    }

    /// Returns the project in the request's path.
    #[must_use]
    pub fn project(&self) -> &str {
        self.who().map_or("", |who| &who.project)
    }
}
