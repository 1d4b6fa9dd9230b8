//! `jeroboam cluster operation`

use clap::{Args, Subcommand};
use http::Method;

use super::{Client, change::Wait, progress::Progress, render};
use crate::{
    Error,
    api::{
        Request,
        objects::{self, Document},
        printable,
    },
};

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
    fn fetch(&self, client: &Client) -> Result<Document<objects::Operation>, Error> {
        client.api.fetch(&Request::get(&["operations", &self.operation])?)
    }

    fn act(&self, client: &Client, action: &str) -> Result<Document<objects::Operation>, Error> {
        client.api.fetch(&Request::new(Method::POST, &["operations", &self.operation, action])?)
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
            Self::Show(id) => {
                let operation = id.fetch(client)?;
                return client.output.print(&operation, &render::operation(&operation));
            }
            Self::Cancel(id) => (id.act(client, "cancel")?, "is cancelled"),
            Self::Pause(id) => (id.act(client, "pause")?, "is paused"),
            Self::Resume(id) => (id.act(client, "resume")?, "is resumed"),
            Self::Retry { id, wait } if wait.wait => {
                // The progress begins at the cluster's lookup, so that must come before the retry.
                let cluster = client.cluster(&id.fetch(client)?.cluster)?;
                let retry = id.act(client, "retry")?;
                let mut progress = Progress::new(&client.api, &cluster, wait.timeout());
                (progress.of_operation(&retry.uuid)?, "succeeded")
            }
            Self::Retry { id, .. } => (id.act(client, "retry")?, "is accepted"),
        };
        let text = format!("{} {} {state}\n", printable(&operation.kind), printable(&operation.uuid));
        client.output.print(&operation, &text)
    }
}
