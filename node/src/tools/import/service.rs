//! A client for Magnum's REST API, which both sides of an import serve.

use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, StatusCode};
use openstack_client::{BodyStream, Error, HttpResponse, Session, Target};
use raft::platform::{OsRandom, RandomSource as _};
use serde_json::{Map, Value};

/// An object as the API shows it.
pub(crate) type Object = Map<String, Value>;

const VERSION: (HeaderName, HeaderValue) =
    (HeaderName::from_static("openstack-api-version"), HeaderValue::from_static("container-infra latest"));
const DRY_RUN: (HeaderName, HeaderValue) =
    (HeaderName::from_static("jeroboam-dry-run"), HeaderValue::from_static("true"));

/// A route that Magnum lacks.
pub(crate) const STATUS: &str = "/jeroboam/status";

/// The waits before a request is repeated after a transient failure. Together they outlast a leader election.
const RETRY_WAITS: [Duration; 3] =
    [Duration::from_millis(250), Duration::from_secs(1), Duration::from_secs(4)];

/// Rows requested per page. With 64 KiB of labels in each, a page still fits the response limit.
const PAGE_SIZE: usize = 100;

/// The most rows of one list.
const ROWS_MAX: usize = 200_000;

/// Magnum or Jeroboam.
#[derive(Debug)]
pub(crate) struct Service {
    session: Session,
    target: Target,
}

impl Service {
    /// `name` appears in errors.
    pub(crate) fn new(name: &'static str, session: Session) -> Self {
        Self { session, target: Target { name, ..jeroboam_client::api::MEMBERS } }
    }

    /// Checks that this is Magnum, and that the user is its administrator. `action` names the command in
    /// errors.
    pub(crate) async fn check_magnum(&self, action: &str) -> Result<(), String> {
        // Only administrators may list the services. Anyone else would get a part of the objects without an
        // error.
        self.get("/mservices").await.map_err(|error| match error.status() {
            Some(403) => format!("{action} needs an administrator of Magnum: {error}"),
            _ => error.to_string(),
        })?;
        match self.get(STATUS).await {
            Ok(_) => Err("the source is Jeroboam, not Magnum; give Magnum's URL with --from".to_owned()),
            Err(_) => Ok(()),
        }
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Object, Error> {
        self.send(Method::GET, path, None, &[VERSION]).await
    }

    /// Returns the body of a `GET` as a stream. The caller limits the time.
    pub(crate) async fn open(&self, path: &str) -> Result<BodyStream, Error> {
        let request = (self.target, Method::GET, path);
        match self.session.exchange(request, None, &[VERSION], true).await? {
            (response, Some(body)) if response.status.is_success() => Ok(body),
            (response, _) => Err(self.refusal(&response)),
        }
    }

    fn refusal(&self, response: &HttpResponse) -> Error {
        Error::Refused {
            service: self.target.name.to_owned(),
            status: response.status.as_u16(),
            message: response.message(),
        }
    }

    /// The route must be idempotent, because the request may be repeated.
    pub(crate) async fn post(&self, path: &str, body: &Value, dry_run: bool) -> Result<Object, Error> {
        let headers = if dry_run { vec![VERSION, DRY_RUN] } else { vec![VERSION] };
        self.send(Method::POST, path, Some(body), &headers).await
    }

    /// Creates an object in Jeroboam, once even if the request is repeated.
    pub(crate) async fn create(&self, path: &str, body: &Value) -> Result<Object, Error> {
        let key = HeaderValue::try_from(OsRandom.uuid().to_string())
            .map_err(|error| Error::Settings(error.to_string()))?;
        self.send(
            Method::POST,
            path,
            Some(body),
            &[VERSION, (HeaderName::from_static("idempotency-key"), key)],
        )
        .await
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), Error> {
        self.send(Method::DELETE, path, None, &[VERSION]).await.map(drop)
    }

    /// Returns the rows under `key` from all pages, oldest first. `path` ends in `?` or `&`, and `marker`
    /// names the field that pages.
    ///
    /// The `next` link only signals that more rows follow. Magnum drops `all_tenants` from it, and behind a
    /// proxy its host may be wrong.
    pub(crate) async fn list(&self, path: &str, key: &str, marker: &str) -> Result<Vec<Object>, Error> {
        let mut rows: Vec<Object> = Vec::new();
        let mut after = String::new();
        while rows.len() <= ROWS_MAX {
            let mut body = self.get(&format!("{path}limit={PAGE_SIZE}{after}")).await?;
            let page = serde_json::from_value::<Vec<Object>>(body.remove(key).unwrap_or_default());
            let page = page.map_err(|_| self.invalid(format!("the list {key} is missing")))?;
            let has_next = body.get("next").is_some_and(Value::is_string);
            let last = if has_next { page.last().map(|row| text(row, marker)) } else { None };
            rows.extend(page);
            let Some(last) = last else { return Ok(rows) };
            let next = format!("&marker={last}");
            if next == after
                || last.is_empty()
                || !last.chars().all(|char| char.is_ascii_hexdigit() || char == '-')
            {
                return Err(
                    self.invalid(format!("the list {key} cannot be continued after its last {marker}"))
                );
            }
            after = next;
        }
        Err(self.invalid(format!("the list {key} has more than {ROWS_MAX} rows")))
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        headers: &[(HeaderName, HeaderValue)],
    ) -> Result<Object, Error> {
        let mut waits = RETRY_WAITS.into_iter();
        loop {
            let error = match self.session.ask(self.target, method.clone(), path, body, headers).await {
                Ok(response) if response.status == StatusCode::NO_CONTENT => return Ok(Object::new()),
                Ok(response) if response.status.is_success() => {
                    return serde_json::from_slice(&response.body)
                        .map_err(|error| self.invalid(error.to_string()));
                }
                Ok(response) => self.refusal(&response),
                Err(error) => error,
            };
            // Repeating a wrong password could lock the account.
            let may_repeat = error.is_transient() && !matches!(error, Error::Credentials(_));
            match waits.next() {
                Some(wait) if may_repeat => tokio::time::sleep(wait).await,
                _ => return Err(error),
            }
        }
    }

    pub(super) fn invalid(&self, reason: String) -> Error {
        Error::InvalidResponse { service: self.target.name.to_owned(), reason }
    }
}

/// Returns a string or number field as text; empty if it is missing or null.
pub(crate) fn text(object: &Object, field: &str) -> String {
    match object.get(field) {
        Some(Value::String(text)) => text.clone(),
        Some(Value::Number(number)) => number.to_string(),
        _ => String::new(),
    }
}
