//! Commands in pods, over Kubernetes's WebSocket protocol: the first byte of each message names its channel.
//!
//! kube's `AttachedProcess` is not used. It reads no output while it sends input, so a filter such as `cat`
//! can deadlock, and its outputs never end after a lost connection.

use std::time::Duration;

use async_trait::async_trait;
use drivers_core::{
    Bytes, Error, WorkloadName,
    engine::{Session, SessionInput, SessionOutput},
    untrusted::cut,
};
use futures::{FutureExt as _, Sink, SinkExt as _, StreamExt as _, stream};
use input::percent::encoded;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use model::peer::session::{SessionOpen, TerminalSize};
use serde_json::json;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message,
        protocol::{Role, WebSocketConfig},
    },
};

use super::{client::Client, error::CallError, object, output::container_of};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const RESIZE: u8 = 4;
const CLOSE_STDIN: [u8; 2] = [255, STDIN];

/// The size of Kubernetes's own messages.
const CHUNK_BYTES: usize = 32 << 10;
const MAX_MESSAGE_BYTES: usize = 8 * CHUNK_BYTES;
const MAX_REASON_BYTES: usize = 1024;
/// Shorter than the idle timeout of Octavia's listeners.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// The time that a command gets to end by itself, if the server cannot tell it that its input has ended.
const CLOSE_GRACE: Duration = Duration::from_secs(10);

struct Input {
    messages: mpsc::Sender<Vec<u8>>,
    has_stdin: bool,
}

impl Input {
    async fn send(&self, message: Vec<u8>) -> Result<(), Error> {
        self.messages
            .send(message)
            .await
            .map_err(|_| Error::Gone("the command takes no more input".to_owned()))
    }
}

#[async_trait]
impl SessionInput for Input {
    async fn write(&mut self, data: &[u8]) -> Result<usize, Error> {
        if !self.has_stdin {
            return Err(Error::Refused("the session was opened without input".to_owned()));
        }
        let chunk = data.get(..CHUNK_BYTES).unwrap_or(data);
        self.send([&[STDIN], chunk].concat()).await?;
        Ok(chunk.len())
    }

    async fn flush(&mut self, close: bool) -> Result<(), Error> {
        if close && self.has_stdin { self.send(CLOSE_STDIN.into()).await } else { Ok(()) }
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), Error> {
        let size = json!({"Width": size.columns, "Height": size.rows}).to_string();
        self.send([&[RESIZE], size.as_bytes()].concat()).await
    }
}

/// Starts a command in a pod's container.
pub(super) async fn open(
    client: &Client,
    name: &WorkloadName,
    request: &SessionOpen,
    words: &[String],
) -> Result<Session, CallError> {
    if words.is_empty() {
        return Err(Error::Refused("there is no command to execute".to_owned()).into());
    }
    let (container, runs) = container_of(client, name, request.pod_container.as_deref()).await?;
    if !runs {
        return Err(Error::State(format!("the container {container} of the {name} is not running")).into());
    }
    let stdin = !request.no_input;
    let tty = request.terminal.is_some();
    let mut path = format!("{}/exec?container={}", object::path(name), encoded(&container));
    path += &format!("&stdin={stdin}&stdout=true&stderr={}&tty={tty}", !tty);
    path.extend(words.iter().map(|word| format!("&command={}", encoded(word))));
    let upgrade = http::Request::get(path)
        .body(Vec::new())
        .map_err(|error| Error::Refused(format!("invalid command: {error}")))?;
    let connection = client.with_current_caller()?.connect(upgrade).await?;
    let can_close = connection.supports_stream_close();
    let mut session = attach(connection.into_stream().into_inner(), stdin, can_close).await;
    if let Some(size) = request.terminal {
        session.input.resize(size).await?;
    }
    Ok(session)
}

/// The output stream owns the connection, and sends the input while it is polled.
async fn attach(
    connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    has_stdin: bool,
    can_close: bool,
) -> Session {
    let limits = WebSocketConfig::default()
        .max_message_size(Some(MAX_MESSAGE_BYTES))
        .max_frame_size(Some(MAX_MESSAGE_BYTES));
    let (sink, source) =
        WebSocketStream::from_raw_socket(connection, Role::Client, Some(limits)).await.split();
    let (messages, queue) = mpsc::channel(1);
    let (report, status) = oneshot::channel();
    // A sender stays here, so that the pings go on after the input is dropped.
    let state = (source, send_input(sink, queue, can_close).boxed().fuse(), report, messages.clone());
    let output = stream::try_unfold(state, |(mut source, mut sending, report, kept)| async move {
        loop {
            let message = tokio::select! {
                biased;
                Err(error) = &mut sending => return Err(error),
                message = source.next() => message,
            };
            let message = message
                .transpose()
                .map_err(|error| Error::Timeout(format!("failed to read the output: {error}")))?;
            let Some(message) = message else { return Ok(None) };
            let Message::Binary(bytes) = message else { continue };
            match *bytes {
                [channel @ (STDOUT | STDERR), _, ..] => {
                    let chunk = SessionOutput { data: bytes.slice(1..), stderr: channel == STDERR };
                    return Ok(Some((chunk, (source, sending, report, kept))));
                }
                [STATUS, _, ..] => {
                    // The reader may not want it.
                    report.send(exit_code(&bytes.slice(1..))).ok();
                    return Ok(None);
                }
                _ => {}
            }
        }
    });
    let exit = status.map(|code| code.unwrap_or(Ok(None))).boxed();
    Session { input: Box::new(Input { messages, has_stdin }), output: output.boxed(), exit }
}

/// A failure to send is no error: the command may have ended, and its status is still to be read.
async fn send_input(
    mut sink: impl Sink<Message> + Unpin,
    mut queue: mpsc::Receiver<Vec<u8>>,
    can_close: bool,
) -> Result<(), Error> {
    loop {
        let message = match timeout(KEEP_ALIVE, queue.recv()).await {
            Ok(Some(message)) if message == CLOSE_STDIN && !can_close => {
                sleep(CLOSE_GRACE).await;
                return Err(Error::Refused(
                    "Kubernetes before 1.30 cannot end a command's input; the command was disconnected"
                        .to_owned(),
                ));
            }
            Ok(Some(message)) => Message::binary(message),
            Ok(None) => return Ok(()),
            Err(_) => Message::Ping(Bytes::new()),
        };
        if sink.send(message).await.is_err() {
            return Ok(());
        }
    }
}

/// Reads a `Status` object. A failure without an exit code says why the program could not run.
fn exit_code(status: &[u8]) -> Result<Option<i64>, Error> {
    let status: Status = serde_json::from_slice(status).unwrap_or_default();
    if status.status.as_deref() == Some("Success") {
        return Ok(Some(0));
    }
    let causes = status.details.and_then(|details| details.causes).unwrap_or_default();
    let exit = causes.into_iter().find(|cause| cause.reason.as_deref() == Some("ExitCode"));
    match (exit, status.message) {
        (None, Some(mut message)) => {
            cut(&mut message, MAX_REASON_BYTES);
            Err(Error::Refused(message))
        }
        (cause, _) => Ok(cause.and_then(|cause| cause.message?.parse().ok())),
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt as _;
    use tokio::io::DuplexStream;

    use super::*;

    async fn connect(can_close: bool) -> (Session, WebSocketStream<DuplexStream>) {
        let (near, far) = tokio::io::duplex(1024);
        (attach(near, true, can_close).await, WebSocketStream::from_raw_socket(far, Role::Server, None).await)
    }

    #[tokio::test(start_paused = true)]
    async fn a_filter_gets_more_input_than_any_buffer_holds() {
        let (Session { mut input, output, exit }, mut server) = connect(true).await;
        let bytes = Vec::from_iter((0..=250).cycle().take(8 * CHUNK_BYTES));
        let write = async {
            for chunk in bytes.chunks(CHUNK_BYTES) {
                assert_eq!(input.write(chunk).await.unwrap(), chunk.len());
            }
            input.flush(true).await.unwrap();
        };
        let cat = async {
            while let [STDIN, data @ ..] = &*server.next().await.unwrap().unwrap().into_data() {
                server.send(Message::binary([&[STDOUT], data].concat())).await.unwrap();
            }
            let status =
                json!({"status": "Failure", "details": {"causes": [{"reason": "ExitCode", "message": "3"}]}});
            for message in ["\x02note".to_owned(), format!("\x03{status}")] {
                server.send(Message::binary(message)).await.unwrap();
            }
        };
        let (chunks, (), ()) = tokio::join!(output.try_collect::<Vec<_>>(), write, cat);
        let mut chunks = chunks.unwrap();
        assert_eq!(chunks.pop(), Some(SessionOutput { data: "note".into(), stderr: true }));
        assert!(chunks.into_iter().flat_map(|chunk| chunk.data).eq(bytes));
        assert_eq!(exit.await.unwrap(), Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn no_failure_looks_like_the_end_of_the_output() {
        let (mut lost, _) = connect(true).await;
        assert!(lost.output.try_next().await.is_err());
        let (mut old, _server) = connect(false).await;
        old.input.flush(true).await.unwrap();
        assert!(old.output.try_next().await.unwrap_err().to_string().contains("before 1.30"));
        assert!(
            exit_code(br#"{"status":"Failure","message":"no such program"}"#)
                .unwrap_err()
                .to_string()
                .contains("no such program")
        );
        assert_eq!(
            [&br#"{"status":"Success"}"#[..], b"?"].map(|status| exit_code(status).unwrap()),
            [Some(0), None]
        );
    }
}
