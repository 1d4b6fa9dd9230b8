//! `jeroboam container`

pub(super) mod create;
pub(super) mod environment;
mod run;
mod settings;
pub(super) mod update;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use self::{
    create::Create,
    run::Run,
    update::{Rollout, Update},
};
use super::{
    Client, Resolved, change::DEFAULT_TIMEOUT, confirm::Consent, fields, logs::Logs, progress::Progress,
    render::Width, serving, session::InContainer,
};
use crate::{
    Error,
    api::{
        Request, decode,
        objects::{self, Document},
        printable,
    },
};

const CONTAINERS: &str = "containers";
/// The most characters of a command or a problem in the list.
const COLUMN_WIDTH: usize = 50;
/// The exit status after SIGKILL.
const KILLED: i64 = 128 + 9;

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
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        consent: Consent,
    },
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
        let container = client.resolve(&self.request()?)?;
        Ok(Request::new(method, &[CONTAINERS, &container.uuid, action])?.waits_for_engine())
    }
}

/// The first page of the list.
#[derive(Deserialize)]
struct Page {
    containers: Vec<objects::Container>,
}

/// The response to an action that has not ended yet.
#[derive(Deserialize)]
struct InProgress {
    operation: String,
}

/// Sends the request that creates a container. The API retries a failing pull for minutes, so the cause is
/// printed meanwhile.
pub(super) fn await_creation(client: &Client, request: &Request) -> Result<objects::Container, Error> {
    let problems = Request::get(&[CONTAINERS])?.query("problem", Some(true));
    let image = request.body.as_ref().and_then(|body| body["image"].as_str());
    let report = async {
        loop {
            tokio::time::sleep(4 * super::events::POLL).await;
            let page: Page = client.api.fetch_async(&problems).await.ok()?;
            let is_own =
                |row: &&objects::Container| row.state == "creating" && Some(row.image.as_str()) == image;
            if let Some(own) = page.containers.iter().find(is_own) {
                let cause = printable(own.cause().unwrap_or_default());
                note!("jeroboam: container {}: {cause}; retrying", printable(&own.name));
                return None::<!>;
            }
        }
    };
    client.api.block_on(async {
        tokio::select! {
            biased;
            response = client.api.fetch_async(request) => response,
            Some(never) = report => match never {},
        }
    })
}

/// Sends an action, and returns when it has ended.
pub(super) fn perform(
    client: &Client,
    container: &objects::Container,
    action: &str,
    timeout: std::time::Duration,
) -> Result<(), Error> {
    let request = Request::new(Method::PUT, &[CONTAINERS, &container.uuid, action])?;
    let response = client.api.send(&request.waits_for_engine())?;
    if response.status == StatusCode::ACCEPTED {
        let InProgress { operation } = decode(response.body)?;
        let cluster = client.cluster_of_container(&container.cluster)?;
        Progress::new(&client.api, &cluster, timeout).of_container(&operation)?;
    }
    Ok(())
}

/// Confirms an action, with the container's addresses.
fn report(client: &Client, container: &objects::Container, state: &str) -> Result<(), Error> {
    let mut text = state.to_owned();
    if !container.ports.is_empty() && !client.output.json {
        // Only replicas that run have addresses, so the action may have changed them.
        let current = client.api.fetch(&Request::get(&[CONTAINERS, &container.uuid])?)?;
        for address in serving::addresses(&current) {
            text += &format!("\n  {address}");
        }
    }
    client.confirm("container", &Resolved::new(&container.uuid, &container.name), &text)
}

fn shortened(text: Option<&str>) -> String {
    let text = text.unwrap_or_default();
    match text.char_indices().nth(COLUMN_WIDTH) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Returns the status with its details, as in `Running (healthy, 2/3)`.
fn status(container: &objects::Container) -> String {
    let mut details = Vec::new();
    if let Some(rollout) = &container.rollout {
        let stage = if rollout.failure.is_none() { "updating" } else { "update failed" };
        details.push(stage.to_owned());
    }
    if let Some(health) = &container.health {
        details.push(health.clone());
    }
    if let Some(count) = container.replicas {
        details.push(format!("{}/{count}", container.running_replicas.unwrap_or(0)));
    }
    if let Some(code) = container.exit_code {
        details.push(format!("exit status {code}"));
    }
    // Magnum's status is `Running` in a crash loop.
    let status = if container.state == "restarting" { "Restarting" } else { &container.status };
    if details.is_empty() { status.to_owned() } else { format!("{status} ({})", details.join(", ")) }
}

/// Returns a container as a row of the list.
fn row(container: &objects::Container, is_wide: bool) -> Value {
    let command = container.command.as_deref();
    json!({
        "name": container.name,
        "status": status(container),
        "image": container.image,
        "command": if is_wide { json!(shortened(command)) } else { json!(command) },
        "ports": serving::addresses(container).join(" "),
        "problem": shortened(container.cause()),
        "uuid": container.uuid,
    })
}

fn list(client: &Client, cluster: Option<&str>, width: &Width) -> Result<(), Error> {
    let request = Request::get(&[CONTAINERS])?.query("bay_ident", cluster);
    let containers: Vec<Document<objects::Container>> = client.api.list(&request, CONTAINERS)?;
    let is_wide = width.is_wide();
    let rows = Vec::from_iter(containers.iter().map(|container| row(container, is_wide)));
    let columns = ["name", "status", "image", "command", "ports", "problem", "uuid"];
    client.output.print(&containers, &width.list(&rows, &columns, "problem"))?;
    if !is_wide && !client.output.json {
        for container in &containers {
            print_problem(container);
        }
    }
    Ok(())
}

fn print_problem(container: &objects::Container) {
    if let Some(cause) = container.cause() {
        note!("jeroboam: container {}: {}", printable(&container.name), printable(cause));
    }
}

fn stop(client: &Client, target: &Target) -> Result<(), Error> {
    let container: objects::Container = client.api.fetch(&target.request()?)?;
    perform(client, &container, "stop", DEFAULT_TIMEOUT)?;
    let after: Option<objects::Container> =
        client.api.find(&Request::get(&[CONTAINERS, &container.uuid])?)?;
    if container.status == "Running" && after.is_some_and(|after| after.exit_code == Some(KILLED)) {
        note!(
            "jeroboam: warning: it was killed, because it did not end in time after SIGTERM; --stop-timeout sets that time"
        );
    }
    report(client, &container, "stopped")
}

fn delete(client: &Client, target: &Target, consent: &Consent) -> Result<(), Error> {
    let container: objects::Container = client.api.fetch(&target.request()?)?;
    let name = Resolved::new(&container.uuid, &container.name).name;
    let losses = printable(&container.own_data().join(" and "));
    consent
        .ask(&format!("Delete container {name}, which is {}, with {losses}?", printable(&container.state)))?;
    client.delete("container", CONTAINERS, &Request::get(&[CONTAINERS, &container.uuid])?)
}

impl Container {
    /// Returns the exit status.
    pub(super) fn run(&self, client: &Client) -> Result<u8, Error> {
        let act_on = |target: &Target, action, state| {
            let container = client.api.fetch(&target.request()?)?;
            perform(client, &container, action, DEFAULT_TIMEOUT)?;
            report(client, &container, state)
        };
        match self {
            Self::List { cluster, width } => list(client, cluster.as_deref(), width)?,
            Self::Show(target) => client.show(&target.request()?)?,
            Self::Run(run) => return run.run(client),
            Self::Create(create) => {
                let container = await_creation(client, &create.request(client)?)?;
                client.confirm("container", &Resolved::new(&container.uuid, &container.name), "created")?;
            }
            Self::Update(update) => update.run(client)?,
            Self::Scale { rollout, count } => rollout.scale(client, *count)?,
            Self::Rollback(rollout) => rollout.roll_back(client)?,
            Self::Start(target) => act_on(target, "start", "started")?,
            Self::Stop(target) => stop(client, target)?,
            Self::Restart(target) => act_on(target, "reboot", "restarted")?,
            Self::Pause(target) => act_on(target, "pause", "paused")?,
            Self::Unpause(target) => act_on(target, "unpause", "unpaused")?,
            Self::Logs { target, logs } => logs.run(client, target.at(client, Method::GET, "logs")?)?,
            Self::Exec { target, interaction, words } => {
                let container = client.resolve(&target.request()?)?;
                return interaction.run(client, &container.uuid, fields::command_line(words)?);
            }
            Self::Delete { target, consent } => delete(client, target, consent)?,
        }
        Ok(0)
    }
}
