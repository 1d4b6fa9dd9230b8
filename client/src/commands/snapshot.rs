//! `jeroboam cluster snapshot`

use std::time::Instant;

use clap::Subcommand;
use http::Method;
use serde::Deserialize;
use serde_json::json;

use super::{
    Client, Resolved,
    change::{Change, Wait},
    events::POLL,
};
use crate::{
    Error,
    api::{Request, printable, printable_or_empty},
};

const SNAPSHOTS: &str = "snapshots";

#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// List a cluster's snapshots, the newest first
    #[command(visible_alias = "ls")]
    List {
        /// The cluster's name or UUID
        cluster: String,
    },
    /// Take a snapshot
    Create {
        /// The cluster's name or UUID
        cluster: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Replace the masters, and lose all changes in Kubernetes since the snapshot
    Restore {
        /// The cluster's name or UUID
        cluster: String,
        /// The snapshot's UUID
        snapshot: String,
        /// Build the new masters in this availability zone, as when theirs is down
        #[arg(long, value_name = "ZONE")]
        availability_zone: Option<String>,
        #[command(flatten)]
        change: Change,
    },
    /// Delete a snapshot
    #[command(visible_alias = "rm")]
    Delete {
        /// The cluster's name or UUID
        cluster: String,
        /// The snapshot's UUID
        snapshot: String,
    },
}

#[derive(Deserialize)]
struct Status {
    status: String,
    status_reason: Option<String>,
}

fn create(client: &Client, cluster: &Resolved, wait: &Wait) -> Result<(), Error> {
    let began = Instant::now();
    let snapshot = client.resolve(&Request::new(Method::POST, &["clusters", &cluster.uuid, SNAPSHOTS])?)?;
    if !wait.wait {
        return client.confirm("snapshot", &snapshot, "requested");
    }
    while began.elapsed() < wait.timeout() {
        client.api.sleep(2 * POLL);
        let request = Request::get(&["clusters", &cluster.uuid, SNAPSHOTS, &snapshot.uuid])?;
        let shown: Status = client.api.fetch(&request)?;
        match printable(&shown.status).as_str() {
            "CREATING" => {}
            "READY" => return client.confirm("snapshot", &snapshot, "ready"),
            status => {
                return Err(Error::Refused(format!(
                    "snapshot {} is {status}: {}",
                    snapshot.uuid,
                    printable_or_empty(shown.status_reason.as_deref())
                )));
            }
        }
    }
    Err(Error::Refused(format!(
        "the wait timed out after {} s; snapshot {} continues",
        wait.timeout().as_secs(),
        snapshot.uuid
    )))
}

impl Snapshot {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        match self {
            Self::List { cluster } => {
                let columns =
                    ["uuid", "status", "trigger", "created_at", "coe_version", "size", "status_reason"];
                client.list(&Request::get(&["clusters", cluster, SNAPSHOTS])?, SNAPSHOTS, &columns)
            }
            Self::Create { cluster, wait } => create(client, &client.cluster(cluster)?, wait),
            Self::Restore { cluster, snapshot, availability_zone, change } => {
                let cluster = client.cluster(cluster)?;
                let request = Request::new(Method::POST, &["clusters", &cluster.uuid, "actions", "restore"])?;
                let mut body = json!({"snapshot": snapshot});
                // An older member refuses a field that it does not know, even if it is null.
                if let Some(zone) = availability_zone {
                    body["availability_zone"] = zone.as_str().into();
                }
                change.submit(client, &cluster, request.json(body))
            }
            Self::Delete { cluster, snapshot } => {
                client
                    .api
                    .send(&Request::new(Method::DELETE, &["clusters", cluster, SNAPSHOTS, snapshot])?)?;
                client.confirm("snapshot", &Resolved::new(snapshot, ""), "being deleted")
            }
        }
    }
}
