//! The way to a master's etcd: a port that the API server forwards, and TLS with etcd's own CA.

use std::time::Duration;

use futures::{SinkExt, StreamExt};
use hyper::{Request, Response, http::request::Parts, upgrade::OnUpgrade};
use hyper_util::rt::TokioIo;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Message, handshake::derive_accept_key, protocol::Role},
};

use crate::{
    Error,
    backend::{Tls, listener::Body},
};

const CLIENT_PORT: u16 = 2379;

/// Issues a member's certificate from the key of etcd's CA. `expires` is a Unix time. Clients need no
/// certificate.
pub fn tls(ca_key: &str, expires: Option<Duration>) -> Result<Tls, Error> {
    tls_of("etcd-ca", ca_key, expires)
}

/// The same for a CA with another name than the product's.
pub fn tls_of(ca_name: &str, ca_key: &str, expires: Option<Duration>) -> Result<Tls, Error> {
    let issue = || {
        let mut authority = CertificateParams::default();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        authority.distinguished_name.push(DnType::CommonName, ca_name);
        let mut subject = CertificateParams::new(["localhost".to_owned()])?;
        if let Some(expires) = expires {
            subject.not_after = rcgen::date_time_ymd(1970, 1, 1) + expires;
        }
        let certificate = subject.signed_by(&key, &Issuer::new(authority, KeyPair::from_pem(ca_key)?))?.pem();
        Ok(Tls { certificate, key: key.serialize_pem(), client_cas: String::new() })
    };
    issue().map_err(|error: rcgen::Error| {
        Error::Setup(format!("failed to issue a certificate for etcd: {error}"))
    })
}

/// Returns the JSON gateway's list of these members. A member's ID is its address.
pub fn member_list<'a>(addresses: impl IntoIterator<Item = &'a str>) -> Value {
    let member = |address| json!({"ID": address, "peerURLs": [format!("https://{address}:2380")]});
    json!({"members": Value::from_iter(addresses.into_iter().map(member))})
}

/// Returns the status of a member whose file and data take these percentages of its quota.
pub fn status(size: u64, in_use: u64, has_alarm: bool) -> Value {
    let bytes = |percent: u64| (percent << 20).to_string();
    json!({
        "header": {"member_id": "1", "revision": "1"},
        "dbSize": bytes(size),
        "dbSizeInUse": bytes(in_use),
        "dbSizeQuota": bytes(100),
        "errors": Vec::from_iter(has_alarm.then_some("alarm:NOSPACE")),
    })
}

/// Connects a request for a pod's `portforward` to `etcd`. Returns `None` if it is no WebSocket handshake.
pub fn forward_port(head: Parts, etcd: DuplexStream) -> Option<Response<Body>> {
    let key = derive_accept_key(head.headers.get("sec-websocket-key")?.as_bytes());
    tokio::spawn(relay(hyper::upgrade::on(Request::from_parts(head, ())), etcd));
    let response =
        Response::builder().status(101).header("upgrade", "websocket").header("connection", "Upgrade");
    response
        .header("sec-websocket-accept", key)
        .header("sec-websocket-protocol", "v4.channel.k8s.io")
        .body(Body::default())
        .ok()
}

/// Runs until either side closes. Each message starts with its channel, and the first of each channel names
/// the port.
async fn relay(upgrade: OnUpgrade, mut etcd: DuplexStream) -> Option<()> {
    let mut socket =
        WebSocketStream::from_raw_socket(TokioIo::new(upgrade.await.ok()?), Role::Server, None).await;
    let message = |channel: u8, data: &[u8]| Message::binary([[channel].as_slice(), data].concat());
    for channel in [0, 1] {
        socket.send(message(channel, &CLIENT_PORT.to_le_bytes())).await.ok()?;
    }
    let mut buffer = vec![0; 1 << 14];
    loop {
        tokio::select! {
            received = socket.next() => etcd.write_all(received?.ok()?.into_data().get(1..)?).await.ok()?,
            read = etcd.read(&mut buffer) => {
                let length = read.ok().filter(|length| *length > 0)?;
                socket.send(message(0, buffer.get(..length)?)).await.ok()?;
            }
        }
    }
}
