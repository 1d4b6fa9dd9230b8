//! Pods, services and replication controllers on a real Kubernetes while the owner of their bay is killed, a node of it is lost, and its API server
//! dies.
//!
//! The server's own lists are the judge: in the end there is what the members list and what clients were told, once each, and nothing else of the bay.
//! It is the server that `scripts/kubernetes.sh up` starts, which also ends the node and the API server.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::{
    process::Command,
    time::{Instant, sleep},
};

use super::{Options, Stage, stage::sound};
use crate::{
    Error,
    check::coverage::Coverage,
    nemesis::{Fault, Target},
    report::{Summary, Table},
    rest::{Answer, Endpoint, Hopper, Request, baymodel},
};

/// The size of the campaign.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Times that the owner is killed in each phase.
    pub kills: u64,
    /// The kubeconfig of the server; its certificates stand beside it.
    pub kubeconfig: PathBuf,
    /// What ends and starts parts of the server.
    pub script: PathBuf,
}

/// Pods of a controller in the beginning, later, and after the API server's death.
const REPLICAS: (u64, u64, u64) = (20, 5, 8);
/// The port of a service is this and such a number.
const PORT: u64 = 8000;
/// Pods on their own, and services.
const EACH: usize = 4;
/// How long a member may take over one request: pods take their time to end.
const ATTEMPT: Duration = Duration::from_secs(60);
/// How long a client goes on with one request.
const PATIENCE: Duration = Duration::from_secs(240);
/// How long everything may take to come to rest.
const REST: Duration = Duration::from_secs(180);
/// How long a lost node may stay unseen, from its death on.
const SEEN: Duration = Duration::from_secs(30);
/// How long the API server stays dead after something was asked of it.
const DEAD: Duration = Duration::from_secs(5);
/// How long one question to the server may take.
const ASKED: Duration = Duration::from_secs(10);

/// The server itself, asked without any of the product's code.
struct Server {
    client: reqwest::Client,
    address: String,
}

impl Server {
    /// By a kubeconfig with its certificates beside it, as the script leaves them.
    fn open(kubeconfig: &Path) -> Result<Self, Error> {
        let beside = |name: &str| {
            let path = kubeconfig.with_file_name(name);
            std::fs::read(&path).map_err(Error::file("read", &path))
        };
        let text = std::fs::read_to_string(kubeconfig).map_err(Error::file("read", kubeconfig))?;
        let address = text.split("server: \"").nth(1).and_then(|rest| rest.split('"').next()).map(str::to_owned);
        let address = address.ok_or_else(|| Error::Setup(format!("{} names no server", kubeconfig.display())))?;
        let unusable =
            |error: reqwest::Error| Error::Setup(format!("the certificates beside {} cannot be used: {error}", kubeconfig.display()));
        let identity = [beside("admin.crt")?, beside("admin.key")?].concat();
        let client = reqwest::Client::builder()
            .no_proxy()
            .timeout(ASKED)
            .tls_certs_only(reqwest::Certificate::from_pem_bundle(&beside("authority.crt")?).map_err(unusable)?)
            .identity(reqwest::Identity::from_pem(&identity).map_err(unusable)?)
            .build()
            .map_err(unusable)?;
        Ok(Self { client, address })
    }

    /// The things of one kind of a bay, by name; of controllers with how many pods are ready.
    async fn things(&self, bay: &str, kind: &str) -> Result<BTreeMap<String, u64>, Error> {
        let path = format!("/api/v1/namespaces/jeroboam-{bay}/{kind}?labelSelector=jeroboam.workload");
        let lost = |error: reqwest::Error| Error::Setup(format!("the server does not list {kind}: {error}"));
        let answer = self.client.get(format!("{}{path}", self.address)).send().await.map_err(lost)?;
        let listed: Value = answer.json().await.map_err(lost)?;
        let rows = listed.get("items").and_then(Value::as_array).cloned().unwrap_or_default();
        let row = |row: &Value| {
            let name = row.pointer("/metadata/name")?.as_str()?.to_owned();
            Some((name, row.pointer("/status/readyReplicas").and_then(Value::as_u64).unwrap_or_default()))
        };
        Ok(rows.iter().filter_map(row).collect())
    }

    /// A field of one thing of a bay, `kind/name`; null where there is none.
    async fn field(&self, bay: &str, thing: &str, pointer: &str) -> Result<Value, Error> {
        let lost = |error: reqwest::Error| Error::Setup(format!("the server does not show {thing}: {error}"));
        let answer = self.client.get(format!("{}/api/v1/namespaces/jeroboam-{bay}/{thing}", self.address)).send().await.map_err(lost)?;
        let shown: Value = answer.json().await.map_err(lost)?;
        Ok(shown.pointer(pointer).cloned().unwrap_or_default())
    }

    /// Whether the bay has a namespace.
    async fn has_namespace(&self, bay: &str) -> Result<bool, Error> {
        let answer = self.client.get(format!("{}/api/v1/namespaces/jeroboam-{bay}", self.address)).send().await;
        answer.map(|answer| answer.status().is_success()).map_err(|error| Error::Setup(format!("the server does not answer: {error}")))
    }
}

/// What clients have been told is there: names by collection.
type Told = BTreeMap<&'static str, Vec<String>>;

struct Run<'a> {
    stage: &'a mut Stage,
    server: Server,
    hopper: Hopper,
    bay: String,
    plan: &'a Plan,
    kills: u64,
    table: Table,
}

/// Runs it.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let server = Server::open(&plan.kubeconfig)?;
    let entry = format!("lab={}", plan.kubeconfig.display());
    let tuning = [
        ("drivers.attach.kubeconfigs", entry.as_str()),
        ("drivers.docker.endpoint", ""),
        ("conductor.look_min", "1s"),
        ("conductor.look_max", "4s"),
    ];
    let mut stage = Stage::set(options, "kubernetes", 3, &tuning).await?;
    let hopper = stage.hopper.with_attempt(ATTEMPT).with_patience(PATIENCE);
    let title = format!("a bay on a real Kubernetes; its owner is killed -9 {} times in each phase", plan.kills);
    let table = Table::new(&title, &["phase", "accepted", "as it should be", "took, ms"]);
    let mut run = Run { stage: &mut stage, server, hopper, bay: String::new(), plan, kills: 0, table };
    let mut summary = Summary::default();
    let outcome = run.phases(&mut summary).await;
    let (kills, table) = (run.kills, run.table);
    outcome?;
    summary.table(table);
    summary.coverage("kubernetes", Coverage::default().with("kills of owners", kills, 3 * plan.kills));
    stage.last_questions(&mut summary).await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

/// What is asked for of one name.
fn manifest(collection: &str, name: &str, replicas: u64) -> Value {
    let labels = json!({"app": name});
    let pod = json!({"terminationGracePeriodSeconds": 1, "containers": [{"name": "c", "image": "jeroboam-test:1"}]});
    let spec = match collection {
        "pods" => pod,
        "services" => json!({"ports": [{"port": PORT + replicas}], "selector": labels}),
        _ => json!({"replicas": replicas, "selector": labels, "template": {"metadata": {"labels": labels}, "spec": pod}}),
    };
    json!({"metadata": {"name": name, "labels": {"app": name, "size": replicas.to_string()}}, "spec": spec})
}

/// The word of a collection in the server's paths.
fn kind(collection: &str) -> &str {
    if collection == "rcs" { "replicationcontrollers" } else { collection }
}

impl Run<'_> {
    async fn phases(&mut self, summary: &mut Summary) -> Result<(), Error> {
        self.make_bay().await?;
        let told = self.make(summary).await?;
        self.change(summary).await?;
        self.lose_a_node(summary).await?;
        self.lose_the_server(summary).await?;
        self.withdraw(&told, summary).await?;
        self.remove_bay(summary).await
    }

    async fn make_bay(&mut self) -> Result<(), Error> {
        let body = json!({"name": "real", "image_id": "none", "keypair_id": "chaos", "coe": "kubernetes", "driver": "attach"});
        let key = self.stage.chance.key();
        let model = self.one(Request::change(Method::POST, "/v1/clustertemplates", Some(body), key)).await?;
        let body = json!({"name": "real", "cluster_template_id": model, "node_count": 3});
        let key = self.stage.chance.key();
        self.bay = self.one(Request::change(Method::POST, "/v1/clusters", Some(body), key)).await?;
        self.until("the bay being made", REST, async |run| Ok(run.shown("status").await? == "CREATE_COMPLETE")).await.map(|_| ())
    }

    /// The uuid in the answer of a request that must be accepted.
    async fn one(&self, request: Request) -> Result<String, Error> {
        match self.hopper.send(&request).await {
            Answer::Done(reply) => Ok(baymodel::uuid(&reply).unwrap_or_default().to_owned()),
            other => Err(Error::Setup(format!("{}: {other:?}", request.path))),
        }
    }

    /// Waits until something holds; how long that took.
    async fn until(&self, what: &str, limit: Duration, holds: impl AsyncFn(&Self) -> Result<bool, Error>) -> Result<Duration, Error> {
        let began = Instant::now();
        while !holds(self).await.unwrap_or(false) {
            if began.elapsed() > limit {
                return Err(Error::late(what, limit));
            }
            sleep(Duration::from_millis(200)).await;
        }
        Ok(began.elapsed())
    }

    fn member(&self) -> Result<Endpoint, Error> {
        self.hopper.roster().at(0).ok_or_else(|| Error::Setup("no member".to_owned()))
    }

    /// A field of the bay as a member shows it.
    async fn shown(&self, field: &str) -> Result<String, Error> {
        let request = Request::get(format!("/v1/clusters/{}", self.bay)).newest();
        let reply = self.member()?.ask(&request, ASKED).await?;
        Ok(reply.body.get(field).and_then(Value::as_str).unwrap_or_default().to_owned())
    }

    /// Sends all of them at once, while the owner is killed again and again; how many were accepted.
    async fn struck(&mut self, requests: Vec<Request>, summary: &mut Summary) -> Result<usize, Error> {
        let hopper = self.hopper.clone();
        let asked = async move {
            let answers = futures::future::join_all(requests.iter().map(|request| hopper.send(request))).await;
            requests.into_iter().map(|request| request.path).zip(answers).collect::<Vec<_>>()
        };
        let (answers, killed) = tokio::join!(asked, self.kill());
        killed?;
        let mut accepted = 0;
        for (path, answer) in answers {
            match answer {
                Answer::Done(_) => accepted += 1,
                other => summary.finding(format!("a sound request to {path} was not carried out: {other:?}")),
            }
        }
        Ok(accepted)
    }

    async fn kill(&mut self) -> Result<(), Error> {
        for _ in 0..self.plan.kills {
            sleep(Duration::from_millis(self.stage.chance.between(0, 1500))).await;
            let victim = Target::Owner.find(&self.stage.cluster, &mut self.stage.chance).await?;
            let (from, to) = if self.stage.chance.percent(50) { (0, 1500) } else { (6000, 7500) };
            let down = Duration::from_millis(self.stage.chance.between(from, to));
            Fault::Kill.run(&mut self.stage.cluster, &victim, &self.stage.recorder, down).await?;
            self.kills += 1;
        }
        Ok(())
    }

    async fn make(&mut self, summary: &mut Summary) -> Result<Told, Error> {
        let names = |word: &str| (0..EACH).map(|number| format!("{word}-{number}")).collect::<Vec<_>>();
        let told: Told = BTreeMap::from([("pods", names("pod")), ("services", names("service")), ("rcs", vec!["many".to_owned()])]);
        let mut requests = Vec::new();
        for (collection, names) in &told {
            for name in names {
                let body = json!({"bay_uuid": self.bay, "manifest": manifest(collection, name, REPLICAS.0).to_string()});
                requests.push(Request::change(Method::POST, format!("/v1/{collection}"), Some(body), self.stage.chance.key()));
            }
        }
        let began = Instant::now();
        let accepted = self.struck(requests, summary).await?;
        let right = self.rests(&told, REPLICAS.0, summary).await?;
        self.row("made", accepted, right, began);
        Ok(told)
    }

    /// The request that gives one of them the manifest of this size.
    fn patch(&mut self, collection: &str, name: &str, replicas: u64) -> Request {
        let patch = json!([{"op": "replace", "path": "/manifest", "value": manifest(collection, name, replicas).to_string()}]);
        let path = format!("/v1/{collection}/{name}?bay_ident={}", self.bay);
        Request::change(Method::PATCH, path, Some(patch), self.stage.chance.key())
    }

    /// Gives the controller another size, a pod another label, and a service another port.
    async fn change(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let changed = [("rcs", "many"), ("pods", "pod-0"), ("services", "service-0")];
        let requests = changed.into_iter().map(|(collection, name)| self.patch(collection, name, REPLICAS.1)).collect();
        let began = Instant::now();
        let accepted = self.struck(requests, summary).await?;
        let told = BTreeMap::from([("rcs", vec!["many".to_owned()])]);
        let sized = self.rests(&told, REPLICAS.1, summary).await?;
        let taken = self.until("a pod and a service being as they were changed", REST, async |run| run.is_changed().await).await;
        if let Err(error) = &taken {
            summary.finding(error.to_string());
        }
        self.row("changed", accepted, sized && taken.is_ok(), began);
        Ok(())
    }

    /// Whether the server has the pod's new label, and the service's new port in the place of the old one.
    async fn is_changed(&self) -> Result<bool, Error> {
        let label = self.server.field(&self.bay, "pods/pod-0", "/metadata/labels/size").await?;
        let port = self.server.field(&self.bay, "services/service-0", "/spec/ports/0/port").await?;
        let second = self.server.field(&self.bay, "services/service-0", "/spec/ports/1").await?;
        let size = REPLICAS.1.to_string();
        Ok(label.as_str() == Some(size.as_str()) && port.as_u64() == Some(PORT + REPLICAS.1) && second.is_null())
    }

    async fn withdraw(&mut self, told: &Told, summary: &mut Summary) -> Result<(), Error> {
        let mut requests = Vec::new();
        for (collection, names) in told {
            for name in names {
                let path = format!("/v1/{collection}/{name}/{}", self.bay);
                requests.push(Request::change(Method::DELETE, path, None, self.stage.chance.key()));
            }
        }
        let began = Instant::now();
        let accepted = self.struck(requests, summary).await?;
        let nothing: Told = told.keys().map(|collection| (*collection, Vec::new())).collect();
        let right = self.rests(&nothing, 0, summary).await?;
        self.row("withdrawn", accepted, right, began);
        Ok(())
    }

    /// Whether server and members come to list exactly this.
    async fn rests(&mut self, told: &Told, ready: u64, summary: &mut Summary) -> Result<bool, Error> {
        self.stage.cluster.settled(REST).await?;
        let rests = self.until("the lists being as clients were told", REST, async |run| run.agree(told, ready).await).await;
        if rests.is_err() {
            for collection in told.keys() {
                let there = self.server.things(&self.bay, kind(collection)).await?;
                summary.finding(format!("{collection} should be {:?}, the server has {there:?}", told.get(collection)));
            }
        }
        Ok(rests.is_ok())
    }

    async fn agree(&self, told: &Told, ready: u64) -> Result<bool, Error> {
        for (collection, names) in told {
            let there = self.server.things(&self.bay, kind(collection)).await?;
            let sized = *collection != "rcs" || there.values().all(|pods| *pods == ready);
            if there.keys().ne(names.iter()) || !sized {
                return Ok(false);
            }
            for member in self.hopper.roster().all() {
                let request = Request::get(format!("/v1/{collection}?bay_ident={}", self.bay));
                let reply = member.ask(&request, ASKED).await?;
                let rows = reply.body.get(*collection).and_then(Value::as_array).cloned().unwrap_or_default();
                let mut listed: Vec<_> = rows.iter().filter_map(|row| row.get("name")?.as_str()).collect();
                listed.sort_unstable();
                if listed != *names {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Ends or starts a part of the server.
    async fn part(&self, verb: &str, part: &str) -> Result<(), Error> {
        let program = format!("{} {verb} {part}", self.plan.script.display());
        let output = Command::new(&self.plan.script).args([verb, part]).output().await;
        let reason = match output {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
            Err(error) => error.to_string(),
        };
        Err(Error::Program { program, reason })
    }

    async fn lose_a_node(&mut self, summary: &mut Summary) -> Result<(), Error> {
        self.until("a healthy bay", REST, async |run| Ok(run.shown("health_status").await? == "HEALTHY")).await?;
        let began = Instant::now();
        self.part("stop", "node-1").await?;
        let seen = self.until("a lost node being seen", SEEN, async |run| Ok(run.shown("health_status").await? == "UNHEALTHY")).await;
        if let Err(error) = &seen {
            summary.finding(error.to_string());
        }
        self.row("a node is lost: seen", 1, seen.is_ok(), began);
        self.part("start", "node-1").await?;
        self.until("a healthy bay again", REST, async |run| Ok(run.shown("health_status").await? == "HEALTHY")).await.map(|_| ())
    }

    /// The controller is given another size while the API server is dead, and has it when that is back.
    async fn lose_the_server(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        self.part("stop", "api").await?;
        let unseen = self.until("a dead API server being seen", SEEN, async |run| Ok(run.shown("health_status").await? != "HEALTHY")).await;
        if let Err(error) = &unseen {
            summary.finding(error.to_string());
        }
        let request = self.patch("rcs", "many", REPLICAS.2);
        let (answer, back) = tokio::join!(self.hopper.send(&request), async {
            sleep(DEAD).await;
            self.part("start", "api").await
        });
        back?;
        self.until("a healthy bay again", REST, async |run| Ok(run.shown("health_status").await? == "HEALTHY")).await?;
        // What was accepted has to come about by itself; only what was not is asked for again.
        let mut accepted = matches!(answer, Answer::Done(_));
        if !accepted {
            summary.note(format!("what was asked of a dead API server came to {answer:?}, and is asked for again"));
            let again = self.patch("rcs", "many", REPLICAS.2);
            accepted = sound(&self.hopper, &again, summary).await.is_some();
        }
        let told = BTreeMap::from([("rcs", vec!["many".to_owned()])]);
        let sized = self.rests(&told, REPLICAS.2, summary).await?;
        self.row("another size while the API server is dead", usize::from(accepted), unseen.is_ok() && sized, began);
        Ok(())
    }

    async fn remove_bay(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        let request = Request::change(Method::DELETE, format!("/v1/clusters/{}", self.bay), None, self.stage.chance.key());
        let accepted = self.struck(vec![request], summary).await?;
        let gone = self.until("the namespace going", REST, async |run| Ok(!run.server.has_namespace(&run.bay).await?)).await;
        if let Err(error) = &gone {
            summary.finding(error.to_string());
        }
        self.row("the bay is removed", accepted, gone.is_ok(), began);
        Ok(())
    }

    fn row(&mut self, phase: &str, accepted: usize, right: bool, began: Instant) {
        let right = if right { "yes" } else { "no" };
        self.table.row(&[phase.to_owned(), accepted.to_string(), right.to_owned(), began.elapsed().as_millis().to_string()]);
    }
}
