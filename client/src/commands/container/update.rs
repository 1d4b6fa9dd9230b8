//! `jeroboam container update`, `scale` and `rollback`

use std::time::Duration;

use clap::Args;
use http::Method;
use serde_json::{Value, json};

use super::{CONTAINERS, Target, report, settings::Settings};
use crate::{
    Error,
    api::{
        Request,
        objects::{Container, Document},
    },
    commands::{Client, change::DEFAULT_TIMEOUT, fields, progress::Progress, serving},
};

#[derive(Debug, Args)]
pub(crate) struct Rollout {
    #[command(flatten)]
    target: Target,
    /// Return as soon as the change is accepted
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Update {
    #[command(flatten)]
    rollout: Rollout,
    /// The new image
    #[arg(long)]
    image: Option<String>,
    #[command(flatten)]
    settings: Settings,
    /// Reset a field such as memory or health_check, or remove a variable with environment/KEY
    #[arg(long, value_name = "FIELD")]
    remove: Vec<String>,
    /// Replace the replicas even if no setting changes
    #[arg(long)]
    force: bool,
    /// The new command with its arguments
    #[arg(last = true, value_name = "COMMAND")]
    words: Vec<String>,
}

/// Waits for the rollout that a container's response names, if any.
pub(in crate::commands) fn await_rollout(
    client: &Client,
    container: &Container,
    timeout: Duration,
) -> Result<(), Error> {
    let Some(rollout) = &container.rollout else { return Ok(()) };
    let cluster = client.cluster_of_container(&container.cluster)?;
    Progress::new(&client.api, &cluster, timeout).of_container(&rollout.operation)
}

/// Adds the entries of `old` that `new` does not give, because a patch replaces an environment or a health
/// check whole.
fn keep_omitted(new: &mut Value, old: &Value) {
    for (key, kept) in old.as_object().into_iter().flatten() {
        if new[key].is_null() {
            new[key] = kept.clone();
        }
    }
}

fn replacement(field: &str, value: &Value) -> Value {
    json!({"op": "replace", "path": format!("/{field}"), "value": value})
}

impl Rollout {
    fn send(&self, client: &Client, request: &Request, state: &str) -> Result<(), Error> {
        let container = client.api.fetch(request)?;
        if self.no_wait {
            return report(client, &container, &format!("being {state}"));
        }
        await_rollout(client, &container, DEFAULT_TIMEOUT)?;
        report(client, &container, state)
    }

    pub(super) fn scale(&self, client: &Client, count: u32) -> Result<(), Error> {
        let container = client.resolve(&self.target.request()?)?;
        let patch = json!([replacement("replicas", &count.into())]);
        let request = Request::new(Method::PATCH, &[CONTAINERS, &container.uuid])?;
        self.send(client, &request.body(patch), "scaled")
    }

    pub(super) fn roll_back(&self, client: &Client) -> Result<(), Error> {
        self.send(client, &self.target.at(client, Method::POST, "rollback")?, "rolled back")
    }
}

impl Update {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        let mut given = json!({"image": self.image, "command": fields::command_line(&self.words)?});
        self.settings.add_to(&mut given)?;
        let container: Document<Container> = client.api.fetch(&self.rollout.target.request()?)?;
        let mut patch = Vec::new();
        for (field, value) in given.as_object_mut().into_iter().flatten() {
            if value.is_null() {
                continue;
            }
            keep_omitted(value, &container.json[field]);
            patch.push(replacement(field, value));
        }
        serving::require_health_command(&given["health_check"])?;
        patch.extend(self.remove.iter().map(|field| json!({"op": "remove", "path": format!("/{field}")})));
        if patch.is_empty() && !self.force {
            return Err(Error::Usage(
                "name a setting to change, such as --image, or give --force".to_owned(),
            ));
        }
        let request = Request::new(Method::PATCH, &[CONTAINERS, &container.uuid])?
            .query("force", self.force.then_some(true));
        self.rollout.send(client, &request.body(patch.into()), "updated")
    }
}
