//! RPCs to the member that owns a container's cluster.

use bytes::Bytes;
use futures::StreamExt;
use model::{
    MemberId,
    container::{Container, ContainerStatus},
    id::ClusterId,
    ownership,
    peer::{ObserveClusterRequest, ObserveContainerRequest, ObserveContainerResponse, Output, method},
};
use prost::Message;
use raft::{ByteStream, Consistency};
use tokio::time::{Duration, Instant, sleep, timeout_at};

use super::collected::Collected;
use crate::{error::Error, rest::call::Call};

/// The delay before looking up the owner again during a reassignment.
const RETRY_DELAY: Duration = Duration::from_millis(200);

async fn owner(call: &Call<'_>, cluster: ClusterId) -> Result<Option<MemberId>, Error> {
    let reading = call.app.handle.read(Consistency::Stale, call.deadline).await?;
    Ok(ownership::query::of(&*reading.view, cluster)?.and_then(|ownership| ownership.owner()))
}

/// Refreshes a container's status from its engine. Keeps the last observed status if the owner does not
/// respond in time.
pub(super) async fn refreshed(call: &Call<'_>, mut container: Container) -> Container {
    let limit = Instant::now() + call.app.settings.look_timeout;
    match poll(call, &container, limit.min(call.deadline)).await {
        Ok(Some(seen)) if seen.exists => {
            container.status = seen.status;
            container.status_reason = seen.reason;
            container.exit_code = seen.exit_code;
            container.serving = seen.serving;
        }
        // A container without an engine id is still being created; one with an id has vanished.
        Ok(Some(_)) if container.engine_id.is_some() => {
            container.set_status(ContainerStatus::Error);
            container.serving = None;
            container.status_reason = Some("the container no longer exists in the engine".to_owned());
        }
        Ok(Some(_) | None) => {}
        Err(reason) => {
            container.set_status(ContainerStatus::Unknown);
            container.status_reason = Some(reason);
            container.serving = None;
        }
    }
    container
}

/// Polls a container through the owner. Returns `None` if no owner responds in time, and an error if its
/// engine fails.
async fn poll(
    call: &Call<'_>,
    container: &Container,
    limit: Instant,
) -> Result<Option<ObserveContainerResponse>, String> {
    let Ok(Some(owner)) = owner(call, container.cluster).await else { return Ok(None) };
    let body = ObserveContainerRequest { container: container.id }.encode_to_vec();
    match call.app.handle.call(owner, method::LOOK_CONTAINER, Bytes::from(body), limit).await {
        Ok(answer) => Ok(ObserveContainerResponse::decode(answer).ok()),
        Err(raft::Error::Refused(reason)) => Err(reason),
        Err(_) => Ok(None),
    }
}

/// Waits until the owner responds, so that a call that cannot be repeated is not sent to a dead member.
///
/// # Errors
/// 503.
pub(super) async fn await_reachable(call: &Call<'_>, cluster: ClusterId) -> Result<(), Error> {
    let body = Bytes::from(ObserveClusterRequest { cluster }.encode_to_vec());
    let mut last_error = None;
    loop {
        if let Some(owner) = owner(call, cluster).await? {
            match call.app.handle.call(owner, method::OWNER_READY, body.clone(), call.deadline).await {
                // An older member does not know the method. Any other final refusal will also be that of the
                // next call.
                Ok(_) | Err(raft::Error::Refused(_)) => return Ok(()),
                Err(raft::Error::Timeout) => {}
                Err(error) => last_error = Some(error),
            }
        }
        if Instant::now() + RETRY_DELAY >= call.deadline {
            return Err(unavailable(last_error).tagged("owner-unavailable"));
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Opens a stream from the owner, retrying while the cluster has none or is being reassigned.
///
/// # Errors
/// The owner's error, or 503.
pub(crate) async fn stream(
    call: &Call<'_>,
    cluster: ClusterId,
    method: &str,
    body: &[u8],
) -> Result<ByteStream<raft::Error>, Error> {
    Ok(open(call, cluster, method, body).await?.1)
}

/// Like [`stream`], and also returns the owner.
pub(super) async fn open(
    call: &Call<'_>,
    cluster: ClusterId,
    method: &str,
    body: &[u8],
) -> Result<(MemberId, ByteStream<raft::Error>), Error> {
    // After a lost connection, a session's command may have started.
    let is_retryable = |error: &raft::Error| match error {
        raft::Error::Unreachable { .. } => method != method::SESSION_OPEN,
        error => matches!(error, raft::Error::NotNow(_)),
    };
    // A command may stay silent until the overall wait ends.
    let wait_until = Instant::now() + call.app.settings.container_timeout;
    let mut last_error = None;
    loop {
        if let Some(owner) = owner(call, cluster).await? {
            let body = Bytes::copy_from_slice(body);
            match call.app.handle.call_stream(owner, method, body, call.deadline).await {
                Ok(mut stream) => {
                    let first = timeout_at(wait_until, stream.next()).await.map_err(|_| unfinished())?;
                    match first {
                        // A remote owner reports `NotNow` as the first item of the stream.
                        Some(Err(error)) if is_retryable(&error) => last_error = Some(error),
                        Some(first) => {
                            return Ok((owner, futures::stream::iter([first]).chain(stream).boxed()));
                        }
                        None => return Ok((owner, futures::stream::empty().boxed())),
                    }
                }
                Err(error) if is_retryable(&error) => last_error = Some(error),
                Err(error) => return Err(words(error)),
            }
        }
        if Instant::now() + RETRY_DELAY >= call.deadline {
            return Err(unavailable(last_error));
        }
        sleep(RETRY_DELAY).await;
    }
}

fn unavailable(last_error: Option<raft::Error>) -> Error {
    Error::busy(match last_error {
        Some(raft::Error::NotNow(reason)) => format!("{reason}; retry later"),
        _ => "the member that owns the cluster cannot be reached; retry later".to_owned(),
    })
}

fn unfinished() -> Error {
    Error::busy("timed out waiting for the end of the output")
}

/// Converts a permanent error from the owner.
pub(super) fn words(error: raft::Error) -> Error {
    match error {
        raft::Error::Refused(words) => Error::engine(words),
        error => Error::from(error),
    }
}

/// Reads a stream to its end. Keeps only the tail of output that exceeds the limit.
///
/// # Errors
/// The owner's error, 429 or 503.
pub(crate) async fn collect(
    call: &Call<'_>,
    mut stream: ByteStream<raft::Error>,
) -> Result<Collected, Error> {
    let limit = Instant::now() + call.app.settings.container_timeout;
    let mut collected = Collected::new(call.app.settings.max_output_bytes);
    while let Some(piece) = timeout_at(limit, stream.next()).await.map_err(|_| unfinished())? {
        let output = Output::decode(piece.map_err(words)?).map_err(Error::internal)?;
        collected.push(&output.data, &call.memory)?;
        collected.ended = output.ended.or(collected.ended);
    }
    Ok(collected)
}
