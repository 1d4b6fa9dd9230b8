//! Carries a backup in a response of the REST API. Its format proves that it is complete, so the client
//! verifies it as it arrives.

use std::{
    io::{self, BufReader, BufWriter, Read, Write},
    time::Duration,
};

use bytes::{Buf as _, Bytes};
use futures::{
    FutureExt as _, StreamExt as _,
    stream::{self, BoxStream},
};
use jeroboam_client::api::{Api, Request};
use openstack_client::BodyStream;
use storage::backup::Summary;
use tokio::{runtime::Handle, sync::mpsc, time::timeout};
use tokio_util::sync::CancellationToken;

use super::{
    Backups,
    progress::Progress,
    stream::{BUFFER_BYTES, READ_POLL, WRITE_TIMEOUT, copy_verified},
};
use crate::{Error, base::error::one_line};

/// Longer than a member waits for a previous backup and for a quorum.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// Hands the bytes of a blocking thread to the response.
struct ChannelWriter {
    sender: mpsc::Sender<Bytes>,
    runtime: Handle,
}

impl Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let send = self.sender.send_timeout(Bytes::copy_from_slice(bytes), WRITE_TIMEOUT);
        match self.runtime.block_on(send) {
            Ok(()) => Ok(bytes.len()),
            Err(_) => Err(io::Error::other("the client is gone, or reads nothing")),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts a backup for `user`. Dropping the stream ends it.
pub(crate) async fn send(
    backups: &Backups,
    user: String,
) -> anyhow::Result<BoxStream<'static, io::Result<Bytes>>> {
    let started = backups.start().await?;
    let (sender, mut receiver) = mpsc::channel(1);
    tracing::info!(user, "sending a backup through the API");
    let output = ChannelWriter { sender, runtime: Handle::current() };
    let written = started.write(BufWriter::with_capacity(BUFFER_BYTES, output));
    let failure = written.map(move |result| {
        let reason = one_line(&result.err()?);
        tracing::warn!(user, reason, "failed to send a backup through the API");
        Some(Err(io::Error::other(reason)))
    });
    let bytes = stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok);
    Ok(stream::select(bytes, failure.into_stream().filter_map(std::future::ready)).boxed())
}

/// Reads a response on a thread outside the runtime.
struct BodyReader<'a> {
    api: &'a Api,
    body: BodyStream,
    chunk: Bytes,
}

impl Read for BodyReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.api.block_on(async { timeout(READ_POLL, self.body.next()).await }) {
                Ok(Some(chunk)) => self.chunk = chunk.map_err(io::Error::other)?,
                Ok(None) => return Ok(0),
                Err(_) => return Err(io::ErrorKind::WouldBlock.into()),
            }
        }
        (&mut self.chunk).reader().read(buffer)
    }
}

/// Receives a backup through the API, and verifies it while writing it to `target`.
///
/// # Errors
/// Fails if the API refuses, or the backup does not arrive intact.
pub(crate) fn receive(api: &Api, target: &mut impl Write, stop: CancellationToken) -> Result<Summary, Error> {
    let request = Request::get(&["jeroboam", "backup"])?.timeout(START_TIMEOUT);
    let opened = api.block_on(stop.run_until_cancelled(api.open(&request)));
    let body =
        opened.ok_or_else(|| Error::Refused("no backup was saved: interrupted by a signal".to_owned()))??;
    let input = Progress::new(BodyReader { api, body, chunk: Bytes::new() }, "saving", None, stop);
    copy_verified(BufReader::with_capacity(BUFFER_BYTES, input), target)
}
