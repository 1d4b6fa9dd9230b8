//! A Docker Engine that responds at once and notes when each cluster is polled.
//!
//! The mocks of `jepsen` journal every call. This one must stay cheap, because it shares the cores with the members.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    runtime::{Builder, Runtime},
};

use crate::Result;

const INFO: &str = r#"{"ID":"bench","Name":"engine","ServerVersion":"28.2.2","ApiVersion":"1.50","OperatingSystem":"Debian","NCPU":8,"MemTotal":17179869184}"#;

/// The longest request.
const REQUEST_MAX: usize = 64 << 10;

/// The polls of one cluster.
#[derive(Clone, Copy)]
struct Polled {
    at: Instant,
    member: u64,
    longest_gap: Duration,
}

#[derive(Default)]
struct State {
    /// The epoch that created each cluster's network.
    networks: HashMap<String, String>,
    polled: HashMap<String, Polled>,
    polls: u64,
    moves: u64,
}

/// The polls since [`Engine::begin_window`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    pub polls: u64,
    /// The clusters that never waited longer than the limit for a poll.
    pub on_time: usize,
    /// The polls that came from another member than the one before.
    pub moves: u64,
}

pub(super) struct Engine {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
    _runtime: Runtime,
}

impl Engine {
    pub(super) fn start() -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("engine").enable_all().build()?;
        let listener = runtime.block_on(async {
            let socket = TcpSocket::new_v4()?;
            socket.bind(([127, 0, 0, 1], 0).into())?;
            socket.listen(4096)
        })?;
        let (address, state) = (listener.local_addr()?, Arc::<Mutex<State>>::default());
        let shared = Arc::clone(&state);
        runtime.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => drop(tokio::spawn(serve(stream, Arc::clone(&shared)))),
                    // Out of file descriptors: the polls that wait for a connection count as late.
                    Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
                }
            }
        });
        Ok(Self { address, state, _runtime: runtime })
    }

    /// Returns the number of clusters that have been polled at least once.
    pub(super) fn polled(&self) -> usize {
        lock(&self.state).polled.len()
    }

    /// Returns the number of clusters whose last poll came from this member.
    pub(super) fn polled_by(&self, member: u64) -> usize {
        lock(&self.state).polled.values().filter(|polled| polled.member == member).count()
    }

    pub(super) fn begin_window(&self) {
        let mut state = lock(&self.state);
        (state.polls, state.moves) = (0, 0);
        state.polled.values_mut().for_each(|polled| polled.longest_gap = Duration::ZERO);
    }

    pub(super) fn window(&self, limit: Duration) -> Window {
        lock(&self.state).window(Instant::now(), limit)
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl State {
    fn poll(&mut self, cluster: &str, member: u64, now: Instant) {
        self.polls += 1;
        match self.polled.get_mut(cluster) {
            Some(last) => {
                self.moves += u64::from(last.member != member);
                *last = Polled { at: now, member, longest_gap: last.longest_gap.max(now - last.at) };
            }
            None => drop(self.polled.insert(cluster.to_owned(), Polled { at: now, member, longest_gap: Duration::ZERO })),
        }
    }

    fn window(&self, now: Instant, limit: Duration) -> Window {
        let on_time = self.polled.values().filter(|polled| polled.longest_gap.max(now - polled.at) <= limit).count();
        Window { polls: self.polls, on_time, moves: self.moves }
    }

    /// Returns the status and the body, or `None` for the event stream.
    fn respond(&mut self, request: &httparse::Request<'_, '_>) -> Option<(u16, String)> {
        let cluster = header(request, "jeroboam-cluster");
        let path = request.path.and_then(|path| path.split('?').next()).unwrap_or_default();
        Some(match path {
            "/events" => return None,
            "/info" | "/version" => (200, INFO.to_owned()),
            "/containers/json" => {
                if header(request, "jeroboam-operation").is_empty() && self.networks.contains_key(cluster) {
                    self.poll(cluster, header(request, "jeroboam-member").parse().unwrap_or(0), Instant::now());
                }
                (200, "[]".to_owned())
            }
            "/networks" => {
                let network = |epoch| format!(r#"{{"Id":"{cluster}","Labels":{{"{}":"{epoch}"}}}}"#, drivers::mark::EPOCH);
                (200, format!("[{}]", self.networks.get(cluster).map(network).unwrap_or_default()))
            }
            "/networks/create" => {
                self.networks.insert(cluster.to_owned(), header(request, "jeroboam-epoch").to_owned());
                (201, format!(r#"{{"Id":"{cluster}","Warning":""}}"#))
            }
            _ => (404, r#"{"message":"page not found"}"#.to_owned()),
        })
    }
}

fn header<'a>(request: &httparse::Request<'_, 'a>, name: &str) -> &'a str {
    let found = request.headers.iter().find(|header| header.name == name);
    found.and_then(|header| str::from_utf8(header.value).ok()).unwrap_or_default()
}

/// Serves one connection. The members send one request at a time, with lower-case header names.
async fn serve(mut stream: TcpStream, state: Arc<Mutex<State>>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut buffer = Vec::with_capacity(2048);
    while buffer.len() < REQUEST_MAX && stream.read_buf(&mut buffer).await? > 0 {
        let mut headers = [httparse::EMPTY_HEADER; 24];
        let mut request = httparse::Request::new(&mut headers);
        let httparse::Status::Complete(head) = request.parse(&buffer).map_err(io::Error::other)? else { continue };
        if buffer.len() < head + header(&request, "content-length").parse().unwrap_or(0) {
            continue;
        }
        let response = match lock(&state).respond(&request) {
            Some((status, body)) => {
                format!("HTTP/1.1 {status} \r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len())
            }
            None => "HTTP/1.1 200 \r\ntransfer-encoding: chunked\r\n\r\n".to_owned(),
        };
        stream.write_all(response.as_bytes()).await?;
        buffer.clear();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_late_after_a_long_gap_and_while_it_waits() {
        let (mut state, start) = (State::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        for (cluster, member, second) in [("punctual", 1, 0), ("gap", 1, 0), ("forgotten", 1, 0), ("punctual", 1, 2), ("gap", 2, 3)] {
            state.poll(cluster, member, at(second));
        }
        assert_eq!(state.window(at(4), Duration::from_secs(2)), Window { polls: 5, on_time: 1, moves: 1 });
    }
}
