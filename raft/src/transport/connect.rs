//! Opens a connection to a member, with TLS unless it is disabled.

use std::{io, sync::Arc, time::Duration};

use hyper_util::rt::TokioIo;
use model::MemberId;
use tokio_rustls::TlsConnector;
use uuid::Uuid;

use crate::{
    PeerTls,
    platform::{BoxedIo, Network},
    transport::tls,
};

/// The parameters of a connection attempt.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) tls: Option<PeerTls>,
    pub(crate) cluster: Uuid,
    pub(crate) member: MemberId,
    pub(crate) address: Arc<str>,
    pub(crate) within: Duration,
}

/// Connects within the target's timeout.
pub(crate) async fn open(target: Target) -> io::Result<TokioIo<BoxedIo>> {
    let within = target.within;
    tokio::time::timeout(within, handshake(target))
        .await
        .unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "the connection attempt timed out")))
        .map(TokioIo::new)
}

async fn handshake(target: Target) -> io::Result<BoxedIo> {
    let socket = target.network.connect(&target.address).await?;
    let Some(tls) = target.tls else { return Ok(socket) };
    let name = tls::server_name(target.cluster, target.member).map_err(io::Error::other)?;
    let connected = TlsConnector::from(tls.client()).connect(name, socket).await;
    Ok(Box::new(connected.inspect_err(|error| tls.warn_of_refusal(target.member, error))?))
}
