//! A mock OpenStack over HTTP for lookups: Keystone, Nova, Glance and Neutron, each with injectable faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use axum::{Router, extract::State, response::Response};
use http::{HeaderMap, Method, StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::TcpListener;

/// A fault of a service.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CloudFault {
    /// The connection is refused.
    Unreachable,
    /// Accepts the request and never responds.
    TimedOut,
    /// Returns 500.
    Broken,
    /// Returns 503.
    Busy,
    /// Returns invalid JSON.
    InvalidResponse,
    /// Returns 403.
    Forbidden,
    /// Rejects the token.
    Stranger,
    /// Is missing from the catalog.
    Absent,
}

/// The cloud's state.
#[derive(Default)]
pub(crate) struct World {
    pub(crate) journal: Vec<String>,
    pub(crate) trouble: BTreeMap<&'static str, CloudFault>,
    /// By `images`, `flavors`, `networks`, `subnets`.
    pub(crate) things: BTreeMap<&'static str, Vec<Value>>,
    /// As `user/name`.
    pub(crate) keypairs: BTreeSet<&'static str>,
    /// Whether Keystone forbids trusts to all application credentials.
    pub(crate) forbids_trusts: bool,
    /// Expired tokens.
    pub(crate) ended: BTreeSet<String>,
    /// The request ids that services received.
    pub(crate) ids: BTreeSet<String>,
}

/// The running mock. Its tasks end with the test's runtime.
#[derive(Clone)]
pub(crate) struct Cloud {
    pub(crate) url: String,
    world: Arc<Mutex<World>>,
    /// The latency of every service response.
    pub(crate) takes: Duration,
    under_way: Arc<AtomicUsize>,
    most: Arc<AtomicUsize>,
}

impl Cloud {
    pub(crate) async fn start(takes: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let world = World { keypairs: BTreeSet::from(["alice/ops"]), things: things(), ..World::default() };
        let world = Arc::new(Mutex::new(world));
        let cloud = Self { url, world, takes, under_way: Arc::default(), most: Arc::default() };
        let router = Router::new().fallback(answer).with_state(cloud.clone());
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        cloud
    }

    pub(crate) fn with<T>(&self, look: impl FnOnce(&mut World) -> T) -> T {
        look(&mut self.world.lock().unwrap())
    }

    /// Returns the requests since the last call.
    pub(crate) fn asked(&self) -> Vec<String> {
        self.with(|world| std::mem::take(&mut world.journal))
    }

    /// Returns the peak number of concurrent requests.
    pub(crate) fn most(&self) -> usize {
        self.most.load(Ordering::Relaxed)
    }

    fn token(&self, user: &str) -> Value {
        let trouble = self.with(|world| world.trouble.clone());
        let service = |(name, kind, path): (&str, &str, &str)| match trouble.get(name) {
            Some(CloudFault::Absent) => None,
            Some(CloudFault::Unreachable) => Some(endpoint(kind, "http://127.0.0.1:1")),
            _ => Some(endpoint(kind, &format!("{}{path}", self.url))),
        };
        let services = [("nova", "compute", "/nova/v2.1"), ("glance", "image", "/glance"), ("neutron", "network", "/neutron")];
        let catalog: Vec<Value> = services.into_iter().filter_map(service).collect();
        // Users whose names begin with `app-` have authenticated with an application credential.
        let credential = user.strip_prefix("app-").map(|kind| json!({ "id": "1", "restricted": kind == "restricted" }));
        json!({ "token": {
            "application_credential": credential,
            "user": { "id": user, "name": user, "domain": { "id": "default" } },
            "project": { "id": format!("p-{user}"), "name": "project", "domain": { "id": "default" } },
            "roles": [{ "id": "1", "name": "member" }, { "id": "2", "name": "reader" }],
            "issued_at": "2100-01-01T00:00:00.000000Z", "expires_at": "2100-01-01T01:00:00.000000Z", "catalog": catalog,
        } })
    }

    /// Responds as a service would.
    fn known(&self, user: &str, path: &str, query: &str) -> (u16, Value) {
        self.with(|world| {
            world.journal.push(if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") });
            if let Some(name) = path.strip_prefix("/nova/v2.1/os-keypairs/") {
                let there = world.keypairs.contains(format!("{user}/{name}").as_str());
                return if there { (200, json!({ "keypair": { "name": name } })) } else { (404, json!({})) };
            }
            let path = path.trim_end_matches("/detail");
            if let Some((_, id)) = path.split_once("/v2/images/") {
                let image = world.things["images"].iter().find(|image| image["id"] == id);
                return image.map_or((404, json!("no such image")), |image| (200, image.clone()));
            }
            let (_, kind) = path.rsplit_once('/').unwrap();
            let fits = |thing: &Value| {
                let mut wanted = query.split('&').filter_map(|part| part.split_once('='));
                wanted.all(|(key, value)| if key == "router:external" { thing[key] == true } else { thing[key] == value })
            };
            let things: Vec<&Value> = world.things[kind].iter().filter(|thing| fits(thing)).collect();
            (200, json!({ kind: things }))
        })
    }
}

/// One resource of each kind, two with the same name, and one that is incomplete.
fn things() -> BTreeMap<&'static str, Vec<Value>> {
    let image = |id: &str, name: &str, distro: Value| json!({ "id": id, "name": name, "status": "active", "os_distro": distro });
    let images = vec![
        image("11111111-2222-3333-4444-555555555555", "atomic", json!("fedora-atomic")),
        image("i2", "plain", json!(null)),
        image("i3", "twice", json!("ubuntu")),
        image("i4", "twice", json!("ubuntu")),
    ];
    let flavors = [("1", "small", 20), ("2", "diskless", 0)].map(|(id, name, disk)| json!({ "id": id, "name": name, "disk": disk }));
    let networks = [("n1", "public", true), ("n2", "inner", false), ("n3", "private", false), ("n4", "private", true)];
    let networks = networks.map(|(id, name, external)| json!({ "id": id, "name": name, "router:external": external }));
    let subnets = [("s1", "range"), ("s2", "two"), ("s3", "two")].map(|(id, name)| json!({ "id": id, "name": name }));
    BTreeMap::from([("images", images), ("flavors", flavors.to_vec()), ("networks", networks.to_vec()), ("subnets", subnets.to_vec())])
}

fn endpoint(kind: &str, url: &str) -> Value {
    json!({ "type": kind, "endpoints": [{ "interface": "public", "region_id": "here", "url": url }] })
}

async fn answer(State(cloud): State<Cloud>, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let header = |name: &str| headers.get(name).map(|value| value.to_str().unwrap().to_owned());
    if uri.path() == "/v3/auth/tokens" {
        match cloud.with(|world| world.trouble.get("keystone").copied()) {
            Some(CloudFault::TimedOut) => std::future::pending().await,
            Some(_) => return said(500, r#"{"error": {"code": 500, "message": "database is locked"}}"#),
            None => {}
        }
        if method == Method::POST {
            let mut made = said(201, &cloud.token("jeroboam").to_string());
            made.headers_mut().insert("x-subject-token", "jeroboam".parse().unwrap());
            return made;
        }
        let subject = header("x-subject-token").unwrap();
        // A real Keystone responds like this for a trust token with impersonation.
        if header("x-auth-token").unwrap() == subject && subject == "impersonated" {
            return said(403, r#"{"error": {"code": 403, "message": "identity:validate_token"}}"#);
        }
        // The member's cache entry outlives the token.
        if uri.query() != Some("nocatalog") && cloud.with(|world| world.ended.contains(&subject)) {
            return said(404, r#"{"error": {"code": 404, "message": "it has ended"}}"#);
        }
        return said(200, &cloud.token(&subject).to_string());
    }
    if uri.path() == "/v3/OS-TRUST/trusts" {
        let patched = cloud.with(|world| world.forbids_trusts);
        return if patched { said(403, r#"{"error": {"code": 403, "message": "no"}}"#) } else { said(200, r#"{"trusts": []}"#) };
    }
    let service = uri.path().split('/').nth(1).unwrap_or_default().to_owned();
    let trouble = cloud.with(|world| world.trouble.get(service.as_str()).copied());
    match trouble {
        Some(CloudFault::TimedOut) => std::future::pending().await,
        Some(CloudFault::Broken) => return said(500, r#"{"computeFault": {"code": 500, "message": "database is locked"}}"#),
        Some(CloudFault::Busy) => return said(503, "later"),
        Some(CloudFault::InvalidResponse) => return said(200, "<html>"),
        Some(CloudFault::Forbidden) => return said(403, r#"{"forbidden": {"code": 403, "message": "not for you"}}"#),
        Some(CloudFault::Stranger) => return said(401, r#"{"error": {"code": 401, "message": "who is that?"}}"#),
        Some(CloudFault::Unreachable | CloudFault::Absent) | None => {}
    }
    let open = cloud.under_way.fetch_add(1, Ordering::Relaxed) + 1;
    cloud.most.fetch_max(open, Ordering::Relaxed);
    tokio::time::sleep(cloud.takes).await;
    cloud.under_way.fetch_sub(1, Ordering::Relaxed);
    cloud.with(|world| world.ids.insert(header("x-openstack-request-id").unwrap()));
    let (status, body) = cloud.known(&header("x-auth-token").unwrap(), uri.path(), uri.query().unwrap_or_default());
    said(status, &body.to_string())
}

fn said(status: u16, body: &str) -> Response {
    let mut response = Response::new(axum::body::Body::from(body.to_owned()));
    *response.status_mut() = StatusCode::from_u16(status).unwrap();
    response
}
