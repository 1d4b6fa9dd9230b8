//! The responses under load while Keystone is killed, slow, garbled, failing or hung.
//!
//! Clients, the API and the mock Keystone talk over real HTTP. Four kinds of requests run throughout: with
//! cached tokens, with valid but uncached tokens, with invalid tokens, and without a token. Timeouts are
//! shortened, so that tokens are revalidated during each fault.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use api::KeystoneSettings;
use bytes::Bytes;
use http::Request;
use openstack_client::{HttpTransport, Limits, Transport};
use testkit::backend::{
    Backend,
    cloud::{Fault, Scope, Service, describe_token},
};
use tokio::{net::TcpListener, task::JoinSet, time::Instant};

use crate::{cloud, server::Server};

/// As in production, but shorter.
const SETTINGS: KeystoneSettings = KeystoneSettings {
    cache_ttl: Duration::from_secs(4),
    grace: Duration::from_secs(60),
    wait: Duration::from_secs(3),
};

/// The latency of a slow Keystone.
const SLOW: Duration = Duration::from_secs(2);

/// Each client's pause between requests.
const PAUSE: Duration = Duration::from_millis(20);

/// The number of cached tokens.
const KNOWN: usize = 4;

/// The recovery time after a fault in which Keystone still responded.
const AFTER: Duration = Duration::from_millis(1500);

/// The recovery time after a hang: the last call's timeout plus the backoff.
const AFTER_SILENCE: Duration = Duration::from_millis(4500);

/// A request sent this close to a phase change may see either phase.
const EDGE: Duration = Duration::from_millis(700);

/// The kind of token that a request sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Known(usize),
    New,
    MadeUp,
    Nobody,
}

impl Kind {
    const fn word(self) -> &'static str {
        match self {
            Self::Known(_) => "known",
            Self::New => "new",
            Self::MadeUp => "made up",
            Self::Nobody => "none",
        }
    }

    fn token(self, number: usize) -> Option<String> {
        match self {
            Self::Known(which) => Some(format!("known-{which}")),
            Self::New => Some(format!("new-{number}")),
            Self::MadeUp => Some(format!("made-up-{number}")),
            Self::Nobody => None,
        }
    }
}

/// The statuses (`+` marks `Retry-After`) and latencies of one kind of request.
#[derive(Debug, Default)]
struct Received {
    statuses: BTreeMap<String, usize>,
    took: Vec<Duration>,
}

impl Received {
    fn quantile(&mut self, of: usize) -> Duration {
        self.took.sort();
        let last = self.took.len().saturating_sub(1);
        self.took.get(last * of / 100).copied().unwrap_or_default()
    }

    fn line(&mut self, phase: &str, kind: &str) -> String {
        let statuses: Vec<String> =
            self.statuses.iter().map(|(status, times)| format!("{status} × {times}")).collect();
        let half = self.quantile(50);
        let most = self.quantile(99);
        let all = self.quantile(100);
        format!("{phase:<10} {kind:<8} {:<28} {half:>9.1?} {most:>9.1?} {all:>9.1?}\n", statuses.join(", "))
    }
}

/// A completed request.
struct Sent {
    at: Instant,
    status: String,
    took: Duration,
}

/// The continuous load.
struct Load {
    cloud: Backend,
    api: SocketAddr,
    wire: HttpTransport,
    number: AtomicUsize,
    ended: AtomicBool,
}

impl Load {
    async fn one(&self, kind: Kind) -> Sent {
        let mut request = Request::get(format!("http://{}/v1/clusters", self.api));
        if let Some(token) = kind.token(self.number.fetch_add(1, Ordering::Relaxed)) {
            if kind != Kind::MadeUp {
                self.cloud.cloud(|cloud| {
                    cloud
                        .identity
                        .add_token(&token, describe_token("alice", Scope::Project("a"), cloud::MEMBER))
                });
            }
            request = request.header("x-auth-token", token);
        }
        let at = Instant::now();
        let answer = self.wire.send("the API", request.body(Bytes::new()).unwrap()).await.unwrap();
        let later = answer.headers.contains_key("retry-after");
        Sent {
            at,
            status: format!("{}{}", answer.status.as_u16(), if later { "+" } else { "" }),
            took: at.elapsed(),
        }
    }

    /// Sends requests of one kind until the test ends.
    async fn go_on(self: Arc<Self>, kind: Kind) -> (Kind, Vec<Sent>) {
        let mut came = Vec::new();
        while !self.ended.load(Ordering::Relaxed) {
            came.push(self.one(kind).await);
            tokio::time::sleep(PAUSE).await;
        }
        (kind, came)
    }
}

/// A fault, with its name, start and end.
struct Phase {
    name: &'static str,
    from: Instant,
    to: Instant,
}

struct Fixture {
    load: Arc<Load>,
    phases: Vec<Phase>,
    /// Keep the API alive.
    _server: Server,
    _front: JoinSet<()>,
}

async fn bed() -> Fixture {
    let backend = cloud::start(&[]).await;
    let server = Server::start_as(cloud::identity(&backend, SETTINGS), |_| ()).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let load = Load {
        cloud: backend,
        api: listener.local_addr().unwrap(),
        wire: HttpTransport::new(Limits { whole: Duration::from_secs(30), ..Limits::default() }, None)
            .unwrap(),
        number: AtomicUsize::new(0),
        ended: AtomicBool::new(false),
    };
    let mut front = JoinSet::new();
    let router = api::router(server.app.clone());
    front.spawn(async move { axum::serve(listener, router).await.unwrap() });
    Fixture { load: Arc::new(load), phases: Vec::new(), _server: server, _front: front }
}

impl Fixture {
    async fn last(&mut self, name: &'static str, long: Duration) {
        let from = Instant::now();
        tokio::time::sleep(long).await;
        self.phases.push(Phase { name, from, to: from + long - EDGE });
    }

    /// A healthy phase. Requests sent during or just after a fault are not counted, because they may have
    /// waited for Keystone.
    async fn well(&mut self, after: Duration) {
        tokio::time::sleep(after).await;
        self.last("well", Duration::from_secs(2)).await;
    }

    /// Without a fault, Keystone is killed.
    async fn trouble(&mut self, name: &'static str, fault: Option<Fault>) {
        match fault {
            Some(fault) => self.load.cloud.cloud(|cloud| cloud.faults.inject(Service::Keystone, fault)),
            None => self.load.cloud.listener().set_open(false),
        }
        self.last(name, Duration::from_secs(6)).await;
        match fault {
            Some(_) => self.load.cloud.cloud(|cloud| cloud.faults.clear()),
            None => self.load.cloud.listener().set_open(true),
        }
        self.well(if fault == Some(Fault::HANG) { AFTER_SILENCE } else { AFTER }).await;
    }
}

/// By phase and kind.
type Table = BTreeMap<(&'static str, &'static str), Received>;

fn table(phases: &[Phase], came: Vec<(Kind, Vec<Sent>)>) -> Table {
    let mut table = Table::new();
    for (kind, came) in came {
        for sent in came {
            let phase = phases.iter().find(|phase| phase.from <= sent.at && sent.at < phase.to);
            let Some(phase) = phase else { continue };
            let row = table.entry((phase.name, kind.word())).or_default();
            *row.statuses.entry(sent.status).or_default() += 1;
            row.took.push(sent.took);
        }
    }
    table
}

fn printed(table: &mut Table) -> String {
    let mut text = format!(
        "{:<10} {:<8} {:<28} {:>9} {:>9} {:>9}\n",
        "Keystone", "token", "answers", "p50", "p99", "longest"
    );
    for ((phase, kind), came) in table {
        text.push_str(&came.line(phase, kind));
    }
    text
}

/// Returns the statuses allowed for this kind of request in this phase; `+` marks `Retry-After`.
fn expected(phase: &str, kind: &str) -> &'static [&'static str] {
    match (phase, kind) {
        (_, "none") => &["401"],
        // Cached tokens keep working, whatever Keystone does.
        (_, "known") | ("well" | "slow (2 s)", "new") => &["200"],
        ("well" | "slow (2 s)", "made up") => &["401"],
        _ => &["503+"],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keystone_outage_serves_cached_tokens_and_asks_others_to_retry() {
    // One Keystone for each fault, because the phases take real time.
    tokio::join!(
        outage("killed", None),
        outage("slow (2 s)", Some(Fault::Slow(SLOW))),
        outage("garbage", Some(Fault::Body("<html><body>Back soon</body></html>"))),
        outage("failing", Some(Fault::Error(500, "no database"))),
        outage("silent", Some(Fault::HANG)),
    );
}

async fn outage(name: &'static str, fault: Option<Fault>) {
    let mut bed = bed().await;
    let mut clients = JoinSet::new();
    let known = (0..KNOWN).map(Kind::Known);
    for kind in known.chain([Kind::New, Kind::MadeUp, Kind::Nobody]) {
        clients.spawn(Arc::clone(&bed.load).go_on(kind));
    }
    bed.well(AFTER).await;
    bed.trouble(name, fault).await;
    bed.load.ended.store(true, Ordering::Relaxed);
    let mut table = table(&bed.phases, clients.join_all().await);
    let text = printed(&mut table);
    println!("{text}");
    for phase in [name, "well"] {
        for kind in ["known", "new", "made up", "none"] {
            let Some(came) = table.get_mut(&(phase, kind)) else {
                panic!("{phase}: nothing came with {kind}\n{text}")
            };
            let got: Vec<&str> = came.statuses.keys().map(String::as_str).collect();
            assert_eq!(got, expected(phase, kind), "{phase}, {kind}\n{text}");
            assert!(came.quantile(100) < SETTINGS.wait * 2, "{phase}, {kind}\n{text}");
            if kind == "known" {
                assert!(came.quantile(50) < SETTINGS.wait / 10, "who was known waits: {phase}\n{text}");
            }
        }
    }
}
