//! The way to a private cluster's API: a connection that one of its masters has opened to a member. TLS runs
//! through it end to end.

use std::{io, sync::Arc};

use async_trait::async_trait;
use hyper_util::client::legacy::connect::{Connected, Connection};
use model::id::ClusterId;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to an API server.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Finds the connections that masters have opened.
#[async_trait]
pub trait Dialer: Send + Sync {
    /// Takes one of a cluster's connections, within a few seconds.
    async fn dial(&self, cluster: ClusterId) -> io::Result<Box<dyn Stream>>;
}

/// The way to one cluster.
#[derive(Clone, derive_more::Debug)]
#[debug("Tunnel({cluster:?})")]
pub struct Tunnel {
    /// The cluster. Its address does not identify it, because tenants' subnets overlap.
    pub cluster: ClusterId,
    /// The source of connections.
    pub dialer: Arc<dyn Dialer>,
}

impl PartialEq for Tunnel {
    fn eq(&self, other: &Self) -> bool {
        self.cluster == other.cluster
    }
}
