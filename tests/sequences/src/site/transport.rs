//! Serves the product's requests in memory: to the cloud, to Kubernetes over TLS, and to etcd through a
//! forwarded port.

use std::{io, sync::Arc, time::Duration};

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use drivers_core::tunnel::{Dialer, Stream};
use http::{HeaderValue, Request, Response};
use http_body_util::BodyExt;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use openstack_client::{Error, HttpResponse, Transport};
use serde_json::json;
use testkit::backend::{
    Tls,
    cloud::CloudRequest,
    kubernetes::{KubernetesRequest, etcd},
    listener::{self, Body},
    world::Answer,
};
use tokio::io::DuplexStream;
use tokio_rustls::TlsAcceptor;

use super::{SharedSite, Site, clock::DAY_S, etcd::NO_SPACE};
use crate::sequence::Action;

/// The driver's timeout, and the time that a slow create request takes.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);
const SLOW: Duration = Duration::from_secs(30);

impl Site {
    fn call_cloud(&mut self, request: &CloudRequest) -> Answer {
        let is_refused = self.faults.contains(&Action::RefuseDeletions)
            && request.line.starts_with("DELETE")
            && request.line.contains(self.undeletable);
        if is_refused {
            return Answer::plain(409, json!({"message": "A resource of its user depends on it."}));
        }
        let execute = |site: &mut Self| site.cloud.execute(request, "").0;
        if request.changes() { self.on_our_behalf(&request.line, execute) } else { execute(self) }
    }

    fn acceptor(&self, tls: &Tls) -> Result<TlsAcceptor> {
        let mut config = tls.server_config().map_err(|error| anyhow!("{error}"))?;
        config.time_provider = self.clock.clone();
        config.send_tls13_tickets = 0;
        config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];
        Ok(Arc::new(config).into())
    }

    /// Also returns the member's address.
    fn etcd_tls(&self, master: &str) -> Result<(Tls, String)> {
        let guest = self
            .masters()
            .find(|guest| guest.name == master && self.runs_etcd(guest) && self.runs_kubelet(guest))
            .context("the pod does not run")?;
        let expires = guest.renewal_has_failed.then(|| self.clock.now() + Duration::from_secs(10 * DAY_S));
        let inherited = self.adoption.as_ref().map(|adoption| &adoption.cluster.etcd);
        let inherited = inherited.filter(|ca| ca.key.trim() == guest.file("etcd.key").trim());
        let name = inherited.map_or("etcd-ca", |ca| &ca.name);
        Ok((etcd::tls_of(name, guest.file("etcd.key"), expires)?, guest.address.clone()))
    }
}

#[async_trait::async_trait]
impl Transport for SharedSite {
    async fn send(&self, service: &str, request: Request<Bytes>) -> Result<HttpResponse, Error> {
        let (mut head, body) = request.into_parts();
        head.headers.insert("host", HeaderValue::from_static("cloud.test"));
        let request = CloudRequest::read(&head, &body)
            .ok_or_else(|| Error::Settings(format!("{} is no part of the cloud", head.uri)))?;
        self.lock().check_sole_writer(&request.line, request.changes());
        let creates = head.method == "POST"
            && ["/servers", "/loadbalancers"].iter().any(|path| head.uri.path().ends_with(path));
        if creates && self.lock().faults.contains(&Action::SlowCreates) {
            let site = self.clone();
            tokio::spawn(async move {
                tokio::time::sleep(SLOW).await;
                site.lock().call_cloud(&request);
            });
            tokio::time::sleep(TIMEOUT).await;
            return Err(Error::TimedOut { service: service.to_owned(), limit: TIMEOUT });
        }
        let (head, body) = listener::response(self.lock().call_cloud(&request)).into_parts();
        let Ok(body) = body.collect().await;
        Ok(HttpResponse { status: head.status, headers: head.headers, body: body.to_bytes() })
    }
}

#[async_trait::async_trait]
impl Dialer for SharedSite {
    async fn dial(&self, _: model::id::ClusterId) -> io::Result<Box<dyn Stream>> {
        let site = self.lock();
        let master = site.serving_master().ok_or(io::ErrorKind::ConnectionRefused)?;
        let mut names = vec![site.endpoint.0.clone(), site.endpoint.1.clone()];
        // kubeadm adds the first by itself.
        names.retain(|name| *name == site.endpoint.0 || master.is_certified_for(name));
        let acceptor =
            || site.acceptor(&Tls::issue_for_all(master.file("ca.crt"), master.file("ca.key"), &names)?);
        let acceptor = acceptor().map_err(io::Error::other)?;
        drop(site);
        Ok(Box::new(self.serve(acceptor, None)))
    }
}

impl SharedSite {
    /// Returns a connection that lasts while the same master serves the API. It leads to Kubernetes, or to
    /// the member of etcd with the address `member`.
    fn serve(&self, acceptor: TlsAcceptor, member: Option<String>) -> DuplexStream {
        let (near, far) = tokio::io::duplex(1 << 16);
        let site = self.clone();
        let closed = self.lock().connections.1.clone();
        tokio::spawn(closed.run_until_cancelled_owned(async move {
            let stream = TokioIo::new(acceptor.accept(far).await?);
            let service = service_fn(move |request| site.clone().respond(request, member.clone()));
            auto::Builder::new(TokioExecutor::new()).serve_connection_with_upgrades(stream, service).await
        }));
        near
    }

    async fn respond(self, request: Request<Incoming>, member: Option<String>) -> Result<Response<Body>> {
        if request.uri().path().ends_with("/portforward") {
            return self.forward_port(request);
        }
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let mut site = self.lock();
        let version = site.serving_master().context("the API is down")?.version.clone();
        if let Some(member) = member {
            let answer = site.call_etcd(&member, head.uri.path(), &serde_json::from_slice(&body)?);
            return Ok(listener::response(answer));
        }
        site.has_shown_objects |= head.uri.path().ends_with("/services/kube-dns");
        if site.etcd.is_full() && !["GET", "DELETE"].contains(&head.method.as_str()) {
            let status = json!({"kind": "Status", "status": "Failure", "code": 500, "message": NO_SPACE});
            return Ok(listener::response(Answer::plain(500, status)));
        }
        if head.method == "PATCH" && head.uri.path() == super::keys::SECRET {
            site.rewrite_secrets();
        }
        let request = KubernetesRequest::read("", &head, &body).context("invalid request")?;
        Ok(match (head.uri.path(), site.kubernetes.watch(&request)) {
            (_, Some(lines)) => listener::streamed(lines),
            ("/version", _) => listener::response(Answer::plain(200, json!({"gitVersion": version}))),
            (path, _) => {
                listener::response(site.keeping_edits(path, |site| site.kubernetes.execute(&request).0))
            }
        })
    }

    fn forward_port(&self, request: Request<Incoming>) -> Result<Response<Body>> {
        let (tls, member) = self.lock().etcd_tls(
            request.uri().path().rsplit('/').nth(1).unwrap_or_default().trim_start_matches("etcd-"),
        )?;
        let acceptor = self.lock().acceptor(&tls)?;
        etcd::forward_port(request.into_parts().0, self.serve(acceptor, Some(member)))
            .context("invalid WebSocket handshake")
    }
}
