//! `jeroboam container exec` and `jeroboam pod exec`, as a session that streams exact bytes.
//!
//! The action `execute` collects the output as text, so it serves only for `--json`, and where the member
//! offers no session.

use std::io::{ErrorKind, IsTerminal as _, Read as _, Write as _, stderr, stdin, stdout};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Args;
use http::Method;
use rustix::termios::{self, OptionalActions, Termios};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc,
};

use super::{Client, logs::failure};
use crate::{
    Error,
    api::{Api, Events, Request, decode, invalid_response, objects::Document},
};

const CHUNK_BYTES: usize = 32 << 10;
/// The most chunks in one request.
const BATCH: usize = 4;
/// The most output that is dropped after its reader has left.
const MAX_UNREAD: usize = 16 << 20;

#[derive(Debug, Args)]
pub(crate) struct Interaction {
    /// Pass standard input to the command
    #[arg(long, short)]
    interactive: bool,
    /// Give the command a terminal. With --interactive, it gets every key, also Ctrl-C
    #[arg(long, short)]
    tty: bool,
}

#[derive(Debug, Args)]
pub(crate) struct InContainer {
    #[command(flatten)]
    interaction: Interaction,
    /// The number of the replica [default: 1]
    #[arg(long, value_name = "NUMBER")]
    replica: Option<u32>,
}

/// The data of a session's first event.
#[derive(Deserialize)]
struct Opened {
    session: String,
}

/// The data of an event `stdout` or `stderr`.
#[derive(Deserialize)]
struct Chunk {
    /// In Base64.
    data: String,
}

/// The data of the event `end`.
#[derive(Deserialize)]
struct Ended {
    exit_code: Option<i64>,
}

/// The response to the action `execute`.
#[derive(Deserialize)]
struct Executed {
    output: String,
    exit_code: Option<i64>,
    #[serde(default)]
    truncated: bool,
    #[serde(default)]
    bytes_replaced: bool,
}

/// Restores the terminal's settings when it is dropped.
struct RawMode(Termios);

impl RawMode {
    fn enter() -> std::io::Result<Self> {
        let original = termios::tcgetattr(stdin())?;
        let mut raw = original.clone();
        raw.make_raw();
        termios::tcsetattr(stdin(), OptionalActions::Now, &raw)?;
        Ok(Self(original))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        // It fails only if the terminal is gone.
        let _gone = termios::tcsetattr(stdin(), OptionalActions::Now, &self.0);
    }
}

/// Returns the size of this process's terminal. Without one, the API's default applies.
fn size() -> Value {
    match termios::tcgetwinsize(stdout()).or_else(|_| termios::tcgetwinsize(stdin())) {
        Ok(size) if size.ws_row > 0 && size.ws_col > 0 => {
            json!({"rows": size.ws_row.min(1000), "columns": size.ws_col.min(1000)})
        }
        _ => json!({}),
    }
}

/// Reads standard input on a thread, which ends with the process.
fn read_input() -> mpsc::Receiver<std::io::Result<Vec<u8>>> {
    let (sender, receiver) = mpsc::channel(BATCH);
    std::thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let chunk = stdin().read(&mut buffer).map(|count| buffer[..count].to_vec());
            if chunk.as_ref().is_ok_and(Vec::is_empty) || sender.blocking_send(chunk).is_err() {
                return;
            }
        }
    });
    receiver
}

/// The address of an open session.
struct Session<'a> {
    api: &'a Api,
    collection: &'a str,
    uuid: &'a str,
    id: String,
}

impl Session<'_> {
    /// Repeats the request for as long as the session lasts, because a command may read its input late.
    async fn send(&self, body: Value) -> Result<(), Error> {
        let request =
            Request::new(Method::POST, &[self.collection, self.uuid, "sessions", &self.id])?.json(body);
        loop {
            match self.api.send_async(&request).await {
                Err(Error::Unreachable(_)) => {}
                // The command has ended, or closed its input. Its output tells the rest.
                Err(Error::Refused(message)) if message.ends_with("(HTTP 409)") => {
                    return std::future::pending().await;
                }
                result => return result.map(drop),
            }
        }
    }

    async fn send_input(&self, interaction: &Interaction) -> Result<(), Error> {
        let mut input = interaction.interactive.then(read_input);
        let mut offset = 0;
        let mut chunks = Vec::new();
        while let Some(input) = &mut input
            && input.recv_many(&mut chunks, BATCH).await > 0
        {
            let mut data = Vec::new();
            for chunk in chunks.drain(..) {
                data.extend(chunk.map_err(Error::system("standard input"))?);
            }
            self.send(json!({"offset": offset, "data": STANDARD.encode(&data)})).await?;
            offset += data.len();
        }
        // Docker ends a terminal's output together with its input.
        if interaction.tty { Ok(()) } else { self.send(json!({"offset": offset, "close": true})).await }
    }

    async fn send_sizes(&self, has_terminal: bool) -> Result<(), Error> {
        let mut changes = signal(SignalKind::window_change()).map_err(Error::system("signals"))?;
        while has_terminal && changes.recv().await.is_some() {
            self.send(json!({"terminal": size()})).await?;
        }
        Ok(())
    }
}

fn interrupted() -> Error {
    Error::Unreachable("the connection was lost; the command may still be running".to_owned())
}

fn output_bytes(data: Value) -> Result<Vec<u8>, Error> {
    let Chunk { data } = decode(data)?;
    STANDARD.decode(data).map_err(|error| invalid_response(&error.to_string()))
}

/// Prints the output, and returns the command's exit status.
async fn print_output(mut events: Events) -> Result<u8, Error> {
    let mut unread = 0;
    loop {
        let event = events.next().await.ok_or_else(interrupted)?;
        match event.name.as_str() {
            "stdout" => {
                let data = output_bytes(event.data)?;
                match stdout().write_all(&data).and_then(|()| stdout().flush()) {
                    // As in `exec … | grep -q`, whose status is still the command's.
                    Err(error) if error.kind() == ErrorKind::BrokenPipe && unread < MAX_UNREAD => {
                        unread += data.len();
                    }
                    result => result.map_err(Error::system("standard output"))?,
                }
            }
            "stderr" => {
                let data = output_bytes(event.data)?;
                stderr().write_all(&data).map_err(Error::system("standard error"))?;
            }
            "error" => return Err(failure(event)),
            "end" => {
                let Ended { exit_code } = decode(event.data)?;
                return super::exit_status(exit_code);
            }
            _ => {}
        }
    }
}

/// Sends the action `execute`, prints its output, and returns the command's exit status.
fn collect(client: &Client, action: Request) -> Result<u8, Error> {
    let result: Document<Executed> = client.api.fetch(&action.waits_for_engine())?;
    client.output.print(&result, &result.output)?;
    let report = |damage: &str| {
        // Only JSON has the field by which a script can tell.
        if !client.output.json {
            let status = json!(result.exit_code);
            return Err(Error::Refused(format!(
                "the command has run, with exit status {status}, but {damage}"
            )));
        }
        note!("jeroboam: warning: {damage}; omit --json for the exact bytes");
        Ok(())
    };
    if result.truncated {
        report("the output is incomplete")?;
    }
    if result.bytes_replaced {
        report("bytes of the output that are not text were replaced")?;
    }
    super::exit_status(result.exit_code)
}

impl InContainer {
    /// Returns the command's exit status.
    pub(super) fn run(&self, client: &Client, uuid: &str, command: Option<String>) -> Result<u8, Error> {
        let mut terminal = size();
        terminal["type"] = std::env::var("TERM").ok().filter(|name| !name.is_empty()).into();
        let body = json!({
            "command": command,
            "replica": self.replica,
            "terminal": self.interaction.tty.then_some(terminal),
        });
        let action =
            Request::new(Method::PUT, &["containers", uuid, "execute"])?.json(json!({"command": command}));
        self.interaction.run(client, "containers", uuid, body, self.replica.is_none().then_some(action))
    }
}

impl Interaction {
    /// Returns the command's exit status.
    pub(super) fn in_pod(
        &self,
        client: &Client,
        uuid: &str,
        container: Option<&str>,
        command: Option<String>,
    ) -> Result<u8, Error> {
        let body = json!({
            "command": command,
            "container": container,
            "input": self.interactive,
            "terminal": self.tty.then(size),
        });
        let action = Request::new(Method::PUT, &["pods", uuid, "execute"])?
            .query("container", container)
            .query("command", command);
        self.run(client, "pods", uuid, body, Some(action))
    }

    /// `action` runs the same command without a session.
    fn run(
        &self,
        client: &Client,
        collection: &str,
        uuid: &str,
        body: Value,
        action: Option<Request>,
    ) -> Result<u8, Error> {
        let is_raw = self.interactive && self.tty;
        // The action has neither input nor a terminal.
        let action = if self.interactive || self.tty { None } else { action };
        if client.output.json {
            let Some(action) = action else {
                return Err(Error::Usage(
                    "--json cannot be combined with --interactive, --tty or --replica".to_owned(),
                ));
            };
            return collect(client, action);
        }
        if is_raw && !stdin().is_terminal() {
            return Err(Error::Usage("standard input is not a terminal; omit --tty".to_owned()));
        }
        let request =
            Request::new(Method::POST, &[collection, uuid, "sessions"])?.json(body).waits_for_engine();
        let opened = client.api.block_on(client.api.try_open(&request, action.is_some()))?;
        let mut events = match (opened, action) {
            (Err(reason), Some(action)) => {
                note!(
                    "jeroboam: warning: {reason}, so the output is text of at most 1 MiB, with standard \
                     error mixed in"
                );
                return collect(client, action.instead_of(&request));
            }
            (stream, _) => Events::new(stream.map_err(Error::Refused)?),
        };
        client.api.block_on(async {
            let first = events.next().await.ok_or_else(interrupted)?;
            let Opened { session: id } = decode(first.data)?;
            let session = Session { api: &client.api, collection, uuid, id };
            let mut terminated = signal(SignalKind::terminate()).map_err(Error::system("signals"))?;
            let _raw =
                if is_raw { Some(RawMode::enter().map_err(Error::system("the terminal"))?) } else { None };
            let sending = async { tokio::try_join!(session.send_input(self), session.send_sizes(self.tty)) };
            tokio::select! {
                status = print_output(events) => status,
                Err(error) = sending => Err(error),
                // The default action would leave the terminal in raw mode.
                _ = terminated.recv() => Ok(128 + 15),
            }
        })
    }
}
