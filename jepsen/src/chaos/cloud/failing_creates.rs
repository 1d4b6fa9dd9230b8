//! Creates bays that must fail, and checks that each reports a useful reason soon after the cloud does.

use std::{collections::BTreeSet, time::Duration};

use reqwest::Method;
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Cloud, HEAT, LEFT, NETWORK, WORK, client, have_keypair, text};
use crate::{
    Error, Wait,
    chaos::{Harness, Options},
    check::coverage::Coverage,
    report::{Progress, Summary, Table},
    rest::{ApiClient, Request, cluster},
};

/// Time limit for a bay to report its stack's failure.
const SOON: Duration = Duration::from_secs(5);
/// The poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A bay configuration that must fail.
struct FailureCase {
    words: &'static str,
    /// Overrides of the template's fields.
    template: Value,
    /// Overrides of the bay's fields.
    bay: Value,
    /// The reason must contain one of these, ignoring case.
    reason: &'static [&'static str],
}

/// Returns all cases. `network` has no router.
fn all(network: &str) -> [FailureCase; 6] {
    let failure_case =
        |words, template, bay, reason: &'static [&'static str]| FailureCase { words, template, bay, reason };
    [
        failure_case("quota exceeded", json!({"docker_volume_size": 100_000}), json!({}), &["quota"]),
        failure_case("no such image", json!({"image_id": "no-such-image"}), json!({}), &["no-such-image"]),
        failure_case(
            "no such flavor",
            json!({"flavor_id": "no-such-flavor"}),
            json!({}),
            &["no-such-flavor"],
        ),
        failure_case(
            "network without an external gateway",
            json!({"fixed_network": network}),
            json!({}),
            &["reachable"],
        ),
        failure_case(
            "no such volume type",
            json!({"labels": {"docker_volume_type": "no-such-type"}}),
            json!({}),
            &["no-such-type"],
        ),
        failure_case(
            "machines never boot",
            json!({}),
            json!({"create_timeout": 2}),
            &["timed out", "timeout", "deadline"],
        ),
    ]
}

struct Run<'a> {
    harness: &'a mut Harness,
    cloud: &'a Cloud,
    client: ApiClient,
    table: Table,
    slowest: Duration,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    // Validate only networks before accepting a bay; otherwise some of these cases would be rejected up
    // front.
    let mut harness = cloud.harness(options, "doomed", &[("lookups.services", "[\"neutron\"]")]).await?;
    let network = isolated_network(cloud).await?;
    have_keypair(&cloud.stacks).await?;
    let before = cloud.things().await?;
    let client = client(&mut harness, &cloud.stacks)?;
    let table = Table::new(
        "bays whose creation must fail",
        &["cause", "reported after the cloud, ms", "helpful", "status reason"],
    );
    let mut run = Run { harness: &mut harness, cloud, client, table, slowest: Duration::ZERO };
    let mut summary = Summary::default();
    let failure_cases = all(&network);
    let progress = Progress::new("doomed", failure_cases.len() as u64);
    let mut failed = 0;
    for (number, failure_case) in (0..).zip(failure_cases) {
        progress.at(number, failure_case.words);
        failed += u64::from(run.one(failure_case, &before, &mut summary).await?);
    }
    let table = run.table;
    let slowest = run.slowest;
    summary.table(table);
    if options.targets && slowest > SOON {
        summary.missed(format!(
            "a bay failed {} ms after its stack; the limit is {} ms",
            slowest.as_millis(),
            SOON.as_millis()
        ));
    }
    summary.coverage("doomed", Coverage::default().with("failed bays", failed, 6));
    cloud.stacks.must(Method::DELETE, NETWORK, &format!("/networks/{network}"), None).await?;
    harness.finish(None, summary).await
}

/// Creates a network with a subnet but no router, and returns its id.
async fn isolated_network(cloud: &Cloud) -> Result<String, Error> {
    let network =
        cloud.stacks.create(NETWORK, "network", json!({"name": format!("{}-lonely", cloud.word)})).await?;
    cloud
        .stacks
        .create(NETWORK, "subnet", json!({"network_id": network, "ip_version": 4, "cidr": "10.98.0.0/24"}))
        .await?;
    Ok(network)
}

/// Merges the fields of `more` over `usual`.
fn over(usual: Value, more: &Value) -> Value {
    let mut fields: Map<String, Value> = usual.as_object().cloned().unwrap_or_default();
    fields.extend(more.as_object().cloned().unwrap_or_default());
    Value::Object(fields)
}

impl Run<'_> {
    /// Runs one case and returns whether the bay failed.
    async fn one(
        &mut self,
        failure_case: FailureCase,
        before: &BTreeSet<String>,
        summary: &mut Summary,
    ) -> Result<bool, Error> {
        let fields = over(self.cloud.template("doomed"), &failure_case.template);
        let request = cluster::template(fields, self.harness.rng.key());
        let Some(model) = self.client.expect_created(&request, summary).await else { return Ok(false) };
        let usual =
            json!({"name": "doomed", "cluster_template_id": model, "node_count": 1, "master_count": 1});
        let request = cluster::create(over(usual, &failure_case.bay), self.harness.rng.key());
        let Some(bay) = self.client.expect_created(&request, summary).await else { return Ok(false) };

        let Some((shown, late)) = self.failed(&bay, &failure_case, summary).await? else { return Ok(false) };
        self.slowest = self.slowest.max(late.unwrap_or_default());
        let reason = text(&shown, "status_reason");
        let events_of = self.events_of(&bay).await?;
        let helps = |text: &str| failure_case.reason.iter().any(|word| text.to_lowercase().contains(*word));
        let right = helps(reason) && helps(&events_of);
        if !right {
            summary.finding(format!(
                "{}: neither the reason {reason:?} nor the events contain any of {:?}",
                failure_case.words, failure_case.reason
            ));
        }
        let short: String = reason.chars().take(120).collect();
        let helps = if right { "yes" } else { "no" };
        let late =
            late.map_or_else(|| "no stack was created".to_owned(), |late| late.as_millis().to_string());
        self.table.row(&[failure_case.words.to_owned(), late, helps.to_owned(), short]);

        let request = cluster::delete(&bay, self.harness.rng.key());
        self.client.expect_success(&request, summary).await;
        if let Some(shown) = cluster::wait_until_idle(self.client.roster(), &bay, WORK).await? {
            summary.finding(format!("{}: the bay should be deleted: {shown}", failure_case.words));
        }
        let leaks = async || Ok(self.cloud.things().await?.difference(before).cloned().collect::<Vec<_>>());
        let left = Wait::every_ms(1000, LEFT).last(leaks, Vec::is_empty).await?;
        if !left.is_empty() {
            summary.finding(format!("{}: the deleted bay leaked {left:?}", failure_case.words));
        }
        Ok(true)
    }

    /// Waits for the bay to fail. Returns it with the delay after its stack's failure, if Heat created one.
    async fn failed(
        &self,
        bay: &str,
        failure_case: &FailureCase,
        summary: &mut Summary,
    ) -> Result<Option<(Value, Option<Duration>)>, Error> {
        let began = Instant::now();
        let path = format!("/stacks?name=jeroboam-{bay}");
        let mut said = None;
        while began.elapsed() < WORK {
            let stacks = self.cloud.stacks.list(HEAT, &path, "stacks").await?;
            if said.is_none() && stacks.iter().any(|stack| text(stack, "stack_status").ends_with("_FAILED")) {
                said = Some(Instant::now());
            }
            let shown = cluster::show(self.client.roster(), bay).await?.unwrap_or_default();
            let status = text(&shown, "status").to_owned();
            match status.as_str() {
                "CREATE_FAILED" => {
                    // The members may have noticed the failure between two of our polls.
                    let late = said.map_or(Duration::ZERO, |said: Instant| said.elapsed());
                    return Ok(Some((shown, (!stacks.is_empty()).then_some(late))));
                }
                "CREATE_IN_PROGRESS" => sleep(POLL_INTERVAL).await,
                _ => {
                    summary.finding(format!("{}: the bay should have failed: {shown}", failure_case.words));
                    return Ok(None);
                }
            }
        }
        summary.finding(format!("{}: the bay did not fail within {} s", failure_case.words, WORK.as_secs()));
        Ok(None)
    }

    /// Returns the bay's events.
    async fn events_of(&self, bay: &str) -> Result<String, Error> {
        let member = self.client.roster().first()?;
        let request = Request::get(format!("/v1/clusters/{bay}/events")).newest();
        Ok(member.ask(&request, ATTEMPT).await?.body.to_string())
    }
}
