//! Container logs and exec output, demultiplexed and limited in size and time.

use std::{pin::Pin, time::Duration};

use bollard::{
    container::LogOutput,
    errors::Error as Failure,
    exec::{CreateExecOptions, StartExecOptions, StartExecResults},
    query_parameters::{LogsOptions, LogsOptionsBuilder},
};
use bytes::Bytes;
use drivers_core::{Error, Execution, LogOptions, limit};
use futures::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream},
};
use tokio::{io::AsyncWrite, time::Instant};

use crate::{
    bounded_output,
    docker::{client::CallError, meter::StreamLimit, spec},
};

/// Timeout and interval for polling the exit code after the output has ended.
const EXIT_WAIT: Duration = Duration::from_secs(2);
const EXIT_PAUSE: Duration = Duration::from_millis(20);

/// Streams the logs of a container, given Docker's ID.
pub(crate) fn logs(
    docker: &bollard::Docker,
    external_id: &str,
    options: &LogOptions,
) -> BoxStream<'static, Result<Bytes, Error>> {
    // bollard's stream type borrows the client, so the client moves into the stream.
    let docker = docker.clone();
    let external_id = external_id.to_owned();
    let query = query(options);
    let opened = stream::once(async move { raw(docker.logs(&external_id, Some(query))).boxed() });
    bounded(options, opened.flatten().boxed())
}

/// Streams the logs of a swarm task on any node.
pub(crate) fn task_logs(
    docker: &bollard::Docker,
    task: &str,
    options: &LogOptions,
) -> BoxStream<'static, Result<Bytes, Error>> {
    let docker = docker.clone();
    let task = task.to_owned();
    let query = query(options);
    let opened = stream::once(async move { raw(docker.task_logs(&task, Some(query))).boxed() });
    bounded(options, opened.flatten().boxed())
}

fn query(options: &LogOptions) -> LogsOptions {
    LogsOptionsBuilder::new()
        .stdout(options.stdout)
        .stderr(options.stderr)
        .timestamps(options.timestamps)
        .follow(options.follow)
        .since(options.since.and_then(|since| i32::try_from(since).ok()).unwrap_or(0))
        .tail(&options.tail.map_or_else(|| "all".to_owned(), |lines| lines.to_string()))
        .build()
}

fn bounded(
    options: &LogOptions,
    output: BoxStream<'static, Result<Bytes, Error>>,
) -> BoxStream<'static, Result<Bytes, Error>> {
    bounded_output::of_log(options, StreamLimit::default().per_frame(output).boxed())
}

/// A command that Docker has started.
pub(super) struct Started {
    pub(super) id: String,
    pub(super) output: BoxStream<'static, Result<LogOutput, Failure>>,
    pub(super) input: Pin<Box<dyn AsyncWrite + Send>>,
}

/// Starts a command line with its output attached.
pub(super) async fn start(
    docker: &bollard::Docker,
    external_id: &str,
    command: &str,
    options: CreateExecOptions<String>,
) -> Result<Started, Error> {
    let words = spec::split_command(command)?;
    if words.is_empty() {
        return Err(Error::Refused("there is no command to execute".to_owned()));
    }
    let options = CreateExecOptions {
        cmd: Some(words),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        ..options
    };
    let id = docker.create_exec(external_id, options).await.map_err(CallError::from)?.id;
    let limit = StreamLimit::default();
    // Without `tty`, Docker frames even a terminal's output. bollard would take some raw bytes for the header
    // of a frame.
    let started = limit.open(docker.start_exec(&id, Some(StartExecOptions::default()))).await;
    match started.map_err(CallError::from)? {
        StartExecResults::Attached { output, input } => {
            Ok(Started { id, output: limit.per_frame(output).boxed(), input })
        }
        StartExecResults::Detached => {
            Err(Error::Broken("the Docker Engine ran the command without attaching its output".to_owned()))
        }
    }
}

/// Runs a command line in a container, given Docker's ID.
pub(crate) async fn execute(
    docker: &bollard::Docker,
    external_id: &str,
    command: &str,
) -> Result<Execution, Error> {
    let Started { id, output, input } =
        start(docker, external_id, command, CreateExecOptions::default()).await?;
    // Keep the write half while the output is read: closing it early makes some engines close both.
    let output = raw(output).map(move |chunk| {
        let _kept = &input;
        chunk
    });
    let output = bounded_output::of_command(output.boxed());
    Ok(Execution { output, exit: exit(docker.clone(), id).boxed() })
}

/// Polls for the exit code, which Docker records shortly after it closes the output.
pub(super) async fn exit(docker: bollard::Docker, id: String) -> Result<Option<i64>, Error> {
    let end = Instant::now() + EXIT_WAIT;
    loop {
        let reported = tokio::time::timeout(limit::LOOK, docker.inspect_exec(&id)).await;
        let reported = reported.map_err(|_| {
            Error::Timeout("the Docker Engine did not report the command's exit code".to_owned())
        })?;
        let reported = reported.map_err(CallError::from)?;
        if reported.running == Some(false) {
            return Ok(reported.exit_code);
        }
        if Instant::now() >= end {
            return Ok(None);
        }
        tokio::time::sleep(EXIT_PAUSE).await;
    }
}

fn raw(
    output: impl Stream<Item = Result<LogOutput, Failure>> + Send,
) -> impl Stream<Item = Result<Bytes, Error>> + Send {
    output.map(|chunk| chunk.map(LogOutput::into_bytes).map_err(|failure| CallError::from(failure).into()))
}
