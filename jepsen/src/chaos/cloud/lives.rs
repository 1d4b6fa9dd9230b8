//! Creates a Kubernetes bay, scales it up, removes a named node and deletes it, killing its owner at a random
//! moment of each phase.
//!
//! Each bay must have exactly one stack and the requested machines, and must leak nothing. If the cloud has
//! Octavia, every second bay has a load balancer. A kill that comes after its phase has ended does not count,
//! and more lifecycles run until enough kills have counted.
//!
//! Finally, the members' files are searched for user tokens, trustee passwords (read from Nova) and private
//! keys. The service user's password is excluded, because the harness itself writes it to disk.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{BALANCER, Cloud, Engine, WORK, boot, client, engine::KUBERNETES};
use crate::{
    Error,
    chaos::{
        Harness, Options,
        secrets::{self, needles::Needles},
    },
    check::coverage::Coverage,
    report::{Progress, Summary, Table},
    rest::{ApiClient, baymodel, cluster},
};

/// A phase, and the milliseconds within which its owner is killed: less than the phase takes on an idle
/// machine.
const MAKE: (&str, u64) = ("made", 30_000);
const GROW: (&str, u64) = ("scale up to three nodes", 20_000);
const SHRINK: (&str, u64) = ("remove a named node", 8_000);
const REMOVE: (&str, u64) = ("removed", 8_000);
/// The number of phases per lifecycle.
const PHASES: u64 = 4;

struct Run<'a> {
    harness: &'a mut Harness,
    cloud: &'a Cloud,
    client: ApiClient,
    bay: String,
    /// Owners that were killed while they worked on a bay.
    kills: u64,
    /// Those of the bays' trustees.
    passwords: BTreeSet<String>,
    /// Control strings, which prove that the search works.
    open: Needles,
    table: Table,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud, lives: u64) -> Result<Summary, Error> {
    // By default, a bay without add-ons gives its nodes no password that could be read from Nova.
    let mut harness = cloud.harness(options, "lives", &[("drivers.heat.trust_nodes", "masters")]).await?;
    let mut engine = cloud.engine(&harness, KUBERNETES).await?;
    let user = cloud.user("demo").await?;
    let client = client(&mut harness, &user)?;
    let table = Table::new(
        "bay lifecycles on a real OpenStack, with kill -9 of the owner in each phase",
        &["lifecycle", "phase", "correct", "took, s"],
    );
    let passwords = BTreeSet::new();
    let mut open = Needles::default();
    open.add("the name of the external network", &cloud.word);
    let mut run =
        Run { harness: &mut harness, cloud, client, bay: String::new(), kills: 0, passwords, open, table };
    let mut summary = Summary::default();
    let whole = run.all(&mut engine, lives, &mut summary).await?;
    let Run { kills, passwords, open, table, .. } = run;
    summary.table(table);
    harness.final_checks(&mut summary).await?;

    let mut secret = Needles::default();
    for password in &passwords {
        secret.add("a trustee password", password);
    }
    let collected = secret.count() as u64;
    secret.add("a user's token", &user.token);
    secret.add("an administrator's token", &cloud.admin.token);
    secret.add_any_key();
    let places = secrets::places(&harness.cluster.names());
    // Running members would keep writing and deleting files.
    harness.cluster.stop().await?;
    let known = secrets::judge(&harness.directory, &places, (&secret, &open), &mut summary)?;
    let coverage = Coverage::default()
        .with("owners killed mid-operation", kills, PHASES * lives)
        .with("completed lifecycles", whole, lives)
        .with("trustee passwords searched for", collected, whole.max(lives))
        .with("locations with the control string", known, 3);
    summary.coverage("lives", coverage);
    Ok(summary)
}

impl Run<'_> {
    /// Runs `lives` lifecycles, and up to as many again while kills are missing and nothing has failed.
    /// Returns how many completed.
    async fn all(&mut self, engine: &mut Engine, lives: u64, summary: &mut Summary) -> Result<u64, Error> {
        let request = cluster::template(self.cloud.template("lives"), self.harness.rng.key());
        let Some(model) = self.client.expect_created(&request, summary).await else { return Ok(0) };
        let wanted = PHASES * lives;
        let progress = Progress::new("lives", wanted);
        let mut whole = 0;
        for number in 0..2 * lives {
            if number >= lives && (self.kills >= wanted || whole < number) {
                break;
            }
            progress.at(self.kills.min(wanted), "owners killed mid-operation");
            whole += u64::from(self.lifecycle(engine, (number, &model), summary).await?);
        }
        Ok(whole)
    }

    /// Runs one lifecycle and returns whether it completed.
    async fn lifecycle(
        &mut self,
        engine: &mut Engine,
        (number, model): (u64, &str),
        summary: &mut Summary,
    ) -> Result<bool, Error> {
        let before = self.cloud.things().await?;
        let balanced = number.is_multiple_of(2) && self.cloud.stacks.has(BALANCER);
        let fields = json!({
            "name": format!("life-{number}"),
            "cluster_template_id": model,
            "node_count": 2,
            "master_lb_enabled": balanced,
        });
        let began = Instant::now();
        let request = cluster::create(fields, self.harness.rng.key());
        let Some(reply) = self.client.expect_success(&request, summary).await else { return Ok(false) };
        self.bay = baymodel::uuid(&reply).unwrap_or_default().to_owned();
        self.open.add("a bay uuid", &self.bay);
        engine.stand_in(&self.client, &self.bay).await?;
        let load = boot(&self.cloud.stacks, &self.bay);
        let whole = self.phases((number, began), summary).await;
        load.stop().await;
        if !whole? {
            return Ok(false);
        }
        let gone = self.cloud.gone(&self.bay, &before, summary).await?;
        self.row(
            number,
            if balanced { "delete, including the load balancer" } else { "delete" },
            gone,
            began,
        );
        Ok(gone)
    }

    async fn phases(
        &mut self,
        (number, began): (u64, Instant),
        summary: &mut Summary,
    ) -> Result<bool, Error> {
        let none = BTreeSet::new();
        let Some(two) =
            self.kill_during((number, MAKE, began), "CREATE_COMPLETE", (&none, &none, 2), summary).await?
        else {
            return Ok(false);
        };

        let began = Instant::now();
        let request = cluster::resize(&self.bay, 3, &[], self.harness.rng.key());
        self.client.expect_success(&request, summary).await;
        let three =
            self.kill_during((number, GROW, began), "UPDATE_COMPLETE", (&two, &none, 3), summary).await?;
        let Some(three) = three else { return Ok(false) };

        let all: Vec<String> = three.iter().cloned().collect();
        let named: Vec<String> = self.harness.rng.pick(&all).cloned().into_iter().collect();
        let began = Instant::now();
        let request = cluster::resize(&self.bay, 2, &named, self.harness.rng.key());
        self.client.expect_success(&request, summary).await;
        let gone: BTreeSet<String> = named.into_iter().collect();
        let kept: BTreeSet<String> = three.difference(&gone).cloned().collect();
        let left =
            self.kill_during((number, SHRINK, began), "UPDATE_COMPLETE", (&kept, &gone, 2), summary).await?;
        if left.is_none() {
            return Ok(false);
        }

        let began = Instant::now();
        let request = cluster::delete(&self.bay, self.harness.rng.key());
        self.client.expect_success(&request, summary).await;
        Ok(self.kill_during((number, REMOVE, began), "", (&none, &none, 0), summary).await?.is_some())
    }

    /// Kills the owner during the running operation and waits for it to finish. Then checks the number of
    /// workers, and which must and must not be among them. Returns `None` if the bay did not reach the
    /// status.
    async fn kill_during(
        &mut self,
        (number, (phase, within), began): (u64, (&str, u64), Instant),
        status: &str,
        (kept, gone, count): (&BTreeSet<String>, &BTreeSet<String>, usize),
        summary: &mut Summary,
    ) -> Result<Option<BTreeSet<String>>, Error> {
        sleep(Duration::from_millis(self.harness.rng.between(0, within))).await;
        let at_work = cluster::show(self.client.roster(), &self.bay).await.is_ok_and(|shown| {
            shown.is_some_and(|shown| cluster::text(&shown, "status").ends_with("_IN_PROGRESS"))
        });
        if at_work {
            self.harness.fail_over(&self.bay).await?;
            self.kills += 1;
        }
        let shown = cluster::wait_until_idle(self.client.roster(), &self.bay, WORK).await?;
        let came = shown.as_ref().map_or("", |shown| cluster::text(shown, "status"));
        let told =
            shown.as_ref().and_then(|shown| shown.get("node_addresses")?.as_array()).map_or(0, Vec::len);
        let now = self.cloud.minions(&self.bay).await?;
        self.passwords.extend(self.cloud.passwords(&self.bay).await?);
        let right = came == status
            && told == count
            && now.len() == count
            && kept.is_subset(&now)
            && now.is_disjoint(gone);
        self.row(number, phase, right, began);
        if !right {
            summary.finding(format!(
                "lifecycle {number}, {phase}: expected status {status:?} and {count} workers, found \
                 {now:?}: {shown:?}"
            ));
        }
        Ok((came == status).then_some(now))
    }

    fn row(&mut self, number: u64, phase: &str, right: bool, began: Instant) {
        let right = if right { "yes" } else { "no" };
        self.table.row(&[
            number.to_string(),
            phase.to_owned(),
            right.to_owned(),
            began.elapsed().as_secs().to_string(),
        ]);
    }
}
