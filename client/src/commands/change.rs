//! The flags `--wait` and `--plan` of the requests that change a cluster.

use std::time::Duration;

use clap::Args;
use serde_json::json;

use super::{Client, Resolved, progress::Progress, render, warnings};
use crate::{
    Error,
    api::{
        Request,
        objects::{Document, DryRun},
        printable,
    },
    parse_duration,
};

/// The longest time that an operation may take for one batch of nodes.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Args)]
pub(crate) struct Wait {
    /// Show the progress until the change has ended, and fail if it fails
    #[arg(long, short)]
    pub(super) wait: bool,
    /// Stop waiting after this long; the change continues [default: 24h]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = parse_duration)]
    timeout: Option<Duration>,
}

impl Wait {
    pub(super) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Sends a request that changes `cluster`.
    pub(super) fn submit(&self, client: &Client, cluster: &Resolved, request: &Request) -> Result<(), Error> {
        client.api.send(request)?;
        self.finish(client, cluster, request)
    }

    fn finish(&self, client: &Client, cluster: &Resolved, request: &Request) -> Result<(), Error> {
        let Resolved { uuid, name, .. } = cluster;
        if !self.wait {
            warnings::of_request(&client.api, uuid, cluster.index, request);
            let text = format!(
                "cluster {name}: the request is accepted; `jeroboam cluster wait {uuid}` shows its progress\n"
            );
            return client.output.print(&json!({"cluster": uuid}), &text);
        }
        let operation = Progress::new(&client.api, cluster, self.timeout()).of_request(request)?;
        let outcome = match &operation {
            Some(operation) => format!("{} succeeded", printable(&operation.kind)),
            None => "the request is done".to_owned(),
        };
        client
            .output
            .print(&json!({"cluster": uuid, "operation": operation}), &format!("cluster {name}: {outcome}\n"))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    wait: Wait,
    /// Change nothing; check the request, and list the servers that it would create, replace and delete
    #[arg(long, conflicts_with = "wait")]
    pub(super) plan: bool,
}

impl Change {
    /// Sends a request that changes `cluster`, or its dry run.
    pub(super) fn submit(&self, client: &Client, cluster: &Resolved, request: Request) -> Result<(), Error> {
        if self.plan { print_plan(client, request) } else { self.wait.submit(client, cluster, &request) }
    }

    /// Sends a request that creates a cluster, or its dry run.
    pub(super) fn create(&self, client: &Client, name: &str, request: Request) -> Result<(), Error> {
        if self.plan {
            return print_plan(client, request);
        }
        let cluster = Resolved { name: printable(name), index: 0, ..client.resolve(&request)? };
        self.wait.finish(client, &cluster, &request)
    }
}

fn print_plan(client: &Client, request: Request) -> Result<(), Error> {
    let response: Document<DryRun> = client.api.fetch(&request.dry_run())?;
    client.output.print(&response, &render::plan(&response))
}
