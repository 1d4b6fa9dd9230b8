//! A Docker Engine without containers, which responds at once.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    runtime::{Builder, Runtime},
};

use crate::{Polls, Result, lock};

const INFO: &str = r#"{"ID":"bench","Name":"engine","ServerVersion":"28.2.2","ApiVersion":"1.50","OperatingSystem":"Debian","NCPU":8,"MemTotal":17179869184}"#;

/// The longest request.
const REQUEST_MAX: usize = 64 << 10;

struct State {
    /// The epoch that created each cluster's network.
    networks: HashMap<String, String>,
    polls: Arc<Polls>,
}

/// The running engine. It ends when it is dropped.
#[derive(Debug)]
pub struct Engine {
    /// Its TCP address.
    pub address: SocketAddr,
    /// The polls of all clusters.
    pub polls: Arc<Polls>,
    _runtime: Runtime,
}

impl Engine {
    /// Listens on a free port of 127.0.0.1.
    pub fn start() -> Result<Self> {
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("engine").enable_all().build()?;
        let listener = runtime.block_on(async {
            let socket = TcpSocket::new_v4()?;
            socket.bind(([127, 0, 0, 1], 0).into())?;
            socket.listen(4096)
        })?;
        let address = listener.local_addr()?;
        let polls = Arc::<Polls>::default();
        let shared = Arc::new(Mutex::new(State { networks: HashMap::new(), polls: Arc::clone(&polls) }));
        runtime.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => drop(tokio::spawn(serve(stream, Arc::clone(&shared)))),
                    // Out of file descriptors: the polls that wait for a connection count as late.
                    Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
                }
            }
        });
        Ok(Self { address, polls, _runtime: runtime })
    }
}

impl State {
    /// Returns the status and the body, or `None` for the event stream.
    fn respond(&mut self, request: &httparse::Request<'_, '_>) -> Option<(u16, String)> {
        let cluster = header(request, "jeroboam-cluster");
        let path = request.path.and_then(|path| path.split('?').next()).unwrap_or_default();
        Some(match path {
            "/events" => return None,
            "/info" | "/version" => (200, INFO.to_owned()),
            "/containers/json" => {
                if self.networks.contains_key(cluster) {
                    self.polls.record(|name| header(request, name));
                }
                (200, "[]".to_owned())
            }
            "/networks" => {
                let network =
                    |epoch| format!(r#"{{"Id":"{cluster}","Labels":{{"jeroboam.epoch":"{epoch}"}}}}"#);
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
        let httparse::Status::Complete(head) = request.parse(&buffer).map_err(io::Error::other)? else {
            continue;
        };
        if buffer.len() < head + header(&request, "content-length").parse().unwrap_or(0) {
            continue;
        }
        let response = match lock(&state).respond(&request) {
            Some((status, body)) => {
                format!(
                    "HTTP/1.1 {status} \r\ncontent-type: application/json\r\ncontent-length: \
                     {}\r\n\r\n{body}",
                    body.len()
                )
            }
            None => "HTTP/1.1 200 \r\ntransfer-encoding: chunked\r\n\r\n".to_owned(),
        };
        stream.write_all(response.as_bytes()).await?;
        buffer.clear();
    }
    Ok(())
}
