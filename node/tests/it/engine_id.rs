//! A member registers the ID of its Docker Engine, even if the engine starts later.

use std::time::{Duration, Instant};

use axum::{Json, Router};
use serde_json::json;

use crate::Member;

#[test]
fn the_id_of_an_engine_that_starts_late_is_announced() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let mut member = Member::new(directory.path());
    member.start(&["--bootstrap", "--set", &format!("drivers.docker.endpoint=unix://{}", socket.display())]);
    member.status();
    let wait_for = |drivers: &str| {
        let began = Instant::now();
        while !String::from_utf8_lossy(&member.ask(&["member", "list"]).stdout).split_whitespace().any(|cell| cell == drivers) {
            assert!(began.elapsed() < Duration::from_secs(40), "the member never announces {drivers}");
            std::thread::park_timeout(Duration::from_millis(200));
        }
    };
    wait_for("local");

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    runtime.spawn(async move {
        let engine = Router::new().fallback(async || Json(json!({"ID": "late"})));
        axum::serve(tokio::net::UnixListener::bind(socket).unwrap(), engine).await
    });
    wait_for("local,local@late");
    assert_eq!(member.stop(), Some(0));
}
