//! Calls the etcd of a kubeadm cluster, through its JSON gateway and a port that the API server forwards.
//! Nodes need no agent for it.

use std::{fmt::Display, net::SocketAddr, sync::Arc};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use drivers_core::{Access, Error, limit};
use futures::{
    FutureExt as _,
    future::{BoxFuture, Fuse},
};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::Portforwarder};
use rustls_pki_types::ServerName;
use serde_json::{Value, json};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

mod maintenance;

pub use maintenance::{Alarm, AlarmKind, Status};

use super::{Client, error::CallError};
use crate::docker::transport;

const CLIENT_PORT: u16 = 2379;
const MAX_MEMBERS: usize = 32;
/// The longest message. A snapshot comes in pieces of 32 KiB.
const MAX_LINE: usize = 1 << 20;

/// The etcd member on one master.
pub struct Etcd<'a> {
    /// The cluster's API, which forwards the port.
    pub api: &'a Client,
    /// The name of the master's Node.
    pub master: &'a str,
    /// A client certificate of etcd's CA.
    pub access: &'a Access,
}

/// Stops kube's task when it is dropped.
struct Forward(Portforwarder);

impl Drop for Forward {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A response, which is one JSON message per line.
pub struct Messages {
    body: Incoming,
    buffer: Vec<u8>,
    connection: Fuse<BoxFuture<'static, ()>>,
    /// The member's certificate, in DER.
    certificate: Vec<u8>,
    _forward: Forward,
}

/// One member's view of the others.
pub struct Members {
    /// Those of all members.
    pub addresses: Vec<String>,
    /// Its own certificate, as PEM.
    pub certificate: String,
}

fn failed(error: impl Display) -> Error {
    Error::Broken(format!("a call to the cluster's etcd failed: {error}"))
}

/// Awaits `work`, which makes progress only while `connection` is polled.
async fn driving<T>(
    connection: &mut Fuse<BoxFuture<'static, ()>>,
    work: impl Future<Output = T>,
) -> Result<T, Error> {
    let connection = connection.then(|()| std::future::pending());
    timeout(limit::SILENCE, async {
        tokio::select! { done = work => done, never = connection => never }
    })
    .await
    .map_err(|_| failed("timed out"))
}

impl Etcd<'_> {
    async fn call(&self, path: &str, request: &Value) -> Result<Messages, Error> {
        self.send(http::Method::POST, path, request.to_string()).await
    }

    async fn send(&self, method: http::Method, path: &str, body: String) -> Result<Messages, Error> {
        let pods: Api<Pod> = Api::namespaced(self.api.with_current_caller()?, "kube-system");
        let pod = format!("etcd-{}", self.master);
        let tls = TlsConnector::from(Arc::new(transport::config(self.access)?));
        let connect = async {
            let mut forward = Forward(
                pods.portforward(&pod, &[CLIENT_PORT])
                    .await
                    .map_err(|error| failed(Error::from(CallError::from(error))))?,
            );
            let port =
                forward.0.take_stream(CLIENT_PORT).ok_or_else(|| failed("its port was not forwarded"))?;
            let stream = tls
                .connect(ServerName::try_from("localhost").map_err(failed)?, port)
                .await
                .map_err(failed)?;
            let certificate = stream
                .get_ref()
                .1
                .peer_certificates()
                .and_then(<[_]>::first)
                .map(|der| der.to_vec())
                .unwrap_or_default();
            Ok::<_, Error>((
                forward,
                certificate,
                hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(failed)?,
            ))
        };
        let (forward, certificate, (mut sender, connection)) =
            timeout(limit::OPEN, connect).await.map_err(|_| failed("timed out connecting"))??;
        // The body reports an error of the connection too.
        let mut connection = connection.map(drop).boxed().fuse();
        let request = http::Request::builder()
            .method(method)
            .uri(path)
            .header(http::header::HOST, "localhost")
            .body(Full::new(Bytes::from(body)));
        let response =
            driving(&mut connection, sender.send_request(request.map_err(failed)?)).await?.map_err(failed)?;
        let status = response.status();
        let mut messages = Messages {
            body: response.into_body(),
            buffer: Vec::new(),
            connection,
            certificate,
            _forward: forward,
        };
        if status.is_success() {
            return Ok(messages);
        }
        let message = messages.next().await.ok().flatten().unwrap_or_default();
        Err(failed(format_args!("{status}: {:.200}", message["message"].as_str().unwrap_or_default())))
    }

    /// Starts a snapshot, to be read with [`Messages::next_blob`].
    pub async fn snapshot(&self) -> Result<Messages, Error> {
        self.call("/v3/maintenance/snapshot", &json!({})).await
    }

    /// Lists etcd's members.
    pub async fn members(&self) -> Result<Members, Error> {
        let mut response = self.call("/v3/cluster/member/list", &json!({})).await?;
        let list = response.next().await?.unwrap_or_default();
        let address = |member: &Value| {
            member["peerURLs"][0].as_str()?.strip_prefix("https://")?.parse::<SocketAddr>().ok()
        };
        let addresses = list["members"]
            .as_array()
            .ok_or_else(|| failed("it listed no members"))?
            .iter()
            .filter_map(address);
        let certificate = format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
            STANDARD.encode(&response.certificate)
        );
        Ok(Members {
            addresses: addresses.take(MAX_MEMBERS).map(|address| address.ip().to_string()).collect(),
            certificate,
        })
    }

    /// Removes the members at these addresses. etcd refuses if the others would have no quorum.
    pub async fn remove_members(&self, addresses: &[String]) -> Result<(), Error> {
        let list = self.call("/v3/cluster/member/list", &json!({})).await?.next().await?.unwrap_or_default();
        for member in list["members"].as_array().ok_or_else(|| failed("it listed no members"))? {
            if addresses.iter().any(|address| member["peerURLs"][0] == format!("https://{address}:2380")) {
                self.call("/v3/cluster/member/remove", &json!({"ID": member["ID"]})).await?;
            }
        }
        Ok(())
    }
}

/// Returns those of `masters` whose etcd has failed, as the status of its pod shows.
pub async fn failed_among(api: &Client, masters: Vec<String>) -> Result<Vec<String>, Error> {
    let read = super::system::ControlPlane::read(api);
    let pods = super::client::with_timeout(limit::LOOK, "list the control plane's pods", read).await?;
    Ok(masters.into_iter().filter(|master| pods.has_failed("etcd", master)).collect())
}

impl Messages {
    async fn next(&mut self) -> Result<Option<Value>, Error> {
        self.next_line().await?.map(|line| serde_json::from_slice(&line).map_err(failed)).transpose()
    }

    async fn next_line(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let end = loop {
            if let Some(newline) = self.buffer.iter().position(|byte| *byte == b'\n') {
                break newline + 1;
            }
            if self.buffer.len() > MAX_LINE {
                return Err(failed("a message is too long"));
            }
            match driving(&mut self.connection, self.body.frame()).await? {
                Some(frame) => {
                    self.buffer.extend_from_slice(&frame.map_err(failed)?.into_data().unwrap_or_default())
                }
                None => break self.buffer.len(),
            }
        };
        let rest = self.buffer.split_off(end);
        let line = std::mem::replace(&mut self.buffer, rest);
        Ok(if line.is_empty() { None } else { Some(line) })
    }

    /// Returns the next piece of a snapshot. The last one is the SHA-256 of the others.
    pub async fn next_blob(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let decode = |message: Value| match message["result"]["blob"].as_str() {
            Some(blob) => STANDARD.decode(blob).map_err(failed),
            None => Err(failed(format_args!(
                "{:.200}",
                message["error"]["message"].as_str().unwrap_or("a message has no data")
            ))),
        };
        self.next().await?.map(decode).transpose()
    }
}
