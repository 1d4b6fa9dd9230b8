//! The HTTP and TLS transport for bollard.
//!
//! bollard's own transport opens a connection per request and reads certificates from files. This one takes
//! certificates from memory, pools connections for an owner's consecutive requests, and detects a dead peer
//! early with TCP keepalives.

use std::{fmt::Display, sync::Arc, time::Duration};

use bollard::{BollardRequest, ClientVersion, Docker, errors::Error as Failure};
use drivers_core::{Access, Error, Identity};
use futures::TryFutureExt;
use http::Uri;
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{
        Client,
        connect::{HttpConnector, capture_connection},
    },
    rt::{TokioExecutor, TokioIo, TokioTimer},
};
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tower::{BoxError, Service, ServiceExt as _};

use crate::docker::meter::{self, Metered};

/// Never sent. From 1.42 on, bollard would take the content type `raw-stream` for unframed output, which is
/// wrong for older engines.
pub(super) const ASSUMED_VERSION: ClientVersion = ClientVersion { major_version: 1, minor_version: 41 };
/// The idle timeout of pooled connections. It spans consecutive requests but not polls, and is shorter than a
/// proxy's.
const IDLE: Duration = Duration::from_secs(2);
/// Idle connections per engine. Clusters that share an engine make their calls in bursts, and each connection
/// beyond this is closed after one.
const MAX_IDLE: usize = 32;
/// The TCP keepalive time and user timeout.
const TCP_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a plain client without connecting.
pub(super) fn plain(address: &str, limit_s: u64) -> Result<Docker, Failure> {
    over(http(), address.replacen("tcp://", "http://", 1), limit_s)
}

/// Creates a TLS client, as for `dockerd --tlsverify`, without connecting.
pub(super) fn secured(address: &str, config: ClientConfig, limit_s: u64) -> Result<Docker, Failure> {
    over(HttpsConnector::from((http(), config)), address.replacen("tcp://", "https://", 1), limit_s)
}

fn http() -> HttpConnector {
    let mut http = HttpConnector::new();
    http.enforce_http(false);
    http.set_nodelay(true);
    http.set_keepalive(Some(TCP_TIMEOUT));
    http.set_tcp_user_timeout(Some(TCP_TIMEOUT));
    http
}

fn over<C>(connector: C, address: String, limit_s: u64) -> Result<Docker, Failure>
where
    C: Service<Uri, Error: Into<BoxError>, Future: Send + Unpin> + Clone + Send + Sync + 'static,
    C::Response: hyper::rt::Read + hyper::rt::Write + Send + Unpin,
{
    let connector = connector.map_response(|connection| TokioIo::new(Metered::new(TokioIo::new(connection))));
    let mut builder = Client::builder(TokioExecutor::new());
    let client = builder
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE)
        .pool_max_idle_per_host(MAX_IDLE)
        .build(connector);
    let transport = move |mut request: BollardRequest| {
        let connection = capture_connection(&mut request);
        client
            .request(request)
            .inspect_ok(move |response| meter::classify(response, &connection))
            .map_err(Failure::from)
    };
    Docker::connect_with_custom_transport(transport, Some(address), limit_s, &ASSUMED_VERSION)
}

/// Builds the TLS configuration from the CA and the client certificate.
pub(crate) fn config(access: &Access) -> Result<ClientConfig, Error> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(access.authority.as_deref().unwrap_or_default())? {
        roots.add(authority).map_err(|error| unusable(&error))?;
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| unusable(&error))?;
    let config = config.with_root_certificates(roots);
    match &access.identity {
        Identity::Anonymous => Ok(config.with_no_client_auth()),
        Identity::Certificate { certificate, key } => {
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|error| unusable(&error))?;
            config.with_client_auth_cert(certificates(certificate)?, key).map_err(|error| unusable(&error))
        }
        Identity::Token(_) | Identity::Password { .. } => {
            Err(unusable(&"a Docker Engine supports only client certificates"))
        }
    }
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(|error| unusable(&error))
}

fn unusable(why: &dyn Display) -> Error {
    Error::Refused(format!("invalid cluster credentials: {why}"))
}
