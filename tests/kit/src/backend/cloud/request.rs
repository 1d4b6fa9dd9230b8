//! A request to any service of the cloud.

use hyper::{HeaderMap, http::request::Parts};
use serde_json::Value;

use super::{Service, text};
use crate::backend::request::{decoded, parameters};

/// A request to the cloud.
#[derive(Clone, Debug, PartialEq)]
pub struct CloudRequest {
    /// The service that it is for.
    pub service: Service,
    /// The method, path and query, as in `GET /image/v2/images?name=a`.
    pub line: String,
    /// The project in the path, which only Heat and Cinder have.
    pub(super) project: Option<String>,
    /// The decoded segments after the version and the project.
    path: Vec<String>,
    pub(super) query: Vec<(String, String)>,
    headers: HeaderMap,
    pub(super) body: Value,
}

impl CloudRequest {
    /// Returns `None` unless the path starts with a service and its version.
    pub fn read(head: &Parts, body: &[u8]) -> Option<Self> {
        let mut segments = head.uri.path().split('/').filter(|segment| !segment.is_empty()).map(decoded);
        let kind = segments.next()?;
        let version = segments.next()?;
        let service = Service::ALL
            .into_iter()
            .find(|service| service.kind() == kind && service.version() == version)?;
        Some(Self {
            service,
            line: format!("{} {}", head.method, head.uri),
            project: matches!(service, Service::Heat | Service::Cinder)
                .then(|| segments.next().unwrap_or_default()),
            path: segments.collect(),
            query: parameters(head.uri.query().unwrap_or_default()).collect(),
            headers: head.headers.clone(),
            body: serde_json::from_slice(body).unwrap_or_default(),
        })
    }

    pub(super) fn method(&self) -> &str {
        self.line.split(' ').next().unwrap_or_default()
    }

    pub(super) fn path(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns a header, or an empty string.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Returns whether the request changes a resource. Neither a login does, nor an action on a server that
    /// only probes its host.
    pub fn changes(&self) -> bool {
        match self.path()[..] {
            ["auth", "tokens"] => false,
            ["servers", _, "action"] => {
                ["forceDelete", "os-stop"].iter().any(|action| self.body.get(action).is_some())
            }
            _ => self.method() != "GET",
        }
    }

    /// Returns the name or ID that the request refers to.
    pub fn key(&self) -> &str {
        let named = [
            text(&self.body, "stack_name"),
            text(&self.body["volume"], "name"),
            text(&self.body["volumeAttachment"], "volumeId"),
        ];
        let in_path = self
            .path
            .get(3)
            .filter(|_| self.service == Service::Nova)
            .or(self.path.get(1))
            .map(String::as_str);
        named
            .into_iter()
            .find(|name| !name.is_empty())
            .or(in_path)
            .or(self.parameter("tags"))
            .unwrap_or_default()
    }
}
