//! The discovery protocol: one request and one response per mutual TLS connection, each a line of JSON.

use std::{io, sync::Arc, time::Duration};

use anyhow::bail;
use raft::{
    PeerTls,
    platform::{BoxedIo, Network},
};
use rustls::{ClientConfig, ServerConfig, pki_types::ServerName};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use uuid::Uuid;

use super::credentials::DISCOVERY_NAME;

/// The ALPN name, which makes a handshake with the Raft port fail.
const PROTOCOL: &[u8] = b"jeroboam-discovery/1";
const MAX_MESSAGE_BYTES: u64 = 64 << 10;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks for a [`Description`]. `address` is the sender's `peer.advertise`.
    Describe { address: String },
    /// Asks for a join token.
    Invite(Applicant),
}

/// A peer with an empty data directory that wants to join.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Applicant {
    pub(super) group: Uuid,
    /// Its `peer.advertise`.
    pub(super) address: String,
    /// The IDs that it has had before. They are named so that a delayed request cannot remove the member that
    /// it has become since.
    pub(super) former: Vec<u64>,
}

/// The response to [`Request::Describe`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Description {
    /// The random ID of the responding process.
    pub(super) process: Uuid,
    /// Its `peer.advertise`.
    pub(super) address: String,
    /// Its `discovery.peers`.
    pub(super) peers: Vec<String>,
    /// Its Raft group. A missing field is an error, so that no other message can be taken for "no data".
    #[serde(deserialize_with = "Option::deserialize")]
    pub(super) group: Option<Uuid>,
    /// The members that the group has at the asker's address.
    pub(super) former: Vec<u64>,
}

/// Sends a request, and returns the response or the reason why there is none.
pub(super) async fn ask<T: DeserializeOwned>(
    network: &dyn Network,
    tls: &PeerTls,
    peer: &str,
    request: &Request,
    limit: Duration,
) -> anyhow::Result<T> {
    let exchange = async {
        let mut config = ClientConfig::clone(&tls.client());
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        let name = ServerName::try_from(DISCOVERY_NAME).map_err(io::Error::other)?;
        let socket = network.connect(peer).await?;
        let mut stream: BoxedIo = Box::new(TlsConnector::from(Arc::new(config)).connect(name, socket).await?);
        send(&mut stream, request).await?;
        receive::<Result<T, String>>(&mut stream).await
    };
    let Ok(exchanged) = timeout(limit, exchange).await else { bail!("timed out") };
    exchanged?.map_err(anyhow::Error::msg)
}

/// Authenticates a client and reads its request.
pub(super) async fn accept(tls: &PeerTls, socket: BoxedIo) -> io::Result<(BoxedIo, Request)> {
    let mut config = ServerConfig::clone(&tls.server());
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    let mut stream: BoxedIo = Box::new(TlsAcceptor::from(Arc::new(config)).accept(socket).await?);
    let request = receive(&mut stream).await?;
    Ok((stream, request))
}

pub(super) async fn send(stream: &mut BoxedIo, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line).await?;
    stream.flush().await
}

async fn receive<T: DeserializeOwned>(stream: &mut BoxedIo) -> io::Result<T> {
    let mut line = Vec::new();
    BufReader::new(stream.take(MAX_MESSAGE_BYTES)).read_until(b'\n', &mut line).await?;
    Ok(serde_json::from_slice(&line)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_must_state_its_group() {
        let with = |group: &str| {
            format!(r#"{{"process":"{}","address":"a:1","peers":[],{group}"former":[]}}"#, Uuid::nil())
        };
        assert_eq!(serde_json::from_str::<Description>(&with(r#""group":null,"#)).unwrap().group, None);
        assert!(serde_json::from_str::<Description>(&with("")).is_err());
    }
}
