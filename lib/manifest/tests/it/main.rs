//! Downloads from real servers on loopback, which the tests allow explicitly.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::{Duration, Instant};

use manifest::{AddressPolicy, fetch};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

fn here() -> AddressPolicy {
    AddressPolicy { allowed: vec!["127.0.0.0/8".parse().unwrap()] }
}

/// Starts a server that sends one of these raw responses per connection, and returns its URL.
async fn server(answers: Vec<Vec<u8>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for answer in answers {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            // The client may close the connection early.
            stream.write_all(&answer).await.ok();
        }
    });
    format!("http://{address}")
}

fn answer(status: &str, more: &str, body: &str) -> Vec<u8> {
    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n{more}\r\n{body}", body.len())
        .into_bytes()
}

async fn refused(url: &str, reach: &AddressPolicy) -> String {
    fetch(url, reach).await.unwrap_err().to_string()
}

#[tokio::test]
async fn manifest_is_fetched_through_a_redirect() {
    let there = server(vec![answer("200 OK", "", "kind: Pod")]).await;
    let url = server(vec![answer("302 Found", &format!("Location: {there}/pod.yaml\r\n"), "")]).await;
    assert_eq!(fetch(&format!("{url}/a"), &here()).await.unwrap(), "kind: Pod");
}

#[tokio::test]
async fn a_fetched_manifest_is_decoded_or_the_cause_is_named() {
    let head = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n".as_slice();
    let utf16: Vec<u8> = "\u{feff}kind: Pod".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let url =
        server([&utf16[..], b"caf\xe9", b"<!DOCTYPE html>"].map(|body| [head, body].concat()).into()).await;
    assert_eq!(fetch(&url, &here()).await.unwrap(), "kind: Pod");
    assert!(refused(&url, &here()).await.contains("not valid UTF-8"));
    assert!(refused(&url, &here()).await.contains("HTML page"));
}

#[tokio::test]
async fn loopback_is_refused_in_any_spelling_or_by_redirect() {
    let url = server(vec![answer("200 OK", "", "secret")]).await;
    let port = url.rsplit(':').next().unwrap().to_owned();
    for host in [
        "127.0.0.1",
        "localhost",
        "[::1]",
        "2130706433",
        "0x7f.1",
        "[::ffff:127.0.0.1]",
        "0",
        "169.254.169.254",
    ] {
        let words = refused(&format!("http://{host}:{port}/"), &AddressPolicy::default()).await;
        assert!(
            words.contains("address that is not allowed") || words.contains("failed to resolve the host"),
            "{host}: {words}"
        );
    }
    let outward =
        server(vec![answer("307 Temporary Redirect", "Location: http://169.254.169.254/latest\r\n", "")])
            .await;
    assert!(refused(&outward, &here()).await.contains("address that is not allowed"));
    for scheme in ["file:///etc/passwd", "ftp://127.0.0.1/", "gopher://127.0.0.1/", "nonsense", ""] {
        assert!(refused(scheme, &here()).await.contains("manifest_url"), "{scheme}");
    }
}

#[tokio::test]
async fn own_network_address_is_refused() {
    // Nothing is sent: a way into the world would begin there.
    let socket = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
    if socket.connect("192.0.2.1:9").is_err() {
        println!("SKIPPED: this machine is on no network");
        return;
    }
    let own = socket.local_addr().unwrap().ip();
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind((own, 0).into()).unwrap();
    let url = format!("http://{}/", closed.local_addr().unwrap());
    let words = refused(&url, &AddressPolicy::default()).await;
    assert!(words.contains("address that is not allowed"), "{words}");
    let allowed = AddressPolicy { allowed: vec![manifest::parse_range(&own.to_string()).unwrap()] };
    assert!(refused(&url, &allowed).await.contains("cannot be reached"));
}

#[tokio::test]
async fn server_responses_are_bounded() {
    let large = server(vec![answer("200 OK", "", &"x".repeat(600_000))]).await;
    assert!(refused(&large, &here()).await.contains("longer than 524288 bytes"));
    let endless = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n".iter().copied();
    let endless = endless
        .chain(
            b"10000\r\n"
                .iter()
                .copied()
                .chain([b'x'; 0x10000])
                .chain(*b"\r\n")
                .collect::<Vec<_>>()
                .repeat(20),
        )
        .collect();
    assert!(refused(&server(vec![endless]).await, &here()).await.contains("longer than"));
    let circle = |url: &str| answer("301 Moved Permanently", &format!("Location: {url}\r\n"), "");
    let listener = server((0..9).map(|_| circle("/again")).collect()).await;
    assert!(refused(&listener, &here()).await.contains("more than 3 times"));
    let missing = server(vec![answer("404 Not Found", "", "")]).await;
    assert!(refused(&missing, &here()).await.contains("returned HTTP 404"));
    let binary = server(vec![[answer("200 OK", "", "")[..].to_vec(), Vec::new()].concat()]).await;
    assert_eq!(fetch(&binary, &here()).await.unwrap(), "");
}

#[tokio::test]
async fn silent_server_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let began = Instant::now();
    let reach = here();
    let (words, held) = tokio::join!(refused(&url, &reach), async { listener.accept().await.unwrap() });
    assert!(words.contains("timed out after 10 s") || words.contains("connection was lost"), "{words}");
    assert!(began.elapsed() < Duration::from_secs(15));
    drop(held);
}
