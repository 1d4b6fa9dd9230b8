//! `jeroboam container`

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{
    Client, Resolved,
    change::DEFAULT_TIMEOUT,
    fields::{self, Pair, parse_pair},
    logs::Logs,
    progress::Progress,
    render::{self, inline},
    serving::{self, Serving},
    session::Interaction,
};
use crate::{Error, api::Request};

const CONTAINERS: &str = "containers";

#[derive(Debug, Subcommand)]
pub(crate) enum Container {
    /// List the project's containers
    List {
        /// Only those of this cluster
        #[arg(long)]
        cluster: Option<String>,
    },
    /// Show a container
    Show(Target),
    /// Create a container and start it
    Run(Create),
    /// Create a stopped container
    Create(Create),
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

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The cluster's name or UUID
    #[arg(long)]
    cluster: String,
    /// The new container's name
    #[arg(long)]
    name: Option<String>,
    /// Set an environment variable
    #[arg(long, short, value_name = "KEY=VALUE", value_parser = parse_pair)]
    env: Vec<Pair>,
    /// The memory limit, such as 64m
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// Mount a volume, as in /data,size=5. The fields are size, type, name, id and read_only
    #[arg(long, value_name = "PATH[,FIELD=VALUE…]", value_parser = parse_volume)]
    volume: Vec<Value>,
    #[command(flatten)]
    serving: Serving,
    /// The image, and then the command with its arguments [default: the image's command]
    #[arg(required = true, trailing_var_arg = true, value_name = "IMAGE [COMMAND]")]
    words: Vec<String>,
}

fn parse_volume(text: &str) -> Result<Value, String> {
    let mut parts = text.split(',');
    let volume = json!({"mount_path": parts.next()});
    fields::extend(volume, &parts.map(parse_pair).collect::<Result<Vec<_>, _>>()?).map_err(|error| error.to_string())
}

impl Create {
    fn send(&self, client: &Client) -> Result<Value, Error> {
        let mut body = json!({
            "bay_uuid": self.cluster, "name": self.name, "image": self.words.first(), "memory": self.memory,
            "command": fields::command_line(self.words.get(1..).unwrap_or_default())?, "environment": fields::dictionary(&self.env)?,
            "volumes": Some(&self.volume).filter(|volumes| !volumes.is_empty()),
        });
        self.serving.add_to(&mut body)?;
        Ok(client.api.send(&Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine())?.body)
    }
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
fn act(client: &Client, container: &Value, action: &str, state: &str) -> Result<(), Error> {
    let resolved = Resolved::new(container, 0)?;
    let response = client.api.send(&Request::new(Method::PUT, &[CONTAINERS, &resolved.uuid, action])?.waits_for_engine())?;
    if response.status == StatusCode::ACCEPTED {
        let cluster = client.cluster(&inline(&container["bay_uuid"]))?;
        Progress::new(&client.api, &cluster, DEFAULT_TIMEOUT).of_operation(&inline(&response.body["operation"]))?;
    }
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

/// Returns a container as a row of the list.
fn row(container: &Value) -> Value {
    let details = [
        container["health"].as_str().map(str::to_owned),
        container["replicas"].as_u64().map(|count| format!("{}/{count}", container["running_replicas"])),
        container["exit_code"].as_i64().map(|code| format!("exit status {code}")),
    ];
    let details = Vec::from_iter(details.into_iter().flatten()).join(", ");
    let mut row = container.clone();
    row["ports"] = serving::addresses(container).join(" ").into();
    if !details.is_empty() {
        row["status"] = format!("{} ({details})", inline(&container["status"])).into();
    }
    row
}

impl Container {
    /// Returns the exit status.
    pub(super) fn run(&self, client: &Client) -> Result<u8, Error> {
        let act_on = |target: &Target, action, state| act(client, &client.api.send(&target.request()?)?.body, action, state);
        match self {
            Self::List { cluster } => {
                let request = Request::get(&[CONTAINERS])?.query("bay_ident", cluster.as_ref());
                let containers = client.api.list(&request, CONTAINERS)?;
                let rows = Vec::from_iter(containers.iter().map(row));
                client.output.print(&containers, &render::list(&rows, &["name", "status", "image", "command", "ports", "uuid"]))
            }
            Self::Show(target) => client.show(&target.request()?),
            Self::Run(create) => act(client, &create.send(client)?, "start", "started"),
            Self::Create(create) => client.confirm("container", &Resolved::new(&create.send(client)?, 0)?, "created"),
            Self::Start(target) => act_on(target, "start", "started"),
            Self::Stop(target) => act_on(target, "stop", "stopped"),
            Self::Restart(target) => act_on(target, "reboot", "restarted"),
            Self::Pause(target) => act_on(target, "pause", "paused"),
            Self::Unpause(target) => act_on(target, "unpause", "unpaused"),
            Self::Logs { target, logs } => logs.run(client, target.at(client, Method::GET, "logs")?),
            Self::Exec { target, interaction, words } if interaction.is_requested() => {
                return interaction.run(client, &client.resolve(&target.request()?)?.uuid, fields::command_line(words)?);
            }
            Self::Exec { target, words, .. } => {
                let body = json!({"command": fields::command_line(words)?});
                return client.execute(&target.at(client, Method::PUT, "execute")?.json(body));
            }
            Self::Delete(target) => client.delete("container", CONTAINERS, &target.request()?),
        }
        .map(|()| 0)
    }
}
