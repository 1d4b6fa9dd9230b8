//! A fake cloud on one socket: Keystone tokens in front of a [`World`] of resources.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{Query, State},
    response::Response,
};
use http::{HeaderMap, Method, StatusCode, Uri};
use openstack::{Credentials, HttpTransport, Limits, Scope, Secret, Session, User};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::world::{MockRequest, World};

/// The one project of the tests.
pub(crate) const PROJECT: &str = "p1";

/// The user whose token comes from an unrestricted application credential.
pub(crate) const APPLICATION: &str = "pipeline";

type Shared = Arc<Mutex<World>>;

/// The fake cloud. Its tasks end with the test's runtime.
pub(crate) struct Cloud {
    pub(crate) url: String,
    world: Shared,
}

impl Cloud {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let world = Shared::default();
        let shared = Arc::clone(&world);
        let of = url.clone();
        let router = Router::new().fallback(answer).with_state((shared, of));
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self { url, world }
    }

    pub(crate) fn wire() -> Arc<HttpTransport> {
        Arc::new(HttpTransport::new(Limits::default(), None).unwrap())
    }

    /// Returns a session of the service user.
    pub(crate) fn session(&self) -> Session {
        let scope = Scope::Project(PROJECT.to_owned());
        let credentials = Credentials::Password { user: User::Id("alice".to_owned()), password: Secret::new("pw"), scope };
        Session::new(&self.url, credentials, Self::wire())
    }

    /// Gives the test direct access to the resources.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&mut World) -> T) -> T {
        look(&mut self.world.lock().unwrap())
    }

    /// The requests since the last time this was asked, without those for tokens.
    pub(crate) fn asked(&self) -> Vec<String> {
        let journal = self.with(|world| std::mem::take(&mut world.journal));
        journal.into_iter().filter(|line| !line.contains("/auth/tokens")).collect()
    }
}

async fn answer(
    State((world, url)): State<(Shared, String)>,
    method: Method,
    uri: Uri,
    Query(query): Query<BTreeMap<String, String>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let header = |name: &str| headers.get(name).map(|value| value.to_str().unwrap().to_owned()).unwrap_or_default();
    let body: Value = if body.is_empty() { Value::Null } else { serde_json::from_slice(&body).unwrap() };
    let mut world = world.lock().unwrap();
    world.journal.push(format!("{method} {uri}"));
    let path = uri.path().to_owned();
    if path == "/v3/auth/tokens" && method == Method::POST {
        return with_token(json_response(201, &token(&url, "alice")), "token-alice");
    }
    let user = header("x-auth-token").strip_prefix("token-").map(str::to_owned);
    let Some(user) = user.filter(|user| !world.ended.contains(user)) else {
        return json_response(401, &json!({ "error": { "code": 401, "message": "no such token", "title": "Unauthorized" } }));
    };
    if path == "/v3/auth/tokens" {
        assert_eq!(header("x-subject-token"), header("x-auth-token"), "of a token about itself");
        return json_response(200, &token(&url, &user));
    }
    if user == APPLICATION && path.starts_with("/v3/OS-TRUST/") {
        return json_response(
            403,
            &json!({ "error": { "code": 403, "message": "You are not authorized to perform the requested action." } }),
        );
    }
    let asked = MockRequest { method, path, query, body, accept: header("accept"), user };
    let (status, body) = world.answer(&asked);
    match body {
        Value::String(text) => Response::builder().status(status).body(Body::from(text)).unwrap(),
        Value::Null => Response::builder().status(status).body(Body::empty()).unwrap(),
        body => json_response(status, &body),
    }
}

fn json_response(status: u16, body: &Value) -> Response {
    let status = StatusCode::from_u16(status).unwrap();
    Response::builder().status(status).header("content-type", "application/json").body(Body::from(body.to_string())).unwrap()
}

fn with_token(mut answer: Response, token: &str) -> Response {
    answer.headers_mut().insert("x-subject-token", token.parse().unwrap());
    answer
}

/// Some endpoints end in a version, some do not, and one in a project.
fn token(url: &str, user: &str) -> Value {
    let service = |kind: &str, path: &str| json!({ "type": kind, "endpoints": [{ "interface": "public", "region_id": "here", "url": format!("{url}{path}") }] });
    json!({ "token": {
        "user": { "id": user, "name": user, "domain": { "id": "default" } },
        "project": { "id": PROJECT, "name": "alpha", "domain": { "id": "default" } },
        "application_credential": (user == APPLICATION).then(|| json!({ "id": "a1", "restricted": false })),
        "roles": [{ "id": "1", "name": "member" }],
        "issued_at": "2026-01-01T00:00:00.000000Z", "expires_at": "2026-01-01T01:00:00.000000Z",
        "catalog": [
            service("network", "/network"), service("compute", "/compute/v2.1"), service("image", "/image/v2/"),
            service("volumev3", &format!("/volume/v3/{PROJECT}")), service("load-balancer", "/balancer"), service("key-manager", "/keys"),
        ],
    } })
}
