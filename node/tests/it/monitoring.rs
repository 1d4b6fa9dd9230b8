//! The alerts' runbook, the metrics' names, and the export of traces. `make monitoring` adds a real
//! Prometheus and an OTLP decoder.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use axum::{Json, Router, http::HeaderMap};
use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::{Member, get, post, send};

fn wait_for<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "timed out waiting for {what}");
        std::thread::park_timeout(Duration::from_millis(50));
    }
}

type Requests = Arc<Mutex<Vec<(HeaderMap, Bytes)>>>;

/// A server that records requests, and responds with the status for each one's position, or never.
struct Mock {
    url: String,
    requests: Requests,
    _runtime: Runtime,
}

impl Mock {
    fn start(status: fn(usize) -> Option<u16>) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Requests::default();
        let recorded = requests.clone();
        let router = Router::new().fallback(move |headers: HeaderMap, body: Bytes| {
            let mut recorded = recorded.lock().unwrap();
            let status = status(recorded.len());
            recorded.push((headers, body));
            async move {
                let Some(status) = status else { return std::future::pending().await };
                (StatusCode::from_u16(status).unwrap(), Json(json!({"ID": "engine"})))
            }
        });
        runtime.spawn(async move { axum::serve(listener, router).await });
        Self { url, requests, _runtime: runtime }
    }

    fn received(&self, part: &[u8]) -> bool {
        self.requests
            .lock()
            .unwrap()
            .iter()
            .any(|(_, body)| body.windows(part.len()).any(|window| window == part))
    }
}

fn member_with(directory: &Path, settings: &[(&str, &str)]) -> Member {
    let tokens = directory.join("tokens.toml");
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"u\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    let settings: Vec<_> = settings.iter().map(|(key, value)| format!("--set={key}={value}")).collect();
    let flags = ["--bootstrap", "--set=cluster.bootstrap_wait=1ms", "--tokens", tokens.to_str().unwrap()];
    let mut member = Member::new(directory);
    member.start(&flags.into_iter().chain(settings.iter().map(String::as_str)).collect::<Vec<_>>());
    member.status();
    member
}

fn samples(member: &Member) -> BTreeMap<String, f64> {
    let text = get(&member.address, "/metrics").1;
    let samples =
        text.lines().filter(|line| !line.starts_with('#')).map(|line| line.rsplit_once(' ').unwrap());
    samples.map(|(series, value)| (series.to_owned(), value.parse().unwrap())).collect()
}

fn spans(member: &Member, outcome: &str) -> f64 {
    samples(member)[&format!("jeroboam_trace_spans_total{{outcome=\"{outcome}\"}}")]
}

#[test]
fn every_alert_links_to_its_own_runbook_entry() {
    let read = |path| std::fs::read_to_string(Path::new("..").join(path)).unwrap();
    let rules =
        input::yaml::document(&read("deploy/monitoring/alerts.yml")).unwrap().unwrap().to_json().unwrap();
    let mut alerts = BTreeSet::new();
    for rule in
        rules["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap())
    {
        let name = rule["alert"].as_str().unwrap();
        assert_eq!(
            rule["annotations"]["runbook"],
            format!("docs/operating/runbook.md#{}", name.to_lowercase())
        );
        assert!(alerts.insert(name), "{name} is defined twice");
    }
    let runbook = read("docs/operating/runbook.md");
    let scenarios = read("deploy/monitoring/alerts_test.yml");
    assert_eq!(alerts, runbook.lines().filter_map(|line| line.strip_prefix("### ")).collect());
    assert!(!alerts.is_empty());
    for name in alerts {
        assert!(scenarios.contains(&format!("alertname=\"{name}\"")), "no scenario makes {name} fire");
    }
}

#[test]
fn current_metrics_agree_with_the_released_ones_and_clients_add_no_series() {
    let directory = tempfile::tempdir().unwrap();
    let member = member_with(directory.path(), &[]);
    let probe =
        |number| send(&member.address, &format!("VERB{number}"), &format!("/v1/nothing-{number}"), "{}");
    probe(0);
    samples(&member);
    let requests = |samples: &BTreeMap<String, f64>| {
        samples.keys().filter(|series| series.contains("http_request")).count()
    };
    let before = requests(&samples(&member));
    (1..10).for_each(|number| drop(probe(number)));
    let samples = samples(&member);
    assert_eq!(requests(&samples), before);

    for (current, released, scale) in [
        ("jeroboam_raft_applied_index", "raft_applied_index", 1.0),
        ("jeroboam_raft_flush_seconds_total", "raft_flush_microseconds_total", 1e6),
        ("jeroboam_raft_latency_seconds", "raft_latency_milliseconds", 1e3),
        ("jeroboam_raft_quorum_age_seconds", "raft_quorum_age_milliseconds", 1e3),
    ] {
        assert!((samples[current] * scale - samples[released]).abs() < 1.0, "{current}: {samples:?}");
    }
    let fsyncs = samples["jeroboam_log_fsync_duration_seconds_count"];
    assert!(fsyncs > 0.0 && samples["jeroboam_log_fsync_duration_seconds_bucket{le=\"10.0\"}"] == fsyncs);
    let disk = rustix::fs::statvfs(directory.path()).unwrap();
    assert_eq!(samples["jeroboam_disk_size_bytes"].to_string(), (disk.f_blocks * disk.f_frsize).to_string());
    assert!(samples["process_resident_memory_bytes"] > 1e6 && samples["process_cpu_seconds_total"] > 0.0);
    assert!((10.0..samples["process_max_fds"]).contains(&samples["process_open_fds"]));
    assert_eq!(spans(&member, "exported") + spans(&member, "queue_full"), 0.0, "tracing is off by default");
}

#[test]
fn a_request_is_traced_to_the_backend_and_queued_spans_are_sent_at_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let collector = Mock::start(|_| Some(200));
    let docker = Mock::start(|_| Some(200));
    let token = directory.path().join("token");
    std::fs::write(&token, "\u{feff}bearer\r\n").unwrap();
    let settings = [
        ("tracing.otlp_endpoint", &*collector.url),
        ("tracing.token_file", token.to_str().unwrap()),
        ("drivers.docker.endpoint", &*docker.url),
    ];
    let mut member = member_with(directory.path(), &settings);
    let template = r#"{"name": "t", "coe": "swarm", "image_id": "i", "keypair_id": "k"}"#;
    wait_for("the driver", || {
        post(&member.address, "/v1/baymodels", template).0.contains("201").then_some(())
    });
    wait_for("the cluster", || {
        post(&member.address, "/v1/bays", r#"{"name": "c", "baymodel_id": "t"}"#)
            .0
            .contains(" 20")
            .then_some(())
    });

    let operations: Value =
        serde_json::from_str(&send(&member.address, "GET", "/v1/clusters/c/operations", "").1).unwrap();
    let trace: uuid::Uuid = operations["operations"][0]["request_id"]
        .as_str()
        .unwrap()
        .strip_prefix("req-")
        .unwrap()
        .parse()
        .unwrap();
    let header = wait_for("a traced call", || {
        docker.requests.lock().unwrap().iter().find_map(|(headers, _)| headers.get("traceparent").cloned())
    });
    let span = header
        .to_str()
        .unwrap()
        .strip_prefix(&format!("00-{}-", trace.simple()))
        .unwrap()
        .strip_suffix("-01")
        .unwrap();
    wait_for("the call's span", || {
        collector.received(&u64::from_str_radix(span, 16).unwrap().to_be_bytes()).then_some(())
    });
    assert!(collector.received(b"POST /v1/bays") && collector.received(trace.as_bytes()));
    assert_eq!(collector.requests.lock().unwrap()[0].0["authorization"], "Bearer bearer");

    get(&member.address, "/readyz");
    send(&member.address, "GET", "/v1/stats", "");
    assert_eq!(member.stop(), Some(0));
    assert!(
        collector.received(b"GET /v1/stats")
            && !collector.received(b"/readyz")
            && !collector.received(b"secret")
    );
}

#[test]
fn an_export_is_retried_after_503_and_given_up_after_400() {
    let directory = tempfile::tempdir().unwrap();
    let collector = Mock::start(|position| Some([503, 400].get(position).copied().unwrap_or(200)));
    let mut member = member_with(directory.path(), &[("tracing.otlp_endpoint", &collector.url)]);
    send(&member.address, "GET", "/v1/stats", "");
    wait_for("the failure", || (spans(&member, "export_failed") > 0.0).then_some(()));
    member.status_with("warning: on member 1, traces are dropped: ");
    send(&member.address, "GET", "/v1/stats", "");
    wait_for("the next export", || (spans(&member, "exported") > 0.0).then_some(()));
    let requests = collector.requests.lock().unwrap();
    assert!(requests[0].1 == requests[1].1 && requests[1].1 != requests[2].1);
}

#[test]
fn a_silent_collector_costs_spans_and_no_request() {
    let directory = tempfile::tempdir().unwrap();
    let collector = Mock::start(|_| None);
    let member =
        member_with(directory.path(), &[("tracing.otlp_endpoint", &collector.url), ("tracing.queue", "4")]);
    send(&member.address, "GET", "/v1/stats", "");
    wait_for("the export", || (!collector.requests.lock().unwrap().is_empty()).then_some(()));
    for _ in 0..10 {
        assert_eq!(send(&member.address, "GET", "/v1/stats", "").0, "HTTP/1.1 200 OK");
    }
    assert!(spans(&member, "queue_full") >= 6.0);
}

#[test]
fn a_failing_audit_webhook_is_a_condition_until_it_accepts_the_records() {
    static IS_UP: AtomicBool = AtomicBool::new(false);
    let directory = tempfile::tempdir().unwrap();
    let receiver = Mock::start(|_| Some(if IS_UP.load(Ordering::SeqCst) { 200 } else { 503 }));
    let mut member =
        member_with(directory.path(), &[("audit.webhook", &format!("{}/?key=private", receiver.url))]);
    let template = r#"{"name":"t","coe":"swarm","image_id":"local"}"#;
    wait_for("a template", || {
        post(&member.address, "/v1/baymodels", template).0.contains("201").then_some(())
    });
    let status = member.status_with("warning: on member 1, audit records are not delivered: ");
    assert!(!status.contains("private"), "{status}");
    IS_UP.store(true, Ordering::SeqCst);
    wait_for("the delivery", || (!member.status().contains("audit records")).then_some(()));
}
