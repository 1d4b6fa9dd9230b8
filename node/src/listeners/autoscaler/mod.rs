//! Serves the cluster autoscaler's protocol `externalgrpc` to the clusters of the driver `openstack`.
//!
//! The autoscaler can send no token, so this is a listener of its own, with client certificates (`identity`).
//! Any member serves any cluster: `provider` reads the replicated state and proposes resizes, as the REST API
//! does. `wire` has the messages.

mod identity;
mod provider;
mod wire;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail};
use hyper::{server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use model::id::ClusterId;
use raft::{
    Handle,
    platform::{BoxedIo, Listener, Platform},
};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use self::provider::Provider;
use crate::{
    Error,
    base::{
        config::{self, Config},
        error::{address_error, one_line},
        reload::ReloadJob,
    },
    listeners::{
        source_limit::{self, SourceLimit},
        tls::{Profile, Tls},
    },
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// A connection's certificate is checked, and its peer is pinged, this often.
const RECHECK: Duration = Duration::from_secs(20);
/// A restarted autoscaler connects while its old connection may still seem open.
const CONNECTIONS_PER_CLUSTER: usize = 4;
const CALLS_PER_CONNECTION: u32 = 4;

pub(crate) fn load_tls(settings: &config::Autoscaler) -> Result<Arc<Tls>, Error> {
    let profile = Profile {
        name: "autoscaler certificate",
        protocol: b"h2",
        clients: Arc::new(identity::KeyHolder::default()),
    };
    Tls::load_for(profile, &settings.tls.certificate, &settings.tls.key)
}

/// The listener's task.
pub(crate) struct AutoscalerServer {
    listener: Box<dyn Listener>,
    settings: config::Autoscaler,
    per_source: usize,
    tls: Arc<Tls>,
}

/// The state shared by all connections.
struct Shared {
    handle: Handle,
    tls: Arc<Tls>,
    clusters: Mutex<BTreeMap<ClusterId, Weak<Connected>>>,
}

/// The state shared by one cluster's connections.
struct Connected {
    provider: Provider,
    connections: Semaphore,
}

impl AutoscalerServer {
    /// Opens the port, if it is configured.
    pub(crate) async fn bind(
        config: &Config,
        platform: &Platform,
        tls: Option<Arc<Tls>>,
    ) -> Result<Option<Self>, Error> {
        let Some((settings, tls)) = config.autoscaler.clone().zip(tls) else { return Ok(None) };
        let listener = platform
            .network
            .listen(&settings.listen)
            .await
            .map_err(address_error(&settings.listen, "autoscaler.listen"))?;
        Ok(Some(Self { listener, settings, per_source: config.api.connections_per_source, tls }))
    }

    pub(crate) fn reload_job(&self) -> ReloadJob {
        Arc::clone(&self.tls).reload_job(self.settings.tls.reload)
    }

    /// Serves until `stop`. An autoscaler then connects to another member, and reads the sizes again before
    /// its next change.
    pub(crate) async fn run(server: Option<Self>, handle: Handle, stop: CancellationToken) {
        let Some(Self { mut listener, settings, per_source, tls }) = server else { return };
        let shared = Arc::new(Shared { handle: handle.fail_fast(), tls, clusters: Mutex::default() });
        let sources = Arc::<SourceLimit>::default();
        let mut tasks = JoinSet::new();
        while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
            while tasks.try_join_next().is_some() {}
            let (io, from) = match accepted {
                Ok(connection) => connection,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept an autoscaler's connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let permit = if tasks.len() < settings.connections {
                sources.try_acquire(source_limit::address(&from), per_source)
            } else {
                None
            };
            let Some(permit) = permit else {
                tracing::debug!(
                    from,
                    "connection closed: autoscaler.connections or api.connections_per_source is reached"
                );
                continue;
            };
            let shared = Arc::clone(&shared);
            tasks.spawn(async move {
                if let Err(error) = Box::pin(shared.serve(io)).await {
                    tracing::debug!(from, reason = one_line(&error), "an autoscaler's connection has ended");
                }
                drop(permit);
            });
        }
        tasks.shutdown().await;
    }
}

impl Shared {
    async fn serve(&self, io: BoxedIo) -> anyhow::Result<()> {
        let Ok(handshake) = timeout(HANDSHAKE_TIMEOUT, self.tls.acceptor().accept(io)).await else {
            bail!("TLS handshake timed out");
        };
        let io = handshake.context("TLS handshake failed")?;
        let (_, session) = io.get_ref();
        let chain = session.peer_certificates().unwrap_or_default();
        let certificate = chain.first().context("there is no client certificate")?.clone();
        let id = identity::authenticate(&self.handle, &certificate).await?;
        let cluster = self.connect(id);
        let _permit = cluster
            .connections
            .try_acquire()
            .map_err(|_| anyhow!("cluster {id} has too many connections"))?;
        let service = service_fn(|request| {
            let cluster = Arc::clone(&cluster);
            async move {
                Ok::<_, !>(wire::respond(request, |method, body| cluster.provider.call(method, body)).await)
            }
        });
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(RECHECK)
            .max_concurrent_streams(CALLS_PER_CONNECTION);
        let revoked = async {
            loop {
                sleep(RECHECK).await;
                identity::authenticate(&self.handle, &certificate).await?;
            }
        };
        tokio::select! {
            ended = builder.serve_connection(TokioIo::new(io), service) => Ok(ended?),
            revoked = revoked => revoked,
        }
    }

    fn connect(&self, id: ClusterId) -> Arc<Connected> {
        let mut clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        clusters.retain(|_, cluster| cluster.strong_count() > 0);
        let new = || Connected {
            provider: Provider::new(self.handle.clone(), id),
            connections: Semaphore::new(CONNECTIONS_PER_CLUSTER),
        };
        let cluster = clusters.get(&id).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(new()));
        clusters.insert(id, Arc::downgrade(&cluster));
        cluster
    }
}
