//! Docker event streams, against mock endpoints.

use std::{sync::Arc, time::Duration};

use drivers_core::{About, Engine, Error, Hint};
use drivers_engines::docker::{Client, DockerEngine};
use futures::{StreamExt, stream::BoxStream};
use serde_json::json;
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    time::timeout,
};
use uuid::Uuid;

fn engine(address: &str) -> DockerEngine {
    DockerEngine::new(Arc::new(Client::new(address).unwrap()), None)
}

fn hint(cluster: u128, container: u128) -> Hint {
    Hint {
        cluster: Uuid::from_u128(cluster).into(),
        about: About::Container(Uuid::from_u128(container).into()),
    }
}

type Hints = BoxStream<'static, Result<Hint, Error>>;

async fn next(hints: &mut Hints) -> Option<Result<Hint, Error>> {
    timeout(Duration::from_secs(10), hints.next()).await.unwrap()
}

/// The container that a hint is about.
fn container(hint: Hint) -> String {
    let About::Container(id) = hint.about else { return String::new() };
    id.to_string()
}

/// Creates a container as another client would.
fn make(backend: &Backend, hint: Hint) {
    let labels = json!({"jeroboam.cluster": hint.cluster.to_string(), "jeroboam.container": container(hint)});
    let create = format!("POST /containers/create?name=jeroboam-{}", container(hint));
    assert_eq!(backend.happen(&create, &json!({"Image": "i", "Labels": labels})), 201);
}

#[tokio::test]
async fn one_stream_carries_only_container_events_of_all_clusters() {
    let backend =
        Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
            .await
            .unwrap();
    let engine = engine(&backend.endpoint());
    assert_eq!(engine.watch().unwrap().endpoint, backend.endpoint());
    let mut hints = engine.watch().unwrap().hints;
    let one = hint(1, 11);
    let other = hint(2, 12);
    let happens = async {
        while backend.listeners() == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        make(&backend, one);
        backend.happen("POST /containers/create?name=foreign", &json!({"Image": "i", "Labels": {}}));
        make(&backend, other);
        backend.happen(&format!("POST /containers/jeroboam-{}/start", container(one)), &json!(null));
    };
    let (first, ()) = tokio::join!(next(&mut hints), happens);
    assert_eq!(first, Some(Ok(one)));
    assert_eq!(next(&mut hints).await, Some(Ok(other)));
    assert_eq!(next(&mut hints).await, Some(Ok(one)));
    backend.look(|_, journal| assert_eq!(journal.nameless(), 0, "listening is no call for anybody"));
}

#[tokio::test]
async fn broken_stream_is_reported_and_reconnects() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let engine = engine(&format!("tcp://{}", listener.local_addr().unwrap()));
    for number in [1, 2] {
        let told = hint(number, 7);
        let mut hints = engine.watch().unwrap().hints;
        let answers = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            let labels =
                json!({"jeroboam.cluster": told.cluster.to_string(), "jeroboam.container": container(told)});
            let event = json!({
                "Type": "container",
                "Action": "die",
                "Actor": {"ID": "a", "Attributes": labels},
                "time": 1,
            });
            let line = format!("{event}\n");
            let answer = format!(
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{:x}\r\n{line}\r\n",
                line.len()
            );
            stream.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8(head).unwrap()
        };
        let (first, head) = tokio::join!(next(&mut hints), answers);
        assert_eq!(first, Some(Ok(told)));
        assert!(
            head.starts_with("GET ")
                && head.contains("/events?filters=")
                && head.contains("jeroboam.cluster"),
            "{head}"
        );
        assert!(!head.to_lowercase().contains("jeroboam-epoch"), "{head}");
        assert!(!matches!(next(&mut hints).await, Some(Ok(_))), "the connection is gone");
    }
}

#[tokio::test]
async fn event_stream_reports_an_unreachable_engine() {
    for address in ["unix:///nonexistent/docker.sock", "tcp://127.0.0.1:1"] {
        assert!(
            matches!(next(&mut engine(address).watch().unwrap().hints).await, Some(Err(Error::Broken(_)))),
            "{address}"
        );
    }
}
