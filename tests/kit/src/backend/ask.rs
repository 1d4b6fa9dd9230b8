//! Parses the method, path and query of a request to any scripted API into an action and its object.

use serde_json::Value;

use super::{cloud::CloudRequest, kubernetes::KubernetesRequest, marathon::MarathonRequest, swarm::SwarmRequest};

/// A request of the Docker API, as far as it is spoken here.
#[derive(Clone, Debug, PartialEq)]
pub enum BackendRequest {
    /// `GET /_ping`, `/version`, `/info`.
    Engine(&'static str),
    /// `GET /networks`, with the label that is asked for.
    Networks(Option<String>),
    /// `POST /networks/create`.
    MakeNetwork(Value),
    /// `DELETE /networks/{id}`.
    RemoveNetwork(String),
    /// `GET /containers/json`, with the label that is asked for.
    Containers(Option<String>),
    /// `GET /containers/{id}/json`.
    Container(String),
    /// `POST /containers/create?name=…`.
    MakeContainer(String, Value),
    /// `POST /containers/{id}/{action}`.
    Act(String, Action),
    /// `DELETE /containers/{id}`.
    RemoveContainer(String),
    /// `GET /containers/{id}/logs`.
    Logs(String),
    /// `GET /volumes`, with the label that is asked for.
    Volumes(Option<String>),
    /// `GET /volumes/{name}`.
    Volume(String),
    /// `DELETE /volumes/{name}`.
    RemoveVolume(String),
    /// `GET /images/{name}/json`.
    Image(String),
    /// `GET /events`, with the filters.
    Events(Value),
    /// Something of the cloud.
    Cloud(CloudRequest),
    /// Something of Marathon, or of a master of Mesos.
    Marathon(MarathonRequest),
    /// Something of a swarm.
    Swarm(SwarmRequest),
    /// Something of a Kubernetes API.
    Kubernetes(KubernetesRequest),
    /// Anything else.
    Unknown,
}

/// An action on a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// `start`.
    Start,
    /// `stop`.
    Stop,
    /// `restart`.
    Restart,
    /// `pause`.
    Pause,
    /// `unpause`.
    Unpause,
}

impl BackendRequest {
    /// Parses a request. A leading `/v1.…` is ignored, because all API versions behave alike.
    #[must_use]
    pub fn read(method: &str, path: &str, query: &str, body: &[u8]) -> Self {
        let mut parts: Vec<String> = path.split('/').filter(|part| !part.is_empty()).map(decoded).collect();
        if parts.first().is_some_and(|first| first.strip_prefix("v1.").is_some_and(|rest| rest.parse::<u32>().is_ok())) {
            parts.remove(0);
        }
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let json = || serde_json::from_slice(body).unwrap_or(Value::Null);
        match (method, parts.as_slice()) {
            ("GET" | "HEAD", ["_ping"]) => Self::Engine("ping"),
            ("GET", ["version"]) => Self::Engine("version"),
            ("GET", ["info"]) => Self::Engine("info"),
            ("GET", ["events"]) => Self::Events(filters(query).unwrap_or_default()),
            ("GET", ["networks"]) => Self::Networks(label(query)),
            ("POST", ["networks", "create"]) => Self::MakeNetwork(json()),
            ("DELETE", ["networks", id]) => Self::RemoveNetwork((*id).to_owned()),
            ("GET", ["containers", "json"]) => Self::Containers(label(query)),
            ("POST", ["containers", "create"]) => Self::MakeContainer(parameter(query, "name").unwrap_or_default(), json()),
            ("GET", ["containers", id, "json"]) => Self::Container((*id).to_owned()),
            ("GET", ["containers", id, "logs"]) => Self::Logs((*id).to_owned()),
            ("DELETE", ["containers", id]) => Self::RemoveContainer((*id).to_owned()),
            ("POST", ["containers", id, word]) => Action::read(word).map_or(Self::Unknown, |action| Self::Act((*id).to_owned(), action)),
            ("GET", ["volumes"]) => Self::Volumes(label(query)),
            ("GET", ["volumes", name]) => Self::Volume((*name).to_owned()),
            ("DELETE", ["volumes", name]) => Self::RemoveVolume((*name).to_owned()),
            ("GET", ["images", name @ .., "json"]) => Self::Image(name.join("/")),
            _ => Self::Unknown,
        }
    }

    /// Returns the verb recorded in the journal.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Engine(word) => word,
            Self::Networks(_) => "network.list",
            Self::MakeNetwork(_) => "network.create",
            Self::RemoveNetwork(_) => "network.remove",
            Self::Containers(_) => "container.list",
            Self::Container(_) => "container.show",
            Self::MakeContainer(..) => "container.create",
            Self::Act(_, Action::Start) => "container.start",
            Self::Act(_, Action::Stop) => "container.stop",
            Self::Act(_, Action::Restart) => "container.restart",
            Self::Act(_, Action::Pause) => "container.pause",
            Self::Act(_, Action::Unpause) => "container.unpause",
            Self::RemoveContainer(_) => "container.remove",
            Self::Logs(_) => "container.logs",
            Self::Volumes(_) => "volume.list",
            Self::Volume(_) => "volume.show",
            Self::RemoveVolume(_) => "volume.remove",
            Self::Image(_) => "image.show",
            Self::Events(_) => "events",
            Self::Cloud(ask) => ask.verb(),
            Self::Marathon(ask) => ask.verb(),
            Self::Swarm(ask) => ask.verb(),
            Self::Kubernetes(ask) => ask.verb(),
            Self::Unknown => "unknown",
        }
    }

    /// Returns whether the request is mutating.
    #[must_use]
    pub fn changes(&self) -> bool {
        match self {
            Self::Cloud(ask) => ask.changes(),
            Self::Marathon(ask) => ask.changes(),
            Self::Swarm(ask) => ask.changes(),
            Self::Kubernetes(ask) => ask.changes(),
            Self::MakeNetwork(_) | Self::RemoveNetwork(_) | Self::MakeContainer(..) | Self::Act(..) => true,
            Self::RemoveContainer(_) | Self::RemoveVolume(_) => true,
            _ => false,
        }
    }

    /// Returns the name or id that the request refers to.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::MakeNetwork(body) => body.get("Name").and_then(Value::as_str).unwrap_or_default(),
            Self::Networks(label) | Self::Containers(label) | Self::Volumes(label) => label.as_deref().unwrap_or_default(),
            Self::RemoveNetwork(key)
            | Self::Container(key)
            | Self::MakeContainer(key, _)
            | Self::Act(key, _)
            | Self::RemoveContainer(key)
            | Self::Logs(key)
            | Self::Volume(key)
            | Self::RemoveVolume(key)
            | Self::Image(key) => key,
            Self::Cloud(ask) => ask.key(),
            Self::Marathon(ask) => ask.key(),
            Self::Swarm(ask) => ask.key(),
            Self::Kubernetes(ask) => ask.key(),
            Self::Engine(_) | Self::Events(_) | Self::Unknown => "",
        }
    }
}

impl Action {
    fn read(word: &str) -> Option<Self> {
        Some(match word {
            "start" => Self::Start,
            "stop" => Self::Stop,
            "restart" => Self::Restart,
            "pause" => Self::Pause,
            "unpause" => Self::Unpause,
            _ => return None,
        })
    }

    /// Returns Docker's name for the resulting event.
    pub(super) fn told(self) -> &'static str {
        match self {
            Self::Start | Self::Restart => "start",
            Self::Stop => "die",
            Self::Pause => "pause",
            Self::Unpause => "unpause",
        }
    }
}

/// Returns the first label in a list's filters: `filters={"label":["jeroboam.cluster=…"]}`.
fn label(query: &str) -> Option<String> {
    let filters = filters(query)?;
    let labels = filters.get("label")?;
    // Filters are a list or, in the older form, the keys of an object.
    let first = labels.as_array().and_then(|list| list.first()).and_then(Value::as_str);
    first.or_else(|| labels.as_object()?.keys().next().map(String::as_str)).map(str::to_owned)
}

fn filters(query: &str) -> Option<Value> {
    serde_json::from_str(&parameter(query, "filters")?).ok()
}

pub(super) fn parameter(query: &str, name: &str) -> Option<String> {
    query.split('&').filter_map(|pair| pair.split_once('=')).find(|(key, _)| *key == name).map(|(_, value)| decoded(value))
}

/// Decodes percent escapes and plus signs.
pub(super) fn decoded(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        let hex = |byte: Option<u8>| byte.and_then(|byte| char::from(byte).to_digit(16)).and_then(|digit| u8::try_from(digit).ok());
        match byte {
            b'%' => {
                let (high, low) = (hex(rest.next()).unwrap_or(0), hex(rest.next()).unwrap_or(0));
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
        let read = |method: &str, path: &str, query: &str| BackendRequest::read(method, path, query, b"{}");
        assert_eq!(read("GET", "/v1.44/info", ""), BackendRequest::Engine("info"));
        assert_eq!(read("POST", "/containers/abc/stop", "t=10"), BackendRequest::Act("abc".into(), Action::Stop));
        assert_eq!(
            read("POST", "/containers/create", "name=jeroboam-1"),
            BackendRequest::MakeContainer("jeroboam-1".into(), Value::Object(Default::default()))
        );
        let filters = "all=true&filters=%7B%22label%22%3A%5B%22jeroboam.cluster%3D7%22%5D%7D";
        assert_eq!(read("GET", "/containers/json", filters), BackendRequest::Containers(Some("jeroboam.cluster=7".into())));
        assert_eq!(read("GET", "/images/a/b:1/json", ""), BackendRequest::Image("a/b:1".into()));
        assert_eq!(read("POST", "/containers/abc/dance", ""), BackendRequest::Unknown);
        assert!(read("DELETE", "/networks/x", "").changes() && !read("GET", "/networks", "").changes());
    }
}
