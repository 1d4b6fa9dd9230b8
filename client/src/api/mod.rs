//! A blocking client of the REST API that outlasts a failover.
//!
//! Each write has an idempotency key, so any request can be repeated, also at another member, without a
//! second effect.

pub(crate) mod objects;
mod request;
mod stream;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    time::Duration,
};

use http::{HeaderValue, Method, StatusCode, header::RETRY_AFTER};
use openstack_client::{BodyStream, Environment, HttpResponse, Limits, Profile, Session, Target};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::{runtime::Runtime, time::Instant};

use crate::Error;
pub use request::Request;
pub(crate) use stream::{Event, Events};

/// The service, under all the types that catalogs have used for Magnum.
pub const MEMBERS: Target = Target {
    name: "Jeroboam",
    kinds: &["container-infra", "container-infrastructure-management", "container"],
    version: "/v1",
};
/// The service types under which `clouds.yaml` has options for Magnum. `container` is left out: there it
/// means Zun.
pub const OPTION_TYPES: [&str; 3] =
    ["container-infrastructure-management", "container-infrastructure", "container-infra"];

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);
/// The header that names the cause of a refusal before any effect.
const NO_EFFECT: &str = "jeroboam-error";
const MAX_PAGES: usize = 10_000;
/// A page ends after 8 MiB, with the object that crosses that size.
const MAX_RESPONSE: usize = 32 << 20;

/// A successful response.
#[derive(Debug)]
pub struct Response {
    pub(crate) status: StatusCode,
    /// The log index at which the response was produced.
    pub(crate) index: u64,
    /// Null if there is none.
    pub body: Value,
}

/// A page of a list.
#[derive(Deserialize)]
struct Page {
    next: Option<String>,
}

/// The body of a refusal.
#[derive(Deserialize)]
struct Refusal {
    errors: Vec<RefusalEntry>,
}

#[derive(Deserialize)]
struct RefusalEntry {
    code: String,
}

/// The endpoints of the API, with a login.
#[derive(Debug)]
pub struct Api {
    /// One for each endpoint.
    sessions: Vec<Session>,
    /// The session that gets the next attempt.
    current: Cell<usize>,
    /// The time for which a failing request is repeated.
    patience: Duration,
    /// The printed warnings, which a write would repeat after its dry run.
    warned: RefCell<BTreeSet<String>>,
    runtime: Runtime,
}

impl Api {
    /// Creates a client for these endpoints, or else for that of the profile.
    pub fn new(profile: &Profile, endpoints: &[String], patience: Duration) -> Result<Self, Error> {
        let limits = Limits { whole: request::ENGINE_TIMEOUT, bytes: MAX_RESPONSE, ..Limits::default() };
        let session = || profile.service_session(limits, &OPTION_TYPES).map_err(convert);
        let mut sessions = Vec::new();
        for url in endpoints {
            sessions.push(session()?.with_endpoint(Some(url)));
        }
        if sessions.is_empty() {
            sessions.push(session()?);
        }
        Ok(Self {
            sessions,
            current: Cell::new(0),
            patience,
            warned: RefCell::default(),
            runtime: cloud_runtime(profile)?,
        })
    }

    /// Creates a client that sends a static token.
    pub fn with_token(token: &str, endpoints: &[String], patience: Duration) -> Result<Self, Error> {
        let variables = Environment::from([
            ("OS_TOKEN".to_owned(), token.to_owned()),
            ("OS_ENDPOINT".to_owned(), endpoints.first().cloned().unwrap_or_default()),
        ]);
        let Some(profile) = Profile::find(None, &variables).map_err(convert)? else {
            return Err(Error::Usage("the token or the URL is empty".to_owned()));
        };
        Self::new(&profile, endpoints, patience)
    }

    /// Sends a request, and fails unless it succeeds.
    pub fn send(&self, request: &Request) -> Result<Response, Error> {
        self.block_on(self.send_async(request))
    }

    /// [`Self::send`] for use within [`Self::block_on`].
    pub(crate) async fn send_async(&self, request: &Request) -> Result<Response, Error> {
        let (response, _) = self.repeat(request).await?;
        parse(&response)
    }

    /// Sends a request, and parses the body of its response.
    pub(crate) fn fetch<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Error> {
        self.block_on(self.fetch_async(request))
    }

    /// Returns the ID of the login's project, if it has one.
    pub(crate) fn own_project(&self) -> Result<Option<String>, Error> {
        let caller: objects::Caller = self.fetch(&Request::get(&["caller"])?)?;
        Ok(caller.project_id)
    }

    /// [`Self::fetch`] for use within [`Self::block_on`].
    pub(crate) async fn fetch_async<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Error> {
        decode(self.send_async(request).await?.body)
    }

    /// Like [`Self::fetch`], but returns `None` if the object does not exist.
    pub(crate) fn find<T: DeserializeOwned>(&self, request: &Request) -> Result<Option<T>, Error> {
        match self.send_unless(request, &[StatusCode::NOT_FOUND])? {
            Some(response) => decode(response.body).map(Some),
            None => Ok(None),
        }
    }

    /// Sends a request whose response lasts, and returns its body. Only the request is repeated, not a body
    /// that breaks off.
    pub async fn open(&self, request: &Request) -> Result<BodyStream, Error> {
        self.try_open(request, false).await?.map_err(Error::Refused)
    }

    /// Like [`Self::open`]. With `has_fallback`, the inner error says why the member offers no such stream
    /// now.
    pub(crate) async fn try_open(
        &self,
        request: &Request,
        has_fallback: bool,
    ) -> Result<Result<BodyStream, String>, Error> {
        let request = Request { is_streamed: true, has_fallback, ..request.clone() };
        let (response, body) = self.repeat(&request).await?;
        if has_fallback && let Some(reason) = lacks_stream(&response) {
            return Ok(Err(reason.to_owned()));
        }
        parse(&response)?;
        body.map(Ok).ok_or_else(|| invalid_response("the body is missing"))
    }

    /// Runs a future on the client's runtime.
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    /// Like [`Self::send`], but returns `None` for these statuses.
    pub(crate) fn send_unless(
        &self,
        request: &Request,
        statuses: &[StatusCode],
    ) -> Result<Option<Response>, Error> {
        let (response, _) = self.runtime.block_on(self.repeat(request))?;
        if statuses.contains(&response.status) {
            return Ok(None);
        }
        parse(&response).map(Some)
    }

    /// Returns the list under `key`, from all pages.
    pub(crate) fn list<T: DeserializeOwned>(&self, request: &Request, key: &str) -> Result<Vec<T>, Error> {
        let mut request = request.clone();
        let mut all = Vec::new();
        for _ in 0..MAX_PAGES {
            let mut page = self.send(&request)?.body;
            let Some(rows) = page.get_mut(key).filter(|rows| rows.is_array()) else {
                return Err(invalid_response(&format!("{key} is missing")));
            };
            all.append(&mut decode(rows.take())?);
            let Page { next } = decode(page)?;
            // Only the link's query is used: its host may be unreachable from here, and must not get the
            // token.
            let Some((_, query)) = next.as_deref().and_then(|link| link.split_once('?')) else {
                return Ok(all);
            };
            let path = request.path.split('?').next().unwrap_or_default();
            request.path = format!("{path}?{query}");
        }
        Err(invalid_response(&format!("the list has over {MAX_PAGES} pages")))
    }

    pub(crate) fn sleep(&self, duration: Duration) {
        self.runtime.block_on(async { tokio::time::sleep(duration).await });
    }

    async fn repeat(&self, request: &Request) -> Result<(HttpResponse, Option<BodyStream>), Error> {
        let mut first_failure = None;
        let mut backoff = FIRST_BACKOFF;
        let mut is_in_doubt = false;
        loop {
            let (problem, wait) = match self.attempt(request).await {
                Ok((response, body)) if is_final(request, &response) => {
                    if request.prints_warnings {
                        self.print_warnings(&response);
                    }
                    return Ok((response, body));
                }
                Ok((response, _)) => {
                    is_in_doubt |= response.status != StatusCode::TOO_MANY_REQUESTS
                        && !response.headers.contains_key(NO_EFFECT);
                    (describe(&response), retry_after(&response).unwrap_or(backoff))
                }
                Err(error @ openstack_client::Error::Credentials(_)) => return Err(convert(error)),
                Err(error) if !error.is_transient() => return Err(convert(error)),
                Err(error) => {
                    is_in_doubt |= !matches!(error, openstack_client::Error::Unreachable { .. });
                    (error.to_string(), backoff)
                }
            };
            let problem = printable(&problem);
            let failing_for = first_failure.get_or_insert_with(Instant::now).elapsed();
            if failing_for + wait > self.patience {
                let is_write = request.method != Method::GET && !request.is_dry_run;
                let doubt = if is_write && is_in_doubt { "; the request may have taken effect" } else { "" };
                return Err(Error::Unreachable(problem + doubt));
            }
            if backoff == FIRST_BACKOFF {
                note!("retrying for up to {} s: {problem}", self.patience.as_secs());
            }
            self.current.set((self.current.get() + 1) % self.sessions.len());
            tokio::time::sleep(wait).await;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
    }

    fn print_warnings(&self, response: &HttpResponse) {
        for header in response.headers.get_all("jeroboam-warning") {
            let Ok(warning) = header.to_str() else { continue };
            if self.warned.borrow_mut().insert(warning.to_owned()) {
                note!("jeroboam: warning: {}", printable(warning));
            }
        }
    }

    async fn attempt(
        &self,
        request: &Request,
    ) -> Result<(HttpResponse, Option<BodyStream>), openstack_client::Error> {
        let headers = request.headers();
        let session = &self.sessions[self.current.get()];
        let response = session.exchange(
            (MEMBERS, request.method.clone(), &request.path),
            request.body.as_ref(),
            &headers,
            request.is_streamed,
        );
        let timed_out = |_| openstack_client::Error::TimedOut {
            service: MEMBERS.name.to_owned(),
            limit: request.timeout,
        };
        tokio::time::timeout(request.timeout, response).await.map_err(timed_out)?
    }
}

/// Starts a runtime for calls to the cloud, and warns if they will not verify certificates.
pub fn cloud_runtime(profile: &Profile) -> Result<Runtime, Error> {
    if profile.is_insecure() {
        note!(
            "jeroboam: warning: server certificates are not verified, because the cloud's settings turn \
             that off"
        );
    }
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::system("failed to start the async runtime"))
}

/// Whether the caller gets this response. One with a fallback does not wait for a free stream.
fn is_final(request: &Request, response: &HttpResponse) -> bool {
    !is_transient(response) || (request.has_fallback && lacks_stream(response).is_some())
}

/// Whether another attempt could get another response.
fn is_transient(response: &HttpResponse) -> bool {
    match response.status {
        StatusCode::TOO_MANY_REQUESTS | StatusCode::GATEWAY_TIMEOUT => true,
        // A container operation that has failed is the stored result of its key.
        StatusCode::SERVICE_UNAVAILABLE => !response.headers.contains_key("jeroboam-replayed"),
        // A load balancer's means that its member died. A member's is the result of the request.
        StatusCode::BAD_GATEWAY => !response.headers.contains_key("x-openstack-request-id"),
        _ => false,
    }
}

/// Returns why the member has refused a stream, if it could serve a plain request.
fn lacks_stream(response: &HttpResponse) -> Option<&'static str> {
    match response.headers.get(NO_EFFECT).map(HeaderValue::as_bytes) {
        Some(b"upgrade-not-finalized") => Some("the operator has not finalized an upgrade"),
        Some(b"too-many-streams") => Some("the member has too many open streams"),
        _ => is_unrouted(response).then_some("the member runs an older release"),
    }
}

/// Only the errors of routing have an empty code.
fn is_unrouted(response: &HttpResponse) -> bool {
    let Ok(Refusal { errors }) = serde_json::from_slice(&response.body) else { return false };
    errors.first().is_some_and(|error| error.code.is_empty())
}

fn number(response: &HttpResponse, header: &str) -> Option<u64> {
    response.headers.get(header)?.to_str().ok()?.parse().ok()
}

fn retry_after(response: &HttpResponse) -> Option<Duration> {
    number(response, RETRY_AFTER.as_str()).map(|seconds| Duration::from_secs(seconds.clamp(1, 86_400)))
}

fn describe(response: &HttpResponse) -> String {
    format!("{} (HTTP {})", response.message(), response.status.as_u16())
}

fn parse(response: &HttpResponse) -> Result<Response, Error> {
    if !response.status.is_success() {
        return Err(Error::Refused(printable(&describe(response))));
    }
    let body =
        if response.body.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(&response.body) };
    let body = body.map_err(|error| invalid_response(&error.to_string()))?;
    Ok(Response { status: response.status, index: number(response, "jeroboam-index").unwrap_or(0), body })
}

/// Parses a response's body, or a part of it.
pub(crate) fn decode<T: DeserializeOwned>(json: Value) -> Result<T, Error> {
    serde_json::from_value(json).map_err(|error| invalid_response(&printable(&error.to_string())))
}

pub(crate) fn convert(error: openstack_client::Error) -> Error {
    match error {
        openstack_client::Error::Settings(message) => Error::Usage(message),
        _ => Error::Refused(printable(&error.to_string())),
    }
}

pub(crate) fn invalid_response(reason: &str) -> Error {
    Error::Refused(format!("the API sent an invalid response: {reason}"))
}

/// Escapes the characters with which another user's text could control the terminal, or forge or reorder
/// lines.
pub(crate) fn printable(text: &str) -> String {
    let is_unsafe =
        |char: char| char.is_control() || matches!(char, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.chars()
        .map(|char| if is_unsafe(char) { char.escape_default().to_string() } else { char.to_string() })
        .collect()
}

/// [`printable`] for a field that may be null.
pub(crate) fn printable_or_empty(text: Option<&str>) -> String {
    printable(text.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use http::HeaderName;

    use super::*;

    #[test]
    fn codes_tell_a_missing_stream_from_other_refusals() {
        for (tag, code, expected) in [
            ("upgrade-not-finalized", "client", true),
            ("owner-unavailable", "server", false),
            ("", "", true),
            ("", "client", false),
        ] {
            let headers =
                [(HeaderName::from_static(NO_EFFECT), HeaderValue::from_static(tag))].into_iter().collect();
            let body = serde_json::json!({"errors": [{"code": code}]}).to_string().into();
            assert_eq!(
                lacks_stream(&HttpResponse { status: StatusCode::NOT_FOUND, headers, body }).is_some(),
                expected,
                "{tag} {code}"
            );
        }
    }

    #[test]
    fn only_a_response_that_could_change_is_retried() {
        let member = "x-openstack-request-id";
        let replayed = "jeroboam-replayed";
        for (status, header, expected) in [
            (429, member, true),
            (503, member, true),
            (503, replayed, false),
            (502, "server", true),
            (502, member, false),
            (504, "server", true),
            (500, member, false),
            (409, member, false),
        ] {
            let headers =
                [(HeaderName::from_static(header), HeaderValue::from_static("1"))].into_iter().collect();
            let response = HttpResponse {
                status: StatusCode::from_u16(status).unwrap(),
                headers,
                body: bytes::Bytes::new(),
            };
            assert_eq!(is_transient(&response), expected, "{status} {header}");
        }
    }
}
