//! A bay of Kubernetes lives, and its owner is killed at a random moment of each part of that: of its making, of its growth, of its shrinking by a node
//! that is named, and of its end. One stack each time, exactly the machines that were asked for, and nothing left. Where the cloud has an Octavia,
//! every other bay has a load balancer.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Cloud, Engine, WORK, boot, client, engine::KUBERNETES, services::BALANCER};
use crate::{
    Error,
    chaos::{Options, Stage, stage::sound},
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

struct Run<'a> {
    stage: &'a mut Stage,
    cloud: &'a Cloud,
    client: Hopper,
    bay: String,
    /// Owners that were killed while they worked on a bay.
    kills: u64,
    table: Table,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud, lives: u64) -> Result<Summary, Error> {
    let mut stage = cloud.stage(options, "lives", &[]).await?;
    let mut engine = cloud.engine(&stage, KUBERNETES).await?;
    let client = client(&mut stage, &cloud.user("demo").await?)?;
    let table =
        Table::new("bays on a real OpenStack, whose owner is killed -9 in each phase", &["life", "phase", "as it should be", "took, s"]);
    let mut run = Run { stage: &mut stage, cloud, client, bay: String::new(), kills: 0, table };
    let mut summary = Summary::default();
    let model = run.model(&mut summary).await;
    let progress = Progress::new("lives", lives);
    let mut whole = 0;
    for number in 0..lives {
        let Some(model) = &model else { break };
        progress.at(number, "a bay lives");
        whole += u64::from(run.life(&mut engine, (number, model), &mut summary).await?);
    }
    let (kills, table) = (run.kills, run.table);
    summary.table(table);
    // One phase in five may be over before its time.
    let coverage = Coverage::default().with("owners killed at work", kills, lives * 16 / 5).with("lives to their end", whole, lives);
    summary.coverage("lives", coverage);
    stage.last_questions(&mut summary).await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

impl Run<'_> {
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
