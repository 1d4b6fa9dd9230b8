//! A member's protection against abusive clients, tested over real sockets.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use certificates::{CertificateAuthority, Request};

const TOKENS: &str = r#"
    [[token]]
    token = "admin"
    project_id = "a"
    user_id = "root"
    roles = ["admin"]
    [[token]]
    token = "member"
    project_id = "b"
    user_id = "bob"
    roles = ["member"]
    [[token]]
    token = "other"
    project_id = "c"
    user_id = "carol"
    roles = ["member"]
"#;

/// A Raft group of one member.
struct Member {
    process: crate::Member,
    _directory: tempfile::TempDir,
}

impl Member {
    fn start(set: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let tokens = directory.path().join("tokens.toml");
        std::fs::write(&tokens, TOKENS).unwrap();
        let mut process = crate::Member::new(directory.path());

        let flags = ["--bootstrap", "--tokens", tokens.to_str().unwrap()].into_iter();
        process.start(&flags.chain(set.iter().flat_map(|set| ["--set", *set])).collect::<Vec<_>>());
        Self { process, _directory: directory }
    }

    /// Waits until it serves.
    fn ready(self) -> Self {
        let began = Instant::now();
        while self
            .try_ask("GET /readyz HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n")
            .is_none_or(|text| status(&text) != 200)
        {
            assert!(began.elapsed() < Duration::from_secs(30), "it never serves");
            std::thread::park_timeout(Duration::from_millis(50));
        }
        self
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.process.address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        stream
    }

    fn try_ask(&self, bytes: &str) -> Option<String> {
        let mut stream = TcpStream::connect(&self.process.address).ok()?;
        stream.write_all(bytes.as_bytes()).ok()?;
        Some(rest(&mut stream))
    }

    /// Sends this and reads until the connection ends.
    fn ask(&self, bytes: &str) -> String {
        let mut stream = self.connect();
        stream.write_all(bytes.as_bytes()).unwrap();
        rest(&mut stream)
    }

    fn get(&self, path: &str, token: &str) -> String {
        self.ask(&format!(
            "GET {path} HTTP/1.1\r\nhost: a\r\nx-auth-token: {token}\r\nconnection: close\r\n\r\n"
        ))
    }
}

/// Reads until the peer closes. A reset after the response counts as a close; it means that bytes were left
/// unread.
fn rest(stream: &mut TcpStream) -> String {
    let mut text = Vec::new();
    let mut part = [0; 4096];
    loop {
        match stream.read(&mut part) {
            Ok(0) => break,
            Ok(count) => text.extend_from_slice(&part[..count]),
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => break,
            Err(error) => panic!("{error} after {:?}", String::from_utf8_lossy(&text)),
        }
    }
    String::from_utf8_lossy(&text).into_owned()
}

fn status(answer: &str) -> u16 {
    answer.split(' ').nth(1).and_then(|word| word.parse().ok()).unwrap_or(0)
}

fn header<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    let head = answer.split("\r\n\r\n").next()?;
    head.lines()
        .find_map(|line| line.split_once(": ").filter(|(found, _)| found.eq_ignore_ascii_case(name)))
        .map(|(_, value)| value)
}

#[test]
fn ambiguous_request_is_refused_and_closes_the_connection() {
    let member = Member::start(&[]).ready();
    let hidden = "GET /v1/nodes HTTP/1.1\r\nhost: a\r\nx-auth-token: member\r\n\r\n";
    let post =
        "POST /v1/nodes HTTP/1.1\r\nhost: a\r\nx-auth-token: member\r\ncontent-type: application/json\r\n";
    let chunks = format!("2\r\n{{}}\r\n0\r\n\r\n{hidden}");
    let zeros = "0".repeat(200);
    let spaces = " ".repeat(200);
    let wrong = [
        format!("{post}content-length: {zeros}2\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length: 2{spaces}\r\n\r\n{{}}{hidden}"),
        format!("{post}transfer-encoding: chunked{spaces}\r\n\r\n{chunks}"),
        format!("{}content-length: 2\r\n\r\n{{}}{hidden}", post.replace("POST /", "POST http://b/")),
        format!("{post}content-length: 2\r\ntransfer-encoding: chunked\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding: chunked\r\ncontent-length: 2\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding: xchunked\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding: chunked, identity\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding: gzip, chunked\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding: chunked\r\ntransfer-encoding: chunked\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding:\x0bchunked\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding : chunked\r\n\r\n{chunks}"),
        format!("{post}transfer-encoding:\r\n chunked\r\n\r\n{chunks}"),
        format!("{post}content-length: 2\r\ncontent-length: 3\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length: 2\r\ncontent-length: 2\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length: 2, 2\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length: +2\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length: 0x2\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length : 2\r\n\r\n{{}}{hidden}"),
        format!("{post}content-length: 2\n\r\n{{}}{hidden}"),
        format!("{post}content-length: 2\r\n\n{{}}{hidden}"),
        format!("{post}host: b\r\ncontent-length: 2\r\n\r\n{{}}{hidden}"),
        format!("{}content-length: 2\r\n\r\n{{}}{hidden}", post.replace("host: a\r\n", "")),
        format!("{}transfer-encoding: chunked\r\n\r\n{chunks}", post.replace("HTTP/1.1", "HTTP/1.0")),
        format!("{post}content-length: 2\r\nx\0y: 1\r\n\r\n{{}}{hidden}"),
    ];
    for bytes in &wrong {
        let answer = member.ask(bytes);
        assert_eq!(answer.matches("HTTP/1.").count(), 1, "{bytes:?}: {answer}");
        assert_eq!(status(&answer), 400, "{bytes:?}: {answer}");
    }
    // A chunked body alone is a valid request, and the last one on its connection.
    let json = r#"{"type":"virt"}"#;
    let answer = member.ask(&format!(
        "{post}transfer-encoding: chunked\r\n\r\n{:x}\r\n{json}\r\n0\r\n\r\n{hidden}",
        json.len()
    ));
    assert_eq!((status(&answer), answer.matches("HTTP/1.").count()), (201, 1), "{answer}");
    assert_eq!(header(&answer, "connection"), Some("close"));
    // Two unambiguous requests get two responses.
    let two = format!(
        "{post}content-length: {}\r\n\r\n{json}{}",
        json.len(),
        hidden.replace("\r\n\r\n", "\r\nconnection: close\r\n\r\n")
    );
    assert_eq!(member.ask(&two).matches("HTTP/1.1 20").count(), 2);
}

#[test]
fn http2_preface_is_refused_and_holds_no_permit() {
    let member = Member::start(&["api.header_timeout=1s"]).ready();
    for preface in ["P", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"] {
        let mut socket = member.connect();
        socket.write_all(preface.as_bytes()).unwrap();
        let mut answer = Vec::new();
        socket.read_to_end(&mut answer).unwrap();
        assert!(answer.is_empty() || answer.starts_with(b"HTTP/1.1 4"), "{answer:?}");
    }
    assert_eq!(status(&member.get("/v1/nodes", "member")), 200);
}

#[test]
fn slow_or_large_headers_and_connections_per_source_are_limited() {
    let set = [
        "api.header_timeout=1s",
        "api.body_timeout=1s",
        "api.header_bytes=16384",
        "api.connections_per_source=8",
    ];
    let member = Member::start(&set).ready();
    let began = Instant::now();
    let mut silent = member.connect();
    let mut dripping = member.connect();
    let mut body = member.connect();
    dripping.write_all(b"GET / HTTP/1.1\r\nhost: a\r\nx-drip: ").unwrap();
    body.write_all(
        b"POST /v1/nodes HTTP/1.1\r\nhost: a\r\nx-auth-token: member\r\ncontent-length: 9\r\n\r\n{",
    )
    .unwrap();
    assert_eq!(rest(&mut silent), "");
    assert!(matches!(status(&rest(&mut dripping)), 0 | 408));
    assert_eq!(status(&rest(&mut body)), 408);
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());

    let large =
        format!("GET / HTTP/1.1\r\nhost: a\r\nx-long: {}\r\nconnection: close\r\n\r\n", "x".repeat(40_000));
    assert_eq!(status(&member.ask(&large)), 431);
    let many: String = (0..300).map(|number| format!("x-{number}: 1\r\n")).collect();
    assert_eq!(
        status(&member.ask(&format!("GET / HTTP/1.1\r\nhost: a\r\n{many}connection: close\r\n\r\n"))),
        431
    );

    let held: Vec<TcpStream> = (0..8).map(|_| member.connect()).collect();
    let began = Instant::now();
    let ninth = member.try_ask("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
    assert!(ninth.is_none_or(|answer| answer.is_empty()), "there is no place for a ninth");
    assert!(began.elapsed() < Duration::from_millis(900), "it was closed, not left to wait");
    drop(held);
    member.ready();
}

/// A head that announces `length` bytes of JSON.
fn post_head(token: &str, length: usize) -> String {
    format!(
        "POST /v1/nodes HTTP/1.1\r\nhost: a\r\nx-auth-token: {token}\r\nconnection: \
         close\r\ncontent-length: {length}\r\n\r\n"
    )
}

#[test]
fn a_project_with_many_unfinished_bodies_is_refused_and_can_read_why() {
    let member = Member::start(&["api.body_timeout=10m"]).ready();
    let length = 1 << 20;
    // The member asks for a body only after it has admitted the request, so each first line tells the
    // outcome.
    let announce = || {
        let mut stream = member.connect();
        stream
            .write_all(
                post_head("member", length).replace("host: a", "host: a\r\nexpect: 100-continue").as_bytes(),
            )
            .unwrap();
        let mut line = [0; 12];
        stream.read_exact(&mut line).unwrap();
        (status(&String::from_utf8_lossy(&line)), stream)
    };
    let unfinished: Vec<_> = (0..200).map(|_| announce()).collect();
    let mut statuses: Vec<_> = unfinished.iter().map(|(status, _)| *status).collect();
    statuses.dedup();
    assert_eq!(statuses, [100, 429]);

    // Like most clients, this one sends its whole body before it reads.
    let post = |token| member.ask(&format!("{}{{}}{}", post_head(token, length), " ".repeat(length - 2)));
    let refused = post("member");
    assert_eq!((status(&refused), header(&refused, "retry-after")), (429, Some("1")), "{refused}");
    assert_eq!(status(&post("other")), 201);
    assert_eq!(["/livez", "/readyz", "/metrics"].map(|path| status(&member.get(path, "none"))), [200; 3]);
}

#[test]
fn waiting_connections_of_one_client_make_room_for_others() {
    let member =
        Member::start(&["api.connections=16", "api.header_timeout=10m", "api.body_timeout=10m"]).ready();
    let idle = "GET /v1/nodes HTTP/1.1\r\nhost: a\r\nx-auth-token: member\r\n\r\n".to_owned();
    for start in [idle, post_head("member", 9), format!("GET /{}", "x".repeat(20_000)), String::new()] {
        let held: Vec<TcpStream> = (0..32).map(|_| member.connect()).collect();
        held.iter().for_each(|mut stream| stream.write_all(start.as_bytes()).unwrap());
        assert_eq!(status(&member.get("/v1/nodes", "other")), 200, "{start:.40}");
    }
    let metrics = member.get("/metrics", "none");
    assert!(
        metrics.contains("jeroboam_http_connections_limit 16\n")
            && !metrics.contains("evicted_connections_total 0\n"),
        "{metrics}"
    );
}

#[test]
fn rate_limit_sends_retry_after_only_to_the_offender() {
    let set = ["api.project_rate=1", "api.project_burst=5", "api.source_rate=1", "api.source_burst=20"];
    let member = Member::start(&set).ready();
    let codes = |path: &str, token: &str, times: usize| -> Vec<u16> {
        (0..times).map(|_| status(&member.get(path, token))).collect()
    };
    let asked = codes("/v1/nodes", "member", 12);
    let passed = asked.iter().filter(|code| **code == 200).count();
    assert!(
        (5..=8).contains(&passed) && asked.contains(&429),
        "a burst, and what came back meanwhile: {asked:?}"
    );
    let refused = member.get("/v1/nodes", "member");
    assert_eq!(status(&refused), 429, "{refused}");
    assert!(
        header(&refused, "retry-after")
            .is_some_and(|after| after.parse::<u64>().is_ok_and(|after| (1..=10).contains(&after))),
        "{refused}"
    );
    assert!(refused.contains("\"status\":429"), "{refused}");
    assert_eq!(codes("/v1/nodes", "other", 1), [200], "another project has a bucket of its own");
    // The source's limit also applies to unknown tokens.
    assert!(codes("/v1/nodes", "unknown", 12).contains(&429));
    assert_eq!(status(&member.get("/v1/nodes", "other")), 429);
    assert_eq!(codes("/v1/jeroboam/status", "member", 1), [429]);
    // Administrators are exempt on operator routes, and health checks always are.
    assert_eq!(codes("/v1/jeroboam/status", "admin", 30), [200; 30]);
    assert_eq!(codes("/readyz", "none", 30), [200; 30]);
    let metrics = member.get("/metrics", "none");
    assert!(
        metrics.contains("http_limited_total{by=\"source\"}")
            && metrics.contains("http_limited_total{by=\"project\"}"),
        "{metrics}"
    );
}

#[test]
fn cors_allows_configured_origins() {
    let member = Member::start(&["api.cors_origins=https://dashboard.example"]).ready();
    let preflight = |origin: &str| {
        let asked = "access-control-request-method: POST\r\naccess-control-request-headers: x-auth-token";
        member.ask(&format!(
            "OPTIONS /v1/nodes HTTP/1.1\r\nhost: a\r\norigin: {origin}\r\n{asked}\r\nconnection: \
             close\r\n\r\n"
        ))
    };
    let allowed = preflight("https://dashboard.example");
    assert_eq!(
        header(&allowed, "access-control-allow-origin"),
        Some("https://dashboard.example"),
        "{allowed}"
    );
    assert_eq!(
        header(&allowed, "vary"),
        Some("origin, access-control-request-method, access-control-request-headers")
    );
    assert!(
        header(&allowed, "access-control-allow-headers").is_some_and(|names| names.contains("x-auth-token")),
        "{allowed}"
    );
    assert_eq!(header(&preflight("https://evil.example"), "access-control-allow-origin"), None);
    // This is handled before routing, and still leaves no bytes that could be taken for another request.
    let hidden = "GET /v1/nodes HTTP/1.1\r\nhost: a\r\nx-auth-token: member\r\n\r\n";
    for length in [
        "transfer-encoding: chunked",
        "transfer-encoding: chunked\r\ncontent-length: 5",
        "content-length: 5\r\ncontent-length: 5",
    ] {
        let body = format!("5\r\nabcde\r\n0\r\n\r\n{hidden}");
        let answer = member.ask(&format!(
            "OPTIONS /v1/nodes HTTP/1.1\r\nhost: a\r\norigin: https://a\r\n{length}\r\n\r\n{body}"
        ));
        assert_eq!(
            (answer.matches("HTTP/1.").count(), header(&answer, "connection")),
            (1, Some("close")),
            "{length}: {answer}"
        );
    }
    let closed = Member::start(&[]).ready();
    let refused = closed.ask(
        "OPTIONS /v1/nodes HTTP/1.1\r\nhost: a\r\norigin: https://dashboard.example\r\nconnection: \
         close\r\n\r\n",
    );
    assert_eq!((status(&refused), header(&refused, "access-control-allow-origin")), (401, None), "{refused}");
}

/// Writes the API's certificate and key, and returns the CA certificate.
fn pair(directory: &Path) -> (PathBuf, PathBuf, reqwest::Certificate) {
    let now_ms = u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap();
    let authority = CertificateAuthority::new("an authority of the tests", now_ms).unwrap();
    let names = vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
    let issued = authority
        .issue(&Request { name: "localhost".to_owned(), names, now_ms, valid: Duration::from_secs(3600) })
        .unwrap();
    let certificate = directory.join("tls.crt");
    let key = directory.join("tls.key");
    std::fs::write(&key, issued.key.pem()).unwrap();
    std::fs::write(&certificate, issued.certificate_pem).unwrap();
    (certificate, key, reqwest::Certificate::from_pem(authority.certificate_pem().as_bytes()).unwrap())
}

/// Sends a request over a new connection that trusts only this CA.
async fn trusted(member: &Member, authority: &reqwest::Certificate) -> Result<String, reqwest::Error> {
    let client = reqwest::Client::builder().tls_certs_only([authority.clone()]).build()?;
    client
        .get(format!("https://{}/", member.process.address))
        .timeout(Duration::from_secs(5))
        .send()
        .await?
        .text()
        .await
}

#[tokio::test]
async fn new_certificate_is_served_without_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (certificate, key, first) = pair(directory.path());
    let files =
        [format!("api.tls_certificate={}", certificate.display()), format!("api.tls_key={}", key.display())];
    let member = Member::start(&[&files[0], &files[1], "api.tls_reload=100ms"]);
    let began = Instant::now();
    let text = loop {
        match trusted(&member, &first).await {
            Ok(text) => break text,
            Err(error) => assert!(began.elapsed() < Duration::from_secs(30), "{error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert!(
        text.contains(&format!("https://{}/v1/", member.process.address)),
        "links follow the port: {text}"
    );
    assert!(
        member.try_ask("GET / HTTP/1.1\r\nhost: a\r\n\r\n").is_none_or(|text| !text.starts_with("HTTP")),
        "nothing in the clear"
    );

    let (_, _, second) = pair(directory.path());
    let began = Instant::now();
    while trusted(&member, &second).await.is_err() {
        assert!(began.elapsed() < Duration::from_secs(20), "the new certificate is never shown");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(trusted(&member, &first).await.is_err(), "the old one is not shown any more");
}
