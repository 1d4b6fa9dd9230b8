//! `jeroboam container run`

use std::time::Duration;

use clap::Args;
use http::Method;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use super::{CONTAINERS, await_creation, create::Create, perform, print_problem, report};
use crate::{
    Error,
    api::Request,
    commands::{Client, Resolved, events::Cursor, exit_status, logs, render::inline},
};

/// The polls for an exit status after the end of the logs, and the pause between them.
const EXIT_POLLS: (u32, Duration) = (300, Duration::from_millis(200));

#[derive(Debug, Args)]
pub(crate) struct Run {
    /// Print the container's logs until it ends, and exit with its status
    #[arg(long, conflicts_with_all = ["restart", "replicas"])]
    wait: bool,
    /// Like --wait, and then delete the container, also after Ctrl-C
    #[arg(long, conflicts_with_all = ["restart", "replicas"])]
    rm: bool,
    #[command(flatten)]
    create: Create,
}

impl Run {
    /// Returns the exit status.
    pub(super) fn run(&self, client: &Client) -> Result<u8, Error> {
        let request = self.create.request(client)?;
        let cluster = client.cluster_of_container(&self.create.cluster)?;
        let container = await_creation(client, &request)
            .inspect_err(|error| clean_up(error, || discard(client, &cluster, &request)))?;
        let uuid = inline(&container["uuid"]);
        perform(client, &container, "start", super::DEFAULT_TIMEOUT)
            .inspect_err(|error| clean_up(error, || delete(client, &uuid)))?;
        if !self.wait && !self.rm {
            return report(client, &container, "started").map(|()| 0);
        }
        let status = client.api.block_on(attend(client, &uuid));
        let status = status.inspect_err(|_| {
            note!("jeroboam: warning: container {uuid} is kept, and may still be running")
        })?;
        if self.rm {
            delete(client, &uuid)?;
        }
        Ok(status)
    }
}

/// Returns the container's exit status, or that of a signal to this process.
async fn attend(client: &Client, uuid: &str) -> Result<u8, Error> {
    let listen = |kind| signal(kind).map_err(Error::system("signals"));
    let mut interrupted = listen(SignalKind::interrupt())?;
    let mut terminated = listen(SignalKind::terminate())?;
    tokio::select! {
        status = await_exit(client, uuid) => status,
        _ = interrupted.recv() => Ok(128 + 2),
        _ = terminated.recv() => Ok(128 + 15),
    }
}

async fn await_exit(client: &Client, uuid: &str) -> Result<u8, Error> {
    if logs::follow(client, Request::get(&[CONTAINERS, uuid, "logs"])?.waits_for_engine()).await?
        == logs::End::ClosedPipe
    {
        return Ok(128 + 13);
    }
    let mut container = Value::Null;
    for _ in 0..EXIT_POLLS.0 {
        container = client.api.send_async(&Request::get(&[CONTAINERS, uuid])?).await?.body;
        if container["status"] == "Stopped" || container["status"] == "Error" {
            break;
        }
        tokio::time::sleep(EXIT_POLLS.1).await;
    }
    print_problem(&container);
    exit_status(&container)
}

/// Calls `remove` only after a refusal: after a lost connection, the container may be running.
fn clean_up(failure: &Error, remove: impl FnOnce() -> Result<(), Error>) {
    if let Error::Refused(_) = failure
        && let Err(error) = remove()
    {
        note!("jeroboam: warning: the failed container may be left: {error}");
    }
}

/// Deletes the container that `request` has created, if any. An error's response does not name it, and its
/// name may be another's too.
fn discard(client: &Client, cluster: &Resolved, request: &Request) -> Result<(), Error> {
    let events = Cursor { cluster: &cluster.uuid, after: cluster.index.to_string() }.advance(&client.api)?;
    let created = events.iter().find(|event| {
        event["type"] == "container.created" && event["global_request_id"] == request.global_id()
    });
    created.map_or(Ok(()), |event| delete(client, &inline(&event["object_id"])))
}

fn delete(client: &Client, uuid: &str) -> Result<(), Error> {
    client.api.send(&Request::new(Method::DELETE, &[CONTAINERS, uuid])?.waits_for_engine()).map(drop)
}
