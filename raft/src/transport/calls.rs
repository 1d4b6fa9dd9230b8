//! Application calls between members. Bodies are opaque bytes; [`CallHandler`] says where a call runs.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use model::MemberId;
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use crate::{
    ByteStream, CallHandler, Error, Refused,
    member_core::MemberCore,
    transport::{
        client::{CallError, Destination, Purpose},
        method,
        wire::{self, CallRequest, CallResponse},
    },
};

/// Messages buffered per stream before backpressure applies.
const STREAM_QUEUE: usize = 16;

/// Makes a unary call to `to`.
pub(crate) async fn call(
    core: &Arc<MemberCore>,
    to: MemberId,
    method: &str,
    body: Bytes,
    deadline: Instant,
) -> Result<Bytes, Error> {
    if to == core.shared.identity.member {
        let handler = handler(core).map_err(refused)?;
        return match timeout_at(deadline, spawn_call(core, handler, to, method.to_owned(), body)).await {
            Ok(Ok(response)) => response.map_err(refused),
            Ok(Err(_)) => Err(core.stopped_error()),
            Err(_) => Err(Error::Timeout),
        };
    }
    let address = address(core, to)?;
    let destination = Destination { member: to, address: &address, purpose: Purpose::General };
    let request = wire::encode(&CallRequest { method: method.to_owned(), body });
    let within = deadline.saturating_duration_since(Instant::now());
    let response = core
        .peers
        .unary(destination, method::CALL, request, within)
        .await
        .map_err(|error| unreachable(to, error))?;
    decode_response(to, response)
}

/// Makes a server-streaming call to `to`.
pub(crate) async fn call_stream(
    core: &Arc<MemberCore>,
    to: MemberId,
    method: &str,
    body: Bytes,
    deadline: Instant,
) -> Result<ByteStream<Error>, Error> {
    if to == core.shared.identity.member {
        let handler = handler(core).map_err(refused)?;
        let stream =
            timeout_at(deadline, handler.stream(to, method, body)).await.map_err(|_| Error::Timeout)?;
        return Ok(stream.map_err(refused)?.map(|item| item.map_err(refused)).boxed());
    }
    let address = address(core, to)?;
    let destination = Destination { member: to, address: &address, purpose: Purpose::General };
    let request = wire::encode(&CallRequest { method: method.to_owned(), body });
    let within = deadline.saturating_duration_since(Instant::now());
    let messages = futures::stream::once(std::future::ready(request));
    let responses = core
        .peers
        .stream(destination, method::CALL_STREAM, messages, within)
        .await
        .map_err(|error| unreachable(to, error))?;
    Ok(responses
        .map(move |response| match response {
            Ok(bytes) => decode_response(to, bytes),
            Err(status) => Err(unreachable(to, status.into())),
        })
        .boxed())
}

fn decode_response(to: MemberId, bytes: Bytes) -> Result<Bytes, Error> {
    let response: CallResponse = wire::read("call response", bytes)
        .map_err(|status| Error::Unreachable { to, reason: status.message().to_owned() })?;
    match response.body {
        // A slice would pin the connection's whole read buffer as long as it is kept.
        Some(body) => Ok(Bytes::copy_from_slice(&body)),
        None => Err(refused(Refused { reason: response.refusal, retryable: response.retryable })),
    }
}

fn refused(refused: Refused) -> Error {
    if refused.retryable { Error::NotNow(refused.reason) } else { Error::Refused(refused.reason) }
}

fn unreachable(to: MemberId, error: CallError) -> Error {
    match error {
        CallError::Timeout(_) => Error::Timeout,
        CallError::Failed(reason) => Error::Unreachable { to, reason },
    }
}

fn address(core: &MemberCore, to: MemberId) -> Result<String, Error> {
    let addresses = core
        .addresses(to)
        .ok_or_else(|| Error::Unreachable { to, reason: String::from("it is not a member") })?;
    Ok(addresses.peer)
}

fn handler(core: &MemberCore) -> Result<Arc<dyn CallHandler>, Refused> {
    core.shared.call_handler.get().ok_or_else(|| Refused::transient("this member is starting"))
}

/// Starts a unary call's task, which is aborted when the caller disconnects or gives up.
fn spawn_call(
    core: &MemberCore,
    handler: Arc<dyn CallHandler>,
    from: MemberId,
    method: String,
    body: Bytes,
) -> AbortOnDropHandle<Result<Bytes, Refused>> {
    let platform = &core.shared.platform;
    let executor = if handler.is_urgent(&method) { &platform.raft } else { &platform.rest };
    AbortOnDropHandle::new(executor.spawn(async move { handler.call(from, &method, body).await }))
}

fn encode_response(response: Result<Bytes, Refused>) -> Bytes {
    wire::encode(&match response {
        Ok(body) => CallResponse { body: Some(body), ..CallResponse::default() },
        Err(Refused { reason, retryable }) => CallResponse { body: None, refusal: reason, retryable },
    })
}

/// Serves another member's unary call.
pub(crate) async fn serve_call(core: &MemberCore, from: MemberId, body: Bytes) -> Result<Bytes, Status> {
    let CallRequest { method, body } = wire::read("call", body)?;
    let response = match handler(core) {
        Ok(handler) => {
            let work = spawn_call(core, handler, from, method, Bytes::copy_from_slice(&body));
            work.await
                .unwrap_or_else(|_| Err(Refused::transient("the call handler panicked or was cancelled")))
        }
        Err(refused) => Err(refused),
    };
    Ok(encode_response(response))
}

/// Serves another member's streaming call.
pub(crate) async fn serve_stream(
    core: &MemberCore,
    from: MemberId,
    body: Bytes,
) -> Result<BoxStream<'static, Result<Bytes, Status>>, Status> {
    let CallRequest { method, body } = wire::read("call", body)?;
    let body = Bytes::copy_from_slice(&body);
    let (sender, receiver) = mpsc::channel(STREAM_QUEUE);
    let handler = handler(core);
    core.shared.tasks.spawn_on(&core.shared.platform.rest, async move {
        let gone = sender.clone();
        tokio::select! {
            () = pump(handler, from, method, body, sender) => {}
            () = gone.closed() => {}
        }
    });
    Ok(ReceiverStream::new(receiver).map(|response| Ok(encode_response(response))).boxed())
}

async fn pump(
    handler: Result<Arc<dyn CallHandler>, Refused>,
    from: MemberId,
    method: String,
    body: Bytes,
    sender: mpsc::Sender<Result<Bytes, Refused>>,
) {
    let stream = match handler {
        Ok(handler) => handler.stream(from, &method, body).await,
        Err(refused) => Err(refused),
    };
    let mut stream = match stream {
        Ok(stream) => stream,
        Err(refused) => futures::stream::once(std::future::ready(Err(refused))).boxed(),
    };
    while let Some(item) = stream.next().await {
        if sender.send(item).await.is_err() {
            return;
        }
    }
}
