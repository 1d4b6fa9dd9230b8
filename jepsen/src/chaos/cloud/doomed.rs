//! Bays that cannot be made: each says why, in words that help, soon after the cloud has said so itself.

use std::{collections::BTreeSet, time::Duration};

use reqwest::Method;
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Cloud, HEAT, LEFT, NETWORK, WORK, client, have_keypair, id, text};
use crate::{
    Error,
    chaos::{Options, Stage, stage::sound},
    check::coverage::Coverage,
    report::{Progress, Summary, Table},
    rest::{Hopper, Request, baymodel, cluster},
};

/// How long a bay may go on as if nothing had happened.
const SOON: Duration = Duration::from_secs(5);
/// Between two looks at cloud and members.
const LOOK: Duration = Duration::from_millis(250);

/// What is wrong with a bay.
struct Doom {
    words: &'static str,
    /// What the template says beside the usual.
    template: Value,
    /// What the bay says beside the usual.
    bay: Value,
    /// One of these must be in the reason, whatever the case of its letters.
    reason: &'static [&'static str],
}

fn doom(words: &'static str, template: Value, bay: Value, reason: &'static [&'static str]) -> Doom {
    Doom { words, template, bay, reason }
}

/// All of them; `network` has no router.
fn all(network: &str) -> [Doom; 6] {
    [
        doom("more than the quota", json!({"docker_volume_size": 100_000}), json!({}), &["quota"]),
        doom("no such image", json!({"image_id": "no-such-image"}), json!({}), &["no-such-image"]),
        doom("no such flavor", json!({"flavor_id": "no-such-flavor"}), json!({}), &["no-such-flavor"]),
        doom("a network without a way out", json!({"fixed_network": network}), json!({}), &["reachable"]),
        doom(
            "a template that Heat finds invalid",
            json!({"labels": {"flannel_network_cidr": "wide"}}),
            json!({}),
            &["flannel_network_cidr"],
        ),
        doom("machines that never come up", json!({}), json!({"create_timeout": 2}), &["timed out", "timeout", "deadline"]),
    ]
}

struct Run<'a> {
    stage: &'a mut Stage,
    cloud: &'a Cloud,
    client: Hopper,
    table: Table,
    slowest: Duration,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    // Only networks are looked up before a bay is accepted: else some of these would not be.
    let mut stage = cloud.stage(options, "doomed", &[("lookups.services", "[\"neutron\"]")]).await?;
    let network = lonely(cloud).await?;
    have_keypair(&cloud.stacks).await?;
    let before = cloud.things().await?;
    let client = client(&mut stage, &cloud.stacks)?;
    let table = Table::new("bays that cannot be made", &["what is wrong", "said, ms after the cloud", "helps", "the reason"]);
    let mut run = Run { stage: &mut stage, cloud, client, table, slowest: Duration::ZERO };
    let mut summary = Summary::default();
    let dooms = all(&network);
    let progress = Progress::new("doomed", dooms.len() as u64);
    let mut failed = 0;
    for (number, doom) in (0..).zip(dooms) {
        progress.at(number, doom.words);
        failed += u64::from(run.one(doom, &before, &mut summary).await?);
    }
    let (table, slowest) = (run.table, run.slowest);
    summary.table(table);
    if options.targets && slowest > SOON {
        summary.missed(format!("a bay failed {} ms after its stack had, {} may pass", slowest.as_millis(), SOON.as_millis()));
    }
    summary.coverage("doomed", Coverage::default().with("bays that failed", failed, 6));
    cloud.stacks.must(Method::DELETE, NETWORK, &format!("/networks/{network}"), None).await?;
    stage.last_questions(&mut summary).await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

/// A network with addresses and no router; its id.
async fn lonely(cloud: &Cloud) -> Result<String, Error> {
    let made = json!({"network": {"name": format!("{}-lonely", cloud.word)}});
    let network = id(&cloud.stacks.must(Method::POST, NETWORK, "/networks", Some(&made)).await?, "network");
    let subnet = json!({"subnet": {"network_id": network, "ip_version": 4, "cidr": "10.98.0.0/24"}});
    cloud.stacks.must(Method::POST, NETWORK, "/subnets", Some(&subnet)).await?;
    Ok(network)
}

/// The first with the fields of the second laid over them.
fn over(usual: Value, more: &Value) -> Value {
    let mut fields: Map<String, Value> = usual.as_object().cloned().unwrap_or_default();
    fields.extend(more.as_object().cloned().unwrap_or_default());
    Value::Object(fields)
}

impl Run<'_> {
    /// Whether the bay has failed.
    async fn one(&mut self, doom: Doom, before: &BTreeSet<String>, summary: &mut Summary) -> Result<bool, Error> {
        let fields = over(self.cloud.template("doomed"), &doom.template);
        let request = cluster::template(fields, self.stage.chance.key());
        let Some(model) = self.uuid(&request, summary).await else { return Ok(false) };
        let usual = json!({"name": "doomed", "cluster_template_id": model, "node_count": 1, "master_count": 1});
        let request = cluster::create(over(usual, &doom.bay), self.stage.chance.key());
        let Some(bay) = self.uuid(&request, summary).await else { return Ok(false) };

        let Some((shown, late)) = self.failed(&bay, &doom, summary).await? else { return Ok(false) };
        self.slowest = self.slowest.max(late.unwrap_or_default());
        let reason = cluster::text(&shown, "status_reason");
        let story = self.story(&bay).await?;
        let helps = |text: &str| doom.reason.iter().any(|word| text.to_lowercase().contains(*word));
        let right = helps(reason) && helps(&story);
        if !right {
            summary.finding(format!("{}: neither {reason:?} nor the events say one of {:?}", doom.words, doom.reason));
        }
        let short: String = reason.chars().take(120).collect();
        let helps = if right { "yes" } else { "no" };
        let late = late.map_or_else(|| "no stack was made".to_owned(), |late| late.as_millis().to_string());
        self.table.row(&[doom.words.to_owned(), late, helps.to_owned(), short]);

        let request = cluster::delete(&bay, self.stage.chance.key());
        sound(&self.client, &request, summary).await;
        if let Some(shown) = cluster::rested(self.client.roster(), &bay, WORK).await? {
            summary.finding(format!("{}: the bay should be gone: {shown}", doom.words));
        }
        self.nothing_left(&doom, before, summary).await?;
        Ok(true)
    }

    async fn uuid(&self, request: &Request, summary: &mut Summary) -> Option<String> {
        baymodel::uuid(&sound(&self.client, request, summary).await?).map(str::to_owned)
    }

    /// The bay when it has failed, and how long after its stack, if Heat had made one.
    async fn failed(&self, bay: &str, doom: &Doom, summary: &mut Summary) -> Result<Option<(Value, Option<Duration>)>, Error> {
        let (began, path) = (Instant::now(), format!("/stacks?name=jeroboam-{bay}"));
        let mut said = None;
        while began.elapsed() < WORK {
            let stacks = self.cloud.stacks.list(HEAT, &path, "stacks").await?;
            if said.is_none() && stacks.iter().any(|stack| text(stack, "stack_status").ends_with("_FAILED")) {
                said = Some(Instant::now());
            }
            let shown = cluster::show(self.client.roster(), bay).await?.unwrap_or_default();
            let status = cluster::text(&shown, "status").to_owned();
            match status.as_str() {
                "CREATE_FAILED" => {
                    // The members may have heard it between two looks of ours.
                    let late = said.map_or(Duration::ZERO, |said: Instant| said.elapsed());
                    return Ok(Some((shown, (!stacks.is_empty()).then_some(late))));
                }
                "CREATE_IN_PROGRESS" => sleep(LOOK).await,
                _ => {
                    summary.finding(format!("{}: the bay should fail: {shown}", doom.words));
                    return Ok(None);
                }
            }
        }
        summary.finding(format!("{}: the bay has not failed within {} s", doom.words, WORK.as_secs()));
        Ok(None)
    }

    /// What the members tell of the bay.
    async fn story(&self, bay: &str) -> Result<String, Error> {
        let member = self.client.roster().at(0).ok_or_else(|| Error::Setup("no member".to_owned()))?;
        let request = Request::get(format!("/v1/clusters/{bay}/events")).newest();
        Ok(member.ask(&request, ATTEMPT).await?.body.to_string())
    }

    /// What failed half made goes as well as what was made.
    async fn nothing_left(&self, doom: &Doom, before: &BTreeSet<String>, summary: &mut Summary) -> Result<(), Error> {
        let began = Instant::now();
        loop {
            let now = self.cloud.things().await?;
            let left: Vec<&String> = now.difference(before).collect();
            if left.is_empty() {
                return Ok(());
            }
            if began.elapsed() > LEFT {
                summary.finding(format!("{}: the bay has left {left:?}", doom.words));
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}
