//! One member's REST address, and one attempt at a request.

use std::{fmt, sync::Arc, time::Duration};

use reqwest::{Client, Method, Response, header::HeaderMap};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::Error;

/// The most objects that the product puts on one page.
const PAGE: usize = 1000;
/// Time limit for one page.
const PAGE_LIMIT: Duration = Duration::from_secs(15);

/// A request that can be sent again as often as needed.
#[derive(Clone, Debug)]
pub struct Request {
    /// The verb.
    pub method: Method,
    /// Path and query, from the slash on.
    pub path: String,
    /// JSON.
    pub body: Option<Value>,
    /// `If-Match`.
    pub if_match: Option<u64>,
    /// `Idempotency-Key`.
    pub key: Option<String>,
    /// Whether the newest version of the API is asked for; otherwise its oldest.
    pub newest: bool,
}

impl Request {
    /// Builds a GET request.
    pub fn get(path: impl Into<String>) -> Self {
        Self { method: Method::GET, path: path.into(), body: None, if_match: None, key: None, newest: false }
    }

    /// Builds a mutating request with an idempotency key.
    pub fn change(method: Method, path: impl Into<String>, body: Option<Value>, key: String) -> Self {
        Self { method, path: path.into(), body, if_match: None, key: Some(key), newest: false }
    }

    /// Selects the newest API version.
    #[must_use]
    pub fn newest(self) -> Self {
        Self { newest: true, ..self }
    }
}

/// A member's response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// HTTP status.
    pub status: u16,
    /// `Jeroboam-Index`.
    pub index: Option<u64>,
    /// The revision in `ETag`.
    pub revision: Option<u64>,
    /// `Jeroboam-Replayed`: an earlier attempt had done it; the object is shown as it is now, perhaps changed
    /// since.
    pub replayed: bool,
    /// JSON, or a string when it is not.
    pub body: Value,
    /// The member that responded.
    pub member: Arc<str>,
}

/// The result of one attempt.
#[derive(Clone, Debug)]
pub enum Attempt {
    /// A complete response.
    Answered(Reply),
    /// There was no connection: the request was certainly not received.
    Unreachable(String),
    /// The request may have been received and may have had its effect.
    Lost(String),
}

impl fmt::Display for Attempt {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answered(reply) => write!(formatter, "{} {}", reply.status, reply.body),
            Self::Unreachable(reason) | Self::Lost(reason) => formatter.write_str(reason),
        }
    }
}

/// One member as a client sees it.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The member's name.
    pub name: Arc<str>,
    base: Arc<str>,
    token: Arc<str>,
    client: Client,
}

impl Endpoint {
    /// Creates an endpoint. `base` is scheme, host and port.
    pub fn new(name: &str, base: &str, token: &str) -> Result<Self, Error> {
        let client = Client::builder()
            .no_proxy()
            // Members are reached by plain HTTP, and loading the host's CA certificates for each of them is
            // slow.
            .tls_certs_only([])
            .connect_timeout(Duration::from_millis(500))
            // A pooled connection to a member that died is found out at the next use anyway.
            .pool_idle_timeout(Duration::from_secs(5))
            .build()
            .map_err(|error| Error::Setup(format!("failed to build the HTTP client: {error}")))?;
        Ok(Self { name: name.into(), base: base.into(), token: token.into(), client })
    }

    /// Makes one attempt, with `limit` covering the first byte to the last.
    pub async fn send(&self, request: &Request, limit: Duration) -> Attempt {
        let url = format!("{}{}", self.base, request.path);
        let mut sending = (self.client)
            .request(request.method.clone(), url)
            .header("X-Auth-Token", &*self.token)
            .timeout(limit);
        if let Some(key) = &request.key {
            sending = sending.header("Idempotency-Key", key);
        }
        if request.newest {
            sending = sending.header("OpenStack-API-Version", "container-infra latest");
        }
        if let Some(revision) = request.if_match {
            sending = sending.header("If-Match", format!("\"{revision}\""));
        }
        if let Some(body) = &request.body {
            sending = sending.json(body);
        }
        match sending.send().await {
            Ok(response) => self.read(response).await,
            Err(error) if error.is_connect() => Attempt::Unreachable(reason(&error)),
            Err(error) => Attempt::Lost(reason(&error)),
        }
    }

    async fn read(&self, response: Response) -> Attempt {
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        match response.bytes().await {
            Ok(bytes) => Attempt::Answered(Reply {
                status,
                index: number(&headers, "jeroboam-index"),
                revision: number(&headers, "etag"),
                replayed: headers.contains_key("jeroboam-replayed"),

                body: serde_json::from_slice(&bytes)
                    .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&bytes).into_owned())),
                member: Arc::clone(&self.name),
            }),
            Err(error) => Attempt::Lost(reason(&error)),
        }
    }

    /// Makes one attempt and fails unless it returns 2xx. For the harness's own queries, not for workloads.
    pub async fn ask(&self, request: &Request, limit: Duration) -> Result<Reply, Error> {
        match self.send(request, limit).await {
            Attempt::Answered(reply) if (200..300).contains(&reply.status) => Ok(reply),
            other => Err(self.unexpected(request, other.to_string())),
        }
    }

    /// Returns the error for a response that the harness cannot use.
    pub(super) fn unexpected(&self, request: &Request, reason: String) -> Error {
        Error::Answer {
            member: self.name.to_string(),
            request: format!("{} {}", request.method, request.path),
            reason,
        }
    }

    /// Fetches all pages of a collection. Returns the rows, and the lowest log index at which a page was
    /// served.
    pub(super) async fn list<T: DeserializeOwned>(&self, collection: &str) -> Result<(Vec<T>, u64), Error> {
        let mut rows = Vec::new();
        let mut served = u64::MAX;
        let mut marker = String::new();
        loop {
            let request = Request::get(format!("/v1/{collection}?limit={PAGE}{marker}"));
            let reply = self.ask(&request, PAGE_LIMIT).await?;
            let page = &reply.body[collection];
            rows.extend(Vec::<T>::deserialize(page).map_err(|_| {
                self.unexpected(&request, reply.body.to_string().chars().take(200).collect())
            })?);
            served = served.min(reply.index.unwrap_or(0));
            let Some(last) = page.as_array().filter(|page| page.len() >= PAGE).and_then(|page| page.last())
            else {
                return Ok((rows, served));
            };
            marker = format!("&marker={}", super::cluster::text(last, "uuid"));
        }
    }
}

/// Parses a number in a header, with or without quotes (`"812"`, `W/"812"`).
fn number(headers: &HeaderMap, name: &str) -> Option<u64> {
    let text = headers.get(name)?.to_str().ok()?;
    text.trim_start_matches("W/").trim_matches('"').parse().ok()
}

/// Returns the root cause of an error.
fn reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "timeout".to_owned();
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
