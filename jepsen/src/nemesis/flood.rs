//! One project's requests whose bodies of 1 MiB lack their last byte.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use itertools::Itertools;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    runtime::{Builder, Runtime},
    time::{Instant, sleep_until},
};

use crate::{Error, cluster::TENANT_TOKENS, lock};

const BODY_BYTES: usize = 1 << 20;
/// Keeps what the member does not read out of the kernel, whose memory for sockets all namespaces share.
const SEND_BUFFER: u32 = 32 << 10;
/// The requests start one by one, so that they do not overflow the member's accept queue.
const INTERVAL: Duration = Duration::from_millis(1);

/// The state of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    /// The connection could not be made.
    NotConnected,
    /// The connection is open, and there is no response.
    Waiting,
    /// The member responded with this status.
    Answered(u16),
    /// The member closed the connection without a response.
    Closed,
}

/// A running flood. Dropping it closes its connections, which bounds all its waits.
#[derive(Debug)]
pub struct Flood {
    states: Arc<Mutex<BTreeMap<u32, State>>>,
    /// A thread of its own, or the flood would delay the harness's other clients, whose latency is being
    /// measured.
    runtime: Option<Runtime>,
}

impl Drop for Flood {
    fn drop(&mut self) {
        // A plain drop would block, which is not allowed inside another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Flood {
    /// Starts `count` requests to the REST API at `address`.
    pub fn start(address: &str, count: u32) -> Result<Self, Error> {
        crate::process::raise_file_limit()?;
        let head = format!(
            "POST /v1/baymodels HTTP/1.1\r\nHost: {address}\r\nX-Auth-Token: {}\r\nContent-Type: \
             application/json\r\nContent-Length: {BODY_BYTES}\r\n\r\n",
            TENANT_TOKENS[0]
        );
        let request: Arc<[u8]> = [head.into_bytes(), vec![b' '; BODY_BYTES - 1]].concat().into();
        let address =
            address.parse().map_err(|error| Error::Setup(format!("cannot flood {address}: {error}")))?;
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime =
            runtime.map_err(|error| Error::Setup(format!("failed to start the flood's thread: {error}")))?;
        let states = Arc::<Mutex<BTreeMap<_, _>>>::default();
        let started = Instant::now();
        for number in 0..count {
            let request = Arc::clone(&request);
            let states = Arc::clone(&states);
            runtime.spawn(async move {
                let set = |state| lock(&states).insert(number, state);
                sleep_until(started + INTERVAL * number).await;
                set(State::NotConnected);
                let Ok(mut stream) = connect(address).await else { return };
                set(State::Waiting);
                set(send(&mut stream, &request).await);
                // A refusal does not make this client hang up.
                std::future::pending::<()>().await;
            });
        }
        Ok(Self { states, runtime: Some(runtime) })
    }

    /// Counts the requests in each state.
    pub fn states(&self) -> BTreeMap<State, usize> {
        lock(&self.states).values().copied().counts().into_iter().collect()
    }

    /// Counts the requests that reached the member.
    pub fn connected(&self) -> u64 {
        lock(&self.states).values().filter(|state| **state != State::NotConnected).count() as u64
    }
}

async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_send_buffer_size(SEND_BUFFER)?;
    socket.connect(address).await
}

/// Writes the request until the member responds or closes the connection.
async fn send(stream: &mut TcpStream, request: &[u8]) -> State {
    let (mut reader, mut writer) = stream.split();
    let write = async {
        // A member that refuses the body resets the connection. The reader tells whether it responded first.
        writer.write_all(request).await.unwrap_or(());
        std::future::pending().await
    };
    let mut line = [0; "HTTP/1.1 200".len()];
    let read = tokio::select! {
        biased;
        read = reader.read_exact(&mut line) => read,
        never = write => never,
    };
    let status = read.ok().and_then(|_| str::from_utf8(&line).ok()?.rsplit(' ').next()?.parse().ok());
    status.map_or(State::Closed, State::Answered)
}

#[cfg(test)]
mod tests {
    use tokio::{net::TcpListener, time::timeout};

    use super::*;

    #[tokio::test]
    async fn a_request_is_waiting_until_it_is_answered_or_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let flood = Flood::start(&listener.local_addr().unwrap().to_string(), 3).unwrap();
        let expected = BTreeMap::from([(State::Waiting, 1), (State::Answered(429), 1), (State::Closed, 1)]);
        let serve = async {
            let _held = listener.accept().await.unwrap();
            let (mut refused, _) = listener.accept().await.unwrap();
            refused.write_all(b"HTTP/1.1 429 Too Many Requests\r\n\r\n").await.unwrap();
            drop(listener.accept().await.unwrap());
            while flood.states() != expected {
                tokio::time::sleep(INTERVAL).await;
            }
            flood.connected()
        };
        assert_eq!(timeout(Duration::from_secs(30), serve).await, Ok(3), "{:?}", flood.states());
    }
}
