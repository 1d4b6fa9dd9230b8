//! The HTTP client for Marathon and the Mesos masters, and the mapping of their failures to [`Error`].
//!
//! Errors are classified by status code and body structure. A 409 that lists `deployments` means a locked
//! app. Only the limit of deployments has to be recognized by its message.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use drivers_core::{Access, Error, Identity, caller::CallerTransport, untrusted::weight::Weight};
use http::{HeaderValue, Method, Request, Uri, header};
use openstack_client::{HttpResponse, HttpTransport, Limits, Transport};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::app::Identified;

/// Limits of one request; a large cluster's `/state` is long.
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(8), connect: Duration::from_secs(3), bytes: 16 << 20 };
/// The most memory of a response when it is parsed.
const MAX_PARSED: usize = 128 << 20;
/// The most bytes that are read of an error response.
const MAX_ERROR_BODY: usize = 64 << 10;
/// Backoff while a service is overloaded or has no leader.
const OVERLOAD_BACKOFF: Duration = Duration::from_secs(2);
/// Marathon's default port.
const MARATHON_PORT: u16 = 8080;
/// A Mesos master's default port.
const MASTER_PORT: u16 = 5050;
/// The longest error message, in characters.
const MAX_MESSAGE: usize = 1000;

/// Service names for error messages.
const MARATHON: &str = "Marathon";
const MASTER: &str = "the Mesos master";

/// A client for one Marathon and its Mesos masters. It connects on the first call.
#[derive(derive_more::Debug)]
#[debug("Client({address:?}, {masters:?}, ..)")]
pub(super) struct Client {
    /// The address as configured, which identifies the endpoint.
    address: String,
    hosts: Vec<String>,
    access: Access,
    /// Marathon's base URL, without a trailing slash.
    base: String,
    /// The masters' base URLs.
    masters: Vec<String>,
    authorization: Option<HeaderValue>,
    master_authorization: Option<HeaderValue>,
    /// False for a cluster's own master, whose tenant could send the members to any address.
    follows_redirects: bool,
    wire: CallerTransport,
}

impl Client {
    /// Creates a client. Fails if an address or the credentials are invalid.
    pub(super) fn new(address: &str, hosts: &[String], access: Access) -> Result<Self, Error> {
        let base = base_url(address, "http", MARATHON_PORT)?;
        let (scheme, _) = base.split_once("://").unwrap_or(("http", ""));
        // By default, a master runs on Marathon's host.
        let beside = [host(&base)];
        let given: &[String] = if hosts.is_empty() { &beside } else { hosts };
        let masters = given
            .iter()
            .map(|address| base_url(address, scheme, MASTER_PORT))
            .collect::<Result<Vec<_>, _>>()?;
        let wire = HttpTransport::new(LIMITS, access.authority.as_deref().map(str::as_bytes))
            .map_err(transport_error)?;
        let authorization = authorization(&access.identity)?;
        Ok(Self {
            address: address.to_owned(),
            hosts: hosts.to_vec(),
            access,
            base,
            masters,
            authorization,
            master_authorization: None,
            follows_redirects: false,
            wire: CallerTransport(wire),
        })
    }

    /// Marks the masters as the operator's, and sets their credentials. They never get those for Marathon.
    pub(super) fn with_trusted_masters(self, identity: &Identity) -> Result<Self, Error> {
        Ok(Self { master_authorization: authorization(identity)?, follows_redirects: true, ..self })
    }

    /// Returns the address as configured.
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Returns the masters' hosts as configured.
    pub(super) fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// Returns whether the client has this endpoint and these credentials.
    pub(super) fn is_for(&self, address: &str, hosts: &[String], access: &Access) -> bool {
        self.address == address && self.hosts == hosts && self.access == *access
    }

    /// Sends a request to Marathon; any status is `Ok`. `path` is percent-encoded and starts with a slash.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<HttpResponse, Error> {
        let url = format!("{}{path}", self.base);
        self.send(MARATHON, self.authorization.as_ref(), method, &url, body).await
    }

    /// Fetches a Marathon resource, if it exists.
    pub(super) async fn show<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        let response = self.request(Method::GET, path, None).await?;
        match response.status.as_u16() {
            200 => read(MARATHON, &response).map(Some),
            404 => Ok(None),
            _ => Err(refused(&response)),
        }
    }

    /// Sends a request to the leading Mesos master: a `POST` if it has a body, and else a `GET`.
    pub(super) async fn leader<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Error> {
        let mut last = no_leader();
        for master in &self.masters {
            match self.master(master, path, body).await {
                Ok(value) => return Ok(value),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn master<T: DeserializeOwned>(
        &self,
        base: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Error> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let authorization = self.master_authorization.as_ref();
        let mut response =
            self.send(MASTER, authorization, method.clone(), &format!("{base}{path}"), body).await?;
        if response.status.as_u16() == 307 && self.follows_redirects {
            let url = redirect_target(base, &response)? + path;
            response = self.send(MASTER, authorization, method, &url, body).await?;
        }
        match response.status.as_u16() {
            200 => read(MASTER, &response),
            307 => Err(no_leader()),
            401 | 403 => Err(Error::Refused(format!(
                "the Mesos master {base} wants other credentials; set drivers.marathon.master_user and \
                 master_password_file"
            ))),
            _ => Err(refused(&response)),
        }
    }

    async fn send(
        &self,
        service: &str,
        authorization: Option<&HeaderValue>,
        method: Method,
        url: &str,
        body: Option<&Value>,
    ) -> Result<HttpResponse, Error> {
        let mut request =
            Request::builder().method(method).uri(url).header(header::ACCEPT, "application/json");
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        let body = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
        let mut request = request.body(body).map_err(|error| Error::Refused(format!("{url}: {error}")))?;
        if let Some(authorization) = authorization {
            request.headers_mut().insert(header::AUTHORIZATION, authorization.clone());
        }
        let mut response = self.wire.send(service, request).await.map_err(transport_error)?;
        if !response.status.is_success() {
            response.body.truncate(MAX_ERROR_BODY);
        }
        if Weight::TREE.of(&response.body) > MAX_PARSED {
            return Err(Error::Broken(format!("the response of {service} is too large")));
        }
        Ok(response)
    }
}

/// Runs `call` with a timeout. `what` names the action in the error.
pub(super) async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    match tokio::time::timeout(limit, call).await {
        Ok(result) => result,
        Err(_) => Err(Error::Timeout(format!("Marathon did not {what} within {} s", limit.as_secs()))),
    }
}

fn no_leader() -> Error {
    Error::Broken("no Mesos master is the leader".to_owned())
}

/// Returns the base URL of a redirect to the leading master. Its `Location` has no scheme.
fn redirect_target(base: &str, response: &HttpResponse) -> Result<String, Error> {
    let location = response.headers.get(header::LOCATION).and_then(|value| value.to_str().ok());
    let authority = location.and_then(|location| location.strip_prefix("//")?.split('/').next());
    let authority = authority.ok_or_else(|| {
        Error::Broken(format!("{base} redirects to {location:?}, which is no Mesos master"))
    })?;
    let (scheme, _) = base.split_once("://").unwrap_or(("http", ""));
    base_url(authority, scheme, MASTER_PORT)
}

/// Returns the deployments of a 409 for a locked app. A 409 for a taken ID has none.
pub(super) fn locks(response: &HttpResponse) -> Option<Vec<Identified>> {
    if response.status.as_u16() != 409 {
        return None;
    }
    let mut body: Value = serde_json::from_slice(&response.body).ok()?;
    serde_json::from_value(body.get_mut("deployments")?.take()).ok()
}

/// Returns whether Marathon runs as many deployments as it may. That 403 differs from one for missing rights
/// only in its message, which names the flag.
pub(super) fn is_deployment_limit(response: &HttpResponse) -> bool {
    response.status.as_u16() == 403
        && String::from_utf8_lossy(&response.body).contains("max_running_deployments")
}

/// Classifies an error response.
pub(super) fn refused(response: &HttpResponse) -> Error {
    let message = message(response);
    match response.status.as_u16() {
        _ if is_deployment_limit(response) => Error::Busy {
            reason: "Marathon runs as many deployments as its --max_running_deployments allows".to_owned(),
            retry_after: OVERLOAD_BACKOFF,
        },
        401 | 403 => Error::Refused(format!("the cluster's credentials were rejected: {message}")),
        404 => Error::Gone(message),
        409 | 429 | 503 => Error::Busy { reason: message, retry_after: OVERLOAD_BACKOFF },
        502 | 504 => Error::Timeout(message),
        500..=599 => Error::Broken(message),
        _ => Error::Refused(message),
    }
}

/// Returns Marathon's error message with its per-field details.
fn message(response: &HttpResponse) -> String {
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let mut message = response.message();
    for detail in body.get("details").and_then(Value::as_array).into_iter().flatten() {
        let path = detail.get("path").and_then(Value::as_str).unwrap_or_default();
        let errors =
            detail.get("errors").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
        message = format!("{message}; {path}: {}", errors.collect::<Vec<_>>().join(", "));
    }
    message.chars().take(MAX_MESSAGE).collect()
}

/// Deserializes a response body.
fn read<T: DeserializeOwned>(service: &str, response: &HttpResponse) -> Result<T, Error> {
    serde_json::from_slice(&response.body)
        .map_err(|error| Error::Broken(format!("invalid response from {service}: {error}")))
}

/// Classifies a request that got no response.
fn transport_error(error: openstack_client::Error) -> Error {
    use openstack_client::Error as Cause;
    let message = error.to_string();
    match error {
        Cause::TimedOut { .. } | Cause::Lost { .. } => Error::Timeout(message),
        Cause::Unreachable { .. } | Cause::InvalidResponse { .. } => Error::Broken(message),
        _ => Error::Refused(message),
    }
}

/// Completes an address such as `host`, `host:5050` or `https://host/marathon` with the default scheme and
/// port.
fn base_url(address: &str, scheme: &str, port: u16) -> Result<String, Error> {
    let refused = || {
        Error::Refused(format!(
            "invalid Marathon or Mesos address {address:?}; expected http://host:8080 or https://host:8443"
        ))
    };
    let whole = if address.contains("://") { address.to_owned() } else { format!("{scheme}://{address}") };
    let uri: Uri = whole.trim_end_matches('/').parse().map_err(|_| refused())?;
    let Some(scheme @ ("http" | "https")) = uri.scheme_str() else { return Err(refused()) };
    let authority = uri.authority().ok_or_else(refused)?;
    if uri.query().is_some() || authority.as_str().contains('@') {
        return Err(refused());
    }
    let named = authority.port_u16().is_some() || address.contains("://");
    let authority = if named { authority.to_string() } else { format!("{authority}:{port}") };
    Ok(format!("{scheme}://{authority}{}", uri.path().trim_end_matches('/')))
}

/// Returns the host of a URL.
fn host(address: &str) -> String {
    let uri: Option<Uri> = address.parse().ok();
    uri.and_then(|uri| uri.host().map(str::to_owned)).unwrap_or_default()
}

fn authorization(identity: &Identity) -> Result<Option<HeaderValue>, Error> {
    let text = match identity {
        Identity::Anonymous => return Ok(None),
        Identity::Password { user, password } => {
            format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
        }
        Identity::Token(token) => format!("Bearer {token}"),
        Identity::Certificate { .. } => {
            return Err(Error::Refused(
                "Marathon supports a password or a token, but no client certificate".to_owned(),
            ));
        }
    };
    let mut value = HeaderValue::try_from(text).map_err(|_| {
        Error::Refused("the cluster's credentials are not valid in an HTTP header".to_owned())
    })?;
    value.set_sensitive(true);
    Ok(Some(value))
}

#[cfg(test)]
mod tests {
    use drivers_core::Class;
    use http::{HeaderMap, StatusCode};

    use super::*;

    fn response(status: u16, body: &'static str) -> HttpResponse {
        let status = StatusCode::from_u16(status).unwrap();
        HttpResponse { status, headers: HeaderMap::new(), body: Bytes::from_static(body.as_bytes()) }
    }

    #[test]
    fn address_gets_default_parts() {
        for (address, base) in [
            ("10.0.0.5", "http://10.0.0.5:8080"),
            ("10.0.0.5:81", "http://10.0.0.5:81"),
            ("http://marathon", "http://marathon"),
            ("https://host:8443/marathon/", "https://host:8443/marathon"),
        ] {
            assert_eq!(base_url(address, "http", MARATHON_PORT).unwrap(), base);
        }
        for bad in ["", "ftp://host", "http://", "http://user:word@host", "http://host?x=1", "a b"] {
            assert!(base_url(bad, "http", 1).is_err(), "{bad}");
        }
        let beside = Client::new("http://host:8080", &[], Access::default()).unwrap();
        assert_eq!(beside.masters, ["http://host:5050"]);
        let given = Client::new("https://host", &["10.0.0.7".to_owned()], Access::default()).unwrap();
        assert_eq!(given.masters, ["https://10.0.0.7:5050"]);
        assert!(given.is_for("https://host", &["10.0.0.7".to_owned()], &Access::default()));
        assert!(!given.is_for("https://host", &["10.0.0.8".to_owned()], &Access::default()));
        let broken = "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n".to_owned();
        assert!(
            Client::new("https://host", &[], Access { authority: Some(broken), ..Access::default() })
                .is_err()
        );
    }

    #[test]
    fn two_kinds_of_409_are_distinguished_by_body() {
        let locked = response(409, r#"{"message": "x", "deployments": [{"id": "1"}]}"#);
        assert_eq!(locks(&locked), Some(vec![Identified { id: "1".to_owned() }]));
        assert_eq!(locks(&response(409, r#"{"message": "An app with id [/x] already exists."}"#)), None);
    }

    #[test]
    fn marathon_response_is_classified_and_names_the_invalid_field() {
        let class = |status| refused(&response(status, "{}")).class();
        assert_eq!(
            [401, 404, 409, 422, 500, 503, 504].map(class),
            [
                Class::Refused,
                Class::Gone,
                Class::Busy,
                Class::Refused,
                Class::Broken,
                Class::Busy,
                Class::Timeout
            ]
        );
        let invalid = concat!(
            r#"{"message": "Object is not valid", "#,
            r#""details": [{"path": "/instances", "errors": ["is negative"]}]}"#
        );
        assert_eq!(
            refused(&response(422, invalid)).to_string(),
            "Object is not valid; /instances: is negative"
        );
    }

    #[test]
    fn a_password_is_sent_and_not_shown() {
        let access = Access {
            authority: None,
            identity: Identity::Password { user: "me".to_owned(), password: "planted".to_owned() },
        };
        let client = Client::new("http://host", &[], access).unwrap();
        assert_eq!(client.authorization.as_ref().unwrap(), "Basic bWU6cGxhbnRlZA==");
        assert!(!format!("{client:?}").contains("planted"));
    }
}
