//! An interactive command in a container.

use async_trait::async_trait;
use bytes::Bytes;
use futures::{future::BoxFuture, stream::BoxStream};
use model::peer::session::TerminalSize;

use crate::error::Error;

/// A running command. Nothing is buffered, so a slow reader or a slow command blocks the other side.
#[derive(derive_more::Debug)]
#[debug("Session(..)")]
pub struct Session {
    /// Its standard input and its terminal.
    pub input: Box<dyn SessionInput>,
    /// Ends with the command.
    pub output: BoxStream<'static, Result<SessionOutput, Error>>,
    /// The exit code, or `None` if the engine does not know it. Await it after the output has ended.
    pub exit: BoxFuture<'static, Result<Option<i64>, Error>>,
}

/// A chunk of a command's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionOutput {
    /// The bytes.
    pub data: Bytes,
    /// Whether they are from standard error. A terminal has only one stream.
    pub stderr: bool,
}

/// The input of a command.
#[async_trait]
pub trait SessionInput: Send {
    /// Writes a part of `data`, and returns its length. If it is cancelled, nothing was written.
    async fn write(&mut self, data: &[u8]) -> Result<usize, Error>;

    /// Sends everything that has been written. With `close`, the input ends.
    async fn flush(&mut self, close: bool) -> Result<(), Error>;

    /// Changes the size of the terminal.
    async fn resize(&mut self, size: TerminalSize) -> Result<(), Error>;
}
