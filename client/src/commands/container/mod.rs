//! `jeroboam container`

mod create;
mod environment;
mod run;
mod settings;
pub(super) mod update;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use serde_json::{Value, json};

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
    render::{self, inline},
    serving,
    session::Interaction,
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
        interaction: Interaction,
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
    /// Its cluster, if several have a container of that name
    #[arg(long)]
    cluster: Option<String>,
}

impl Target {
    fn request(&self) -> Result<Request, Error> {
        Ok(Request::get(&[CONTAINERS, &self.container])?.query("bay_ident", self.cluster.as_ref()))
    }

    fn at(&self, client: &Client, method: Method, action: &str) -> Result<Request, Error> {
        Ok(Request::new(method, &[CONTAINERS, &client.resolve(&self.request()?)?.uuid, action])?.waits_for_engine())
    }
}

/// Sends an action, and returns when it has ended.
fn perform(client: &Client, container: &Value, action: &str) -> Result<(), Error> {
    let resolved = Resolved::new(container, 0)?;
    let response = client.api.send(&Request::new(Method::PUT, &[CONTAINERS, &resolved.uuid, action])?.waits_for_engine())?;
    if response.status == StatusCode::ACCEPTED {
        let cluster = client.cluster(&inline(&container["bay_uuid"]))?;
        Progress::new(&client.api, &cluster, DEFAULT_TIMEOUT).of_container(&inline(&response.body["operation"]))?;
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
    text.char_indices().nth(COLUMN_WIDTH).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end])).into()
}

/// Returns a container as a row of the list.
fn row(container: &Value) -> Value {
    let details = [
        container.get("rollout").map(|rollout| if rollout["failure"].is_null() { "updating" } else { "update failed" }.to_owned()),
        container["health"].as_str().map(str::to_owned),
        container["replicas"].as_u64().map(|count| format!("{}/{count}", container["running_replicas"])),
        container["exit_code"].as_i64().map(|code| format!("exit status {code}")),
    ];
    let details = Vec::from_iter(details.into_iter().flatten()).join(", ");
    let mut row = container.clone();
    row["ports"] = serving::addresses(container).join(" ").into();
    (row["command"], row["problem"]) = (shortened(&container["command"]), shortened(&container["problem"]["cause"]));
    if container["state"] == "restarting" {
        row["status"] = "Restarting".into();
    }
    if !details.is_empty() {
        row["status"] = format!("{} ({details})", inline(&row["status"])).into();
    }
    row
}

/// Returns the command's exit status. The action `execute` collects the output as text, so it serves only where a session cannot.
fn exec(client: &Client, target: &Target, interaction: &Interaction, words: &[String]) -> Result<u8, Error> {
    let (uuid, command) = (client.resolve(&target.request()?)?.uuid, fields::command_line(words)?);
    if interaction.is_requested() || !client.output.json {
        match interaction.run(client, &uuid, command.clone()) {
            Err(Error::Refused(message)) if !interaction.is_requested() && message.contains("upgrade that has not been finalized") => {
                eprintln!("jeroboam: warning: until the operator finalizes the upgrade, the output is text of at most 1 MiB");
            }
            status => return status,
        }
    }
    client.execute(&Request::new(Method::PUT, &[CONTAINERS, &uuid, "execute"])?.json(json!({"command": command})).waits_for_engine())
}

impl Container {
    /// Returns the exit status.
    pub(super) fn run(&self, client: &Client) -> Result<u8, Error> {
        let act_on = |target: &Target, action, state| {
            let container = client.api.send(&target.request()?)?.body;
            perform(client, &container, action).and_then(|()| report(client, &container, state))
        };
        match self {
            Self::List { cluster } => {
                let request = Request::get(&[CONTAINERS])?.query("bay_ident", cluster.as_ref());
                let containers = client.api.list(&request, CONTAINERS)?;
                let rows = Vec::from_iter(containers.iter().map(row));
                client.output.print(&containers, &render::list(&rows, &["name", "status", "image", "command", "ports", "problem", "uuid"]))
            }
            Self::Show(target) => client.show(&target.request()?),
            Self::Run(run) => return run.run(client),
            Self::Create(create) => {
                client.confirm("container", &Resolved::new(&client.api.send(&create.request(client)?)?.body, 0)?, "created")
            }
            Self::Update(update) => update.run(client),
            Self::Scale { rollout, count } => rollout.scale(client, *count),
            Self::Rollback(rollout) => rollout.roll_back(client),
            Self::Start(target) => act_on(target, "start", "started"),
            Self::Stop(target) => act_on(target, "stop", "stopped"),
            Self::Restart(target) => act_on(target, "reboot", "restarted"),
            Self::Pause(target) => act_on(target, "pause", "paused"),
            Self::Unpause(target) => act_on(target, "unpause", "unpaused"),
            Self::Logs { target, logs } => logs.run(client, target.at(client, Method::GET, "logs")?),
            Self::Exec { target, interaction, words } => return exec(client, target, interaction, words),
            Self::Delete(target) => client.delete("container", CONTAINERS, &target.request()?),
        }
        .map(|()| 0)
    }
}
