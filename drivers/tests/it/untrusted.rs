//! Engines whose responses are oversized or never end.

use std::{
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use drivers::Settings;
use drivers_core::{Bytes, DesiredCluster, Engine, LogOptions, Mark, Phase, Provisioned};
use drivers_engines::docker::{Client, DockerEngine};
use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use model::{cluster::Health, id::ClusterId};
use serde_json::json;
use testkit::backend::{
    kubernetes::{FakeKubernetes, Node},
    listener::{self, Listener},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};
use uuid::Uuid;

const ID: Uuid = Uuid::from_u128(5);

fn container() -> String {
    let labels = json!({
        "jeroboam.cluster": ID,
        "jeroboam.container": ID,
        "jeroboam.epoch": "1",
        "jeroboam.name": "c",
    });
    json!({"Id": "c", "Config": {"Labels": labels}, "State": {"Status": "running"}}).to_string()
}

fn engine(coe: &str, listener: &Listener) -> Arc<dyn Engine> {
    let provisioned = Provisioned {
        backend_id: "given".to_owned(),
        group_backend_ids: Default::default(),
        phase: Phase::Ready,
        api_address: Some(listener.url()),
        network: Some("given".to_owned()),
        master_addresses: vec![listener.url()],
        node_addresses: Vec::new(),
        epoch: None,
    };
    let desired = DesiredCluster { coe: coe.to_owned(), ..DesiredCluster::default() };
    drivers::registry(&Settings::default()).unwrap().connect(&desired, &provisioned).unwrap()
}

/// A response's status, the start of its body, and a piece that follows so many times.
type Flood = (u16, String, String, usize);

fn serve(respond: impl Fn(&str) -> Flood + Clone + Send + Sync + 'static) -> Listener {
    let started = Listener::start((Ipv4Addr::LOCALHOST, 0).into(), move |head, _| {
        let (status, start, piece, times) = respond(&head.uri.to_string());
        let mut response = listener::streamed(
            stream::iter([start.into()]).chain(stream::repeat(Bytes::from(piece)).take(times)),
        );
        *response.status_mut() = status.try_into().unwrap();
        future::ok(response)
    });
    started.unwrap()
}

#[tokio::test]
async fn dense_json_is_refused_before_it_is_parsed() {
    let server = serve(|_| (200, r#"{"items": ["#.to_owned(), "{},".repeat(1000), 1000));
    for coe in ["swarm", "swarm-mode", "mesos"] {
        let error = engine(coe, &server).look().await.unwrap_err().to_string();
        assert!(error.contains("too large"), "{coe}: {error}");
    }
    let error = engine("kubernetes", &server).workloads(ClusterId::default()).await.unwrap_err().to_string();
    assert!(error.contains("more than 10000 objects"), "{error}");
}

#[tokio::test]
async fn the_limit_of_a_list_covers_all_its_pages() {
    let page = json!({
        "metadata": {"continue": "more"},
        "items": vec![json!({"status": {"message": "x".repeat(2000)}}); 100],
    })
    .to_string();
    let server = serve(move |_| (200, page.clone(), String::new(), 0));
    let error = engine("kubernetes", &server).workloads(ClusterId::default()).await.unwrap_err().to_string();
    assert!(error.contains("more than 8 MiB of names and statuses"), "{error}");
}

#[tokio::test]
async fn error_messages_and_versions_are_cut() {
    let long = "x".repeat(15_000);
    let body = json!({
        "message": long,
        "gitVersion": long,
        "ServerVersion": long,
        "version": long,
        "pid": "p",
        "leader": "p",
    })
    .to_string();
    let [working, failing] = [(200, body.clone()), (500, body)].map(|(status, body)| {
        serve(move |uri| {
            (status, if uri.ends_with("/nodes") { "[]".to_owned() } else { body.clone() }, String::new(), 0)
        })
    });
    for coe in ["kubernetes", "swarm", "swarm-mode", "mesos"] {
        assert_eq!(engine(coe, &working).look().await.unwrap().coe_version.unwrap().len(), 270, "{coe}");
        let error = engine(coe, &failing).look().await.unwrap_err().to_string();
        assert!(error.contains("xxx") && error.len() <= 4000, "{coe}: {error}");
    }
}

#[tokio::test]
async fn large_nodes_keep_their_health_and_too_many_are_an_error() {
    let fake = FakeKubernetes::start().unwrap();
    let engine = engine("kubernetes", &fake.listener);
    let long = "é".repeat(550_000);
    fake.with(|api| {
        api.set(
            "/api/v1/nodes/a",
            json!({"status": {"nodeInfo": {"containerRuntimeVersion": long, "osImage": long}}}),
        )
    });
    let observed = engine.look().await.unwrap();
    assert_eq!(
        (observed.health, observed.health_reason["a.Ready"].as_str()),
        (Some(Health::Unhealthy), "Unknown")
    );
    assert_eq!([&observed.container_version, &observed.nodes[0].image], [&Some("é".repeat(135)); 2]);

    fake.with(|api| {
        api.page_size = 500;
        (0..1200).for_each(|number| api.add_node(&Node::new(&format!("{number:0>253}"))));
    });
    assert!(engine.look().await.unwrap_err().to_string().contains("1203 nodes exceeds 900 KiB"));
    let data: serde_json::Value = (0..150_000).map(|number| (number.to_string(), "")).collect();
    fake.with(|api| {
        api.set("/api/v1/namespaces/kube-system/configmaps/jeroboam-addons", json!({ "data": data }))
    });
    assert!(engine.look().await.unwrap_err().to_string().contains("too many fields"));
}

#[tokio::test]
async fn a_watch_that_ends_at_once_is_reopened_after_a_pause() {
    static WATCHES: AtomicUsize = AtomicUsize::new(0);
    let server = serve(|uri| {
        WATCHES.fetch_add(uri.contains("nodes?watch").into(), Relaxed);
        (200, if uri.contains("watch") { "" } else { "{}" }.to_owned(), String::new(), 0)
    });
    let mut hints = engine("kubernetes", &server).watch().unwrap().hints;
    let began = tokio::time::Instant::now();
    while WATCHES.load(Relaxed) < 3 {
        assert!(
            tokio::time::timeout(Duration::from_millis(50), hints.next()).await.is_err()
                && began.elapsed().as_secs() < 60
        );
    }
    assert!(began.elapsed() >= Duration::from_secs(2));
}

#[tokio::test]
async fn docker_output_may_be_long_but_a_frame_or_an_event_may_not() {
    let server = serve(move |uri| match uri {
        uri if uri.contains("tail=1") => {
            (200, String::new(), format!("\x01\0\0\0\0\0\x40\0{}", "{".repeat(0x4000)), 1024)
        }
        uri if uri.contains("tail=2") => (200, "\x01\0\0\0\x7f\0\0\0".to_owned(), "x".repeat(1 << 20), 64),
        uri if uri.contains("events") => {
            (200, String::new(), format!("{{\"x\": \"{}\"}}\n", "x".repeat(1000)), 64_000)
        }
        _ => (200, container(), String::new(), 0),
    });
    let engine = engine("swarm", &server);
    let read = async |tail| {
        let logs =
            engine.logs(ID.into(), &LogOptions { tail: Some(tail), ..LogOptions::default() }).await.unwrap();
        logs.try_fold(0, |total, chunk| future::ok(total + chunk.len())).await
    };
    assert_eq!(read(1).await, Ok(16 << 20));
    for error in [read(2).await.unwrap_err(), engine.watch().unwrap().hints.try_next().await.unwrap_err()] {
        assert!(error.to_string().contains("lost the connection"), "{error}");
    }
}

/// The kit's listener does not upgrade connections.
#[tokio::test]
async fn the_limit_of_a_frame_holds_on_an_upgraded_connection() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let engine = DockerEngine::new(
        Arc::new(Client::new(&format!("tcp://{}", listener.local_addr().unwrap())).unwrap()),
        None,
    );
    let server = async {
        loop {
            let mut socket = listener.accept().await.unwrap().0;
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            let response = if head.contains("/start") {
                let frames = format!("\x01\0\0\0\0\0\0\x02ok\x01\0\0\0\x7f\0\0\0{}", "x".repeat(9 << 20));
                format!("HTTP/1.1 101 UPGRADED\r\nconnection: upgrade\r\nupgrade: tcp\r\n\r\n{frames}")
            } else {
                format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{}", container())
            };
            socket
                .write_all(response.as_bytes())
                .await
                .and(socket.shutdown().await)
                .and(socket.read_to_string(&mut head).await)
                .ok();
        }
    };
    let client = async {
        let mark = Mark { cluster: ID.into(), epoch: 1, operation: ID.into() };
        let mut output = engine.execute(&mark, ID.into(), "ls").await.unwrap().output;
        assert_eq!(output.try_next().await, Ok(Some("ok".into())));
        assert!(output.try_next().await.is_err_and(|error| error.to_string().contains("too large")));
    };
    tokio::select! { () = server => {}, () = client => {} }
}
