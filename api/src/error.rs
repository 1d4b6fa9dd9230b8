//! The API's error type, and the only mapping from errors to HTTP statuses and bodies.
//!
//! Bodies serve three generations of clients: `errors` (a list) for current ones, `error_message` (JSON in a
//! string) for those of 2015, and `error` for authentication failures. Clients depend on the status and the
//! keys, not on the wording. The cause of an internal error is logged here, once; the client only gets the
//! request id.

use std::time::Duration;

use axum::body::Body;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use model::{Class, Fault, Refusal, cluster::declined::Declined};
use schemars::JsonSchema;
use serde::Serialize;

use crate::rest::version;

/// The default for `Retry-After`.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A failed request.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    kind: Kind,
    message: String,
    replayed: bool,
    /// The header `Jeroboam-Error`, for causes that a client acts on. The body's `code` is Magnum's.
    tag: Option<&'static str>,
    /// The header `Jeroboam-Code`, if the error has a closer one than that of its status.
    refusal_code: Option<Box<str>>,
    /// Whether the rest of the body stays unread, so that the connection cannot be reused.
    closes: bool,
    /// The internal cause. Logged, never sent.
    cause: Option<String>,
}

/// Determines the status and headers of the response.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    /// An error class of the model.
    Class(Class),
    /// Temporarily unavailable; holds the retry delay.
    Busy(Duration),
    /// A backend failed, and the request may not be safe to repeat.
    BadGateway,
    /// No such path.
    Path,
    /// Method not allowed; holds the `Allow` header.
    Method(String),
    /// No acceptable media type, or a malformed version header.
    NotAcceptable,
    /// An unsupported microversion; holds the requested one.
    Version(String),
    /// An unsupported content type.
    MediaType,
    /// The body exceeds the size limit.
    TooLarge,
    /// The body did not arrive in time.
    Slow,
    /// The requested data has expired.
    Gone,
    /// The request's framing or host is ambiguous.
    Malformed,
    /// Rate limited; holds the retry delay.
    TooMany(Duration),
}

impl Error {
    /// The 401 that tells nothing about the token.
    pub(crate) fn unknown_caller() -> Self {
        Self::unauthenticated("The request you have made requires authentication.")
    }

    fn of(kind: Kind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            replayed: false,
            tag: None,
            refusal_code: None,
            closes: false,
            cause: None,
        }
    }

    pub(crate) fn class(class: Class, message: impl Into<String>) -> Self {
        Self::of(Kind::Class(class), message)
    }
    /// 400: the request is invalid.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::class(Class::Invalid, message)
    }
    /// 404: the object does not exist or is not visible to the caller.
    pub(crate) fn missing(message: impl Into<String>) -> Self {
        Self::class(Class::Missing, message)
    }
    /// 403: the caller lacks permission.
    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::class(Class::Forbidden, message)
    }
    /// 401: the token is missing or invalid.
    pub(crate) fn unauthenticated(message: impl Into<String>) -> Self {
        Self::class(Class::Unauthenticated, message)
    }
    /// 500 with a message from the cluster's owner or the engine, which is safe to show.
    pub(crate) fn engine(message: impl Into<String>) -> Self {
        Self::class(Class::Broken, message)
    }
    /// 502: a backend failed or did not respond. The client must decide whether to retry.
    pub(crate) fn bad_gateway(message: impl Into<String>) -> Self {
        Self::of(Kind::BadGateway, message)
    }
    /// 503: the client may retry.
    pub(crate) fn busy(message: impl Into<String>) -> Self {
        Self::of(Kind::Busy(RETRY_AFTER), message)
    }
    /// 404: no route has this path.
    pub(crate) fn path() -> Self {
        Self::of(Kind::Path, "no resource exists at this path")
    }
    /// 405: the path supports only the methods in `allow`.
    pub(crate) fn method(allow: String) -> Self {
        let message = format!("method not allowed; use one of {allow}");
        Self::of(Kind::Method(allow), message)
    }
    /// 406: the client accepts no representation that the route produces.
    pub(crate) fn not_acceptable(message: impl Into<String>) -> Self {
        Self::of(Kind::NotAcceptable, message)
    }
    /// 406: the microversion is outside the supported range.
    pub(crate) fn version(asked: &str) -> Self {
        let message =
            format!("API version {asked} is not supported; use {} to {}", version::MIN, version::MAX);
        Self::of(Kind::Version(asked.to_owned()), message)
    }
    /// 415: unsupported content type or encoding.
    pub(crate) fn media_type(message: impl Into<String>) -> Self {
        Self::of(Kind::MediaType, message)
    }
    /// 413: the body exceeds `limit` bytes.
    pub(crate) fn too_large(limit: usize) -> Self {
        Self::of(Kind::TooLarge, format!("the request is larger than the limit of {limit} bytes"))
    }
    /// 408: the body did not arrive in time.
    pub(crate) fn slow() -> Self {
        Self::of(Kind::Slow, "timed out reading the request body")
    }
    /// 410: the data has expired.
    pub(crate) fn gone(message: impl Into<String>) -> Self {
        Self::of(Kind::Gone, message)
    }
    /// 400 and close the connection: the request is ambiguous on the wire.
    pub(crate) fn malformed(message: impl Into<String>) -> Self {
        Self::of(Kind::Malformed, message)
    }
    /// 429: the client is over a limit of its own.
    pub(crate) fn too_many(after: Duration, message: impl Into<String>) -> Self {
        Self::of(Kind::TooMany(after), message)
    }
    /// 500: `cause` is logged and hidden from the client.
    pub(crate) fn internal(cause: impl ToString) -> Self {
        Self {
            cause: Some(cause.to_string()),
            ..Self::class(
                Class::Broken,
                "internal server error; the member's log has details under this request id",
            )
        }
    }

    /// Marks the error as the stored outcome of an earlier request with the same idempotency key.
    pub(crate) fn replayed(mut self, replayed: bool) -> Self {
        self.replayed = replayed;
        self
    }

    /// Names the cause in the header `Jeroboam-Error`. A tag promises that the request has had no effect.
    pub(crate) fn tagged(mut self, tag: &'static str) -> Self {
        self.tag = Some(tag);
        self
    }

    /// Gives the refusal a stable code.
    pub(crate) fn coded(mut self, code: &str) -> Self {
        self.refusal_code = Some(code.replace(' ', "-").into());
        self
    }

    /// Closes the connection after the response.
    pub(crate) fn closing(mut self) -> Self {
        self.closes = true;
        self
    }

    /// Prefixes the message with `context`.
    pub(crate) fn with_context(mut self, context: &str) -> Self {
        self.message = format!("{context}: {}", self.message);
        self
    }

    /// Whether the error is an unsupported microversion.
    pub(crate) const fn is_version(&self) -> bool {
        matches!(self.kind, Kind::Version(_))
    }

    pub(crate) fn into_message(self) -> String {
        self.message
    }

    pub(crate) fn is(&self, class: Class) -> bool {
        self.kind == Kind::Class(class)
    }

    /// Changes the class from `from` to `to`. Some routes return 400 where others return 404.
    pub(crate) fn reclassify(mut self, from: Class, to: Class) -> Self {
        if self.is(from) {
            self.kind = Kind::Class(to);
        }
        self
    }

    pub(crate) fn status(&self) -> StatusCode {
        match &self.kind {
            Kind::Class(class) => match class {
                Class::Invalid => StatusCode::BAD_REQUEST,
                Class::Unauthenticated => StatusCode::UNAUTHORIZED,
                Class::Forbidden | Class::OverQuota => StatusCode::FORBIDDEN,
                Class::Missing => StatusCode::NOT_FOUND,
                Class::Conflict => StatusCode::CONFLICT,
                Class::Precondition => StatusCode::PRECONDITION_FAILED,
                Class::KeyReused => StatusCode::UNPROCESSABLE_ENTITY,
                Class::Busy | Class::Stale => StatusCode::SERVICE_UNAVAILABLE,
                Class::Broken => StatusCode::INTERNAL_SERVER_ERROR,
            },
            Kind::Busy(_) => StatusCode::SERVICE_UNAVAILABLE,
            Kind::BadGateway => StatusCode::BAD_GATEWAY,
            Kind::Path => StatusCode::NOT_FOUND,
            Kind::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            Kind::NotAcceptable | Kind::Version(_) => StatusCode::NOT_ACCEPTABLE,
            Kind::MediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Kind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Kind::Slow => StatusCode::REQUEST_TIMEOUT,
            Kind::Gone => StatusCode::GONE,
            Kind::Malformed => StatusCode::BAD_REQUEST,
            Kind::TooMany(_) => StatusCode::TOO_MANY_REQUESTS,
        }
    }

    /// The body's `code` field: the party at fault, or empty for routing errors.
    fn code(&self) -> &'static str {
        match self.kind {
            Kind::Path | Kind::Method(_) | Kind::NotAcceptable => "",
            _ if self.status().is_server_error() => "server",
            _ => "client",
        }
    }

    /// Without a closer code, it is the status in words, such as `bad-request`.
    fn stable_code(&self) -> String {
        match self.refusal_code.as_deref().or(self.tag) {
            Some(code) => code.to_owned(),
            None => self.status().canonical_reason().unwrap_or_default().to_lowercase().replace(' ', "-"),
        }
    }

    /// Builds the HTTP response and logs the internal cause, if any.
    pub(crate) fn respond(self, request_id: &str, auth_uri: &str) -> Response<Body> {
        let status = self.status();
        if let Some(cause) = &self.cause {
            tracing::error!(request_id, %cause, "request failed with an internal error");
        }
        let mut response = Response::new(Body::from(self.body(request_id)));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if self.replayed {
            headers.insert(HeaderName::from_static("jeroboam-replayed"), HeaderValue::from_static("true"));
        }
        if let Some(tag) = self.tag {
            headers.insert(HeaderName::from_static("jeroboam-error"), HeaderValue::from_static(tag));
        }
        if let Ok(code) = HeaderValue::try_from(self.stable_code()) {
            headers.insert(HeaderName::from_static("jeroboam-code"), code);
        }
        if self.closes || matches!(self.kind, Kind::Slow | Kind::TooLarge | Kind::Malformed) {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        let extra = match &self.kind {
            Kind::Method(allow) => Some((header::ALLOW, allow.clone())),
            Kind::Class(Class::Unauthenticated) => {
                Some((header::WWW_AUTHENTICATE, format!("Keystone uri=\"{auth_uri}\"")))
            }
            Kind::Busy(after) | Kind::TooMany(after) => {
                Some((header::RETRY_AFTER, seconds(*after).to_string()))
            }
            Kind::Class(Class::Busy | Class::Stale) => {
                Some((header::RETRY_AFTER, seconds(RETRY_AFTER).to_string()))
            }
            _ => None,
        };
        if let Some((name, value)) = extra
            && let Ok(value) = HeaderValue::try_from(value)
        {
            headers.insert(name, value);
        }
        response
    }

    fn body(&self, request_id: &str) -> Vec<u8> {
        let response = match &self.kind {
            Kind::Class(Class::Unauthenticated) => ErrorResponse::Unauthenticated {
                error: Unauthorized { code: 401, title: "Unauthorized", message: &self.message },
            },
            Kind::Version(_) => ErrorResponse::Version { errors: [VersionEntry::new(&self.message)] },
            _ => self.ordinary(request_id),
        };
        // Serializing strings into memory cannot fail.
        serde_json::to_vec(&response).unwrap_or_default()
    }

    fn ordinary<'a>(&'a self, request_id: &'a str) -> ErrorResponse<'a> {
        let status = self.status();
        let title = match self.kind {
            Kind::Path => "Not Found",
            Kind::Method(_) => "Method Not Allowed",
            Kind::NotAcceptable => "Not Acceptable",
            _ => self.message.split('.').next().unwrap_or_default(),
        };
        let fault = Soap {
            debuginfo: None,
            faultcode: if status.is_server_error() { "Server" } else { "Client" },
            faultstring: &self.message,
        };
        let entry = Entry {
            request_id,
            code: self.code(),
            status: status.as_u16(),
            title,
            detail: &self.message,
            links: [],
        };
        ErrorResponse::Ordinary {
            errors: [entry],
            error_message: serde_json::to_string(&fault).unwrap_or_default(),
        }
    }
}

/// Rounds up to whole seconds, at least one.
fn seconds(after: Duration) -> u64 {
    after.as_millis().div_ceil(1000).try_into().unwrap_or(u64::MAX).max(1)
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::class(refusal.class(), refusal.message).coded(&refusal.code)
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        Self::internal(fault)
    }
}

/// The reason why a member stopped or is unreachable contains internal paths and addresses, so it is only
/// logged.
impl From<raft::Error> for Error {
    fn from(error: raft::Error) -> Self {
        let message = error.to_string();
        match error {
            raft::Error::NoLeader { retry_after } | raft::Error::Overloaded { retry_after } => {
                Self::of(Kind::Busy(retry_after), message)
            }
            raft::Error::Timeout | raft::Error::NotNow(_) => Self::busy(message),
            raft::Error::Fatal(_) => Self {
                cause: Some(message),
                ..Self::busy("this member has stopped; send the request to another member")
            },
            raft::Error::Unreachable { to, .. } => Self {
                cause: Some(message),
                ..Self::busy(format!("member {to} cannot be reached at the moment"))
            },
            raft::Error::Refused(_) => match Declined::of_text(&message) {
                Some((code, sentence)) => {
                    Self::class(Class::Conflict, sentence.to_owned()).coded(code.word())
                }
                None => Self::class(Class::Conflict, message),
            },
            raft::Error::TooLarge { limit, .. } => Self::too_large(limit),
            raft::Error::Storage(_) => Self::internal(message),
        }
    }
}

/// The body of a failed request.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "Error")]
pub(crate) enum ErrorResponse<'a> {
    Ordinary {
        errors: [Entry<'a>; 1],
        error_message: String,
    },
    /// The token is missing or invalid.
    Unauthenticated {
        error: Unauthorized<'a>,
    },
    /// The microversion is not supported.
    Version {
        errors: [VersionEntry<'a>; 1],
    },
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Fault")]
pub(crate) struct Entry<'a> {
    request_id: &'a str,
    code: &'a str,
    status: u16,
    title: &'a str,
    detail: &'a str,
    links: [(); 0],
}

#[derive(Serialize)]
struct Soap<'a> {
    debuginfo: Option<()>,
    faultcode: &'a str,
    faultstring: &'a str,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Unauthorized<'a> {
    code: u16,
    title: &'a str,
    message: &'a str,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "VersionFault")]
pub(crate) struct VersionEntry<'a> {
    code: &'a str,
    title: &'a str,
    description: &'a str,
    max_version: &'a str,
    min_version: &'a str,
    links: [Help; 1],
}

impl<'a> VersionEntry<'a> {
    fn new(description: &'a str) -> Self {
        Self {
            code: "magnum.microversion-unsupported",
            title: "Requested microversion is unsupported",
            description,
            max_version: version::MAX_TEXT,
            min_version: version::MIN_TEXT,
            links: [Help {
                rel: "help",
                href: "https://docs.openstack.org/api-guide/compute/microversions.html",
            }],
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Help {
    rel: &'static str,
    href: &'static str,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(error: &Error) -> serde_json::Value {
        serde_json::from_slice(&error.body("req-1")).unwrap()
    }

    #[test]
    fn error_body_serves_three_client_generations() {
        let body = json(&Error::missing("template x could not be found. Look again"));
        assert_eq!(body["errors"][0]["status"], 404);
        assert_eq!(body["errors"][0]["code"], "client");
        assert_eq!(body["errors"][0]["title"], "template x could not be found");
        assert_eq!(body["errors"][0]["detail"], "template x could not be found. Look again");
        let old: serde_json::Value = serde_json::from_str(body["error_message"].as_str().unwrap()).unwrap();
        assert_eq!(old["faultstring"], "template x could not be found. Look again");
        assert_eq!(old["faultcode"], "Client");
    }

    #[test]
    fn the_token_check_and_versions_have_their_own_forms() {
        assert_eq!(json(&Error::unauthenticated("no"))["error"]["code"], 401);
        let body = json(&Error::version("9.9"));
        assert_eq!(body["errors"][0]["max_version"], "1.14");
        assert!(body["errors"][0].get("status").is_none());
    }

    #[test]
    fn internal_error_details_are_hidden() {
        let error = Error::internal("secret path /var/lib");
        assert_eq!(error.status(), StatusCode::INTERNAL_SERVER_ERROR);
        assert!(!json(&error).to_string().contains("secret"));
        let reason = || "secret address 10.0.0.7".to_owned();
        for error in [
            raft::Error::Fatal(reason()),
            raft::Error::Unreachable { to: model::MemberId(3), reason: reason() },
        ] {
            let error = Error::from(error);
            assert_eq!(error.status(), StatusCode::SERVICE_UNAVAILABLE);
            assert!(!json(&error).to_string().contains("secret"));
        }
    }

    #[test]
    fn busy_error_sets_retry_after() {
        let error = Error::from(raft::Error::NoLeader { retry_after: Duration::from_millis(1200) });
        let response = error.respond("req-1", "");
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response.headers()[header::RETRY_AFTER], "2");
    }
}
