//! An OpenStack cloud for any number of projects, whose servers boot.
//!
//! The kit's fake cloud searches all its resources for each list, so each project gets one of its own. A
//! token starts with its project.

use std::{
    collections::HashMap,
    net::Ipv4Addr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Method, Response, request::Parts};
use serde_json::{Value, json};
use testkit::backend::{
    VirtualHosts,
    cloud::{self, CloudRequest, Pace},
    listener::{self, Body, Listener, Lost},
};
use tokio::{
    runtime::{Builder, Runtime},
    sync::watch,
};

use crate::{Polls, Result, boot::Booter, kubernetes::Apis, lock};

/// The driver's user. It is a member of every project, and has the kit's password.
pub const USER: &str = "driver";
/// That user's own project.
pub const OWN_PROJECT: &str = "own";

const TOKEN_HEADER: &str = "x-auth-token";
/// A project's floating IPs are the next 256 addresses from here on.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

/// The running cloud, with its clusters' APIs. They end when it is dropped.
#[derive(Debug)]
pub struct Cloud {
    /// The polls of all clusters.
    pub polls: Arc<Polls>,
    state: Arc<State>,
    listener: Listener,
    _runtime: Runtime,
}

#[derive(Debug)]
struct State {
    projects: Mutex<HashMap<String, cloud::Cloud>>,
    calls: AtomicU64,
    began: Instant,
    booter: Arc<Booter>,
    /// The first boot that has failed.
    failure: watch::Sender<Option<String>>,
}

impl Cloud {
    /// Starts the cloud. Its servers join at the `host:port` of these members, and its masters serve
    /// `api_port`. Each node reports its unchanged status once per `heartbeat`.
    pub fn start(members: Vec<String>, api_port: u16, heartbeat: Duration) -> Result<Self> {
        // Each cluster takes a connection.
        testkit::process::raise_file_limit()?;
        let runtime = Builder::new_multi_thread().thread_name("cloud").enable_all().build()?;
        let polls = Arc::<Polls>::default();
        let hosts = runtime.block_on(async { VirtualHosts::start(api_port) })?;
        let booter = Arc::new(Booter::new(members, Apis::new(Arc::clone(&polls), hosts, heartbeat))?);
        let state = Arc::new(State {
            projects: Mutex::default(),
            calls: AtomicU64::new(0),
            began: Instant::now(),
            booter,
            failure: watch::Sender::new(None),
        });
        let served = Arc::clone(&state);
        let steps = Arc::clone(&polls);
        let serve = move |head: Parts, body: Bytes| {
            steps.record_step(|name| {
                head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
            });
            std::future::ready(served.respond(head, &body).ok_or(Lost))
        };
        let listener = runtime.block_on(async { Listener::start((Ipv4Addr::LOCALHOST, 0).into(), serve) })?;
        Ok(Self { polls, state, listener, _runtime: runtime })
    }

    /// Returns Keystone's URL.
    pub fn auth_url(&self) -> String {
        format!("{}/identity/v3", self.listener.url())
    }

    /// Returns the number of requests to all its services so far.
    pub fn calls(&self) -> u64 {
        self.state.calls.load(Ordering::Relaxed)
    }

    /// Runs `work`, but fails as soon as any server has failed to boot. Its cluster would never be complete.
    pub async fn while_servers_boot<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut failure = self.state.failure.subscribe();
        tokio::select! {
            result = work => result,
            Ok(failed) = failure.wait_for(Option::is_some) => Err(failed.clone().unwrap_or_default().into()),
        }
    }

    /// Makes a cluster's last worker ready or not.
    pub fn set_ready(&self, cluster: &str, is_ready: bool) -> Result<()> {
        self.state.booter.apis.change(cluster, |kubernetes| {
            let nodes = kubernetes.list("/api/v1/nodes");
            let last = nodes.last().and_then(|node| node["metadata"]["name"].as_str());
            last.into_iter()
                .for_each(|name| kubernetes.set_ready(name, if is_ready { "True" } else { "False" }));
        })
    }
}

impl State {
    fn respond(self: &Arc<Self>, mut head: Parts, body: &[u8]) -> Option<Response<Body>> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let of_token = take_project(&mut head, TOKEN_HEADER);
        take_project(&mut head, "x-subject-token");
        let login = of_token.is_none().then(|| as_password_login(body)).flatten();
        let (project, body) = match &login {
            Some((project, login)) => (project.clone(), login.as_bytes()),
            None => (of_token?, body),
        };
        let mut response = {
            let request = CloudRequest::read(&head, body)?;
            let mut projects = lock(&self.projects);
            let number = u32::try_from(projects.len()).ok()?;
            let cloud = projects.entry(project.clone()).or_insert_with(|| new_project(&project, number));
            cloud.pass(Pace { now: u64::try_from(self.began.elapsed().as_nanos()).ok()?, ..Pace::default() });
            cloud.execute(&request, "").0
        };
        response.token = response.token.map(|token| format!("{project}/{token}"));
        if head.method == Method::POST && head.uri.path().ends_with("/servers") && response.status == 202 {
            let state = Arc::clone(self);
            let server = serde_json::from_slice::<Value>(body).ok()?;
            tokio::spawn(async move {
                if let Err(error) =
                    state.booter.boot(&server["server"], |cluster| state.floating_ip(&project, cluster)).await
                {
                    let failure = format!("the server {} failed to boot: {error}", server["server"]["name"]);
                    state.failure.send_modify(|first| _ = first.get_or_insert(failure));
                }
            });
        }
        Some(listener::response(response))
    }

    /// Returns the address of a cluster's API.
    fn floating_ip(&self, project: &str, cluster: &str) -> Option<Ipv4Addr> {
        let projects = lock(&self.projects);
        let is_own =
            |address: &&Value| address["description"].as_str().is_some_and(|mark| mark.contains(cluster));
        projects.get(project)?.resources.list("floatingips").iter().find(is_own)?["floating_ip_address"]
            .as_str()?
            .parse()
            .ok()
    }
}

/// Removes the project from the token in a header, and returns it.
fn take_project(head: &mut Parts, header: &'static str) -> Option<String> {
    let prefixed = head.headers.remove(header)?;
    let (project, token) = prefixed.to_str().ok()?.split_once('/')?;
    head.headers.insert(header, token.parse().ok()?);
    Some(project.to_owned())
}

/// Returns the project of a login, and a body for that project's cloud. The driver logs in once and then changes
/// the scope of its token, which no other project's cloud knows.
fn as_password_login(body: &[u8]) -> Option<(String, String)> {
    let mut login: Value = serde_json::from_slice(body).ok()?;
    let user = json!({"id": USER, "password": cloud::PASSWORD});
    login["auth"]["identity"] = json!({"methods": ["password"], "password": {"user": user}});
    let scope = &login["auth"]["scope"]["project"];
    let project = scope["id"].as_str().or(scope["name"].as_str()).unwrap_or(OWN_PROJECT);
    Some((project.to_owned(), login.to_string()))
}

fn new_project(name: &str, number: u32) -> cloud::Cloud {
    let mut cloud = cloud::Cloud::with_all_services();
    cloud.resources.all("projects").push(json!({"id": name, "name": name, "domain_id": "default"}));
    cloud.add_user(USER, name, &["member"]);
    cloud.add_test_resources();
    cloud.next_floating_ip = (FIRST_ADDRESS.to_bits() + (number << 8)).into();
    cloud
}
