//! The request pipeline: everything before and after the handler.
//!
//! The order is fixed: framing and source rate limit ([`crate::rest::guard`]), token, project rate limit,
//! route, microversion, `Accept`, query, memory ([`crate::rest::memory`]), body. The token comes before the
//! route so that anonymous clients cannot probe for paths. The body has its own timeout, and one deadline
//! covers the rest.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header, request::Parts,
};
use openstack_client::Secret;
use tokio::time::Instant;
use traces::{Kind, Span};
use uuid::Uuid;

use crate::{
    app::Shared,
    auth::Caller,
    error::Error,
    metrics,
    rest::{
        body,
        call::{Call, ReadStamp},
        confinement,
        guard::{Peer, wire},
        headers::RequestOptions,
        link,
        memory::{Account, Charge, estimate},
        query,
        reply::UntypedReply,
        route::{Form, Matched, Route},
        version::{self, Version},
    },
};

const TOKEN: HeaderName = HeaderName::from_static("x-auth-token");
const REQUEST_ID: HeaderName = HeaderName::from_static("x-openstack-request-id");
/// The path prefix of the operator API.
const OPERATORS: &str = "/v1/jeroboam/";

/// A body that needs more memory than this takes milliseconds to parse.
const LARGE_REQUEST: usize = 1 << 20;

const INDEX: HeaderName = HeaderName::from_static("jeroboam-index");
const AGE: HeaderName = HeaderName::from_static("jeroboam-age-ms");
const WARNING: HeaderName = HeaderName::from_static("jeroboam-warning");

/// The version headers to put on the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stamp {
    None,
    Asked,
    Version(Version),
}

/// A request's local id and the client's global id.
#[derive(Clone, Copy)]
struct Ids<'a> {
    own: &'a str,
    global: &'a str,
}

/// Returns the global request id that OpenStack services pass on, `req-<uuid>`. Other values are dropped to
/// prevent log injection.
fn global_id(headers: &HeaderMap) -> String {
    global_uuid(headers).map(|uuid| format!("req-{uuid}")).unwrap_or_default()
}

fn global_uuid(headers: &HeaderMap) -> Option<Uuid> {
    let given = headers.get(REQUEST_ID)?.to_str().ok()?;
    let uuid = given.trim().strip_prefix("req-")?;
    if uuid.len() != 36 {
        return None;
    }
    Uuid::try_parse(uuid).ok()
}

/// Handles every request.
pub(crate) async fn answer(
    app: Arc<Shared>,
    matched: Result<Matched, Error>,
    request: Request<Body>,
) -> Response<Body> {
    let started = Instant::now();
    let (parts, body) = request.into_parts();
    let seen = ReadStamp::default();
    let global_id = global_id(&parts.headers);
    let mut stamp = Stamp::None;
    let route = matched.as_ref().map_or("none", |matched| matched.route.path);
    let (uuid, span) = start_span(&app, &parts, matched.as_ref().ok());
    let id = ["req-", uuid.hyphenated().encode_lower(&mut Uuid::encode_buffer())].concat();
    let ids = Ids { own: &id, global: &global_id };
    let result = span.scope(serve(&app, &parts, body, matched, ids, &seen, &mut stamp)).await;
    let mut response = match result {
        Ok(reply) => reply.respond(),
        Err(error) => {
            if error.status().is_server_error() && !global_id.is_empty() {
                tracing::info!(
                    request_id = %id,
                    global_request_id = %global_id,
                    status = error.status().as_u16(),
                    "request failed"
                );
            }
            error.respond(&id, &app.settings.auth_uri)
        }
    };
    app.metrics.answered(route, &parts.method, response.status(), started.elapsed());
    finish(&app, &parts, &mut response, &id, &seen, stamp).await;
    end_span(span, uuid, ids, response.status(), &seen);
    response
}

/// Returns the UUID of a new request ID, and the request's span. Probes and scrapes would crowd out the other
/// traces, and get none.
fn start_span(app: &Shared, parts: &Parts, matched: Option<&Matched>) -> (Uuid, Span) {
    let random = app.handle.platform().rng.uuid();
    let route = matched.map(|matched| matched.route);
    if route.is_some_and(Route::is_public) {
        return (random, Span::default());
    }
    let method = metrics::named(&parts.method);
    let name = || route.map_or_else(|| method.to_owned(), |route| format!("{method} {}", route.path));
    let (uuid, mut span) = app.settings.tracer.request(random, &parts.headers, name);
    span.text("http.request.method", method);
    if let Some(route) = route {
        span.text("http.route", route.path);
    }
    (uuid, span)
}

fn end_span(mut span: Span, uuid: Uuid, ids: Ids<'_>, status: StatusCode, seen: &ReadStamp) {
    span.number("http.response.status_code", status.as_u16());
    span.text("openstack.request_id", ids.own);
    if !ids.global.is_empty() {
        span.text("openstack.global_request_id", ids.global);
    }
    if status.is_server_error() {
        span.fail(status);
    }
    match seen.operation() {
        Some(operation) => span.end_with_operation(uuid, operation),
        None => span.end(),
    }
}

/// Adds the headers that every response carries.
async fn finish(
    app: &Shared,
    parts: &Parts,
    response: &mut Response<Body>,
    id: &str,
    seen: &ReadStamp,
    stamp: Stamp,
) {
    let index = match seen.index() {
        0 => {
            app.handle.read(raft::Consistency::Stale, Instant::now()).await.map_or(0, |reading| reading.index)
        }
        index => index,
    };
    let warnings = if response.status().is_success() { seen.take_warnings() } else { Vec::new() };
    let headers = response.headers_mut();
    for warning in warnings.into_iter().filter_map(|text| HeaderValue::try_from(text).ok()) {
        headers.append(WARNING, warning);
    }
    headers.insert(INDEX, HeaderValue::from(index));
    if let Some(age) = seen.age_ms() {
        headers.insert(AGE, HeaderValue::from(age));
    }
    if let Ok(id) = HeaderValue::from_str(id) {
        headers.insert(REQUEST_ID, id);
    }
    match stamp {
        Stamp::None => {}
        Stamp::Asked => version::stamp(headers, None, &parts.headers),
        Stamp::Version(version) => version::stamp(headers, Some(version), &parts.headers),
    }
}

async fn serve(
    app: &Arc<Shared>,
    parts: &Parts,
    body: Body,
    matched: Result<Matched, Error>,
    ids: Ids<'_>,
    seen: &ReadStamp,
    stamp: &mut Stamp,
) -> Result<UntypedReply, Error> {
    wire::check_framing(parts)?;
    let token = token(&parts.headers);
    let (caller, admin) = admit(app, parts, token, &matched).await?;
    let public = matched.as_ref().is_ok_and(|matched| matched.route.is_public());
    let account = if public { Account::Anonymous } else { Account::of(&caller, admin) };
    let activity = parts.extensions.get::<Peer>().map(|peer| &peer.activity);
    if !public && let Some(activity) = activity {
        activity.set_project(account.id());
    }
    let Matched { route, params } = matched?;
    let deadline = Instant::now() + app.settings.request_timeout;
    let mut asked = version::MIN;
    if route.form != Form::Public {
        *stamp = Stamp::Asked;
        asked = Version::of(&parts.headers).inspect_err(|error| {
            if !error.is_version() {
                *stamp = Stamp::None;
            }
        })?;
        *stamp = Stamp::Version(asked);
        accepts(&parts.headers, route.form)?;
    }
    let query = query::parse(parts.uri.query(), route.query)?;
    let memory = Arc::new(Charge::new(&app.memory, account));
    // A body is charged as it is received. Health checks have none, and must pass an overload.
    if !public && (body.is_end_stream() || parts.method == Method::GET) {
        memory.grow_to(estimate::REQUEST)?;
    }
    let body = body::receive(&app.settings, parts, body, route.form, &memory).await?;
    let options = RequestOptions::of(parts, &body)?;
    if options.dry_run && !route.supports_dry_run() {
        return Err(Error::invalid(
            "this request does not support a dry run; send it without Jeroboam-Dry-Run",
        ));
    }
    let call = Call {
        app: Arc::clone(app),
        admin,
        caller,
        token: Secret::new(token.unwrap_or_default()),
        path: route.path,
        id: ids.own.to_owned(),
        global_id: ids.global.to_owned(),
        base: link::base(&parts.headers, &parts.uri, &app.settings),
        version: asked,
        params,
        query,
        options,
        headers: &parts.headers,
        body,
        memory,
        deadline,
        seen,
    };
    if call.memory.bytes() > LARGE_REQUEST {
        call.scanner().give_way().await;
    }
    if let Some(activity) = activity {
        activity.set_handling(true);
    }
    if !call.caller.trust_id.is_empty() {
        Box::pin(confinement::check(&call, &parts.method)).await?;
    }
    let reply = (route.handler)(&call).await?;
    if parts.method != Method::GET {
        // Not every effect is a write to the log: membership changes and logins are others.
        call.memory.commit();
    }
    // Public responses are small, share one copy, or are charged by their handler.
    if public { Ok(reply) } else { reply.charged_to(&call.memory).await }
}

/// Authenticates the request and applies the rate limits. Returns the caller and whether it is an
/// administrator.
///
/// Public routes are exempt, because health checks use them. A source over its limit is served only on
/// operator routes and only with an administrator's token; uncached tokens from it are validated at a low
/// rate.
async fn admit(
    app: &Shared,
    parts: &Parts,
    token: Option<&str>,
    matched: &Result<Matched, Error>,
) -> Result<(Arc<Caller>, bool), Error> {
    let route = matched.as_ref().ok().map(|matched| matched.route);
    if route.is_some_and(|route| route.path == crate::console::LOGIN_PATH) {
        app.guard.login(parts).inspect_err(|_| app.metrics.limited("source"))?;
    }
    if route.is_some_and(|route| route.path == crate::join::PATH) {
        app.guard.join(parts).inspect_err(|_| app.metrics.limited("source"))?;
    }
    if route.is_some_and(Route::is_public) {
        return Ok((app.anonymous.clone(), false));
    }
    let rate_limited = |after| {
        app.metrics.limited("source");
        Error::too_many(after, "rate limit exceeded for this address; retry after the time in Retry-After")
    };
    let counted = app.guard.source(parts);
    if !route.is_some_and(|route| route.path.starts_with(OPERATORS)) {
        counted.map_err(rate_limited)?;
    }
    let token = token.ok_or_else(Error::unknown_caller)?;
    if counted.is_err() && !app.identity.knows(token) {
        app.guard.unknown_token(parts).map_err(rate_limited)?;
    }
    // The cause is only logged: an unauthenticated client must not learn about the systems behind this
    // service.
    let span = Span::child(Kind::Internal, || "authenticate".to_owned());
    let asked = app.identity.caller(token).await;
    span.end_with(&asked.as_ref().map_err(|_| "the identity service is unavailable"));
    let asked = asked.map_err(|_| Error::busy("the identity service is unavailable; retry later"))?;
    let caller = asked.ok_or_else(Error::unknown_caller)?;
    if !caller.may_send(parts.method.as_str(), parts.uri.path()) {
        counted.map_err(rate_limited)?;
        return Err(Error::forbidden(format!(
            "the access rules of this application credential do not permit {} of this path in the service \
             container-infra",
            parts.method
        )));
    }
    let admin = app.policy.admin(&caller);
    if !admin {
        counted.map_err(rate_limited)?;
        app.guard.project(&caller).inspect_err(|_| app.metrics.limited("project"))?;
    }
    Ok((caller, admin))
}

/// Returns the request's single token. Headers in which the client claims an identity are ignored.
fn token(headers: &HeaderMap) -> Option<&str> {
    let mut tokens = headers.get_all(TOKEN).iter();
    let token = tokens.next()?;
    if tokens.next().is_some() {
        return None;
    }
    token.to_str().ok()
}

/// Fails with 406 if the route returns JSON and the client does not accept it.
fn accepts(headers: &HeaderMap, form: Form) -> Result<(), Error> {
    if form == Form::AnyType {
        return Ok(());
    }
    let mut any = false;
    for value in headers.get_all(header::ACCEPT) {
        let Ok(text) = value.to_str() else { continue };
        for range in text.split(',') {
            let kind = range.split(';').next().unwrap_or_default().trim();
            let is_stream = form == Form::JsonOrEvents && kind.eq_ignore_ascii_case("text/event-stream");
            if is_stream
                || matches!(kind, "*/*" | "application/*")
                || kind.eq_ignore_ascii_case("application/json")
            {
                return Ok(());
            }
            any |= !kind.is_empty();
        }
    }
    if any { Err(Error::not_acceptable("the Accept header must allow application/json")) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_request_ids_are_accepted() {
        let of = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(REQUEST_ID, HeaderValue::from_str(text).unwrap());
            global_id(&headers)
        };
        assert_eq!(
            of("req-0F1D2C3B-4a59-4687-9695-a4b3c2d1e0f9"),
            "req-0f1d2c3b-4a59-4687-9695-a4b3c2d1e0f9"
        );
        for bad in [
            "",
            "req-",
            "0f1d2c3b-4a59-4687-9695-a4b3c2d1e0f9",
            "req-0f1d2c3b4a5946879695a4b3c2d1e0f9",
            "req-x; DROP",
        ] {
            assert_eq!(of(bad), "", "{bad}");
        }
        assert_eq!(global_id(&HeaderMap::new()), "");
    }
}
