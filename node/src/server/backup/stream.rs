//! Carries a backup over the control socket, so that the command writes the file: the member's sandbox may
//! not allow the path.
//!
//! The response to [`Request::Backup`] is one line with a [`Reply`], followed by the backup if the reply is
//! not a refusal.

use std::{
    io::{self, BufRead as _, BufReader, Read, Write},
    path::Path,
    time::Duration,
};

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use storage::backup::{Reader, Summary};
use tokio::{io::AsyncWriteExt as _, net::UnixStream, time::timeout};
use tokio_util::sync::CancellationToken;

use super::{Backups, Reserve, Started, progress::Progress};
use crate::{
    Error,
    base::error::one_line,
    server::control::{self, Reply, Request},
};

/// A client that reads nothing for this long is dropped, because its view keeps old rows on the disk.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a waiting client looks for a signal.
pub(super) const READ_POLL: Duration = Duration::from_millis(200);

const MAX_REPLY_BYTES: u64 = 64 << 10;
pub(super) const BUFFER_BYTES: usize = 256 << 10;

#[derive(Serialize, Deserialize)]
struct Accepted {
    space_reserve_bytes: u64,
}

/// Sends a backup to a client of the control socket.
pub(crate) async fn send(backups: &Backups, mut stream: UnixStream) {
    let started = backups.start().await;
    let reply = match &started {
        Ok(_) => Reply::Done(serde_json::json!(Accepted { space_reserve_bytes: backups.reserve.bytes })),
        Err(error) => Reply::Refused(one_line(error)),
    };
    let line = serde_json::json!(reply).to_string() + "\n";
    let sent = match timeout(WRITE_TIMEOUT, stream.write_all(line.as_bytes())).await {
        Ok(Ok(())) => async { send_rows(started?, stream).await }.await,
        _ => Err(anyhow!("the client is gone")),
    };
    match sent {
        Ok(summary) => tracing::info!(
            index = summary.header.index,
            bytes = summary.bytes,
            "sent a backup to the command line"
        ),
        Err(error) => {
            tracing::warn!(reason = one_line(&error), "failed to send a backup to the command line")
        }
    }
}

async fn send_rows(started: Started, stream: UnixStream) -> anyhow::Result<Summary> {
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    let (summary, _) = started.write(stream).await?;
    Ok(summary)
}

/// Receives a backup from the member that runs on `data_dir`, and verifies it while writing it to `target`.
/// Before that, `reserve` learns the space that the member needs.
///
/// # Errors
/// Fails if no member runs there, it refuses, or the backup does not arrive intact.
pub(crate) fn receive<W: Write>(
    data_dir: &Path,
    target: &mut W,
    reserve: impl FnOnce(&mut W, &Reserve) -> io::Result<()>,
    stop: CancellationToken,
) -> Result<Summary, Error> {
    let failed = || Error::system("no backup was saved");
    let stream = control::send(data_dir, &Request::Backup)?;
    stream.set_read_timeout(Some(READ_POLL)).map_err(failed())?;
    let mut input = BufReader::with_capacity(BUFFER_BYTES, Progress::new(stream, "saving", None, stop));
    let mut line = Vec::new();
    let length = input.by_ref().take(MAX_REPLY_BYTES).read_until(b'\n', &mut line).map_err(failed())?;
    if length == 0 {
        return Err(Error::Unreachable("the member stopped before it responded".to_owned()));
    }
    let accepted: Accepted = control::decode_reply(&line)?;
    reserve(target, &Reserve { data_dir: data_dir.to_owned(), bytes: accepted.space_reserve_bytes })
        .map_err(failed())?;
    copy_verified(input, target)
}

/// Copies a backup, and fails unless it is complete and intact.
pub(super) fn copy_verified(input: impl Read, target: &mut impl Write) -> Result<Summary, Error> {
    let mut copy = Tee { input, target, ended: false };
    Reader::open(&mut copy).and_then(Reader::verify).map_err(|error| {
        let reason =
            if copy.ended { "the member stopped sending; see its log".to_owned() } else { error.to_string() };
        Error::Refused(format!("no backup was saved: {reason}"))
    })
}

/// Writes everything that is read to the target.
struct Tee<'a, R> {
    input: R,
    target: &'a mut dyn Write,
    ended: bool,
}

impl<R: Read> Read for Tee<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.ended |= length == 0 && !buffer.is_empty();
        self.target.write_all(&buffer[..length])?;
        Ok(length)
    }
}
