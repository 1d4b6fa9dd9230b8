//! Finds the API and the route of a request.

use hyper::http::request::Parts;
use serde_json::Value;

use super::{
    cloud::CloudRequest,
    kubernetes::{self, KubernetesRequest},
};

/// The routes of the Docker Engine: the verb in the journal, the method and the path. `*` is one segment, and
/// `**` several.
const DOCKER: &[(&str, &str, &str)] = &[
    ("ping", "GET", "/_ping"),
    ("ping", "HEAD", "/_ping"),
    ("version", "GET", "/version"),
    ("info", "GET", "/info"),
    ("events", "GET", "/events"),
    ("network.list", "GET", "/networks"),
    ("network.create", "POST", "/networks/create"),
    ("network.remove", "DELETE", "/networks/*"),
    ("container.list", "GET", "/containers/json"),
    ("container.create", "POST", "/containers/create"),
    ("container.show", "GET", "/containers/*/json"),
    ("container.logs", "GET", "/containers/*/logs"),
    ("container.remove", "DELETE", "/containers/*"),
    ("container.rename", "POST", "/containers/*/rename"),
    ("container.start", "POST", "/containers/*/start"),
    ("container.stop", "POST", "/containers/*/stop"),
    ("container.restart", "POST", "/containers/*/restart"),
    ("container.pause", "POST", "/containers/*/pause"),
    ("container.unpause", "POST", "/containers/*/unpause"),
    ("volume.list", "GET", "/volumes"),
    ("volume.show", "GET", "/volumes/*"),
    ("volume.remove", "DELETE", "/volumes/*"),
    ("image.show", "GET", "/images/**/json"),
    ("image.pull", "POST", "/images/create"),
];

const SWARM: &[(&str, &str, &str)] = &[
    ("node.list", "GET", "/nodes"),
    ("service.list", "GET", "/services"),
    ("service.create", "POST", "/services/create"),
    ("service.show", "GET", "/services/*"),
    ("service.update", "POST", "/services/*/update"),
    ("service.remove", "DELETE", "/services/*"),
    ("task.list", "GET", "/tasks"),
];

/// An app's ID starts with a slash.
const MARATHON: &[(&str, &str, &str)] = &[
    ("mesos.state", "GET", "/state"),
    ("mesos.state", "GET", "/master/state"),
    ("mesos.tasks", "POST", "/api/v1"),
    ("marathon.info", "GET", "/v2/info"),
    ("deployment.list", "GET", "/v2/deployments"),
    ("deployment.cancel", "DELETE", "/v2/deployments/*"),
    ("marathon.restart", "DELETE", "/v2/leader"),
    ("queue.list", "GET", "/v2/queue"),
    ("group.show", "GET", "/v2/groups**"),
    ("group.remove", "DELETE", "/v2/groups**"),
    ("app.list", "GET", "/v2/apps"),
    ("app.create", "POST", "/v2/apps"),
    ("app.show", "GET", "/v2/apps**"),
    ("app.change", "PATCH", "/v2/apps**"),
    ("app.put", "PUT", "/v2/apps**"),
    ("app.remove", "DELETE", "/v2/apps**"),
];

/// A request to any API of the backend.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the APIs' names")]
pub enum BackendRequest {
    /// Also any request without a route, under the verb `unknown`.
    Docker(Routed),
    Swarm(Routed),
    Marathon(Routed),
    Cloud(CloudRequest),
    Kubernetes(KubernetesRequest),
}

/// A request to Docker, Swarm or Marathon.
#[derive(Clone, Debug)]
pub struct Routed {
    pub(super) verb: &'static str,
    /// The name or ID of the object: from the path, or from the query or the body of a create.
    pub(super) key: String,
    changes: bool,
    pub(super) query: String,
    pub(super) authorization: String,
    pub(super) body: Value,
}

impl BackendRequest {
    /// Parses a request. Docker's `/v1.…` is ignored, because all versions behave alike.
    pub(super) fn read(head: &Parts, body: &[u8]) -> Self {
        let own = CloudRequest::read(head, body).map(Self::Cloud);
        if let Some(request) =
            own.or_else(|| KubernetesRequest::read(kubernetes::PATH, head, body).map(Self::Kubernetes))
        {
            return request;
        }
        let path = head.uri.path();
        let query = head.uri.query().unwrap_or_default();
        let path = path
            .strip_prefix("/v1.")
            .map_or(path, |rest| rest.trim_start_matches(|char: char| char.is_ascii_digit()));
        let find = |routes: &[(&'static str, &str, &str)]| {
            routes
                .iter()
                .filter(|(_, method, _)| head.method == *method)
                .find_map(|(verb, _, pattern)| Some((*verb, wildcard(pattern, path)?)))
        };
        let routed = |(verb, key): (&'static str, &str)| {
            let body: Value = serde_json::from_slice(body).unwrap_or_default();
            let in_body = || body["Name"].as_str().or(body["id"].as_str()).map(str::to_owned);
            let key = if key.is_empty() {
                parameter(query, "name").or_else(in_body).unwrap_or_default()
            } else {
                decoded(key)
            };
            let authorization = head
                .headers
                .get("authorization")
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
                .to_owned();
            Routed {
                verb,
                key,
                changes: !head.method.is_safe() && !["unknown", "mesos.tasks"].contains(&verb),
                query: query.to_owned(),
                authorization,
                body,
            }
        };
        let other = find(MARATHON)
            .map(routed)
            .map(Self::Marathon)
            .or_else(|| find(SWARM).map(routed).map(Self::Swarm));
        other.unwrap_or_else(|| Self::Docker(routed(find(DOCKER).unwrap_or(("unknown", "")))))
    }

    /// Builds a request from a line such as `POST /containers/web/stop`. An invalid line gives the verb
    /// `unknown`.
    pub fn new(line: &str, body: &Value) -> Self {
        let (method, target) = line.split_once(' ').unwrap_or_default();
        let request = hyper::Request::builder().method(method).uri(target).body(()).unwrap_or_default();
        Self::read(&request.into_parts().0, body.to_string().as_bytes())
    }

    /// Returns the verb that the journal records, whether the request is mutating, and the object that it
    /// refers to.
    pub(super) fn summary(&self) -> (&'static str, bool, &str) {
        match self {
            Self::Docker(request) | Self::Swarm(request) | Self::Marathon(request) => {
                (request.verb, request.changes, &request.key)
            }
            Self::Cloud(request) => (request.service.kind(), request.changes(), request.key()),
            Self::Kubernetes(request) => (request.verb(), request.changes(), request.key()),
        }
    }

    pub(super) fn verb(&self) -> &'static str {
        self.summary().0
    }

    pub(super) fn changes(&self) -> bool {
        self.summary().1
    }
}

impl Routed {
    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        parameter(&self.query, name)
    }

    pub(super) fn filters(&self) -> Value {
        self.parameter("filters").and_then(|filters| serde_json::from_str(&filters).ok()).unwrap_or_default()
    }

    /// Returns the values of one of Docker's filters. They are a list or, in the older form, the keys of an
    /// object.
    pub(super) fn filter(&self, name: &str) -> Vec<String> {
        match self.filters()[name].take() {
            Value::Object(values) => values.into_iter().map(|(value, _)| value).collect(),
            values => serde_json::from_value(values).unwrap_or_default(),
        }
    }
}

/// Matches a path, and returns the part in the place of the pattern's wildcard.
fn wildcard<'a>(pattern: &str, path: &'a str) -> Option<&'a str> {
    let Some((before, after)) = pattern.split_once('*') else { return (pattern == path).then_some("") };
    let key = path.strip_prefix(before)?.strip_suffix(after.trim_start_matches('*'))?;
    (after.starts_with('*') || !key.contains('/')).then_some(key)
}

pub(super) fn parameter(query: &str, name: &str) -> Option<String> {
    parameters(query).find(|(key, _)| key == name).map(|(_, value)| value)
}

pub(super) fn parameters(query: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(key, value)| (decoded(key), decoded(value)))
}

/// Decodes percent escapes and plus signs.
pub(super) fn decoded(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        let hex = |byte: Option<u8>| {
            byte.and_then(|byte| char::from(byte).to_digit(16)).and_then(|digit| u8::try_from(digit).ok())
        };
        match byte {
            b'%' => {
                let high = hex(rest.next()).unwrap_or(0);
                let low = hex(rest.next()).unwrap_or(0);
                out.push(high * 16 + low);
            }
            b'+' => out.push(b' '),
            byte => out.push(byte),
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_with_and_without_a_version() {
        for (line, summary) in [
            ("GET /v1.44/info", ("info", false, "")),
            ("POST /containers/abc/stop?t=10", ("container.stop", true, "abc")),
            ("POST /containers/create?name=jeroboam-1", ("container.create", true, "jeroboam-1")),
            ("GET /images/a/b:1/json", ("image.show", false, "a/b:1")),
            ("POST /containers/abc/dance", ("unknown", false, "")),
            ("DELETE /networks/x", ("network.remove", true, "x")),
            ("PATCH /v2/apps/a/b", ("app.change", true, "/a/b")),
        ] {
            assert_eq!(BackendRequest::new(line, &Value::Null).summary(), summary);
        }
        let list =
            "GET /containers/json?all=true&filters=%7B%22label%22%3A%5B%22jeroboam.cluster%3D7%22%5D%7D";
        assert!(
            matches!(BackendRequest::new(list, &Value::Null), BackendRequest::Docker(list) if list.filter("label") == ["jeroboam.cluster=7"])
        );
    }
}
