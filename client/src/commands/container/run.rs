//! `jeroboam container run`

use std::time::Duration;

use clap::Args;
use http::Method;
use tokio::signal::unix::{SignalKind, signal};

use super::{CONTAINERS, await_creation, create::Create, perform, print_problem, report};
use crate::{
    Error,
    api::{Request, objects::Container, printable},
    commands::{Client, Resolved, events::Cursor, exit_status, logs},
};

/// The most polls for an exit status after the end of the logs.
const EXIT_POLLS: u32 = 600;
const EXIT_POLL_PAUSE: Duration = Duration::from_millis(200);
const RUN_POLL_PAUSE: Duration = Duration::from_secs(2);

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
        let uuid = printable(&container.uuid);
        perform(client, &container, "start", super::DEFAULT_TIMEOUT)
            .inspect_err(|error| clean_up(error, || delete(client, &uuid)))?;
        if !self.wait && !self.rm {
            report(client, &container, "started")?;
            return Ok(0);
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
    let request = Request::get(&[CONTAINERS, uuid, "logs"])?.waits_for_engine();
    let has_logs = match logs::follow_apart(client, request).await {
        Ok(logs::End::ClosedPipe) => return Ok(128 + 13),
        Ok(logs::End::Exited) => true,
        // Mesos has no logs, and a policy may forbid them.
        Err(Error::Refused(reason)) => {
            note!("jeroboam: warning: waiting without logs: {}", printable(&reason));
            await_end(client, uuid).await?;
            false
        }
        Err(error) => return Err(error),
    };
    let mut polls = 0;
    loop {
        let container: Container = client.api.fetch_async(&Request::get(&[CONTAINERS, uuid])?).await?;
        polls += 1;
        let is_final = match container.status.as_str() {
            // Mesos reports a success only some time after the stop.
            "Stopped" => has_logs || container.exit_code.is_some(),
            status => status == "Error",
        };
        if is_final || polls == EXIT_POLLS {
            print_problem(&container);
            return exit_status(container.exit_code);
        }
        tokio::time::sleep(EXIT_POLL_PAUSE).await;
    }
}

/// Polls for as long as the container runs.
async fn await_end(client: &Client, uuid: &str) -> Result<(), Error> {
    loop {
        let container: Container = client.api.fetch_async(&Request::get(&[CONTAINERS, uuid])?).await?;
        if !matches!(container.status.as_str(), "Running" | "Paused") {
            return Ok(());
        }
        tokio::time::sleep(RUN_POLL_PAUSE).await;
    }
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
    let mut cursor = Cursor { cluster: &cluster.uuid, after: cluster.index.to_string() };
    for event in cursor.advance(&client.api)? {
        if event.kind == "container.created" && event.is_caused_by(request) {
            return delete(client, &event.object_id);
        }
    }
    Ok(())
}

fn delete(client: &Client, uuid: &str) -> Result<(), Error> {
    client.api.send(&Request::new(Method::DELETE, &[CONTAINERS, uuid])?.waits_for_engine()).map(drop)
}
