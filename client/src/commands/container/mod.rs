//! `jeroboam container`

mod create;
mod environment;
mod run;
mod settings;
pub(super) mod update;

use std::convert::Infallible;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use serde_json::Value;

use self::{
    create::Create,
    run::Run,
    update::{Rollout, Update},
};
use super::{
    Client, Resolved,
    change::DEFAULT_TIMEOUT,
    fields,
    logs::Logs,
    progress::Progress,
    render::{Width, inline},
    serving,
    session::InContainer,
};
use crate::{Error, api::Request};

const CONTAINERS: &str = "containers";
/// The most characters of a command or a problem in the list.
const COLUMN_WIDTH: usize = 50;

#[derive(Debug, Subcommand)]
pub(crate) enum Container {
    /// List the project's containers
    #[command(visible_aliases = ["ls", "ps"])]
    List {
        /// Only those of this cluster
        #[arg(long)]
        cluster: Option<String>,
        #[command(flatten)]
        width: Width,
    },
    /// Show a container
    Show(Target),
    /// Create a container and start it
    Run(Box<Run>),
    /// Create a stopped container
    Create(Box<Create>),
    /// Change a container's settings, and replace its replicas one at a time
    Update(Box<Update>),
    /// Change the number of replicas
    Scale {
        #[command(flatten)]
        rollout: Rollout,
        /// The new number
        count: u32,
    },
    /// Restore the settings from before the last update
    Rollback(Rollout),
    /// Start a container
    Start(Target),
    /// Stop a container
    Stop(Target),
    /// Stop a container and start it again
    Restart(Target),
    /// Freeze a container's processes
    Pause(Target),
    /// Continue a paused container
    Unpause(Target),
    /// Print a container's output
    Logs {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        logs: Logs,
    },
    /// Run a command in a container, print its output, and exit with its status
    Exec {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        interaction: InContainer,
        /// The command and its arguments
        #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
        words: Vec<String>,
    },
    /// Delete a container and its own volumes
    #[command(visible_alias = "rm")]
    Delete(Target),
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The container's name or UUID
    container: String,
    /// Look for it only in this cluster
    #[arg(long)]
    cluster: Option<String>,
}

impl Target {
    fn request(&self) -> Result<Request, Error> {
        Ok(Request::get(&[CONTAINERS, &self.container])?.query("bay_ident", self.cluster.as_ref()))
    }

    fn at(&self, client: &Client, method: Method, action: &str) -> Result<Request, Error> {
        Ok(Request::new(method, &[CONTAINERS, &client.resolve(&self.request()?)?.uuid, action])?
            .waits_for_engine())
    }
}

/// Sends the request that creates a container. The API retries a failing pull for minutes, so the cause is
/// printed meanwhile.
pub(super) fn await_creation(client: &Client, request: &Request) -> Result<Value, Error> {
    let problems = Request::get(&[CONTAINERS])?.query("problem", Some(true));
    let image = &request.to_step()["body"]["image"];
    let report = async {
        loop {
            tokio::time::sleep(4 * super::events::POLL).await;
            let listed = client.api.send_async(&problems).await.ok()?.body;
            if let Some(own) = listed[CONTAINERS]
                .as_array()?
                .iter()
                .find(|row| row["state"] == "creating" && row["image"] == *image)
            {
                note!(
                    "jeroboam: container {}: {}; retrying",
                    inline(&own["name"]),
                    inline(&own["problem"]["cause"])
                );
                return None::<Infallible>;
            }
        }
    };
    client.api.block_on(async {
        tokio::select! {
            biased;
            response = client.api.send_async(request) => Ok(response?.body),
            Some(never) = report => match never {},
        }
    })
}

/// Sends an action, and returns when it has ended.
pub(super) fn perform(
    client: &Client,
    container: &Value,
    action: &str,
    timeout: std::time::Duration,
) -> Result<(), Error> {
    let resolved = Resolved::new(container, 0)?;
    let response = client
        .api
        .send(&Request::new(Method::PUT, &[CONTAINERS, &resolved.uuid, action])?.waits_for_engine())?;
    if response.status == StatusCode::ACCEPTED {
        let cluster = client.cluster_of_container(&inline(&container["bay_uuid"]))?;
        Progress::new(&client.api, &cluster, timeout).of_container(&inline(&response.body["operation"]))?;
    }
    Ok(())
}

/// Confirms an action, with the container's addresses.
fn report(client: &Client, container: &Value, state: &str) -> Result<(), Error> {
    let resolved = Resolved::new(container, 0)?;
    if container["ports"].is_null() || client.output.json {
        return client.confirm("container", &resolved, state);
    }
    let addresses = serving::addresses(&client.api.send(&Request::get(&[CONTAINERS, &resolved.uuid])?)?.body);
    client.confirm(
        "container",
        &resolved,
        &(state.to_owned() + &String::from_iter(addresses.iter().map(|address| format!("\n  {address}")))),
    )
}

fn shortened(value: &Value) -> Value {
    let text = value.as_str().unwrap_or_default();
    text.char_indices()
        .nth(COLUMN_WIDTH)
        .map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
        .into()
}

/// Returns a container as a row of the list.
fn row(container: &Value, is_wide: bool) -> Value {
    let details = [
        container.get("rollout").map(|rollout| {
            if rollout["failure"].is_null() { "updating" } else { "update failed" }.to_owned()
        }),
        container["health"].as_str().map(str::to_owned),
        container["replicas"].as_u64().map(|count| format!("{}/{count}", container["running_replicas"])),
        container["exit_code"].as_i64().map(|code| format!("exit status {code}")),
    ];
    let details = Vec::from_iter(details.into_iter().flatten()).join(", ");
    let mut row = container.clone();
    row["ports"] = serving::addresses(container).join(" ").into();
    if is_wide {
        row["command"] = shortened(&container["command"]);
        row["problem"] = shortened(&container["problem"]["cause"]);
    }
    if container["state"] == "restarting" {
        row["status"] = "Restarting".into();
    }
    if !details.is_empty() {
        row["status"] = format!("{} ({details})", inline(&row["status"])).into();
    }
    row
}

fn list(client: &Client, cluster: Option<&str>, width: &Width) -> Result<(), Error> {
    let containers =
        client.api.list(&Request::get(&[CONTAINERS])?.query("bay_ident", cluster), CONTAINERS)?;
    let is_wide = width.is_wide();
    let rows = Vec::from_iter(containers.iter().map(|container| row(container, is_wide)));
    client.output.print(
        &containers,
        &width.list(&rows, &["name", "status", "image", "command", "ports", "problem", "uuid"], "problem"),
    )?;
    if !is_wide && !client.output.json {
        containers.iter().for_each(print_problem);
    }
    Ok(())
}

fn print_problem(container: &Value) {
    if !container["problem"].is_null() {
        note!(
            "jeroboam: container {}: {}",
            inline(&container["name"]),
            inline(&container["problem"]["cause"])
        );
    }
}

impl Container {
    /// Returns the exit status.
    pub(super) fn run(&self, client: &Client) -> Result<u8, Error> {
        let act_on = |target: &Target, action, state| {
            let container = client.api.send(&target.request()?)?.body;
            perform(client, &container, action, DEFAULT_TIMEOUT)
                .and_then(|()| report(client, &container, state))
        };
        match self {
            Self::List { cluster, width } => list(client, cluster.as_deref(), width),
            Self::Show(target) => client.show(&target.request()?),
            Self::Run(run) => return run.run(client),
            Self::Create(create) => client.confirm(
                "container",
                &Resolved::new(&await_creation(client, &create.request(client)?)?, 0)?,
                "created",
            ),
            Self::Update(update) => update.run(client),
            Self::Scale { rollout, count } => rollout.scale(client, *count),
            Self::Rollback(rollout) => rollout.roll_back(client),
            Self::Start(target) => act_on(target, "start", "started"),
            Self::Stop(target) => act_on(target, "stop", "stopped"),
            Self::Restart(target) => act_on(target, "reboot", "restarted"),
            Self::Pause(target) => act_on(target, "pause", "paused"),
            Self::Unpause(target) => act_on(target, "unpause", "unpaused"),
            Self::Logs { target, logs } => logs.run(client, target.at(client, Method::GET, "logs")?),
            Self::Exec { target, interaction, words } => {
                return interaction.run(
                    client,
                    &client.resolve(&target.request()?)?.uuid,
                    fields::command_line(words)?,
                );
            }
            Self::Delete(target) => client.delete("container", CONTAINERS, &target.request()?),
        }
        .map(|()| 0)
    }
}
