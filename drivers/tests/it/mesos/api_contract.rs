//! The behaviour of Marathon that the driver relies on, or must avoid. These tests keep the mock true.

use drivers_core::mark;
use http::Method;
use serde_json::{Value, json};

use super::server::{IMAGE, Server, launch_time};
use crate::contract_kit::{eventually, on_both_servers};

on_both_servers!(
    only_put_creates_a_missing_app,
    a_deletion_overrides_a_lock_by_default,
    an_app_takes_a_service_port_by_default_and_leaves_its_group,
    the_queue_names_the_resource_that_is_short,
    at_the_limit_of_deployments_only_a_cancellation_works,
    a_restart_forgets_the_backoff,
    a_backoff_of_a_year_stops_all_launches,
);

const HOUR_S: u32 = 3600;

/// Returns the ID and the definition of an app with one task. Its label lets the clean-up find it.
fn app(server: &Server, name: &str, script: &str) -> (String, Value) {
    let id = format!("{}/{name}", server.group());
    let definition = json!({
        "id": id,
        "args": ["sh", "-c", script],
        "cpus": 0.1,
        "mem": 32,
        "labels": {mark::CLUSTER: server.desired.id.to_string()},
        "container": {"type": "DOCKER", "docker": {"image": IMAGE}, "portMappings": []},
        "networks": [{"mode": "container/bridge"}],
        "taskKillGracePeriodSeconds": 1,
    });
    (id, definition)
}

async fn create(server: &Server, definition: &Value) {
    let (status, body) = server.call(Method::POST, "/v2/apps", definition).await;
    assert_eq!(status, 201, "{body}");
}

/// Creates an app that fits no agent, so that its deployment never ends.
async fn create_stuck(server: &Server, name: &str) -> String {
    let (id, mut definition) = app(server, name, "true");
    definition["cpus"] = 1000.into();
    create(server, &definition).await;
    id
}

/// Runs an app whose task fails, and returns its ID.
async fn run_failing(server: &Server, backoff_s: u32) -> String {
    let (id, mut definition) = app(server, "job", "exit 3");
    definition["backoffSeconds"] = backoff_s.into();
    definition["maxLaunchDelaySeconds"] = backoff_s.into();
    create(server, &definition).await;
    let failure =
        eventually("it fails", async || server.app(&id).await.get("lastTaskFailure").cloned()).await;
    assert_eq!(failure["message"], "Container exited with status 3");
    id
}

async fn only_put_creates_a_missing_app(server: &Server) {
    let (id, definition) = app(server, "late", "sleep 1000");
    let path = format!("/v2/apps{id}");
    assert_eq!(server.call(Method::PATCH, &path, &definition).await.0, 404);
    assert_eq!(server.call(Method::PUT, &path, &json!({"instances": 1})).await.0, 422);
    assert_eq!(server.call(Method::PUT, &path, &definition).await.0, 201);
}

async fn a_deletion_overrides_a_lock_by_default(server: &Server) {
    let id = create_stuck(server, "stuck").await;
    let (status, body) = server.delete(&format!("/v2/apps{id}?force=false")).await;
    assert_eq!((status, &body["deployments"]), (409, &server.app(&id).await["deployments"]));
    assert_eq!(server.delete(&format!("/v2/apps{id}")).await.0, 200);
}

async fn an_app_takes_a_service_port_by_default_and_leaves_its_group(server: &Server) {
    let group = format!("{}/group", server.group());
    let id = format!("{group}/record");
    create(server, &json!({"id": id, "cmd": "true", "instances": 0})).await;
    assert!(server.app(&id).await["portDefinitions"][0]["port"].as_u64() >= Some(10_000));
    assert_eq!(server.delete(&format!("/v2/apps{id}")).await.0, 200);
    assert_eq!(server.get(&format!("/v2/groups{group}")).await.0, 200);
}

async fn the_queue_names_the_resource_that_is_short(server: &Server) {
    let id = create_stuck(server, "large").await;
    let reason = eventually("an offer is declined", async || {
        let (_, queue) = server.get("/v2/queue").await;
        let entry = queue["queue"].as_array()?.iter().find(|entry| entry["app"]["id"] == id)?;
        let rejections = entry["processedOffersSummary"]["rejectSummaryLastOffers"].as_array()?;
        Some(rejections.iter().find(|rejection| rejection["declined"] != 0)?["reason"].clone())
    });
    assert_eq!(reason.await, "InsufficientCpus");
}

/// The clean-up then shows that the driver deletes a cluster at that limit.
async fn at_the_limit_of_deployments_only_a_cancellation_works(server: &Server) {
    let mut id = String::new();
    for number in 0..100 {
        id = create_stuck(server, &format!("stuck-{number}")).await;
    }
    let (status, body) = server.delete(&format!("/v2/apps{id}?force=true")).await;
    assert!(status == 403 && body.to_string().contains("--max_running_deployments"), "{status} {body}");
    let deployment = server.app(&id).await["deployments"][0]["id"].take();
    let path = format!("/v2/deployments/{}?force=true", deployment.as_str().unwrap());
    assert_eq!(server.delete(&path).await.0, 202);
    eventually("the lock ends", async || (server.app(&id).await["deployments"] == json!([])).then_some(()))
        .await;
    create_stuck(server, "last").await;
}

async fn a_restart_forgets_the_backoff(server: &Server) {
    let id = run_failing(server, HOUR_S).await;
    // Marathon may miss the backoff while it is still getting offers.
    tokio::time::sleep(launch_time(server)).await;
    let failure = server.app(&id).await["lastTaskFailure"].take();
    let has_run_again =
        async || server.app(&id).await.get("lastTaskFailure").is_some_and(|new| *new != failure);
    server.restart().await;
    eventually("it runs again", async || has_run_again().await.then_some(())).await;
}

async fn a_backoff_of_a_year_stops_all_launches(server: &Server) {
    let job = run_failing(server, 365 * 24 * HOUR_S).await;
    tokio::time::sleep(launch_time(server)).await;
    let (id, definition) = app(server, "other", "sleep 1000");
    create(server, &definition).await;
    tokio::time::sleep(launch_time(server)).await;
    assert_eq!(server.app(&id).await["tasksRunning"], 0);
    assert_eq!(server.delete(&format!("/v2/apps{job}")).await.0, 200);
    server.restart().await;
    eventually("the other app runs", async || (server.app(&id).await["tasksRunning"] == 1).then_some(()))
        .await;
}
