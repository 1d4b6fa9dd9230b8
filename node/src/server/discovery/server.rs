//! Answers requests on the discovery port.

use std::{io, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use raft::platform::{BoxedIo, Listener};
use tokio::time::{sleep, timeout};

use super::{
    LocalPeer, invitation,
    wire::{self, Description, Request},
};

const MAX_CONNECTIONS: usize = 64;
/// The time limit for the handshake and the request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit for computing and sending the response.
pub(super) const RESPONSE_TIMEOUT: Duration = invitation::TIMEOUT.saturating_add(Duration::from_secs(5));
/// The delay after a failed accept, for example when out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

pub(super) async fn serve(local: Arc<LocalPeer>, mut listener: Box<dyn Listener>) -> ! {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(()) = connections.next() => {}
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                Ok((socket, from)) => connections.push(connection(&local, socket, from)),
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a discovery connection");
                    sleep(ACCEPT_BACKOFF).await;
                }
            },
        }
    }
}

async fn connection(local: &LocalPeer, socket: BoxedIo, from: String) {
    let exchange = async {
        let (mut stream, request) =
            timeout(REQUEST_TIMEOUT, wire::accept(&local.credentials.discovery, socket)).await??;
        timeout(RESPONSE_TIMEOUT, Box::pin(respond(local, &mut stream, request))).await?
    };
    if let Err(error) = exchange.await {
        tracing::debug!(%from, %error, "a discovery connection failed");
    }
}

async fn respond(local: &LocalPeer, stream: &mut BoxedIo, request: Request) -> io::Result<()> {
    match (request, local.handle.get()) {
        (Request::Describe { address }, _) => {
            wire::send(stream, &Ok::<_, String>(describe(local, &address).await)).await
        }
        (Request::Invite(_), None) => wire::send(stream, &Err::<String, _>("it is still starting")).await,
        (Request::Invite(applicant), Some(handle)) => {
            let token = invitation::invite(handle, &applicant).await;
            wire::send(stream, &token.map(|token| token.to_string()).map_err(|error| error.to_string())).await
        }
    }
}

async fn describe(local: &LocalPeer, asker: &str) -> Description {
    let former = match local.handle.get() {
        Some(handle) => invitation::known_at(handle, asker).await,
        None => Vec::new(),
    };
    Description {
        process: local.process,
        address: local.address.clone(),
        peers: local.peers.clone(),
        group: local.group.get().copied(),
        former,
    }
}
