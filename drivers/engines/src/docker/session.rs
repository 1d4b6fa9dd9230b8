//! Interactive commands through Docker's exec.

use std::pin::Pin;

use async_trait::async_trait;
use bollard::{
    Docker,
    container::LogOutput,
    exec::{CreateExecOptions, ResizeExecOptions},
};
use drivers_core::{
    Error,
    engine::{Session, SessionInput, SessionOutput},
};
use futures::{FutureExt as _, StreamExt as _};
use model::peer::session::{SessionOpen, TerminalSize};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

use super::{
    CallError,
    output::{self, Started},
};

struct ExecInput {
    docker: Docker,
    id: String,
    writer: Pin<Box<dyn AsyncWrite + Send>>,
}

fn lost(error: std::io::Error) -> Error {
    Error::Gone(format!("the command takes no more input: {error}"))
}

#[async_trait]
impl SessionInput for ExecInput {
    async fn write(&mut self, data: &[u8]) -> Result<usize, Error> {
        self.writer.write(data).await.map_err(lost)
    }

    async fn flush(&mut self, close: bool) -> Result<(), Error> {
        let flushed = if close { self.writer.shutdown().await } else { self.writer.flush().await };
        flushed.map_err(lost)
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), Error> {
        let height = u16::try_from(size.rows).unwrap_or(u16::MAX);
        let width = u16::try_from(size.columns).unwrap_or(u16::MAX);
        let options = ResizeExecOptions { height, width };
        self.docker.resize_exec(&self.id, options).await.map_err(CallError::from)?;
        Ok(())
    }
}

/// Starts a command in a container, given Docker's ID.
pub(crate) async fn open(docker: Docker, external_id: &str, request: &SessionOpen) -> Result<Session, Error> {
    let options = CreateExecOptions {
        attach_stdin: Some(true),
        tty: Some(request.terminal.is_some()),
        env: request.terminal.map(|_| vec![format!("TERM={}", request.term)]),
        ..CreateExecOptions::default()
    };
    let Started { id, output, input } =
        output::start(&docker, external_id, &request.command, options).await?;
    let mut input = ExecInput { docker: docker.clone(), id: id.clone(), writer: input };
    // It fails if the command has ended already, or could not start. Its output says so.
    if let Some(size) = request.terminal
        && let Err(error) = input.resize(size).await
    {
        tracing::debug!(%error, "failed to set the size of a new terminal");
    }
    let convert = |chunk: LogOutput| SessionOutput {
        stderr: matches!(chunk, LogOutput::StdErr { .. }),
        data: chunk.into_bytes(),
    };
    let output = output.map(move |chunk| Ok(convert(chunk.map_err(CallError::from)?))).boxed();
    Ok(Session { input: Box::new(input), output, exit: output::exit(docker, id).boxed() })
}
