//! A member and its API, called without sockets.

use std::{sync::Arc, time::Duration};

use api::{App, Identity, Policy, Settings, Tokens};
use axum::{Router, body::Body};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode};
use http_body_util::BodyExt;
use model::{Command, command::MemberStarted, member::Member as Record};
use raft::{
    Addresses, Boot, Handle, Member, Write,
    platform::{Executor, OsRandom, OsWallClock, Platform, Tcp},
};
use secrets::Keyring;
use serde_json::Value;
use storage::{Disk, SimDisk, Store};
use tokio::time::Instant;
use tower::ServiceExt;
use uuid::Uuid;

use crate::schema;

/// Tokens named after their roles: projects `a` and `b`, and `c` for an administrator.
const TOKENS: &str = r#"
    [[token]]
    token = "admin"
    project_id = "a"
    user_id = "root"
    roles = ["admin"]
    [[token]]
    token = "member"
    project_id = "a"
    user_id = "alice"
    roles = ["member"]
    [[token]]
    token = "colleague"
    project_id = "a"
    user_id = "carl"
    roles = ["member"]
    [[token]]
    token = "reader"
    project_id = "a"
    user_id = "rita"
    roles = ["reader"]
    [[token]]
    token = "nobody"
    project_id = "a"
    user_id = "nick"
    [[token]]
    token = "chief"
    project_id = "c"
    user_id = "carla"
    roles = ["admin", "member", "reader"]
    [[token]]
    token = "other"
    project_id = "b"
    user_id = "bob"
    roles = ["member"]
"#;

/// The master key of the test members.
const KEY: &str = "jeroboam-key-1:MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1ub3BxcnN0dXY=";

pub(crate) fn keyring() -> Keyring {
    Keyring::read(KEY).unwrap()
}

pub(crate) struct Server {
    router: Router,
    pub(crate) app: App,
    pub(crate) handle: Handle,
    _member: Member,
}

/// A fully read response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) text: String,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
    pub(crate) fn index(&self) -> u64 {
        self.header("jeroboam-index").unwrap().parse().unwrap()
    }
    /// Asserts the status and returns the response.
    #[track_caller]
    pub(crate) fn is(self, status: u16) -> Self {
        assert_eq!(self.status.as_u16(), status, "{}", self.text);
        self
    }
}

/// A request builder.
pub(crate) struct RequestBuilder<'s> {
    server: &'s Server,
    request: Request<Body>,
}

async fn read(response: http::Response<Body>) -> Answer {
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await.unwrap().to_bytes();
    Answer { status: parts.status, headers: parts.headers, text: String::from_utf8(bytes.to_vec()).unwrap() }
}

fn tokens() -> Identity {
    Identity::Tokens(Arc::new(Tokens::parse(TOKENS).unwrap()))
}

pub(crate) fn soon() -> Instant {
    Instant::now() + Duration::from_secs(10)
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::start_with(|_| ()).await
    }

    pub(crate) async fn start_with(set: impl FnOnce(&mut Settings)) -> Self {
        Self::start_whole(SimDisk::new(1).attach(), tokens(), set).await
    }

    pub(crate) async fn start_as(identity: Identity, set: impl FnOnce(&mut Settings)) -> Self {
        Self::start_whole(SimDisk::new(1).attach(), identity, set).await
    }

    pub(crate) async fn start_on(disk: Arc<dyn Disk>, set: impl FnOnce(&mut Settings)) -> Self {
        Self::start_whole(disk, tokens(), set).await
    }

    async fn start_whole(disk: Arc<dyn Disk>, identity: Identity, set: impl FnOnce(&mut Settings)) -> Self {
        #[cfg(feature = "faults")]
        model::planted::arm().unwrap();
        let store = Store::create(disk, Uuid::from_u128(7), 1).await.unwrap();
        let executor = Executor::current().unwrap();
        let platform = Platform {
            rng: Arc::new(OsRandom),
            wall: Arc::new(OsWallClock),
            network: Arc::new(Tcp),
            raft: executor.clone(),
            rest: executor,
        };
        let boot = Boot {
            store,
            platform,
            settings: raft::Settings::default(),
            tls: None,
            listen: "127.0.0.1:0".to_owned(),
            addresses: Addresses {
                peer: "127.0.0.1:1".to_owned(),
                api: "http://127.0.0.1:9511".to_owned(),
                name: "one".to_owned(),
            },
        };
        let member = raft::bootstrap(boot, soon()).await.unwrap();
        let handle = member.handle();
        let record = Record {
            number: 1,
            name: "one".to_owned(),
            incarnation: handle.incarnation(),
            drivers: ["attach", "local", "racks", "local@engine"].map(str::to_owned).into(),
            version_max: model::VERSION,
            weight: 100,
            ..Record::default()
        };
        let started = Write::system(Command::MemberStarted(MemberStarted { member: record }));
        handle.write(started, soon()).await.unwrap().outcome.into_result().unwrap();
        let mut settings = Settings {
            name: "one".to_owned(),
            request_timeout: Duration::from_secs(5),
            body_timeout: Duration::from_millis(300),
            container_timeout: Duration::from_secs(5),
            keyring: Some(keyring()),
            catalog: drivers::CATALOG,
            ..Settings::default()
        };
        set(&mut settings);
        let app = App::new(handle.clone(), identity, Policy::default(), settings);
        let server = Self { router: api::router(app.clone()), app, handle, _member: member };
        let document = Request::get("/openapi.json").header("host", "test:9511").body(Body::empty()).unwrap();
        let document = server.raw(document).await.into_body().collect().await.unwrap().to_bytes();
        schema::keep(&document);
        server
    }

    /// Builds a second API on the same Raft handle, as another member would have it.
    pub(crate) fn beside(&self, set: impl FnOnce(&mut Settings)) -> Router {
        let mut settings = Settings {
            request_timeout: Duration::from_secs(5),
            catalog: drivers::CATALOG,
            ..Settings::default()
        };
        set(&mut settings);
        api::router(App::new(self.handle.clone(), tokens(), Policy::default(), settings))
    }

    pub(crate) async fn raw(&self, request: Request<Body>) -> http::Response<Body> {
        self.router.clone().oneshot(request).await.unwrap()
    }

    pub(crate) fn ask(&self, method: &str, path: &str) -> RequestBuilder<'_> {
        let mut request = Request::new(Body::empty());
        *request.method_mut() = Method::from_bytes(method.as_bytes()).unwrap();
        *request.uri_mut() = path.parse().unwrap_or_else(|error| panic!("{path}: {error}"));
        request.headers_mut().insert("host", HeaderValue::from_static("test:9511"));
        RequestBuilder { server: self, request }.header("x-auth-token", "member")
    }

    pub(crate) fn get(&self, path: &str) -> RequestBuilder<'_> {
        self.ask("GET", path)
    }

    pub(crate) fn post(&self, path: &str, body: &str) -> RequestBuilder<'_> {
        self.ask("POST", path).body(body.to_owned())
    }

    pub(crate) fn patch(&self, path: &str, body: &str) -> RequestBuilder<'_> {
        self.ask("PATCH", path).body(body.to_owned())
    }
}

impl RequestBuilder<'_> {
    /// Sends the request to another API than the server's own.
    pub(crate) async fn send_to(self, router: &Router) -> Answer {
        read(router.clone().oneshot(self.request).await.unwrap()).await
    }

    pub(crate) fn header(mut self, name: &str, value: &str) -> Self {
        let name = HeaderName::from_bytes(name.as_bytes()).unwrap();
        self.request.headers_mut().insert(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        self
    }
    pub(crate) fn as_(self, token: &str) -> Self {
        self.header("x-auth-token", token)
    }
    pub(crate) fn anonymous(mut self) -> Self {
        self.request.headers_mut().remove("x-auth-token");
        self
    }
    /// Sets the microversion.
    pub(crate) fn at(self, version: &str) -> Self {
        self.header("openstack-api-version", &format!("container-infra {version}"))
    }
    pub(crate) fn body(self, body: impl Into<Body>) -> Self {
        self.typed("application/json", body)
    }
    pub(crate) fn typed(mut self, kind: &str, body: impl Into<Body>) -> Self {
        *self.request.body_mut() = body.into();
        self.header("content-type", kind)
    }
    pub(crate) async fn send(self) -> Answer {
        let method = self.request.method().to_string();
        let path = self.request.uri().path().to_owned();
        let answer = read(self.server.raw(self.request).await).await;
        let complaint = schema::complaint(&method, &path, answer.status.as_u16(), &answer.text);
        assert_eq!(
            complaint, None,
            "{method} {path}: {} is not what the document says: {}",
            answer.status, answer.text
        );
        answer
    }
}
