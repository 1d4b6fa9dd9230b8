//! `testkit`: the test kit as a process, for tests that are not written in Rust.
//!
//! Each line of standard input is a [`Request`] in JSON, and gets one line of JSON in response: the result,
//! or `{"error": …}`. The members and the mock backends end with standard input, or at SIGTERM.

use std::{collections::BTreeMap, path::PathBuf, process::ExitCode, time::Duration};

use serde::Deserialize;
use serde_json::{Value, json};
use testkit::{
    Clock, Error, Group, RandomSource,
    backend::{
        Backend, Journal, Masters, Script, Tls,
        cloud::{Cloud, Fault, PASSWORD, Service},
        kubernetes::{FakeKubernetes, path_of},
    },
    group::{Builder, Member},
    process::Program,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader, stdin},
    signal::unix::{SignalKind, signal},
};

/// The interval at which the stacks' APIs follow their stacks.
const MASTERS_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Request {
    /// `{"mock": DIRECTORY}` starts the mock backends. Returns their addresses, and the `settings` that point
    /// all drivers at them.
    Mock(PathBuf),
    /// `{"cloud": {"flavors": [{"name": …}]}}` gives the cloud all services and only these resources. Returns
    /// the users' `password`.
    Cloud(BTreeMap<String, Vec<Value>>),
    /// `"fail-glance"` makes the next request to Glance fail.
    FailGlance,
    /// `{"fail-stacks": true}` makes all later Heat actions fail.
    FailStacks(bool),
    /// `{"stack-api": URL}` sets the API address that all stacks report.
    StackApi(String),
    /// `"kubernetes"` starts a Kubernetes API on a port of its own, without TLS. Returns its `address`.
    Kubernetes,
    /// `{"kubernetes-tls": {"certificate": …, "key": …, "client_cas": …}}` turns on its TLS.
    KubernetesTls(Tls),
    /// `"boot-stacks"` reduces the cloud to Heat, for members that use a real cloud otherwise. Until SIGTERM,
    /// each action takes two seconds, and each Kubernetes stack has an API.
    BootStacks,
    /// `"serve-stacks"` gives each Kubernetes stack an API from now on, while this process waits for a request.
    ServeStacks,
    /// `{"put": {"api": URL, "objects": [{"kind": …}]}}` stores objects in the API of a stack.
    Put { api: String, objects: Vec<Value> },
    /// `{"group": {"binary": …, "directory": …, "members": [{}, {}, {}]}}` describes the members; [`Builder`]
    /// has all fields.
    Group(Builder),
    /// `"start"` starts those that do not run, and returns each member's `url`, and its `pid` if this process
    /// has started it.
    Start,
    /// `"start-detached"` does the same. If all are ready, they outlive this process.
    StartDetached,
    /// `{"kill": NUMBER}` sends SIGKILL.
    Kill(usize),
    /// `{"command": [WORD…]}` runs the CLI against member 1, and returns its output.
    Command(Vec<String>),
    /// `"stop"` stops the members gracefully.
    Stop,
}

#[derive(Default)]
struct Kit {
    backend: Option<Backend>,
    kubernetes: Option<FakeKubernetes>,
    masters: Option<Masters>,
    group: Option<Group>,
}

impl Kit {
    fn backend(&self) -> Result<&Backend, Error> {
        self.backend.as_ref().ok_or_else(|| Error::Setup("the mock backends do not run".to_owned()))
    }

    fn kubernetes(&self) -> Result<&FakeKubernetes, Error> {
        self.kubernetes.as_ref().ok_or_else(|| Error::Setup("the Kubernetes API does not run".to_owned()))
    }

    fn group(&mut self) -> Result<&mut Group, Error> {
        self.group.as_mut().ok_or_else(|| Error::Setup("no group is described".to_owned()))
    }

    fn update_masters(&mut self) -> Result<(), Error> {
        match (&self.backend, &mut self.masters) {
            (Some(backend), Some(masters)) => backend.cloud(|cloud| masters.reconcile(cloud)),
            _ => Ok(()),
        }
    }

    async fn serve(&mut self, line: &str) -> Result<Value, Error> {
        match serde_json::from_str(line).map_err(|error| Error::Setup(format!("invalid request: {error}")))? {
            Request::Mock(directory) => {
                let backend = Backend::start(
                    Clock::start(),
                    RandomSource::seeded(1),
                    Script::default(),
                    Journal::of_changes(),
                )
                .await?;
                let backend = self.backend.insert(backend);
                return Ok(json!({
                    "docker": backend.endpoint(),
                    "identity": backend.identity(),
                    "kubernetes": backend.kubernetes(),
                    "settings": backend.member_settings(&directory)?,
                }));
            }
            Request::Cloud(collections) => {
                let mut new = Cloud::with_all_services();
                for (kind, resources) in collections {
                    let kind = &*kind.leak();
                    for resource in resources {
                        new.resources.add(kind, resource);
                    }
                }
                self.backend()?.cloud(|cloud| *cloud = new);
                return Ok(json!({"password": PASSWORD}));
            }
            Request::FailGlance => self
                .backend()?
                .cloud(|cloud| cloud.faults.inject(Service::Glance, Fault::ErrorOnce(500, "no database"))),
            Request::FailStacks(fail) => {
                self.backend()?.play(Script { stack_failed: if fail { 100 } else { 0 }, ..Script::default() })
            }
            Request::StackApi(url) => self.backend()?.meddle(|world| world.api_address = url),
            Request::Kubernetes => {
                return Ok(
                    json!({"address": self.kubernetes.insert(FakeKubernetes::start()?).listener.address()}),
                );
            }
            Request::KubernetesTls(tls) => self.kubernetes()?.listener.set_tls(&tls)?,
            Request::BootStacks => boot_stacks(self.backend()?).await?,
            Request::ServeStacks => self.masters = Some(Masters::default()),
            Request::Put { api, objects } => {
                let api = self.masters.as_ref().and_then(|masters| masters.api(&api));
                let api = api.ok_or_else(|| Error::Setup("no stack has this API".to_owned()))?;
                for object in objects {
                    let path =
                        path_of(&object).ok_or_else(|| Error::Setup(format!("no path for {object}")))?;
                    api.with(|kubernetes| kubernetes.set(&path, object));
                }
            }
            Request::Group(builder) => self.group = Some(builder.build().await?),
            request @ (Request::Start | Request::StartDetached) => {
                let group = self.group()?;
                group.start().await?;
                let describe = |member: &Member| {
                    json!({
                        "url": format!("http://{}", member.address),
                        "pid": member.program.id(),
                    })
                };
                let members = group.members().iter().map(describe).collect();
                if matches!(request, Request::StartDetached) {
                    (1..=group.members().len())
                        .try_for_each(|number| group.program(number).map(Program::detach))?;
                }
                return Ok(members);
            }
            Request::Kill(number) => self.group()?.program(number)?.kill().await?,
            Request::Command(words) => {
                return Ok(self
                    .group()?
                    .command(1, &words.iter().map(String::as_str).collect::<Vec<_>>())
                    .await?
                    .into());
            }
            Request::Stop => self.group()?.stop().await?,
        }
        Ok(json!({}))
    }
}

async fn boot_stacks(backend: &Backend) -> Result<(), Error> {
    backend.play(Script { stack: (Duration::from_secs(2), Duration::from_secs(2)), ..Script::default() });
    backend.cloud(|cloud| {
        cloud.catalog.retain(|endpoint| endpoint.service == Service::Heat);
        cloud.identity.accepts_any_trust = true;
    });
    let mut masters = Masters::default();
    loop {
        backend.cloud(|cloud| masters.reconcile(cloud))?;
        tokio::time::sleep(MASTERS_INTERVAL).await;
    }
}

async fn serve() -> std::io::Result<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    let mut kit = Kit::default();
    let mut lines = BufReader::new(stdin()).lines();
    let requests = async {
        loop {
            let Ok(line) = tokio::time::timeout(MASTERS_INTERVAL, lines.next_line()).await else {
                kit.update_masters().map_err(std::io::Error::other)?;
                continue;
            };
            let Some(line) = line? else { return Ok(()) };
            println!(
                "{}",
                kit.serve(&line).await.unwrap_or_else(|error| json!({"error": error.to_string()}))
            );
        }
    };
    tokio::select! {
        result = requests => result,
        _ = terminated.recv() => Err(std::io::Error::other("terminated")),
    }
}

fn main() -> ExitCode {
    if std::env::args_os().len() > 1 {
        eprintln!("usage: testkit < REQUESTS   (tests/kit/src/main.rs lists them)");
        return ExitCode::from(2);
    }
    let served = tokio::runtime::Runtime::new().and_then(|runtime| {
        let served = runtime.block_on(serve());
        // A read of standard input cannot be cancelled.
        runtime.shutdown_background();
        served
    });
    served
        .inspect_err(|error| eprintln!("testkit: {error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
