//! Many HTTPS servers on one socket, each with a loopback address and certificates of its own.
//!
//! A [`Listener`](super::listener::Listener) for each would take a file descriptor, and benchmarks have ten
//! thousand.

use std::{
    collections::HashMap,
    fmt, io,
    net::{IpAddr, Ipv4Addr},
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use hyper::{Response, body::Bytes, http::request::Parts};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    task::JoinSet,
};

use super::{
    Tls,
    listener::{self, Body, Lost},
};
use crate::Error;

/// The number of connections that may wait to be accepted, for all hosts.
const BACKLOG: u32 = 4096;
/// The pause after a failed accept, which means a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// For each address, the function that serves a connection.
type Hosts = RwLock<HashMap<IpAddr, Box<dyn Fn(TcpStream) -> BoxFuture<'static, ()> + Send + Sync>>>;

/// One port on all loopback addresses. It ends with all its connections when dropped.
pub struct VirtualHosts {
    port: u16,
    hosts: Arc<Hosts>,
    _accepts: JoinSet<()>,
}

impl VirtualHosts {
    /// Listens on this port, or with 0 on a free one. A connection to an address without a host is closed.
    pub fn start(port: u16) -> Result<Self, Error> {
        let failed = |error| {
            Error::Setup(format!("a mock failed to listen on port {port} of the loopback device: {error}"))
        };
        let listener = listen(port).map_err(failed)?;
        let hosts = Arc::<Hosts>::default();
        let mut accepts = JoinSet::new();
        let port = listener.local_addr().map_err(failed)?.port();
        accepts.spawn(accept(listener, Arc::clone(&hosts)));
        Ok(Self { port, hosts, _accepts: accepts })
    }

    /// Passes the requests for `address` to `handler`. The host offers HTTP/2.
    pub fn add<H, F>(&self, address: Ipv4Addr, tls: &Tls, handler: H) -> Result<(), Error>
    where
        H: Fn(Parts, Bytes) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<Response<Body>, Lost>> + Send + 'static,
    {
        let config = listener::tls_config(tls, true)?;
        let serve =
            move |stream| listener::connection(stream, Some(Arc::clone(&config)), handler.clone()).boxed();
        self.hosts.write().unwrap_or_else(PoisonError::into_inner).insert(address.into(), Box::new(serve));
        Ok(())
    }
}

impl fmt::Debug for VirtualHosts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("VirtualHosts").field("port", &self.port).finish_non_exhaustive()
    }
}

fn listen(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    // Without the device, the wildcard address would accept connections from other machines.
    socket.bind_device(Some(b"lo"))?;
    socket.bind((Ipv4Addr::UNSPECIFIED, port).into())?;
    socket.listen(BACKLOG)
}

async fn accept(listener: TcpListener, hosts: Arc<Hosts>) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await.and_then(|(stream, _)| Ok((stream.local_addr()?.ip(), stream))) {
            Ok((address, stream)) => {
                if let Some(serve) = hosts.read().unwrap_or_else(PoisonError::into_inner).get(&address) {
                    connections.spawn(serve(stream));
                }
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
        while connections.try_join_next().is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_address_has_its_own_certificate_and_handler() {
        let hosts = VirtualHosts::start(0).unwrap();
        let [first, second] = ["127.1.0.1", "127.1.0.2"].map(|address| {
            let signed = rcgen::generate_simple_self_signed([address.to_owned()]).unwrap();
            let tls = Tls {
                certificate: signed.cert.pem(),
                key: signed.signing_key.serialize_pem(),
                client_cas: String::new(),
            };
            let respond = move |_, _| std::future::ready(Ok(listener::whole("text/plain", address.into())));
            hosts.add(address.parse().unwrap(), &tls, respond).unwrap();
            let trusted = reqwest::Certificate::from_pem(tls.certificate.as_bytes()).unwrap();
            reqwest::Client::builder().no_proxy().tls_certs_only([trusted]).build().unwrap()
        });
        let get = async |client: &reqwest::Client, address: &str| {
            client.get(format!("https://{address}:{}/", hosts.port)).send().await?.text().await
        };
        assert!(get(&first, "127.1.0.3").await.is_err(), "this address has no host");
        assert!(get(&first, "127.1.0.2").await.is_err(), "this host has another certificate");
        assert_eq!(get(&first, "127.1.0.1").await.unwrap(), "127.1.0.1");
        assert_eq!(get(&second, "127.1.0.2").await.unwrap(), "127.1.0.2");
    }
}
