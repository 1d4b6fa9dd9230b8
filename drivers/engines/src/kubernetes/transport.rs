//! Builds kube clients on our own connections: direct or through a tunnel, and with HTTP/2, which kube's own
//! connector does not offer.

use std::{io, time::Duration};

use drivers_core::tunnel::{Stream, Tunnel};
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{self, connect::HttpConnector},
    rt::{TokioExecutor, TokioIo, TokioTimer},
};
use kube::{
    Config,
    client::{Body, ConfigExt as _},
};
use rustls::client::Resumption;
use tower::{BoxError, ServiceBuilder, ServiceExt as _, service_fn};

/// The timeout for connecting, including the TLS handshake.
const CONNECT: Duration = Duration::from_secs(5);
/// The same through a tunnel, which may have to wait for a master to open a connection.
const CONNECT_TUNNEL: Duration = Duration::from_secs(30);
/// A connection with a watch is pinged after this much silence. That also keeps it open through Octavia,
/// which allows 50 s by default.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// It is closed if the ping gets no response in this time.
const PING_TIMEOUT: Duration = Duration::from_secs(15);

/// How requests use connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sharing {
    /// All share one connection, if the server offers HTTP/2 over TLS.
    Multiplexed,
    /// Each has an HTTP/1.1 connection to itself. Exec upgrades it. A log's reader may stall, and would use
    /// up a shared flow-control window.
    Exclusive,
}

/// Returns a client that connects on its first request.
pub(super) fn client(
    config: &Config,
    tunnel: Option<Tunnel>,
    sharing: Sharing,
) -> Result<kube::Client, kube::Error> {
    let mut tls = config.rustls_client_config()?;
    // A connection lasts for hours, and a session cache would take more memory than it does.
    tls.resumption = Resumption::disabled();
    let limit = if tunnel.is_some() { CONNECT_TUNNEL } else { CONNECT };
    let dial = service_fn(move |uri| Box::pin(dial(uri, tunnel.clone())));
    let mut https = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    if let Some(name) = config.tls_server_name.clone().and_then(|name| name.try_into().ok()) {
        https = https.with_server_name_resolver(FixedServerNameResolver::new(name));
    }
    let https = https.enable_http1();
    let https = match sharing {
        Sharing::Multiplexed => https.enable_http2().wrap_connector(dial),
        Sharing::Exclusive => https.wrap_connector(dial),
    };
    let connect = service_fn(move |uri: Uri| {
        let connection = tokio::time::timeout(limit, https.clone().oneshot(uri));
        Box::pin(async {
            connection.await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
        })
    });
    let http = legacy::Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .http2_keep_alive_interval(PING_INTERVAL)
        .http2_keep_alive_timeout(PING_TIMEOUT)
        .build::<_, Body>(connect);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(http);
    Ok(kube::Client::new(service, config.default_namespace.clone()))
}

async fn dial(uri: Uri, tunnel: Option<Tunnel>) -> Result<TokioIo<Box<dyn Stream>>, BoxError> {
    if let Some(Tunnel { cluster, dialer }) = tunnel {
        return Ok(TokioIo::new(dialer.dial(cluster).await?));
    }
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    Ok(TokioIo::new(Box::new(tcp.oneshot(uri).await?.into_inner())))
}
