//! Runs pods, services and replication controllers on a real Kubernetes while the bay's owner, a node and the
//! API server fail.
//!
//! At the end, the API server must hold exactly the objects that the members list and that were acknowledged
//! to clients. `cargo xtask kubernetes` starts the server, and also stops the node and the API server.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Harness, Options, local::user::User};
use crate::{
    Error, Wait,
    check::coverage::Coverage,
    files,
    nemesis::Target,
    process,
    report::{Summary, Table},
    rest::{Answer, ApiClient, Request, cluster},
};

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// Kills of the bay's owner per phase
    #[arg(long, default_value_t = 3)]
    pub kills: u64,
    /// The kubeconfig of that Kubernetes
    #[arg(long, env = "JEROBOAM_TEST_KUBERNETES", value_name = "FILE")]
    pub kubeconfig: PathBuf,
    /// The task runner, which stops and starts Kubernetes components
    #[arg(long, env = "XTASK", value_name = "FILE")]
    pub xtask: PathBuf,
}

/// Pods of a controller in the beginning, later, and after the API server's death.
const REPLICAS: (u64, u64, u64) = (20, 5, 8);
/// The port of a service is this and such a number.
const PORT: u64 = 8000;
/// Pods on their own, and services.
const EACH: usize = 4;
/// Time limit for one attempt. Pods are slow to terminate.
const ATTEMPT: Duration = Duration::from_secs(60);
/// Time limit for one request, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(240);
/// Time limit for all operations to finish.
const SETTLE_LIMIT: Duration = Duration::from_secs(180);
/// Time limit from a node's failure to its detection.
const SEEN: Duration = Duration::from_secs(30);
/// The API server stays down for this long after a request that needs it.
const DEAD: Duration = Duration::from_secs(5);
/// Time limit for one request to the API server.
const ASKED: Duration = Duration::from_secs(10);

/// Time limit for stopping or starting a component.
const COMPONENT: Duration = Duration::from_secs(600);

/// Opens a kubeconfig with its certificates in the same directory, as the task runner writes them.
fn open(kubeconfig: &Path) -> Result<User, Error> {
    let beside = |name: &str| files::read(&kubeconfig.with_file_name(name));
    let server = files::read(kubeconfig)?
        .split("server: \"")
        .nth(1)
        .and_then(|rest| rest.split('"').next())
        .map(str::to_owned);
    let server = server
        .ok_or_else(|| Error::Setup(format!("the kubeconfig {} has no server", kubeconfig.display())))?;
    let unusable = |error: reqwest::Error| {
        Error::Setup(format!("failed to load the certificates next to {}: {error}", kubeconfig.display()))
    };
    let identity = beside("admin.crt")? + &beside("admin.key")?;
    let client = reqwest::Client::builder()
        .no_proxy()
        .timeout(ASKED)
        .tls_certs_only(
            reqwest::Certificate::from_pem_bundle(beside("ca.crt")?.as_bytes()).map_err(unusable)?,
        )
        .identity(reqwest::Identity::from_pem(identity.as_bytes()).map_err(unusable)?)
        .build()
        .map_err(unusable)?;
    Ok(User { client, server })
}

/// The names of acknowledged objects, by collection.
type Acknowledged = BTreeMap<&'static str, Vec<String>>;

struct Run<'a> {
    harness: &'a mut Harness,
    /// The server itself, asked without any of the product's code.
    server: User,
    api_client: ApiClient,
    bay: String,
    plan: &'a Plan,
    kills: u64,
    table: Table,
}

/// Runs it.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let server = open(&plan.kubeconfig)?;
    let entry = format!("lab={}", plan.kubeconfig.display());
    let tuning = [
        ("drivers.attach.kubeconfigs", entry.as_str()),
        ("drivers.docker.endpoint", ""),
        ("conductor.look_min", "1s"),
        ("conductor.look_max", "4s"),
    ];
    let mut harness = Harness::set(options, "kubernetes", 3, &tuning).await?;
    let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
    let title = format!("a bay on a real Kubernetes, with {} kills of its owner in each phase", plan.kills);
    let table = Table::new(&title, &["phase", "accepted", "correct", "took, ms"]);
    let mut run =
        Run { harness: &mut harness, server, api_client, bay: String::new(), plan, kills: 0, table };
    let mut summary = Summary::default();
    let outcome = run.phases(&mut summary).await;
    let kills = run.kills;
    let table = run.table;
    outcome?;
    summary.table(table);
    summary.coverage("kubernetes", Coverage::default().with("owners killed", kills, 3 * plan.kills));
    harness.finish(None, summary).await
}

/// Builds the manifest of an object.
fn manifest(collection: &str, name: &str, replicas: u64) -> Value {
    let labels = json!({"app": name});
    let pod = json!({
        "terminationGracePeriodSeconds": 1,
        "containers": [{"name": "c", "image": "jeroboam-test:1"}],
    });
    let spec = match collection {
        "pods" => pod,
        "services" => json!({"ports": [{"port": PORT + replicas}], "selector": labels}),
        _ => {
            json!({
                "replicas": replicas,
                "selector": labels,
                "template": {"metadata": {"labels": labels}, "spec": pod},
            })
        }
    };
    json!({"metadata": {"name": name, "labels": {"app": name, "size": replicas.to_string()}}, "spec": spec})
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
        let body = json!({
            "name": "real",
            "image_id": "none",
            "keypair_id": "chaos",
            "coe": "kubernetes",
            "driver": "attach",
        });
        let key = self.harness.rng.key();
        let model = self.api_client.create(&cluster::template(body, key)).await?;
        let body = json!({"name": "real", "cluster_template_id": model, "node_count": 3});
        let key = self.harness.rng.key();
        self.bay = self.api_client.create(&cluster::create(body, key)).await?;
        self.until("the bay to be created", SETTLE_LIMIT, async |run| {
            Ok(run.shown("status").await? == "CREATE_COMPLETE")
        })
        .await
    }

    /// Polls a condition, retrying after errors.
    async fn until(
        &self,
        what: &str,
        limit: Duration,
        holds: impl AsyncFn(&Self) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        Wait::every_ms(200, limit).until(what, async || Ok(holds(self).await.unwrap_or(false))).await
    }

    async fn until_healthy(&self, what: &str) -> Result<(), Error> {
        self.until(what, SETTLE_LIMIT, async |run| Ok(run.shown("health_status").await? == "HEALTHY")).await
    }

    /// Returns a field of the bay from the API.
    async fn shown(&self, field: &str) -> Result<String, Error> {
        let request = Request::get(format!("/v1/clusters/{}", self.bay)).newest();
        let reply = self.api_client.roster().first()?.ask(&request, ASKED).await?;
        Ok(reply.body.get(field).and_then(Value::as_str).unwrap_or_default().to_owned())
    }

    /// Gets a path in the bay's namespace from the API server.
    async fn on_server(&self, path: &str) -> Result<Value, Error> {
        self.server.json(&format!("namespaces/jeroboam-{}/{path}", self.bay)).await
    }

    /// Returns the API server's objects of a collection by name, with the number of ready pods for
    /// controllers.
    async fn things(&self, collection: &str) -> Result<BTreeMap<String, u64>, Error> {
        let kind = if collection == "rcs" { "replicationcontrollers" } else { collection };
        let listed = self.on_server(&format!("{kind}?labelSelector=jeroboam.workload")).await?;
        let row = |row: &Value| {
            Some((
                row["metadata"]["name"].as_str()?.to_owned(),
                row["status"]["readyReplicas"].as_u64().unwrap_or(0),
            ))
        };
        Ok(listed["items"].as_array().into_iter().flatten().filter_map(row).collect())
    }

    /// Sends all of them at once, while the owner is killed again and again; how many were accepted.
    async fn struck(&mut self, requests: Vec<Request>, summary: &mut Summary) -> Result<usize, Error> {
        let api_client = self.api_client.clone();
        let (answers, killed) = tokio::join!(
            futures::future::join_all(requests.iter().map(|request| api_client.send(request))),
            self.kill()
        );
        killed?;
        let mut accepted = 0;
        for (Request { path, .. }, answer) in requests.iter().zip(answers) {
            match answer {
                Answer::Done(_) => accepted += 1,
                other => summary.finding(format!("a valid request to {path} failed: {other:?}")),
            }
        }
        Ok(accepted)
    }

    async fn kill(&mut self) -> Result<(), Error> {
        for _ in 0..self.plan.kills {
            sleep(Duration::from_millis(self.harness.rng.between(0, 1500))).await;
            let victim = Target::Owner.find(&self.harness.cluster, &mut self.harness.rng).await?;
            let down = self.harness.downtime(0..1500, 6000..7500);
            self.harness.kill_for(&victim, down).await?;
            self.kills += 1;
        }
        Ok(())
    }

    async fn make(&mut self, summary: &mut Summary) -> Result<Acknowledged, Error> {
        let names = |word: &str| (0..EACH).map(|number| format!("{word}-{number}")).collect::<Vec<_>>();
        let told: Acknowledged = BTreeMap::from([
            ("pods", names("pod")),
            ("services", names("service")),
            ("rcs", vec!["many".to_owned()]),
        ]);
        let mut requests = Vec::new();
        for (collection, names) in &told {
            for name in names {
                let body = json!({
                    "bay_uuid": self.bay,
                    "manifest": manifest(collection, name, REPLICAS.0).to_string(),
                });
                requests.push(Request::change(
                    Method::POST,
                    format!("/v1/{collection}"),
                    Some(body),
                    self.harness.rng.key(),
                ));
            }
        }
        let began = Instant::now();
        let accepted = self.struck(requests, summary).await?;
        let right = self.rests(&told, REPLICAS.0, summary).await?;
        self.row("made", accepted, right, began);
        Ok(told)
    }

    /// Builds a request that replaces an object's manifest with one of this size.
    fn patch(&mut self, collection: &str, name: &str, replicas: u64) -> Request {
        let patch = json!([
            {"op": "replace", "path": "/manifest", "value": manifest(collection, name, replicas).to_string()},
        ]);
        let path = format!("/v1/{collection}/{name}?bay_ident={}", self.bay);
        Request::change(Method::PATCH, path, Some(patch), self.harness.rng.key())
    }

    /// Gives the controller another size, a pod another label, and a service another port.
    async fn change(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let changed = [("rcs", "many"), ("pods", "pod-0"), ("services", "service-0")];
        let requests =
            changed.into_iter().map(|(collection, name)| self.patch(collection, name, REPLICAS.1)).collect();
        let began = Instant::now();
        let accepted = self.struck(requests, summary).await?;
        let told = BTreeMap::from([("rcs", vec!["many".to_owned()])]);
        let sized = self.rests(&told, REPLICAS.1, summary).await?;
        let taken = self
            .until("the updates of a pod and a service to take effect", SETTLE_LIMIT, async |run| {
                run.is_changed().await
            })
            .await;
        let taken = summary.check(taken);
        self.row("changed", accepted, sized && taken, began);
        Ok(())
    }

    /// Returns whether the server has the pod's new label, and the service's new port instead of the old one.
    async fn is_changed(&self) -> Result<bool, Error> {
        let pod = self.on_server("pods/pod-0").await?;
        let service = self.on_server("services/service-0").await?;
        let size = REPLICAS.1.to_string();
        let ports = &service["spec"]["ports"];
        Ok(pod["metadata"]["labels"]["size"] == size
            && ports[0]["port"] == PORT + REPLICAS.1
            && ports[1].is_null())
    }

    async fn withdraw(&mut self, told: &Acknowledged, summary: &mut Summary) -> Result<(), Error> {
        let mut requests = Vec::new();
        for (collection, names) in told {
            for name in names {
                let path = format!("/v1/{collection}/{name}/{}", self.bay);
                requests.push(Request::change(Method::DELETE, path, None, self.harness.rng.key()));
            }
        }
        let began = Instant::now();
        let accepted = self.struck(requests, summary).await?;
        let nothing: Acknowledged = told.keys().map(|collection| (*collection, Vec::new())).collect();
        let right = self.rests(&nothing, 0, summary).await?;
        self.row("withdrawn", accepted, right, began);
        Ok(())
    }

    /// Returns whether the API server and the members converge on exactly these objects.
    async fn rests(&mut self, told: &Acknowledged, ready: u64, summary: &mut Summary) -> Result<bool, Error> {
        self.harness.cluster.settled(SETTLE_LIMIT).await?;
        let rests = self
            .until("the lists to match the acknowledged requests", SETTLE_LIMIT, async |run| {
                run.agree(told, ready).await
            })
            .await;
        if rests.is_err() {
            for collection in told.keys() {
                let there = self.things(collection).await?;
                summary.finding(format!(
                    "{collection} should be {:?}, but the API server has {there:?}",
                    told.get(collection)
                ));
            }
        }
        Ok(rests.is_ok())
    }

    async fn agree(&self, told: &Acknowledged, ready: u64) -> Result<bool, Error> {
        for (collection, names) in told {
            let there = self.things(collection).await?;
            let sized = *collection != "rcs" || there.values().all(|pods| *pods == ready);
            if there.keys().ne(names.iter()) || !sized {
                return Ok(false);
            }
            for member in self.api_client.roster().all() {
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
        process::run(&self.plan.xtask, &["kubernetes", verb, part], COMPONENT).await.map(drop)
    }

    async fn lose_a_node(&mut self, summary: &mut Summary) -> Result<(), Error> {
        self.until_healthy("the bay to be healthy").await?;
        let began = Instant::now();
        self.part("stop", "node-1").await?;
        let seen = self
            .until("the node failure to be detected", SEEN, async |run| {
                Ok(run.shown("health_status").await? == "UNHEALTHY")
            })
            .await;
        let seen = summary.check(seen);
        self.row("node failure detected", 1, seen, began);
        self.part("start", "node-1").await?;
        self.until_healthy("the bay to be healthy again").await
    }

    /// Resizes the controller while the API server is down, and checks the size after its restart.
    async fn lose_the_server(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        self.part("stop", "api").await?;
        let unseen = self
            .until("the API server failure to be detected", SEEN, async |run| {
                Ok(run.shown("health_status").await? != "HEALTHY")
            })
            .await;
        let unseen = summary.check(unseen);
        let request = self.patch("rcs", "many", REPLICAS.2);
        let (answer, back) = tokio::join!(self.api_client.send(&request), async {
            sleep(DEAD).await;
            self.part("start", "api").await
        });
        back?;
        self.until_healthy("the bay to be healthy again").await?;
        // An accepted request must complete by itself, so only an unaccepted one is repeated.
        let mut accepted = matches!(answer, Answer::Done(_));
        if !accepted {
            summary.note(format!("a request during the API server outage resulted in {answer:?}; retrying"));
            let again = self.patch("rcs", "many", REPLICAS.2);
            accepted = self.api_client.expect_success(&again, summary).await.is_some();
        }
        let told = BTreeMap::from([("rcs", vec!["many".to_owned()])]);
        let sized = self.rests(&told, REPLICAS.2, summary).await?;
        self.row("resize during an API server outage", usize::from(accepted), unseen && sized, began);
        Ok(())
    }

    async fn remove_bay(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        let request = cluster::delete(&self.bay, self.harness.rng.key());
        let accepted = self.struck(vec![request], summary).await?;
        let is_gone = async |run: &Self| {
            Ok(!(200..300).contains(&run.server.get(&format!("namespaces/jeroboam-{}", run.bay)).await?.0))
        };
        let gone = summary.check(self.until("the namespace to be deleted", SETTLE_LIMIT, is_gone).await);
        self.row("delete the bay", accepted, gone, began);
        Ok(())
    }

    fn row(&mut self, phase: &str, accepted: usize, right: bool, began: Instant) {
        let right = if right { "yes" } else { "no" };
        self.table.row(&[
            phase.to_owned(),
            accepted.to_string(),
            right.to_owned(),
            began.elapsed().as_millis().to_string(),
        ]);
    }
}
