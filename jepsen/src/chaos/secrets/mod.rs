//! Plants secrets during bay lifecycles, then searches every file that the members wrote for their plaintext.
//!
//! Each bay is a stack on the scripted cloud, which receives the bay's CA key and so reveals it to the
//! harness. Each bay also gets a key pair with a private key generated here. The master key and then the data
//! keys are rotated while secrets are read through every member; no read may fail. The run also kills owners,
//! takes snapshots and a backup by the documented procedure, and uses verbose logging.
//!
//! Control strings, which are similar but not secret, prove that the search works.

pub(super) mod needles;

use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use self::needles::{Needles, canary, files};
use super::{Harness, Options, hang, outside};
use crate::{
    Error,
    backend::{Backend, Journal, Script, cloud},
    check::{Finding, coverage::Coverage},
    cluster::TOKEN,
    lock,
    nemesis::Target,
    report::{Progress, Summary, Table},
    rest::{Answer, Attempt, Endpoint, Request, bay, baymodel, cluster},
    workload::{Load, load::Stop},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of bays
    #[arg(long, default_value_t = 100)]
    pub bays: usize,
}

/// The members' log filter: everything from the product, and the important messages of libraries.
const TALKATIVE: &str = concat!(
    "info,openraft=error,raft=debug,storage=debug,",
    "api=trace,certificates=trace,conductor=trace,drivers=trace,node=trace,openstack=trace,secrets=trace"
);
/// The backup directory.
const BACKUP: &str = "backup";
/// Requests at once.
const CLIENTS: usize = 8;
/// Time limit for one phase.
const SETTLE_LIMIT: Duration = Duration::from_secs(180);
/// Time limit for one read.
const READ: Duration = Duration::from_secs(10);
/// Secrets are read for so long before and after the key is replaced.
const CALM: Duration = Duration::from_secs(2);

/// A key pair and its expected private key.
struct Pair {
    uuid: String,
    private: String,
}

/// Reads of private keys while the members' key was replaced.
#[derive(Debug, Default)]
struct Reads {
    all: u64,
    failed: Vec<String>,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    let script =
        Script { stack: (Duration::from_millis(50), Duration::from_millis(400)), ..Script::default() };
    let tuning =
        [("api.default_quota", "1000000"), ("secrets.key_reload", "50ms"), ("log.filter", TALKATIVE)];
    let (mut harness, backend) =
        Harness::with_cloud(options, "secrets", 3, &tuning, (script, Journal::of_changes())).await?;
    let secret = Needles::default();
    let open = Needles::default();
    let mut lives =
        Run { harness: &mut harness, backend: &backend, bays: Vec::new(), secret, open, moved: 0 };
    let mut summary = Summary::default();
    let reads = lives.all(plan, &mut summary).await?;
    let mut secret = lives.secret;
    let open = lives.open;
    let moved = lives.moved;
    harness.final_checks(&mut summary).await?;
    outside::judge(&backend, &harness.directory, &mut summary)?;

    let planted = secret.count() as u64;
    secret.add("the secret of the service user", cloud::SECRET);
    secret.add("a user's token", TOKEN);
    secret.add("a private key in PEM", "PRIVATE KEY-----");
    let mut places = places(&harness.cluster.names());
    places.push(BACKUP.to_owned());
    // Running members would keep writing and deleting files.
    harness.cluster.stop().await?;
    let known = judge(&harness.directory, &places, (&secret, &open), &mut summary)?;
    for failed in reads.failed.iter().take(5) {
        summary.finding(format!("a read failed during the master key rotation: {failed}"));
    }
    summary.note(format!(
        "during the master key rotation, {} private keys were read and {} reads failed",
        reads.all,
        reads.failed.len()
    ));
    let bays = plan.bays as u64;
    let coverage = Coverage::default()
        // Each bay has one pattern for its key pair and three for its CA key.
        .with("secrets planted", planted, 4 * bays)
        .with("locations with the control string", known, 4)
        .with("reads during the key rotation", reads.all, 100)
        .with("owner changes", moved, 1);
    summary.coverage("secrets", coverage);
    Ok(summary)
}

struct Run<'a> {
    harness: &'a mut Harness,
    backend: &'a Backend,
    bays: Vec<String>,
    /// Secrets, which must not be found.
    secret: Needles,
    /// Control strings, which must be found.
    open: Needles,
    /// Changes of owner by kill -9.
    moved: u64,
}

impl Run<'_> {
    async fn all(&mut self, plan: Plan, summary: &mut Summary) -> Result<Reads, Error> {
        let progress = Progress::new("secrets", 6);
        progress.at(0, "creating bays");
        self.create(plan.bays).await?;
        progress.at(1, "planting secrets");
        let pairs = Arc::new(self.plant(summary).await);
        progress.at(2, "resizing bays");
        self.resize(summary).await?;
        progress.at(3, "rotating the master key");
        let reads = self.replace_key(&pairs).await?;
        progress.at(4, "a backup");
        self.harness.cluster.compact().await;
        let name = Target::Follower.find(&self.harness.cluster, &mut self.harness.rng).await?;
        let to = self.harness.directory.join(BACKUP);
        self.harness.cluster.back_up(&name, &to).await?;
        progress.at(5, "deleting bays");
        self.remove(summary).await?;
        self.harness.cluster.compact().await;
        Ok(reads)
    }

    /// Creates the bays while the owner of one is killed.
    async fn create(&mut self, bays: usize) -> Result<(), Error> {
        let fields = json!({
            "name": "secrets",
            "image_id": "first",
            "keypair_id": "chaos",
            "coe": "swarm",
            "driver": "heat",
            "external_network_id": "public",
        });
        let request = cluster::template(fields, self.harness.rng.key());
        let model = self.harness.api_client.create(&request).await?;
        self.bays =
            hang::create_all(&self.harness.api_client, &mut self.harness.rng, &model, "secret-", bays)
                .await?;
        self.fail_over().await?;
        self.complete("CREATE_COMPLETE").await?;
        self.backend.look(|world, _| {
            for stack in world.cloud.stacks().into_values().flatten() {
                if let Some(key) = stack.parameters.get("ca_key").and_then(Value::as_str) {
                    self.secret.add_key("a bay's CA key", key);
                }
            }
        });
        Ok(())
    }

    async fn fail_over(&mut self) -> Result<(), Error> {
        if let Some(bay) = self.harness.rng.pick(&self.bays) {
            self.moved += u64::from(self.harness.fail_over(bay).await?);
        }
        Ok(())
    }

    /// Waits until all bays have this status.
    async fn complete(&self, status: &str) -> Result<(), Error> {
        outside::all_reach(self.harness, status, self.bays.len(), SETTLE_LIMIT).await
    }

    /// Gives each bay a key pair; the certificate is no secret.
    async fn plant(&mut self, summary: &mut Summary) -> Vec<Pair> {
        let mut pairs = Vec::new();
        for bay in &self.bays {
            let private = canary(&mut self.harness.rng);
            let public = canary(&mut self.harness.rng);
            let body =
                json!({"name": "pair", "bay_uuid": bay, "certificate": public, "private_key": private});
            let request =
                Request::change(Method::POST, "/v1/x509keypairs", Some(body), self.harness.rng.key());
            let Some(reply) = self.harness.api_client.expect_success(&request, summary).await else {
                continue;
            };
            self.secret.add("the private key of a key pair", &private);
            self.open.add("a certificate", &public);
            pairs.extend(baymodel::uuid(&reply).map(|uuid| Pair { uuid: uuid.to_owned(), private }));
        }
        pairs
    }

    async fn resize(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let requests: Vec<Request> =
            self.bays.iter().map(|bay| cluster::resize(bay, 2, &[], self.harness.rng.key())).collect();
        self.ask(&requests, summary).await;
        self.fail_over().await?;
        self.complete("UPDATE_COMPLETE").await
    }

    async fn remove(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let requests: Vec<Request> =
            self.bays.iter().map(|bay| bay::delete(bay, self.harness.rng.key())).collect();
        self.ask(&requests, summary).await;
        outside::gone(self.harness.api_client.roster(), self.backend, SETTLE_LIMIT).await
    }

    /// Sends valid requests with bounded concurrency.
    async fn ask(&self, requests: &[Request], summary: &mut Summary) {
        for some in requests.chunks(CLIENTS) {
            let answers = join_all(some.iter().map(|request| self.harness.api_client.send(request))).await;
            for answer in answers.into_iter().filter(|answer| !matches!(answer, Answer::Done(_))) {
                summary.finding(format!("a valid request failed: {answer:?}"));
            }
        }
    }

    /// Rotates the master key and the data keys while secrets are read through every member.
    async fn replace_key(&mut self, pairs: &Arc<Vec<Pair>>) -> Result<Reads, Error> {
        let mut load = Load::default();
        let reads = Arc::new(Mutex::new(Reads::default()));
        for member in self.harness.api_client.roster().all() {
            load.add(read(member, Arc::clone(pairs), Arc::clone(&reads), load.stop_signal()));
        }
        sleep(CALM).await;
        let keys = self.harness.cluster.replace_key().await;
        let member = Target::Follower.find(&self.harness.cluster, &mut self.harness.rng).await?;
        let resealed = self.harness.cluster.tell(&member, &["secrets", "reseal"]).await;
        sleep(CALM).await;
        load.stop().await;
        let resealed = resealed?;
        if !resealed.trim().ends_with(&format!(": {}", self.bays.len())) {
            return Err(Error::Setup(format!("not all bays got a new data key: {resealed}")));
        }
        for key in keys? {
            self.secret.add("the master key", key.trim().rsplit(':').next().unwrap_or_default());
        }
        let mut reads = lock(&reads);
        Ok(std::mem::take(&mut *reads))
    }
}

/// Reads one private key after the other through one member.
async fn read(member: Endpoint, pairs: Arc<Vec<Pair>>, reads: Arc<Mutex<Reads>>, stop: Stop) {
    for pair in pairs.iter().cycle() {
        if stop.is_cancelled() {
            return;
        }
        let wrong = match member.send(&Request::get(format!("/v1/x509keypairs/{}", pair.uuid)), READ).await {
            Attempt::Answered(reply)
                if reply.body.get("private_key").and_then(Value::as_str) == Some(pair.private.as_str()) =>
            {
                None
            }
            other => Some(other.to_string()),
        };
        let mut reads = lock(&reads);
        reads.all += 1;
        reads.failed.extend(wrong.map(|wrong| format!("{}: {wrong}", member.name)));
    }
}

/// Returns the paths that these members write to, relative to the run's directory.
pub(super) fn places(names: &[String]) -> Vec<String> {
    names.iter().flat_map(|name| [name.clone(), format!("{name}.log")]).collect()
}

/// Searches all files under these paths for secrets. Returns the number of paths that contain a control
/// string.
pub(super) fn judge(
    directory: &Path,
    places: &[String],
    (secret, open): (&Needles, &Needles),
    summary: &mut Summary,
) -> Result<u64, Error> {
    let columns = ["where", "files", "MiB", "plaintext secrets", "files with the control string"];
    let mut table = Table::new("files written by the members", &columns);
    let mut known = 0;
    for place in places {
        let all = files(&directory.join(place))?;
        let mut bytes = 0;
        let mut hits = 0_u64;
        let mut plain = 0_u64;
        for file in &all {
            let text = std::fs::read(file).map_err(Error::file("read", file))?;
            bytes += text.len();
            plain += u64::from(!open.found(&text).is_empty());
            for what in secret.found(&text) {
                hits += 1;
                let words = format!("found {what} in {}", file.display());
                summary.findings(
                    &[Finding { invariant: "no plaintext secret", words, key: None, at: None }],
                    &[],
                );
            }
        }
        known += u64::from(plain > 0);
        table.row(&[
            place.clone(),
            all.len().to_string(),
            (bytes >> 20).to_string(),
            hits.to_string(),
            plain.to_string(),
        ]);
    }
    summary.table(table);
    Ok(known)
}
