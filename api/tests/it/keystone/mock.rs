//! A mock Keystone over HTTP, with registered tokens and every failure mode of a real one.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use axum::{Router, body::Body, extract::State, routing::any};
use http::{HeaderValue, Request, Response};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use openstack::{Credentials, HttpTransport, Limits, Scope, Secret, Session, User};
use serde_json::{Value, json};
use tokio::{net::TcpListener, task::JoinSet};

/// The token that it issues to the service.
const OURS: &str = "token-of-the-service";

/// The prefix of tokens that are valid without registration, for a member of project `a`.
pub(crate) const GUEST: &str = "guest-";

/// The expiry of tokens whose lifetime does not matter.
pub(crate) const LATE: &str = "2099-01-01T00:00:00.000000Z";

/// Attempts to bind an address that was just released.
const TRIES: usize = 50;

/// The mock's behaviour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FailureMode {
    #[default]
    Well,
    /// Responds correctly, but late.
    Slow(Duration),
    /// Returns 200 with an invalid body.
    InvalidResponse,
    /// Returns 500.
    Broken,
    /// Accepts requests and never responds.
    TimedOut,
}

/// A token's scope.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TokenScope {
    Project(&'static str),
    Domain,
    System,
}

/// A token's identity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenOwner {
    pub(crate) user: &'static str,
    pub(crate) of: TokenScope,
    pub(crate) roles: &'static [&'static str],
}

#[derive(Debug, Default)]
struct MockState {
    /// The registered tokens.
    tokens: Mutex<BTreeMap<String, Value>>,
    mood: Mutex<FailureMode>,
    /// The number of validations.
    asked: AtomicUsize,
}

pub(crate) struct MockKeystone {
    address: SocketAddr,
    held: Arc<MockState>,
    /// The running server.
    process: JoinSet<()>,
}

impl MockKeystone {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut double = Self { address: listener.local_addr().unwrap(), held: Arc::default(), process: JoinSet::new() };
        double.serve(listener);
        double
    }

    fn serve(&mut self, listener: TcpListener) {
        let router = Router::new().fallback(any(answer)).with_state(Arc::clone(&self.held));
        self.process.spawn(accept(listener, router));
    }

    /// Stops listening and closes open connections.
    pub(crate) async fn kill(&mut self) {
        self.process.shutdown().await;
    }

    /// Restarts on the same address, with the same tokens.
    pub(crate) async fn revive(&mut self) {
        for _ in 0..TRIES {
            if let Ok(listener) = TcpListener::bind(self.address).await {
                return self.serve(listener);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("somebody else took {}", self.address);
    }

    pub(crate) fn feels(&self, mood: FailureMode) {
        *self.held.mood.lock().unwrap() = mood;
    }

    /// Registers a long-lived token.
    pub(crate) fn knows(&self, text: &str, holder: TokenOwner) {
        self.says(text, token(holder, LATE));
    }

    /// Registers a token with all its attributes.
    pub(crate) fn says(&self, text: &str, token: Value) {
        self.held.tokens.lock().unwrap().insert(text.to_owned(), token);
    }

    /// Revokes a token.
    pub(crate) fn forgets(&self, text: &str) {
        self.held.tokens.lock().unwrap().remove(text);
    }

    /// Returns the number of validations.
    pub(crate) fn asked(&self) -> usize {
        self.held.asked.load(Ordering::Relaxed)
    }

    /// Returns the service's own session.
    pub(crate) fn session(&self, limits: Limits) -> Session {
        let user = User::Id("jeroboam".to_owned());
        let credentials = Credentials::Password { user, password: Secret::new("pw"), scope: Scope::Project("service".to_owned()) };
        Session::new(&format!("http://{}", self.address), credentials, Arc::new(HttpTransport::new(limits, None).unwrap()))
    }
}

/// Builds Keystone's description of a token.
pub(crate) fn token(holder: TokenOwner, ends: &str) -> Value {
    let domain = json!({ "id": "default", "name": "Default" });
    let mut token = json!({
        "methods": ["password"], "audit_ids": ["x"], "issued_at": "2020-01-01T00:00:00.000000Z", "expires_at": ends,
        "user": { "id": holder.user, "name": holder.user, "domain": domain, "password_expires_at": null },
        "roles": holder.roles.iter().map(|role| json!({ "id": format!("id-of-{role}"), "name": role })).collect::<Value>(),
    });
    match holder.of {
        TokenScope::Project(id) => token["project"] = json!({ "id": id, "name": id, "domain": domain }),
        TokenScope::Domain => token["domain"] = domain,
        TokenScope::System => token["system"] = json!({ "all": true }),
    }
    token
}

/// Serves connections until the task ends.
pub(crate) async fn accept(listener: TcpListener, router: Router) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((stream, _)) = listener.accept().await else { continue };
        let service = TowerToHyperService::new(router.clone());
        connections.spawn(async move { http1::Builder::new().serve_connection(TokioIo::new(stream), service).await.is_ok() });
    }
}

async fn answer(State(held): State<Arc<MockState>>, request: Request<Body>) -> Response<Body> {
    let mood = *held.mood.lock().unwrap();
    match mood {
        FailureMode::Well => {}
        FailureMode::Slow(pause) => tokio::time::sleep(pause).await,
        FailureMode::InvalidResponse => return Response::new(Body::from("<html><body>Back soon</body></html>")),
        FailureMode::Broken => {
            return said(500, &json!({ "error": { "code": 500, "message": "no database", "title": "Internal Server Error" } }));
        }
        FailureMode::TimedOut => std::future::pending().await,
    }
    honest(&held, &request)
}

fn honest(held: &MockState, request: &Request<Body>) -> Response<Body> {
    let header = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match (request.method().as_str(), request.uri().path()) {
        ("POST", "/v3/auth/tokens") => {
            let service = TokenOwner { user: "jeroboam", of: TokenScope::Project("service"), roles: &["service"] };
            let mut login = said(201, &json!({ "token": token(service, LATE) }));
            login.headers_mut().insert("x-subject-token", HeaderValue::from_static(OURS));
            login
        }
        _ if header("x-auth-token") != OURS => said(401, &refusal(401)),
        ("GET", "/v3/auth/tokens") => {
            held.asked.fetch_add(1, Ordering::Relaxed);
            let subject = header("x-subject-token");
            let guest = TokenOwner { user: "guest", of: TokenScope::Project("a"), roles: &["member", "reader"] };
            let known = held.tokens.lock().unwrap().get(subject).cloned();
            match known.or_else(|| subject.starts_with(GUEST).then(|| token(guest, LATE))) {
                Some(token) => said(200, &json!({ "token": token })),
                None => said(404, &refusal(404)),
            }
        }
        ("GET", path) if path.starts_with("/v3/projects/") => said(200, &json!({ "project": {} })),
        _ => said(404, &refusal(404)),
    }
}

fn refusal(code: u16) -> Value {
    json!({ "error": { "code": code, "message": "no", "title": "No" } })
}

fn said(status: u16, body: &Value) -> Response<Body> {
    let answer = Response::builder().status(status).header("content-type", "application/json");
    answer.body(Body::from(body.to_string())).unwrap()
}
