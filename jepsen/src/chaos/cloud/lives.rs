//! A bay of Kubernetes lives, and its owner is killed at a random moment of each part of that: of its making, of its growth, of its shrinking by a node
//! that is named, and of its end. One stack each time, exactly the machines that were asked for, and nothing left. Where the cloud has an Octavia,
//! every other bay has a load balancer.
//!
//! A phase may be over before its owner's time has come. That is no kill at work, and further bays live until there were as many as phases were asked for.
//!
//! In the end all that the members have written is searched for the tokens of who asked, for the passwords of the bays' trustees, which Nova tells, and
//! for private keys. The members' own password is not looked for: the harness itself writes it down.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Cloud, Engine, WORK, boot, client, engine::KUBERNETES, services::BALANCER};
use crate::{
    Error,
    chaos::{
        Options, Stage,
        secrets::{self, needles::Needles},
        stage::sound,
    },
    check::coverage::Coverage,
    report::{Progress, Summary, Table},
    rest::{Hopper, baymodel, cluster},
    workload::Load,
};

/// What is done to a bay, and within how many milliseconds its owner dies: sooner than a quiet machine has done it.
const MAKE: (&str, u64) = ("made", 30_000);
const GROW: (&str, u64) = ("grows to three nodes", 20_000);
const SHRINK: (&str, u64) = ("loses the node that is named", 8_000);
const REMOVE: (&str, u64) = ("removed", 8_000);
/// Those of one life.
const PHASES: u64 = 4;

struct Run<'a> {
    stage: &'a mut Stage,
    cloud: &'a Cloud,
    client: Hopper,
    bay: String,
    /// Owners that were killed while they worked on a bay.
    kills: u64,
    /// Those of the bays' trustees.
    passwords: BTreeSet<String>,
    /// What is no secret, and shows that the search finds what is there.
    open: Needles,
    table: Table,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud, lives: u64) -> Result<Summary, Error> {
    let mut stage = cloud.stage(options, "lives", &[]).await?;
    let mut engine = cloud.engine(&stage, KUBERNETES).await?;
    let user = cloud.user("demo").await?;
    let client = client(&mut stage, &user)?;
    let table =
        Table::new("bays on a real OpenStack, whose owner is killed -9 in each phase", &["life", "phase", "as it should be", "took, s"]);
    let (passwords, mut open) = (BTreeSet::new(), Needles::default());
    open.add("the name of the external network", &cloud.word);
    let mut run = Run { stage: &mut stage, cloud, client, bay: String::new(), kills: 0, passwords, open, table };
    let mut summary = Summary::default();
    let whole = run.all(&mut engine, lives, &mut summary).await?;
    let Run { kills, passwords, open, table, .. } = run;
    summary.table(table);
    stage.last_questions(&mut summary).await?;

    let mut secret = Needles::default();
    for password in &passwords {
        secret.add("the password of a bay's trustee", password);
    }
    let collected = secret.count() as u64;
    secret.add("a user's token", user.token());
    secret.add("an administrator's token", cloud.admin.token());
    secret.add_any_key();
    let places = secrets::places(&stage.cluster.names());
    // What still runs writes, and removes what it has written.
    stage.cluster.stop().await?;
    let known = secrets::judge(&stage.folder, &places, (&secret, &open), &mut summary)?;
    let coverage = Coverage::default()
        .with("owners killed at work", kills, PHASES * lives)
        .with("lives to their end", whole, lives)
        .with("passwords of trustees looked for", collected, whole.max(lives))
        .with("places with what is no secret", known, 3);
    summary.coverage("lives", coverage);
    Ok(summary)
}

impl Run<'_> {
    /// So many lives, and up to as many again while kills are missing and all goes well; how many came to their end.
    async fn all(&mut self, engine: &mut Engine, lives: u64, summary: &mut Summary) -> Result<u64, Error> {
        let Some(model) = self.model(summary).await else { return Ok(0) };
        let wanted = PHASES * lives;
        let progress = Progress::new("lives", wanted);
        let mut whole = 0;
        for number in 0..2 * lives {
            if number >= lives && (self.kills >= wanted || whole < number) {
                break;
            }
            progress.at(self.kills.min(wanted), "owners killed at work");
            whole += u64::from(self.life(engine, (number, &model), summary).await?);
        }
        Ok(whole)
    }

    async fn model(&mut self, summary: &mut Summary) -> Option<String> {
        let request = cluster::template(self.cloud.template("lives"), self.stage.chance.key());
        baymodel::uuid(&sound(&self.client, &request, summary).await?).map(str::to_owned)
    }

    /// From its making to its end; whether it came so far.
    async fn life(&mut self, engine: &mut Engine, (number, model): (u64, &str), summary: &mut Summary) -> Result<bool, Error> {
        let before = self.cloud.things().await?;
        let balanced = number.is_multiple_of(2) && self.cloud.stacks.has(BALANCER);
        let fields =
            json!({"name": format!("life-{number}"), "cluster_template_id": model, "node_count": 2, "master_lb_enabled": balanced});
        let (began, request) = (Instant::now(), cluster::create(fields, self.stage.chance.key()));
        let Some(reply) = sound(&self.client, &request, summary).await else { return Ok(false) };
        self.bay = baymodel::uuid(&reply).unwrap_or_default().to_owned();
        self.open.add("the uuid of a bay", &self.bay);
        engine.stand_in(&self.client, &self.bay).await?;
        let mut load = Load::default();
        load.add(boot(self.cloud.stacks.clone(), vec![self.bay.clone()], load.stop_signal()));
        let whole = self.phases((number, began), summary).await;
        load.stop().await;
        if !whole? {
            return Ok(false);
        }
        let gone = self.cloud.gone(&self.bay, &before, summary).await?;
        self.row(number, if balanced { "nothing is left, nor its load balancer" } else { "nothing is left" }, gone, began);
        Ok(gone)
    }

    async fn phases(&mut self, (number, began): (u64, Instant), summary: &mut Summary) -> Result<bool, Error> {
        let none = BTreeSet::new();
        let Some(two) = self.struck((number, MAKE, began), "CREATE_COMPLETE", (&none, &none, 2), summary).await? else { return Ok(false) };

        let (began, request) = (Instant::now(), cluster::resize(&self.bay, 3, &[], self.stage.chance.key()));
        sound(&self.client, &request, summary).await;
        let three = self.struck((number, GROW, began), "UPDATE_COMPLETE", (&two, &none, 3), summary).await?;
        let Some(three) = three else { return Ok(false) };

        let all: Vec<String> = three.iter().cloned().collect();
        let named: Vec<String> = self.stage.chance.pick(&all).cloned().into_iter().collect();
        let (began, request) = (Instant::now(), cluster::resize(&self.bay, 2, &named, self.stage.chance.key()));
        sound(&self.client, &request, summary).await;
        let gone: BTreeSet<String> = named.into_iter().collect();
        let kept: BTreeSet<String> = three.difference(&gone).cloned().collect();
        let left = self.struck((number, SHRINK, began), "UPDATE_COMPLETE", (&kept, &gone, 2), summary).await?;
        if left.is_none() {
            return Ok(false);
        }

        let (began, request) = (Instant::now(), cluster::delete(&self.bay, self.stage.chance.key()));
        sound(&self.client, &request, summary).await;
        Ok(self.struck((number, REMOVE, began), "", (&none, &none, 0), summary).await?.is_some())
    }

    /// Kills the owner at some moment of the work that goes on, and waits for the end of that. The bay's minions are these (and others, up to so many),
    /// and not those; `None`: it has not come to the status, and there is no use in going on.
    async fn struck(
        &mut self,
        (number, (phase, within), began): (u64, (&str, u64), Instant),
        status: &str,
        (kept, gone, count): (&BTreeSet<String>, &BTreeSet<String>, usize),
        summary: &mut Summary,
    ) -> Result<Option<BTreeSet<String>>, Error> {
        sleep(Duration::from_millis(self.stage.chance.between(0, within))).await;
        let at_work = cluster::show(self.client.roster(), &self.bay)
            .await
            .is_ok_and(|shown| shown.is_some_and(|shown| cluster::text(&shown, "status").ends_with("_IN_PROGRESS")));
        if at_work {
            self.stage.fail_over(&self.bay).await?;
            self.kills += 1;
        }
        let shown = cluster::rested(self.client.roster(), &self.bay, WORK).await?;
        let came = shown.as_ref().map_or("", |shown| cluster::text(shown, "status"));
        let told = shown.as_ref().and_then(|shown| shown.get("node_addresses")?.as_array()).map_or(0, Vec::len);
        let now = self.cloud.minions(&self.bay).await?;
        self.passwords.extend(self.cloud.passwords(&self.bay).await?);
        let right = came == status && told == count && now.len() == count && kept.is_subset(&now) && now.is_disjoint(gone);
        self.row(number, phase, right, began);
        if !right {
            summary
                .finding(format!("life {number}, {phase}: the bay should be {status:?} with {count} minions; it has {now:?}: {shown:?}"));
        }
        Ok((came == status).then_some(now))
    }

    fn row(&mut self, number: u64, phase: &str, right: bool, began: Instant) {
        let right = if right { "yes" } else { "no" };
        self.table.row(&[number.to_string(), phase.to_owned(), right.to_owned(), began.elapsed().as_secs().to_string()]);
    }
}
