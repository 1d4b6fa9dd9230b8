//! `jeroboam cluster operation`

use clap::{Args, Subcommand};
use http::Method;
use serde_json::Value;

use super::{
    Client,
    change::Wait,
    progress::Progress,
    render::{self, inline},
};
use crate::{Error, api::Request};

#[derive(Debug, Subcommand)]
pub(crate) enum Operation {
    /// List a cluster's newest operations
    #[command(visible_alias = "ls")]
    List {
        /// The cluster's name or UUID
        cluster: String,
        /// Only those in this state, such as open or failed
        #[arg(long)]
        state: Option<String>,
    },
    /// Show an operation and its steps
    Show(Id),
    /// Cancel an operation; finished steps are not undone
    Cancel(Id),
    /// Start no further batch of nodes
    Pause(Id),
    /// Continue a paused operation
    Resume(Id),
    /// Run a failed or cancelled operation again
    Retry {
        #[command(flatten)]
        id: Id,
        #[command(flatten)]
        wait: Wait,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Id {
    /// The operation's UUID
    operation: String,
}

impl Id {
    fn act(&self, client: &Client, action: &str) -> Result<Value, Error> {
        Ok(client.api.send(&Request::new(Method::POST, &["operations", &self.operation, action])?)?.body)
    }
}

impl Operation {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        let (operation, state) = match self {
            Self::List { cluster, state } => {
                let request =
                    Request::get(&["clusters", cluster, "operations"])?.query("state", state.as_ref());
                return client.list(
                    &request,
                    "operations",
                    &["operation", "kind", "state", "accepted_at", "reason"],
                );
            }
            Self::Show(Id { operation }) => {
                let operation = client.api.send(&Request::get(&["operations", operation])?)?.body;
                return client.output.print(&operation, &render::operation(&operation));
            }
            Self::Cancel(id) => (id.act(client, "cancel")?, "is cancelled"),
            Self::Pause(id) => (id.act(client, "pause")?, "is paused"),
            Self::Resume(id) => (id.act(client, "resume")?, "is resumed"),
            Self::Retry { id, wait } if wait.wait => {
                let cluster = client.cluster(&inline(
                    &client.api.send(&Request::get(&["operations", &id.operation])?)?.body["cluster"],
                ))?;
                let retry = inline(&id.act(client, "retry")?["operation"]);
                (Progress::new(&client.api, &cluster, wait.timeout()).of_operation(&retry)?, "succeeded")
            }
            Self::Retry { id, .. } => (id.act(client, "retry")?, "is accepted"),
        };
        client.output.print(
            &operation,
            &format!("{} {} {state}\n", inline(&operation["kind"]), inline(&operation["operation"])),
        )
    }
}
