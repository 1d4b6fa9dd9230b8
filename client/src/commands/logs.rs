//! `jeroboam container logs`

use std::{
    io::{ErrorKind, IsTerminal as _, Write as _},
    time::Duration,
};

use clap::Args;
use jiff::{Timestamp, ZonedDateTime};
use openstack_client::BodyStream;
use serde::Deserialize;

use super::Client;
use crate::{
    Error,
    api::{Event, Events, Request, decode, printable},
};

const RECONNECT_PAUSE: Duration = Duration::from_millis(500);
/// The most consecutive streams that may end before they have shown any sign of life.
const MAX_EMPTY_STREAMS: u32 = 60;

#[derive(Debug, Args)]
pub(crate) struct Logs {
    /// Only this many lines from the end
    #[arg(long, short = 'n', value_name = "LINES")]
    tail: Option<u32>,
    /// Go on printing new output until the container exits, also through a failover. With --json, each line
    /// is an object
    #[arg(long, short)]
    follow: bool,
    /// The number of the replica [default: 1]
    #[arg(long, value_name = "NUMBER")]
    replica: Option<u32>,
    /// Only lines since then: a duration such as 10m, a date or time such as 2027-01-31T12:00, or Unix
    /// seconds
    #[arg(long, value_name = "TIME", value_parser = |text: &str| parse_since(text, &ZonedDateTime::now()))]
    since: Option<Timestamp>,
    /// Begin each line with its time
    #[arg(long, short)]
    timestamps: bool,
}

/// As with Docker, a time without an offset is local.
fn parse_since(text: &str, now: &ZonedDateTime) -> Result<Timestamp, &'static str> {
    let time = text.parse().ok().or_else(|| Timestamp::from_second(text.parse().ok()?).ok());
    let time = time.or_else(|| now.time_zone().to_timestamp(text.parse().ok()?).ok());
    time.or_else(|| now.timestamp().checked_sub(crate::parse_duration(text).ok()?).ok())
        .ok_or("must be a duration such as 10m, or a time such as 2027-01-31T12:00")
}

/// The reason why following has ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    Exited,
    ClosedPipe,
}

/// The data of an event `output`.
#[derive(Deserialize)]
struct Line {
    output: String,
}

/// The data of an event `error`.
#[derive(Deserialize)]
struct Failure {
    message: String,
}

/// Returns the error that an event `error` reports.
pub(super) fn failure(event: Event) -> Error {
    match decode(event.data) {
        Ok(Failure { message }) => Error::Refused(printable(&message)),
        Err(error) => error,
    }
}

impl Logs {
    pub(super) fn run(&self, client: &Client, request: Request) -> Result<(), Error> {
        let request = request.query("tail", self.tail).query("replica", self.replica);
        let request = request.query("since", self.since).query("timestamps", self.timestamps.then_some(true));
        if self.follow {
            return client.api.block_on(follow(client, request)).map(drop);
        }
        let stream = request.clone().query("stream", Some(true));
        // An older or a busy member refuses the stream, and still returns the newest part.
        if !client.output.json
            && let Some(body) = client.api.block_on(open(client, &stream))?
        {
            return client.api.block_on(relay(client, &stream, body, Sink::Output)).map(drop);
        }
        client.print_field(&request, "output")
    }
}

/// The place where lines are printed.
#[derive(Clone, Copy)]
enum Sink {
    Output,
    Errors,
}

impl Sink {
    fn write(self, text: &str) -> std::io::Result<()> {
        match self {
            Self::Output => {
                std::io::stdout().write_all(text.as_bytes()).and_then(|()| std::io::stdout().flush())
            }
            Self::Errors => std::io::stderr().write_all(text.as_bytes()),
        }
    }
}

/// Follows both of the container's outputs on standard output.
async fn follow(client: &Client, request: Request) -> Result<End, Error> {
    let request = request.query("follow", Some(true));
    let body = client.api.open(&request).await?;
    relay(client, &request, body, Sink::Output).await
}

/// Follows each of the container's outputs on that of this process.
pub(super) async fn follow_apart(client: &Client, request: Request) -> Result<End, Error> {
    // Only one stream keeps the order of the lines.
    let is_one_screen = std::io::stdout().is_terminal() && std::io::stderr().is_terminal();
    if is_one_screen || client.output.json {
        return follow(client, request).await;
    }
    let of = |output| request.clone().query("follow", Some(true)).query("output", Some(output));
    let of_output = of("stdout");
    let of_errors = of("stderr");
    let (Some(output), Some(errors)) = tokio::try_join!(open(client, &of_output), open(client, &of_errors))?
    else {
        note!("jeroboam: warning: the member cannot keep the two outputs apart");
        return follow(client, request).await;
    };
    let errors = async {
        relay(client, &of_errors, errors, Sink::Errors).await?;
        Ok::<_, Error>(())
    };
    let output = relay(client, &of_output, output, Sink::Output);
    tokio::pin!(errors, output);
    tokio::select! {
        end = &mut output => match end? {
            End::Exited => errors.await.map(|()| End::Exited),
            End::ClosedPipe => Ok(End::ClosedPipe),
        },
        ended = &mut errors => match ended {
            Ok(()) => output.await,
            Err(error) => Err(error),
        },
    }
}

/// Returns `None` if the member refuses the stream, as an older one does for a parameter that it lacks.
async fn open(client: &Client, request: &Request) -> Result<Option<BodyStream>, Error> {
    match client.api.try_open(request, true).await {
        Ok(opened) => Ok(opened.ok()),
        Err(Error::Refused(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Prints the lines of `body`, and sends its request again whenever the stream breaks off.
async fn relay(client: &Client, request: &Request, mut body: BodyStream, sink: Sink) -> Result<End, Error> {
    let mut after = None;
    let mut empty_streams = 0;
    let mut has_warned = false;
    while empty_streams < MAX_EMPTY_STREAMS {
        empty_streams += 1;
        let mut events = Events::new(body);
        while let Some(mut event) = events.next().await {
            after = event.id.take().or(after);
            let text = match event.name.as_str() {
                "open" => continue,
                "end" => return Ok(End::Exited),
                "error" => return Err(failure(event)),
                "output" if client.output.json => format!("{}\n", event.data),
                "output" => decode::<Line>(event.data)?.output,
                // A keep-alive comment is a sign of life too.
                _ => String::new(),
            };
            empty_streams = 0;
            if !has_warned && text.contains(char::REPLACEMENT_CHARACTER) {
                has_warned = true;
                note!(
                    "jeroboam: warning: logs are text, so bytes that are not UTF-8 were replaced; \
                     `container exec` keeps them"
                );
            }
            match sink.write(&text) {
                Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(End::ClosedPipe),
                result => result.map_err(Error::system("standard output"))?,
            }
        }
        drop(events);
        tokio::time::sleep(RECONNECT_PAUSE).await;
        body = client.api.open(&request.clone().query("after", after.as_ref())).await?;
    }
    Err(Error::Unreachable("the stream of the logs keeps breaking off".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_takes_the_forms_of_docker() {
        let now = "1970-01-02T01:30:00+01:00[+01:00]".parse().unwrap();
        for text in [
            "90m",
            "1h30m",
            "82800",
            "1970-01-02",
            "1970-01-02T00:00",
            "1970-01-01T23:00:00Z",
            "1970-01-02T01:00:00+02:00",
        ] {
            assert_eq!(parse_since(text, &now).map(Timestamp::as_second), Ok(82_800), "{text}");
        }
        assert!(["", "yesterday", "-5m", "01/02/1970"].iter().all(|text| parse_since(text, &now).is_err()));
    }
}
