//! Runs the TLS proxy of `door.sh` on loopback, in front of a stand-in for the Docker Engine.

use std::{net::SocketAddr, process::Stdio, time::Duration};

use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpSocket, TcpStream, UnixListener},
    process::{Child, Command},
    time::{sleep, timeout},
};

use super::DOOR;

const LIMIT: Duration = Duration::from_secs(20);

struct Proxy {
    directory: TempDir,
    address: SocketAddr,
    _process: Child,
}

impl Proxy {
    /// Starts the proxy with these limits for handshakes, handshakes per source, and sessions.
    async fn start(limits: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let certify = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node \
                       -keyout key -out ca.crt -addext subjectAltName=IP:127.0.0.1 && cat ca.crt key \
                       >engine.pem";
        assert!(
            Command::new("sh")
                .args(["-c", certify])
                .current_dir(&directory)
                .output()
                .await
                .unwrap()
                .status
                .success()
        );
        let socket = directory.path().join("engine.sock");
        let engine = UnixListener::bind(&socket).unwrap();
        let router = axum::Router::new().route("/_ping", axum::routing::get(async || "OK"));
        tokio::spawn(async move { axum::serve(engine, router).await.unwrap() });

        let mut program = DOOR.split("PYTHON").nth(1).unwrap().trim_start_matches('\'').to_owned();
        for (own, stand_in) in [
            ("/var/run/docker.sock", socket.to_str().unwrap()),
            (r#"("", PORT))"#, r#"("127.0.0.1", 0))"#),
            ("door.listen(128)", r#"door.listen(128); print("%05d" % door.getsockname()[1], flush=True)"#),
            ("256, 32, 256", limits),
        ] {
            assert!(program.contains(own), "{own}");
            program = program.replace(own, stand_in);
        }
        let mut python = Command::new("python3");
        let mut process = python
            .args(["-c", &program])
            .arg(directory.path())
            .arg("0")
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let mut port = [0; 5];
        timeout(LIMIT, process.stdout.as_mut().unwrap().read_exact(&mut port)).await.unwrap().unwrap();
        let address = format!("127.0.0.1:{}", String::from_utf8_lossy(&port)).parse().unwrap();
        Self { directory, address, _process: process }
    }

    /// Connects from `127.0.0.{host}`, and sends nothing.
    async fn connect(&self, host: u8) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, host], 0).into()).unwrap();
        socket.connect(self.address).await.unwrap()
    }

    async fn ping(&self) -> bool {
        let mut curl = Command::new("curl");
        curl.args(["-s", "-m", "20", "--noproxy", "*", "--cacert", "ca.crt", "--cert", "engine.pem"])
            .current_dir(&self.directory);
        curl.arg(format!("https://{}/_ping", self.address)).output().await.unwrap().stdout == b"OK"
    }

    async fn until_answered(&self) {
        let wait = async {
            while !self.ping().await {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(LIMIT, wait).await.unwrap();
    }
}

async fn is_closed(mut connection: TcpStream) -> bool {
    timeout(LIMIT, connection.read(&mut [0])).await.is_ok_and(|read| !matches!(read, Ok(1..)))
}

#[tokio::test]
async fn one_source_cannot_use_up_the_handshakes_and_all_are_bounded() {
    let proxy = Proxy::start("3, 2, 8").await;
    let mut idle = vec![proxy.connect(2).await, proxy.connect(2).await];
    assert!(is_closed(proxy.connect(2).await).await);
    assert!(proxy.ping().await);
    idle.push(proxy.connect(3).await);
    assert!(is_closed(proxy.connect(4).await).await);
    drop(idle);
    proxy.until_answered().await;
}

#[tokio::test]
async fn sessions_are_bounded_and_released() {
    let proxy = Proxy::start("8, 8, 1").await;
    let mut client = Command::new("openssl");
    client
        .args(["s_client", "-cert", "engine.pem", "-connect", &proxy.address.to_string()])
        .current_dir(&proxy.directory);
    let mut session = client
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    session.stdin.as_mut().unwrap().write_all(b"GET /_ping HTTP/1.1\r\nHost: node\r\n\r\n").await.unwrap();
    let mut lines = BufReader::new(session.stdout.take().unwrap()).lines();
    while !timeout(LIMIT, lines.next_line()).await.unwrap().unwrap().unwrap().contains("200 OK") {}
    assert!(!proxy.ping().await);
    session.kill().await.unwrap();
    proxy.until_answered().await;
}
