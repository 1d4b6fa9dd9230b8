//! Runs the real command between a real member and the old controllers. Each of its changes passes through
//! [`State::change`], which checks the rules of the handover and can interrupt the command.

use std::{
    collections::BTreeSet,
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use certificates::{CertificateAuthority, Request};
use http::{Method, Response, request::Parts};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{
    Wait,
    backend::{
        Backend, Tls,
        cloud::PASSWORD,
        kubernetes::KubernetesRequest,
        listener::{self, Body, Listener, Lost},
        world::Answer,
    },
};

use super::{
    controllers::{Controllers, FAILED_MACHINE, Rows},
    write_kubeconfig,
};
use crate::{Member, jeroboam, member::block_on};

/// Stands in for Magnum's Python, and passes the program's last line to the test.
const PYTHON: &str = r#"
import _socket, sys
call = sys.stdin.read().rsplit('"', 2)[1]
link = _socket.socket()
link.connect(("127.0.0.1", int(sys.argv[1])))
link.sendall(f"POST /magnum HTTP/1.1\r\nhost: test\r\nconnection: close\r\ncontent-length: {len(call)}\r\n\r\n{call}".encode())
print("jeroboam-response", b"".join(iter(lambda: link.recv(65536), b"")).decode().partition("\r\n\r\n")[2])
"#;
const TOKENS: &str = "[[token]]\ntoken = 'secret'\nproject_id = 'demo'\nuser_id = 'demo'\nroles = ['admin', \
                      'member', 'reader']\n";
/// One loop removes all objects after the commit, and each repetition costs a hundred lists. So only the one
/// that the janitor watches and the last one are interrupted.
const SAMPLED_REMOVALS: [&str; 2] = ["/openstackclusters/", "/clusters/"];
const MAGNUM_API: &str = "/magnum/v1";
const WAIT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Interruption {
    /// The request fails, and has no effect.
    Refuse,
    /// It takes effect, and the command is killed before the response.
    Kill,
}

pub(super) struct State {
    pub old: Controllers,
    /// The stage that the members have last confirmed.
    pub stage: String,
    /// The changes that the last command has requested.
    pub changes: Vec<String>,
    pub violations: Vec<String>,
    /// Each change meets each of these once. One that a command requests twice counts as two.
    pub interruptions: &'static [Interruption],
    pub interrupted: BTreeSet<(String, usize, Interruption)>,
    /// Whether a backup loses its end on the way.
    pub cuts_backups: bool,
    command: Option<Pid>,
}

impl State {
    /// Records a change before its effect, and selects its interruption.
    fn change(&mut self, line: String) -> Option<Interruption> {
        let credentials = &self.old.credentials;
        let removes = line.starts_with("management DELETE") && !line.ends_with(credentials);
        if removes && !line.ends_with(FAILED_MACHINE) && self.old.management.get(credentials).is_object() {
            self.violations.push(format!("{line}, while the controllers have their credentials"));
        }
        let earlier = self.changes.iter().filter(|other| **other == line).count();
        self.changes.push(line.clone());
        if self.stage == "committed"
            && line.starts_with("management")
            && SAMPLED_REMOVALS.iter().all(|part| !line.contains(part))
        {
            return None;
        }
        self.interruptions
            .iter()
            .copied()
            .find(|kind| self.interrupted.insert((line.clone(), earlier, *kind)))
    }

    /// Follows a change's effect.
    fn changed(&mut self, interruption: Option<Interruption>) {
        self.old.reconcile();
        let running = self.old.with_pause(false);
        let rows = self.old.rows;
        if ["managed", "committing", "committed"].contains(&self.stage.as_str())
            && (rows == Rows::Live || !running.is_empty())
        {
            self.violations.push(format!(
                "{} after {:?}, but the rows are {rows:?} and {running:?} run",
                self.stage,
                self.changes.last()
            ));
        }
        if interruption == Some(Interruption::Kill) {
            kill(self.command.unwrap(), Signal::SIGKILL).unwrap();
        }
    }

    fn call_magnum(&mut self, body: &[u8]) -> Answer {
        let request: Value = serde_json::from_slice(&STANDARD.decode(body).unwrap()).unwrap();
        let action = request["action"].as_str().unwrap();
        if ["list_clusters", "read"].contains(&action) {
            return Answer::plain(200, self.old.call_magnum(&request));
        }
        let interruption = self.change(format!("Magnum {action}"));
        let response = if interruption == Some(Interruption::Refuse) {
            json!({"Err": "interrupted"})
        } else {
            self.old.call_magnum(&request)
        };
        self.changed(interruption);
        Answer::plain(200, response)
    }

    fn call_kubernetes(&mut self, is_management: bool, head: &Parts, body: &[u8]) -> Response<Body> {
        let request = KubernetesRequest::read("", head, body).unwrap();
        let path = head.uri.path();
        if let Some(etcd) = self.old.etcd.as_ref().filter(|_| path.ends_with("/portforward")) {
            return etcd.forward_port(head.clone());
        }
        if let Some(version) =
            self.old.saved["cluster"]["coe_version"].as_str().filter(|_| path == "/version")
        {
            return listener::response(Answer::plain(200, json!({"gitVersion": version})));
        }
        // The member labels its Nodes, and creates roles and a ConfigMap.
        let is_of_command = path.ends_with("/eviction")
            || (path.contains("/nodes/") && !String::from_utf8_lossy(body).contains("labels"));
        let counts = request.changes() && (is_management || is_of_command);
        let line = format!("{} {} {path}", if is_management { "management" } else { "cluster" }, head.method);
        let interruption = counts.then(|| self.change(line)).flatten();
        let api = if is_management { &mut self.old.management } else { &mut self.old.workload };
        let response = match api.watch(&request) {
            _ if interruption == Some(Interruption::Refuse) => refusal(),
            Some(lines) => listener::streamed(lines),
            None => listener::response(api.execute(&request).0),
        };
        if counts {
            self.changed(interruption);
        }
        response
    }
}

fn refusal() -> Response<Body> {
    listener::response(Answer::plain(403, json!({"message": "interrupted"})))
}

#[derive(Clone)]
struct Front {
    state: Arc<Mutex<State>>,
    member: String,
    http: reqwest::Client,
}

impl Front {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    async fn call_member(&self, method: Method, path: &str, body: Bytes, is_dry_run: bool) -> Answer {
        let request = self
            .http
            .request(method, format!("http://{}{path}", self.member))
            .header("x-auth-token", "secret");
        let request = request
            .header("openstack-api-version", "container-infra latest")
            .header("content-type", "application/json");
        let response = if is_dry_run { request.header("jeroboam-dry-run", "true") } else { request }
            .body(body)
            .send()
            .await
            .unwrap();
        let status = response.status().as_u16();
        let text = response.text().await.unwrap();
        Answer::plain(status, serde_json::from_str(&text).unwrap_or(text.into()))
    }

    async fn send(&self, line: &str, body: &Value) -> Answer {
        let (method, path) = line.split_once(' ').unwrap();
        self.call_member(
            method.parse().unwrap(),
            path,
            if body.is_null() { Bytes::new() } else { body.to_string().into() },
            false,
        )
        .await
    }

    /// Serves Magnum's host and API, the management cluster and the members.
    async fn serve(self, head: Parts, body: Bytes) -> Result<Response<Body>, Lost> {
        let path = head.uri.path();
        let is_dry_run = head.headers.contains_key("jeroboam-dry-run");
        if path == "/magnum" {
            return Ok(listener::response(self.lock().call_magnum(&body)));
        } else if let Some(path) = path.strip_prefix(MAGNUM_API) {
            let shown = self.lock().old.show_in_magnum(path);
            let status = if shown.is_some() { 200 } else { 404 };
            return Ok(listener::response(Answer::plain(status, shown.unwrap_or_default())));
        } else if !path.starts_with("/v1/") {
            return Ok(self.lock().call_kubernetes(true, &head, &body));
        } else if path == "/v1/jeroboam/backup" {
            let request =
                self.http.get(format!("http://{}{path}", self.member)).header("x-auth-token", "secret");
            let backup = request.send().await.unwrap().bytes().await.unwrap();
            let length = backup.len() - usize::from(self.lock().cuts_backups);
            return Ok(listener::whole("application/octet-stream", backup.slice(..length)));
        } else if head.method == Method::GET || is_dry_run {
            return Ok(listener::response(
                self.call_member(head.method.clone(), path, body, is_dry_run).await,
            ));
        }
        let stage =
            serde_json::from_slice::<Value>(&body).unwrap()["stage"].as_str().unwrap_or("held").to_owned();
        let interruption = self.lock().change(format!("members {stage}"));
        if interruption == Some(Interruption::Refuse) {
            return Ok(refusal());
        }
        let answer = self.call_member(head.method.clone(), path, body, false).await;
        let mut state = self.lock();
        if answer.status == 200 {
            state.stage = stage;
        }
        state.changed(interruption);
        Ok(listener::response(answer))
    }
}

pub(super) struct Handover {
    front: Front,
    listeners: [Listener; 2],
    member: Member,
    directory: TempDir,
}

fn start_member(directory: &TempDir, identity: &str, settings: &[(&str, &str)]) -> Member {
    let mut member = Member::new(directory.path());
    let keyring = secrets::Keyring::generate().unwrap();
    let now_ms = OsWallClock.now_ms();
    let request =
        Request { name: "members".to_owned(), names: vec!["127.0.0.1".to_owned()], now_ms, valid: WAIT };
    let issued = CertificateAuthority::new("test", now_ms).unwrap().issue(&request).unwrap();
    let address = format!("127.0.0.1:{}", crate::free_port());
    for key in ["autoscaler.listen", "autoscaler.advertise"] {
        member.set(key, &address);
    }
    let files = [
        ("autoscaler.tls_certificate", issued.certificate_pem.as_str()),
        ("autoscaler.tls_key", issued.key.pem()),
        ("api.tokens", TOKENS),
        ("drivers.openstack.password_file", PASSWORD),
        ("secrets.key_file", keyring.text().unwrap()),
    ];
    for (key, text) in files {
        fs::write(directory.path().join(key), text).unwrap();
        member.set(key, directory.path().join(key).to_str().unwrap());
    }
    let cloud = [
        ("auth_url", identity),
        ("user", "demo"),
        ("project", "demo"),
        ("api_cidr", "127.0.0.0/8"),
        ("poll", "200ms"),
    ];
    // The test boots the servers, so none uses this URL.
    for (key, value) in cloud.into_iter().chain([("api_url", "https://127.0.0.1:1")]) {
        member.set(&format!("drivers.openstack.{key}"), value);
    }
    for (key, value) in settings {
        member.set(key, value);
    }
    member.start(&["--bootstrap"]);
    member.status();
    member
}

impl Handover {
    /// Runs the recorded cluster of magnum-capi-helm, whose template the member has.
    pub(super) fn new() -> Self {
        let new = Self::of(&[], |backend| Controllers::new(backend, crate::free_port()));
        new.add_template();
        new
    }

    /// Runs any cluster, and a member with these further settings.
    pub(super) fn of(settings: &[(&str, &str)], old: impl FnOnce(Backend) -> Controllers) -> Self {
        let backend = block_on(Backend::start_cloud()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let member = start_member(&directory, &backend.identity(), settings);
        let old = old(backend);
        let url = old.saved["cluster"]["api_address"].as_str().unwrap();
        let api: SocketAddr = url.trim_start_matches("https://").parse().unwrap();
        let tls = Tls::issue(&old.cluster.ca.certificate, &old.cluster.ca.key, api.ip()).unwrap();
        let (stage, changes, violations, interrupted) = Default::default();
        let state = Arc::new(Mutex::new(State {
            old,
            stage,
            changes,
            violations,
            interruptions: &[],
            interrupted,
            cuts_backups: false,
            command: None,
        }));
        let front = Front {
            state,
            member: member.address.clone(),
            http: reqwest::Client::builder().no_proxy().build().unwrap(),
        };
        let first = front.clone();
        let second = front.clone();
        let of_cluster = move |head, body: Bytes| {
            std::future::ready(Ok(second.lock().call_kubernetes(false, &head, &body)))
        };
        let listeners = block_on(async {
            let others = Listener::start((Ipv4Addr::LOCALHOST, 0).into(), move |head, body| {
                first.clone().serve(head, body)
            });
            [others, Listener::start(api, of_cluster)].map(Result::unwrap)
        });
        listeners[1].set_tls(&tls).unwrap();
        write_kubeconfig(directory.path(), &listeners[0].url());
        fs::write(directory.path().join("python"), PYTHON).unwrap();
        let mut new = Self { front, listeners, member, directory };
        // The member refuses templates until it has raised the cluster version.
        new.until("GET /v1/jeroboam/status", &Value::Null, |answer| {
            answer.body["cluster_version"] == model::VERSION
        });
        new
    }

    fn add_template(&self) {
        let template = json!({
            "name": "t",
            "coe": "kubernetes",
            "image_id": "atomic",
            "driver": "openstack",
            "flavor_id": "m1.small",
        });
        let created = self.send("POST /v1/clustertemplates", &template);
        assert_eq!(created.status, 201, "{}", created.body);
        self.state().old.saved["cluster"]["cluster_template_id"] = created.body["uuid"].clone();
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.front.lock()
    }

    /// Sends a request such as `GET /v1/clusters` straight to the member.
    pub(super) fn send(&self, line: &str, body: &Value) -> Answer {
        block_on(self.front.send(line, body))
    }

    /// Repeats a request to the member until its response `fits`.
    #[track_caller]
    pub(super) fn until(&mut self, line: &str, body: &Value, fits: impl Fn(&Answer) -> bool) {
        let front = &self.front;
        let mut last = Value::Null;
        let result = block_on(self.member.until(line, Wait::every_ms(50, WAIT), async || {
            let answer = front.send(line, body).await;
            last.clone_from(&answer.body);
            fits(&answer)
        }));
        assert!(result.is_ok(), "{result:?}: {last}");
    }

    /// Stops the member, and starts it again after `edit`.
    pub(super) fn restart(&mut self, edit: impl FnOnce(&mut Member)) {
        self.member.kill();
        edit(&mut self.member);
        self.member.start(&[]);
        self.member.status();
        self.until("GET /v1/clusters", &Value::Null, |answer| answer.status == 200);
    }

    pub(super) fn save_backup(&self, name: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        crate::said(&self.member.ask(&["backup", "save", path.to_str().unwrap()]));
        path
    }

    pub(super) fn restore(&mut self, backup: &Path) {
        self.restart(|member| {
            fs::remove_dir_all(&member.data).unwrap();
            crate::said(&member.ask(&[
                "backup",
                "restore",
                backup.to_str().unwrap(),
                "--peer",
                &member.peer,
            ]));
        });
        self.state().stage.clear();
    }

    /// Returns those that a commit has saved.
    pub(super) fn backups(&self) -> Vec<PathBuf> {
        let paths = fs::read_dir(self.directory.path()).unwrap().map(|entry| entry.unwrap().path());
        paths.filter(|path| path.extension().is_some_and(|extension| extension == "backup")).collect()
    }

    pub(super) fn plan_deletion(&self, cluster: &str) -> Output {
        let url = format!("http://{}", self.front.member);
        jeroboam(&["cluster", "delete", cluster, "--plan"])
            .envs([("JEROBOAM_URL", url.as_str()), ("OS_TOKEN", "secret")])
            .output()
            .unwrap()
    }

    pub(super) fn set_api_open(&self, is_open: bool) {
        self.listeners[1].set_open(is_open);
    }

    /// Returns a command with the credentials of the cloud's administrator.
    fn administer(&self, arguments: &str) -> Command {
        let mut command = jeroboam(&Vec::from_iter(arguments.split(' ')));
        command.envs([("OS_USER_ID", "admin"), ("OS_PROJECT_ID", "admin"), ("OS_PASSWORD", PASSWORD)]);
        command.env("OS_AUTH_URL", self.state().old.backend.identity()).current_dir(self.directory.path());
        command
    }

    /// Imports Magnum's template, as an operator does before an adoption.
    pub(super) fn import_template(&self) -> Output {
        let url = self.listeners[0].url();
        let mut command = self.administer(&format!("import magnum --from {url}{MAGNUM_API} --to {url}/v1"));
        if let Some(driver) = self.state().old.saved["template"]["driver"].as_str() {
            command.arg(format!("--map-driver={driver}=openstack"));
        }
        command.output().unwrap()
    }

    pub(super) fn inspect(&self) -> Output {
        let url = self.listeners[0].url();
        let arguments = format!("adopt inspect --json --kubeconfig kubeconfig --from {url}{MAGNUM_API}");
        self.administer(&arguments).output().unwrap()
    }

    /// Runs a step of `jeroboam adopt` once, and checks that it has broken no rule.
    #[track_caller]
    pub(super) fn run(&self, arguments: &str) -> Output {
        let url = self.listeners[0].url();
        let port = self.listeners[0].address().port();
        let options = format!("--kubeconfig kubeconfig --settle 0s --timeout 60s --to {url}/v1");
        let mut command = self.administer(&format!("adopt {arguments} {options}"));
        command.arg("--magnum-python").arg(format!("python3 -I -S python {port}"));
        let mut state = self.state();
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        state.command = Some(Pid::from_raw(child.id().try_into().unwrap()));
        state.changes = Vec::new();
        drop(state);
        let output = child.wait_with_output().unwrap();
        self.state().command = None;
        let violations = self.state().violations.clone();
        assert_eq!(violations, [""; 0], "{output:?}");
        output
    }
}
