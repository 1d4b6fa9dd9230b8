//! `jeroboam container logs`

use std::{
    io::{ErrorKind, Write as _},
    time::Duration,
};

use clap::Args;

use super::{Client, render::inline};
use crate::{
    Error,
    api::{Event, Events, Request},
};

const RECONNECT_PAUSE: Duration = Duration::from_millis(500);
/// The most consecutive streams that may end before they have shown any sign of life.
const MAX_EMPTY_STREAMS: u32 = 60;

#[derive(Debug, Args)]
pub(crate) struct Logs {
    /// Only this many lines from the end
    #[arg(long, short = 'n', value_name = "LINES")]
    tail: Option<u32>,
    /// Go on printing new output until the container exits, also through a failover. With --json, each line is an object
    #[arg(long, short)]
    follow: bool,
    /// The number of the replica [default: 1]
    #[arg(long, value_name = "NUMBER")]
    replica: Option<u32>,
}

/// Returns the error that an event `error` reports.
pub(super) fn failure(event: &Event) -> Error {
    Error::Refused(inline(&event.data["message"]))
}

impl Logs {
    pub(super) fn run(&self, client: &Client, request: Request) -> Result<(), Error> {
        let request = request.query("tail", self.tail).query("replica", self.replica);
        if self.follow {
            client.api.block_on(follow(client, request.query("follow", Some(true))))
        } else {
            client.print_field(&request, "output")
        }
    }
}

async fn follow(client: &Client, request: Request) -> Result<(), Error> {
    let (mut after, mut empty_streams) = (None, 0);
    while empty_streams < MAX_EMPTY_STREAMS {
        empty_streams += 1;
        let mut events = Events::new(client.api.open(&request.clone().query("after", after.as_ref())).await?);
        while let Some(mut event) = events.next().await {
            after = event.id.take().or(after);
            let text = match event.name.as_str() {
                "open" => continue,
                "end" => return Ok(()),
                "error" => return Err(failure(&event)),
                "output" if client.output.json => format!("{}\n", event.data),
                _ => event.data["output"].as_str().unwrap_or_default().to_owned(),
            };
            empty_streams = 0;
            match std::io::stdout().write_all(text.as_bytes()).and_then(|()| std::io::stdout().flush()) {
                Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
                result => result.map_err(Error::system("standard output"))?,
            }
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
    }
    Err(Error::Unreachable("the stream of the logs keeps breaking off".to_owned()))
}
