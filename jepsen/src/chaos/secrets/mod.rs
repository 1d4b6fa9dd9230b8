//! Secrets are planted while bays live and die; in the end they are looked for in every file that the members have written.
//!
//! Each bay is a stack of the scripted cloud, which is told the key of the bay's authority: so that one is known here, too. Each gets a key pair with a
//! private key that is made up here. While all are there the members' own key for secrets is replaced, then their data keys, and secrets are read through every
//! member all the time: no read may fail. Owners are killed, a member is backed up as operators are told to do it, snapshots are taken, and the members log
//! more than they ever should.
//!
//! That the search finds what is there is shown by texts of the same kind that are no secret.

pub(super) mod needles;

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::needles::{Needles, canary, files};
use super::{Options, Stage, failover::made, hang, outside, stage::sound};
use crate::{
    Error,
    backend::{Backend, Journal, Script, heat},
    check::{Finding, coverage::Coverage},
    cluster::TOKEN,
    nemesis::Target,
    report::{Progress, Summary, Table},
    rest::{Answer, Attempt, Endpoint, Request, bay, baymodel, cluster},
    workload::{Load, load::Stop},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Bays.
    pub bays: usize,
}

/// What members say of themselves: of what is theirs everything, and of libraries what matters.
const TALKATIVE: &str = concat!(
    "info,openraft=error,raft=debug,storage=debug,",
    "api=trace,certificates=trace,conductor=trace,drivers=trace,node=trace,openstack=trace,secrets=trace"
);
/// Where the backup lies.
const BACKUP: &str = "backup";
/// Requests at once.
const CLIENTS: usize = 8;
/// How long all bays may take over one phase.
const REST: Duration = Duration::from_secs(180);
/// How long one read may take.
const READ: Duration = Duration::from_secs(10);
/// Secrets are read for so long before and after the key is replaced.
const CALM: Duration = Duration::from_secs(2);

/// A key pair, and what its private key must be.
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
    let script = Script { stack: (Duration::from_millis(50), Duration::from_millis(400)), ..Script::default() };
    let tuning = [("api.default_quota", "1000000"), ("secrets.key_reload", "50ms"), ("log.filter", TALKATIVE)];
    let (mut stage, backend) = Stage::with_cloud(options, "secrets", 3, &tuning, (script, Journal::of_changes())).await?;
    let (secret, open) = (Needles::default(), Needles::default());
    let mut lives = Lives { stage: &mut stage, backend: &backend, bays: Vec::new(), secret, open, moved: 0 };
    let mut summary = Summary::default();
    let reads = lives.all(plan, &mut summary).await?;
    let (mut secret, open, moved) = (lives.secret, lives.open, lives.moved);
    stage.last_questions(&mut summary).await?;
    outside::judge(&backend, &stage.folder, &mut summary)?;

    let planted = secret.count() as u64;
    secret.add("the secret of the members' user in the cloud", heat::SECRET);
    secret.add("a user's token", TOKEN);
    secret.add("a private key in PEM", "PRIVATE KEY-----");
    let mut places = places(&stage.cluster.names());
    places.push(BACKUP.to_owned());
    // What still runs writes, and removes what it has written.
    stage.cluster.stop().await?;
    let known = judge(&stage.folder, &places, (&secret, &open), &mut summary)?;
    for failed in reads.failed.iter().take(5) {
        summary.finding(format!("a read failed while the members' key was replaced: {failed}"));
    }
    summary.note(format!("while the members' key was replaced {} private keys were read, {} reads failed", reads.all, reads.failed.len()));
    let bays = plan.bays as u64;
    let coverage = Coverage::default()
        // Of each bay one of a key pair and three traces of the authority's key.
        .with("texts planted", planted, 4 * bays)
        .with("places with what is no secret", known, 4)
        .with("reads while the key was replaced", reads.all, 100)
        .with("changes of owner", moved, 1);
    summary.coverage("secrets", coverage);
    Ok(summary)
}

struct Lives<'a> {
    stage: &'a mut Stage,
    backend: &'a Backend,
    bays: Vec<String>,
    /// What must be found nowhere.
    secret: Needles,
    /// What must be found.
    open: Needles,
    /// Changes of owner by kill -9.
    moved: u64,
}

impl Lives<'_> {
    async fn all(&mut self, plan: Plan, summary: &mut Summary) -> Result<Reads, Error> {
        let progress = Progress::new("secrets", 6);
        progress.at(0, "bays are made");
        self.create(plan.bays).await?;
        progress.at(1, "secrets are planted");
        let pairs = Arc::new(self.plant(summary).await);
        progress.at(2, "bays get another size");
        self.resize(summary).await?;
        progress.at(3, "another key for secrets");
        let reads = self.replace_key(&pairs).await?;
        progress.at(4, "a backup");
        self.stage.cluster.compact().await;
        let name = Target::Follower.find(&self.stage.cluster, &mut self.stage.chance).await?;
        let to = self.stage.folder.join(BACKUP);
        self.stage.cluster.back_up(&name, &to).await?;
        progress.at(5, "bays are removed");
        self.remove(summary).await?;
        self.stage.cluster.compact().await;
        Ok(reads)
    }

    /// Makes the bays while the owner of one is killed.
    async fn create(&mut self, bays: usize) -> Result<(), Error> {
        let fields = json!({
            "name": "secrets", "image_id": "first", "keypair_id": "chaos", "coe": "swarm", "driver": "heat", "external_network_id": "public",
        });
        let request = cluster::template(fields, self.stage.chance.key());
        let model = made(self.stage, request).await?;
        self.bays = hang::create_all(&self.stage.hopper, &mut self.stage.chance, &model, "secret-", bays).await?;
        self.fail_over().await?;
        self.complete("CREATE_COMPLETE").await?;
        self.backend.look(|world, _| {
            for stack in world.heat.stacks().into_values().flatten() {
                if let Some(key) = stack.parameters.get("ca_key").and_then(Value::as_str) {
                    self.secret.add_key("the key of a bay's authority", key);
                }
            }
        });
        Ok(())
    }

    async fn fail_over(&mut self) -> Result<(), Error> {
        if let Some(bay) = self.stage.chance.pick(&self.bays) {
            self.moved += u64::from(self.stage.fail_over(bay).await?);
        }
        Ok(())
    }

    /// Waits until all bays have this status.
    async fn complete(&self, status: &str) -> Result<(), Error> {
        let began = Instant::now();
        loop {
            let list = outside::list(self.stage.hopper.roster()).await.unwrap_or_default();
            let complete = list.all.iter().filter(|bay| bay.status == status).count();
            if complete == self.bays.len() {
                return Ok(());
            }
            if began.elapsed() > REST {
                return Err(Error::late(format!("{} bays being {status} ({complete} are)", self.bays.len()), REST));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Gives each bay a key pair; the certificate is no secret.
    async fn plant(&mut self, summary: &mut Summary) -> Vec<Pair> {
        let mut pairs = Vec::new();
        for bay in &self.bays {
            let (private, public) = (canary(&mut self.stage.chance), canary(&mut self.stage.chance));
            let body = json!({"name": "pair", "bay_uuid": bay, "certificate": public, "private_key": private});
            let request = Request::change(Method::POST, "/v1/x509keypairs", Some(body), self.stage.chance.key());
            let Some(reply) = sound(&self.stage.hopper, &request, summary).await else { continue };
            self.secret.add("the private key of a key pair", &private);
            self.open.add("a certificate", &public);
            pairs.extend(baymodel::uuid(&reply).map(|uuid| Pair { uuid: uuid.to_owned(), private }));
        }
        pairs
    }

    async fn resize(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let requests: Vec<Request> = self.bays.iter().map(|bay| cluster::resize(bay, 2, &[], self.stage.chance.key())).collect();
        self.ask(&requests, summary).await;
        self.fail_over().await?;
        self.complete("UPDATE_COMPLETE").await
    }

    async fn remove(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let requests: Vec<Request> = self.bays.iter().map(|bay| bay::delete(bay, self.stage.chance.key())).collect();
        self.ask(&requests, summary).await;
        outside::gone(self.stage.hopper.roster(), self.backend, REST).await
    }

    /// Sends sound requests, some at a time.
    async fn ask(&self, requests: &[Request], summary: &mut Summary) {
        for some in requests.chunks(CLIENTS) {
            let answers = join_all(some.iter().map(|request| self.stage.hopper.send(request))).await;
            for answer in answers.into_iter().filter(|answer| !matches!(answer, Answer::Done(_))) {
                summary.finding(format!("a sound request was not carried out: {answer:?}"));
            }
        }
    }

    /// The members get another key of their own, and the bays other data keys, while secrets are read through each of them.
    async fn replace_key(&mut self, pairs: &Arc<Vec<Pair>>) -> Result<Reads, Error> {
        let (mut load, reads) = (Load::default(), Arc::new(Mutex::new(Reads::default())));
        for member in self.stage.hopper.roster().all() {
            load.add(read(member, Arc::clone(pairs), Arc::clone(&reads), load.stop_signal()));
        }
        sleep(CALM).await;
        let keys = self.stage.cluster.replace_key().await;
        let member = Target::Follower.find(&self.stage.cluster, &mut self.stage.chance).await?;
        let resealed = self.stage.cluster.tell(&member, &["secrets", "reseal"]).await;
        sleep(CALM).await;
        load.stop().await;
        let resealed = resealed?;
        if !resealed.trim().ends_with(&format!(": {}", self.bays.len())) {
            return Err(Error::Setup(format!("not all bays have got another data key: {resealed}")));
        }
        for key in keys? {
            self.secret.add("the members' own key", key.trim().rsplit(':').next().unwrap_or_default());
        }
        let mut reads = reads.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(std::mem::take(&mut *reads))
    }
}

/// Reads one private key after the other through one member.
async fn read(member: Endpoint, pairs: Arc<Vec<Pair>>, reads: Arc<Mutex<Reads>>, stop: Stop) {
    for pair in pairs.iter().cycle() {
        if stop.is_told() {
            return;
        }
        let wrong = match member.send(&Request::get(format!("/v1/x509keypairs/{}", pair.uuid)), READ).await {
            Attempt::Answered(reply) if reply.body.get("private_key").and_then(Value::as_str) == Some(pair.private.as_str()) => None,
            Attempt::Answered(reply) => Some(format!("{} {}", reply.status, reply.body)),
            Attempt::Unreachable(reason) | Attempt::Lost(reason) => Some(reason),
        };
        let mut reads = reads.lock().unwrap_or_else(PoisonError::into_inner);
        reads.all += 1;
        reads.failed.extend(wrong.map(|wrong| format!("{}: {wrong}", member.name)));
    }
}

/// Where members of these names write, in the folder of their run.
pub(super) fn places(names: &[String]) -> Vec<String> {
    names.iter().flat_map(|name| [name.clone(), format!("{name}.log")]).collect()
}

/// Looks for secrets in all files of these places; in how many places it found what is none.
pub(super) fn judge(folder: &Path, places: &[String], (secret, open): (&Needles, &Needles), summary: &mut Summary) -> Result<u64, Error> {
    let columns = ["where", "files", "MiB", "secrets in the clear", "files with what is no secret"];
    let mut table = Table::new("what the members have written", &columns);
    let mut known = 0;
    for place in places {
        let all = files(&folder.join(place))?;
        let (mut bytes, mut hits, mut plain) = (0, 0_u64, 0_u64);
        for file in &all {
            let text = std::fs::read(file).map_err(Error::file("read", file))?;
            bytes += text.len();
            plain += u64::from(!open.found(&text).is_empty());
            for what in secret.found(&text) {
                hits += 1;
                let words = format!("{what} stands in {}", file.display());
                summary.findings(&[Finding { invariant: "no secret in the clear", words, key: None, at: None }], &[]);
            }
        }
        known += u64::from(plain > 0);
        table.row(&[place.clone(), all.len().to_string(), (bytes >> 20).to_string(), hits.to_string(), plain.to_string()]);
    }
    summary.table(table);
    Ok(known)
}
