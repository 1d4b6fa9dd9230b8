//! A request to the REST API.

use std::time::Duration;

use http::{HeaderName, HeaderValue, Method};
use input::percent::encoded;
use serde_json::Value;
use uuid::Uuid;

use crate::Error;

/// Longer than a member's default limit for a request.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than a member waits for a container engine by default.
pub(super) const ENGINE_TIMEOUT: Duration = Duration::from_secs(150);

/// A request that can be repeated.
#[derive(Clone, Debug)]
pub struct Request {
    pub(crate) method: Method,
    /// The path below `/v1`, with the query.
    pub(super) path: String,
    pub(crate) body: Option<Value>,
    /// The idempotency key and the global request ID. All attempts have the same.
    pub(super) id: Uuid,
    pub(super) timeout: Duration,
    pub(super) is_dry_run: bool,
    /// Whether the warnings of the response are printed. Those of a lookup would be beside the point.
    pub(super) prints_warnings: bool,
    /// Whether the response is read as it arrives. The timeout then ends with its head.
    pub(super) is_streamed: bool,
    /// Whether the caller can do without a stream, and so does not wait for a free one.
    pub(super) has_fallback: bool,
}

impl Request {
    /// Creates a request for a path that is already encoded.
    #[expect(clippy::disallowed_methods, reason = "no simulation runs the client")]
    pub(crate) fn raw(method: Method, path: String) -> Self {
        Self {
            prints_warnings: method != Method::GET,
            method,
            path,
            body: None,
            id: Uuid::new_v4(),
            timeout: TIMEOUT,
            is_dry_run: false,
            is_streamed: false,
            has_fallback: false,
        }
    }

    /// Creates a request for a path of these segments. It fails for one that would select another route, even
    /// when encoded.
    pub fn new(method: Method, segments: &[&str]) -> Result<Self, Error> {
        if let Some(name) = segments.iter().find(|segment| matches!(**segment, "" | "." | ".." | "detail")) {
            return Err(Error::Usage(format!("{name:?} cannot be used as a name; give the UUID")));
        }
        let path = segments.iter().map(|segment| format!("/{}", encoded(segment))).collect();
        Ok(Self::raw(method, path))
    }

    /// [`Self::new`] for a read.
    pub fn get(segments: &[&str]) -> Result<Self, Error> {
        Self::new(Method::GET, segments)
    }

    /// Adds a query parameter, if it has a value.
    pub(crate) fn query(mut self, name: &str, value: Option<impl ToString>) -> Self {
        if let Some(value) = value {
            let separator = if self.path.contains('?') { '&' } else { '?' };
            self.path += &format!("{separator}{name}={}", encoded(&value.to_string()));
        }
        self
    }

    /// Sets the body. An object's null fields are left out, so that they get the server's defaults.
    pub fn json(self, mut body: Value) -> Self {
        if let Value::Object(fields) = &mut body {
            fields.retain(|_, value| !value.is_null());
        }
        self.body(body)
    }

    pub(crate) fn body(self, body: Value) -> Self {
        Self { body: Some(body), ..self }
    }

    /// Allows for a response that comes only when a container engine has acted.
    pub(crate) fn waits_for_engine(self) -> Self {
        self.timeout(ENGINE_TIMEOUT)
    }

    /// Sets the time limit of each attempt.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Marks a read whose result the user sees.
    pub(crate) fn shown(&self) -> Self {
        Self { prints_warnings: true, ..self.clone() }
    }

    /// Takes the idempotency key of `other`, so that at most one of the two has an effect.
    pub(crate) fn instead_of(self, other: &Self) -> Self {
        Self { id: other.id, ..self }
    }

    pub(crate) fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    pub(super) fn headers(&self) -> Vec<(HeaderName, HeaderValue)> {
        let mut headers = Vec::new();
        let mut add = |name, value: &str| {
            if let Ok(value) = HeaderValue::from_str(value) {
                headers.push((HeaderName::from_static(name), value));
            }
        };
        add("openstack-api-version", "container-infra 1.14");
        add("x-openstack-request-id", &self.global_id());
        if self.method != Method::GET {
            add("idempotency-key", &self.id.to_string());
        }
        if self.is_dry_run {
            add("jeroboam-dry-run", "true");
        }
        headers
    }

    /// Returns the request as a step of `POST /v1/dry-runs`.
    pub(crate) fn to_step(&self) -> Value {
        serde_json::json!({"method": self.method.as_str(), "path": self.path, "body": self.body})
    }

    /// Returns the `global_request_id` of the events that this request causes.
    pub(crate) fn global_id(&self) -> String {
        format!("req-{}", self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_segment_and_a_value_one_parameter() {
        let request = Request::get(&["clusters", "a/../b?c#d %\n"]).unwrap();
        let request =
            request.query("name", Some("x&y=+")).query("status", None::<&str>).query("limit", Some(2));
        assert_eq!(request.path, "/clusters/a%2F..%2Fb%3Fc%23d%20%25%0A?name=x%26y%3D%2B&limit=2");
        for name in ["", ".", "..", "detail"] {
            assert_eq!(
                Request::new(Method::DELETE, &["clusters", name]).unwrap_err().exit_code(),
                2,
                "{name}"
            );
        }
    }
}
