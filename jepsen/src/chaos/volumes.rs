//! Checks that data in container volumes survives a change of the bay's owner.
//!
//! In each round a container writes a word to its own volume and to the bay's shared volume. The owner is
//! killed; its successor restarts the container, which prints both words, and a second container reads the
//! shared volume. Docker's listing must show that a container's volume is deleted with the container, and all
//! volumes with the bay.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Harness, Options, containers::make_bay, outside};
use crate::{
    Error, RandomSource, Wait,
    check::coverage::Coverage,
    docker,
    report::{Progress, Summary, Table},
    rest::{ApiClient, Request, bay, container},
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Number of kills
    #[arg(long, default_value_t = 10)]
    pub kills: u64,
}

/// Time limit for one attempt at an action.
const ATTEMPT: Duration = Duration::from_secs(20);
/// Time limit for one action, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for a container's output.
const SAID: Duration = Duration::from_secs(30);
/// Time limit for deleting the bay.
const GONE: Duration = Duration::from_secs(90);

/// The counts of successful read-backs.
#[derive(Clone, Copy, Debug, Default)]
struct Found {
    /// Rounds after which the bay had another owner.
    moved: u64,
    /// By the container itself, from its own volume and from the bay's.
    own: u64,
    /// By another one.
    shared: u64,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    docker::fit(&options.image).await?;
    let mut harness = Harness::set(options, "volumes", 3, &[]).await?;
    let bay = make_bay(&mut harness).await?;
    let mut summary = Summary::default();
    let outcome = rounds(options, &mut harness, &bay, plan, &mut summary).await;
    let removed = remove(&mut harness, &bay, &mut summary).await;
    docker::sweep(&bay).await?;
    outcome.and(removed)?;
    harness.finish(None, summary).await
}

async fn rounds(
    options: &Options,
    harness: &mut Harness,
    bay: &str,
    plan: Plan,
    summary: &mut Summary,
) -> Result<(), Error> {
    let api_client = harness.api_client.with_attempt(ATTEMPT).with_retry_limit(RETRY_LIMIT);
    let client = Client { api_client, bay, image: &options.image };
    let progress = Progress::new("volumes", plan.kills);
    let mut found = Found::default();
    for number in 0..plan.kills {
        progress.at(number, "kill -9 of the bay's owner");
        round(harness, &client, number, &mut found, summary).await?;
    }
    let title = "volume data written before the bay's owner was killed, read after the takeover";
    let mut table = Table::new(
        title,
        &["kills", "owner changed", "read by the container itself", "read by another container"],
    );
    table.row(&[plan.kills, found.moved, found.own, found.shared].map(|count| count.to_string()));
    summary.table(table);
    summary
        .coverage("volumes", Coverage::default().with("owner changes", found.moved, plan.kills.div_ceil(2)));
    Ok(())
}

/// A client with containers in the bay.
struct Client<'a> {
    api_client: ApiClient,
    bay: &'a str,
    image: &'a str,
}

/// Returns a command that prints the previous words, writes a new one, and runs until it is stopped.
fn writes(number: u64, word: &str) -> String {
    let shared = format!("/shared/{number}");
    format!(
        "sh -c 'echo \"own:$(cat /own/word 2>/dev/null) shared:$(cat {shared} 2>/dev/null)\"; echo {word} \
         >/own/word; echo {word} >{shared}; sync; echo written; trap \"exit 0\" TERM; while :; do sleep \
         0.2; done'"
    )
}

async fn round(
    harness: &mut Harness,
    client: &Client<'_>,
    number: u64,
    found: &mut Found,
    summary: &mut Summary,
) -> Result<(), Error> {
    let word = harness.rng.key();
    let shared = json!({"mount_path": "/shared", "name": "shared"});
    let wish = (writes(number, &word), json!([{"mount_path": "/own"}, shared]));
    let Some(writer) = client.begin(&format!("writer-{number}"), wish, &mut harness.rng, summary).await
    else {
        return Ok(());
    };
    client.says(&writer, "written", summary).await;
    found.moved += u64::from(harness.fail_over(client.bay).await?);
    for action in ["stop", "start"] {
        client.api_client.expect_success(&container::act(&writer, action, harness.rng.key()), summary).await;
    }
    found.own += u64::from(client.says(&writer, &format!("own:{word} shared:{word}"), summary).await);
    let wish = (format!("sh -c 'echo \"read:$(cat /shared/{number})\"'"), json!([shared]));
    let reader = client.begin(&format!("reader-{number}"), wish, &mut harness.rng, summary).await;
    if let Some(reader) = &reader {
        found.shared += u64::from(client.says(reader, &format!("read:{word}"), summary).await);
    }
    for uuid in [Some(writer), reader].into_iter().flatten() {
        client.api_client.expect_success(&container::delete(&uuid, harness.rng.key()), summary).await;
    }
    let left = docker::volumes(client.bay).await?;
    if left.len() != 1 {
        summary.finding(format!(
            "only the bay's volume should remain after its containers are deleted; Docker lists {left:?}"
        ));
    }
    Ok(())
}

impl Client<'_> {
    /// Creates and starts a container with this command and these volumes, and returns its uuid.
    async fn begin(
        &self,
        name: &str,
        wish: (String, Value),
        rng: &mut RandomSource,
        summary: &mut Summary,
    ) -> Option<String> {
        let (command, volumes) = wish;
        let body = json!({
            "name": name,
            "image": self.image,
            "bay_uuid": self.bay,
            "command": command,
            "volumes": volumes,
        });
        let create = Request::change(Method::POST, "/v1/containers", Some(body), rng.key());
        let uuid = self.api_client.expect_created(&create, summary).await?;
        self.api_client.expect_success(&container::act(&uuid, "start", rng.key()), summary).await?;
        Some(uuid)
    }

    /// Waits for a container to print `words`. A timeout is a violation.
    async fn says(&self, uuid: &str, words: &str, summary: &mut Summary) -> bool {
        let request = Request::get(format!("/v1/containers/{uuid}/logs"));
        let began = Instant::now();
        let mut last = String::new();
        while began.elapsed() < SAID {
            let Some(reply) = self.api_client.expect_success(&request, summary).await else { return false };
            last = reply.body.get("output").and_then(Value::as_str).unwrap_or_default().to_owned();
            if last.contains(words) {
                return true;
            }
            sleep(Duration::from_millis(200)).await;
        }
        summary.finding(format!("container {uuid} should print {words:?}, but printed {last:?}"));
        false
    }
}

/// Removes the bay; nothing of it may be left.
async fn remove(harness: &mut Harness, bay: &str, summary: &mut Summary) -> Result<(), Error> {
    let request = bay::delete(bay, harness.rng.key());
    harness.api_client.expect_success(&request, summary).await;
    let gone =
        async || Ok(outside::list(harness.api_client.roster()).await.is_some_and(|bays| bays.all.is_empty()));
    Wait::every_ms(200, GONE).until("the bay to be deleted", gone).await?;
    let volumes = docker::volumes(bay).await?;
    let networks = docker::networks(bay).await?;
    if !(volumes.is_empty() && networks.is_empty()) {
        summary.finding(format!("the deleted bay leaked volumes {volumes:?} and networks {networks:?}"));
    }
    Ok(())
}
