//! `jeroboam cluster events`, and the cursor over a cluster's events.

use std::{
    io::{ErrorKind, Write as _},
    time::Duration,
};

use clap::Args;

use super::Client;
use crate::{
    Error,
    api::{
        Api, Request,
        objects::{ClusterEvent, Document},
        printable, printable_or_empty,
    },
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
    pub(super) fn advance(&mut self, api: &Api) -> Result<Vec<Document<ClusterEvent>>, Error> {
        let request = Request::get(&["clusters", self.cluster, "events"])?.query("after", Some(&self.after));
        let events: Vec<Document<ClusterEvent>> = api.list(&request, "events")?;
        if let Some(last) = events.last() {
            self.after.clone_from(&last.id);
        }
        Ok(events)
    }
}

/// Formats an event as a line.
pub(super) fn describe(event: &ClusterEvent) -> String {
    let kind = printable(&event.kind);
    let name = printable(&event.name);
    let detail = printable(&event.detail);
    let reason = printable_or_empty(event.reason.as_deref());
    let time: jiff::Timestamp = event.time.parse().unwrap_or_default();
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
            let text: String = events.iter().map(|event| describe(event) + "\n").collect();
            return client.output.print(&events, &text);
        }
        loop {
            for event in cursor.advance(&client.api)? {
                let line = if client.output.json { event.json.to_string() } else { describe(&event) };
                match writeln!(std::io::stdout(), "{line}") {
                    Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
                    result => result.map_err(Error::system("standard output"))?,
                }
                if event.kind == "cluster.deleted" {
                    return Ok(());
                }
            }
            client.api.sleep(2 * POLL);
        }
    }
}
