//! Reads from Marathon's launch queue why no agent takes a task.

use drivers_core::{Error, mark};
use serde::Deserialize;

use super::{
    app::{App, Identified},
    client::Client,
};

const CONSTRAINT: &str = "UnfulfilledConstraint";

/// `GET /v2/queue`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Queue {
    queue: Vec<Entry>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Entry {
    /// `None` for one of Marathon's own pods.
    app: Option<Identified>,
    processed_offers_summary: Offers,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Offers {
    /// Counts each agent's last offer, if that was declined.
    reject_summary_last_offers: Vec<Rejections>,
    /// A timestamp in the format of versions.
    last_unused_offer_at: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Rejections {
    reason: String,
    declined: u32,
}

/// Sets [`App::unschedulable`]. The queue is read only if an app waits for an agent.
pub(super) async fn explain(client: &Client, apps: &mut [App]) -> Result<(), Error> {
    if !apps.iter().any(awaits_agent) {
        return Ok(());
    }
    let Queue { queue } = client.show("/v2/queue").await?.unwrap_or_default();
    for app in apps.iter_mut().filter(|app| awaits_agent(app)) {
        let entry = queue.iter().find(|entry| entry.app.as_ref().is_some_and(|queued| queued.id == app.id));
        let offers = entry.map(|entry| &entry.processed_offers_summary);
        // Until the next offer, the queue still has the rejections of the app's former definition.
        let current = offers.filter(|offers| offers.last_unused_offer_at.as_str() >= app.config_version());
        app.unschedulable = current.and_then(|offers| reason(app, offers));
    }
    Ok(())
}

fn awaits_agent(app: &App) -> bool {
    // A container without a task and without a deployment has ended.
    app.lacks_tasks() && (app.is_locked() || !app.labels.contains_key(mark::CONTAINER))
}

fn reason(app: &App, offers: &Offers) -> Option<String> {
    // A container is pinned to one agent, so the offers of all others fail its constraint.
    let is_pinned = app.labels.contains_key(mark::CONTAINER);
    let counts =
        |rejections: &&Rejections| rejections.declined > 0 && !(is_pinned && rejections.reason == CONSTRAINT);
    let declined = offers.reject_summary_last_offers.iter().filter(counts);
    let causes: Vec<&str> = declined.map(|rejections| cause(&rejections.reason)).collect();
    (!causes.is_empty()).then(|| format!("no agent can take it: {}", causes.join("; ")))
}

fn cause(reason: &str) -> &str {
    match reason {
        "InsufficientCpus" => "too few CPUs are free",
        "InsufficientMemory" => "too little memory is free",
        "InsufficientPorts" => {
            "a host port is in use or is not offered (by default, agents offer 31000 to 32000)"
        }
        CONSTRAINT => "the nodeSelector does not match",
        "AgentMaintenance" => "an agent is in maintenance",
        other => other,
    }
}
