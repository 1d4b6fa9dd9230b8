//! `jeroboam cluster events`, and the cursor over a cluster's events.

use std::{
    io::{ErrorKind, Write as _},
    time::Duration,
};

use clap::Args;
use serde_json::Value;

use super::{Client, render::inline};
use crate::{
    Error,
    api::{Api, Request},
};

pub(super) const POLL: Duration = Duration::from_millis(500);

/// A position in a cluster's events, which is valid at any member.
#[derive(Debug)]
pub(super) struct Cursor<'a> {
    pub(super) cluster: &'a str,
    /// An event's ID, or a log index.
    pub(super) after: String,
}

impl Cursor<'_> {
    /// Returns the events since the last call.
    pub(super) fn advance(&mut self, api: &Api) -> Result<Vec<Value>, Error> {
        let events = api.list(
            &Request::get(&["clusters", self.cluster, "events"])?.query("after", Some(&self.after)),
            "events",
        )?;
        if let Some(last) = events.last().and_then(|event| event["id"].as_str()) {
            last.clone_into(&mut self.after);
        }
        Ok(events)
    }
}

/// Formats an event as a line.
pub(super) fn describe(event: &Value) -> String {
    let [kind, name, detail, reason] =
        ["type", "name", "detail", "reason"].map(|field| inline(&event[field]));
    let time =
        event["time"].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok()).unwrap_or_default();
    // This detail is the status before the deletion.
    let detail = if kind == "cluster.deleted" || detail == name { String::new() } else { detail };
    let reason = if detail.contains(&reason) { String::new() } else { format!(": {reason}") };
    format!("{time:.0}  {kind:<22}  {}{reason}", format!("{name} {detail}").trim())
}

#[derive(Debug, Args)]
pub(crate) struct Events {
    /// The cluster's name or UUID. A deleted cluster has only its UUID
    cluster: String,
    /// Go on printing new events until the cluster is deleted. With --json, each event is a line
    #[arg(long, short)]
    follow: bool,
}

impl Events {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        let uuid = client.cluster_or_deleted(&self.cluster)?.uuid;
        let mut cursor = Cursor { cluster: &uuid, after: "0".to_owned() };
        if !self.follow {
            let events = cursor.advance(&client.api)?;
            return client
                .output
                .print(&events, &events.iter().map(|event| describe(event) + "\n").collect::<String>());
        }
        loop {
            for event in cursor.advance(&client.api)? {
                match writeln!(
                    std::io::stdout(),
                    "{}",
                    if client.output.json { event.to_string() } else { describe(&event) }
                ) {
                    Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
                    result => result.map_err(Error::system("standard output"))?,
                }
                if event["type"] == "cluster.deleted" {
                    return Ok(());
                }
            }
            client.api.sleep(2 * POLL);
        }
    }
}
