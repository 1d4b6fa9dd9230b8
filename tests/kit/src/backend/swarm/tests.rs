//! Tests of Swarm-specific behaviour.

use super::*;
use crate::backend::BackendRequest;

fn ask(swarm: &mut Swarm, now: u64, method: &str, path: &str, body: &Value) -> (u16, Value) {
    swarm.pass(Pace { now, takes: 10, fails: false });
    let BackendRequest::Swarm(request) =
        BackendRequest::new(&format!("{method} {}", path.replace('"', "%22")), body)
    else {
        panic!("{path}")
    };
    let (answer, _) = swarm.execute(&request);
    (answer.status, answer.body)
}

fn spec(replicas: u64, round: u64) -> Value {
    let template = json!({"ContainerSpec": {"Image": "i", "Args": ["run"]}, "ForceUpdate": round});
    json!({
        "Name": "a",
        "Labels": {"k": "v"},
        "TaskTemplate": template,
        "Mode": {"Replicated": {"Replicas": replicas}},
    })
}

#[test]
fn stale_update_is_refused() {
    let mut swarm = Swarm::default();
    assert_eq!(ask(&mut swarm, 1, "POST", "/v1.41/services/create", &spec(0, 0)).0, 201);
    assert_eq!(ask(&mut swarm, 1, "POST", "/services/create", &spec(0, 0)).0, 409);
    let version = ask(&mut swarm, 1, "GET", "/services/a", &Value::Null).1["Version"]["Index"].clone();
    let update = format!("/services/a/update?version={version}");
    assert_eq!(ask(&mut swarm, 1, "POST", &update, &spec(1, 1)).0, 200);
    assert_eq!(ask(&mut swarm, 1, "POST", &update, &spec(0, 1)).0, 500);
    let listed = |swarm: &mut Swarm, filters: &str| {
        ask(swarm, 1, "GET", &format!("/services?filters={filters}"), &Value::Null).1.as_array().map(Vec::len)
    };
    assert_eq!(
        (listed(&mut swarm, "{\"label\":[\"k=v\"]}"), listed(&mut swarm, "{\"label\":[\"k=w\"]}")),
        (Some(1), Some(0))
    );
    assert_eq!(ask(&mut swarm, 1, "DELETE", "/services/a", &Value::Null).0, 200);
    assert_eq!(ask(&mut swarm, 1, "DELETE", "/services/a", &Value::Null).0, 404);
}

#[test]
fn tasks_follow_a_moment_later() {
    let mut swarm = Swarm::default();
    let id = ask(&mut swarm, 1, "POST", "/services/create", &spec(1, 0)).1["ID"].as_str().unwrap().to_owned();
    let states = |swarm: &mut Swarm, now: u64| {
        let path = format!("/tasks?filters={{\"service\":[\"{id}\"]}}");
        let tasks = ask(swarm, now, "GET", &path, &Value::Null).1;
        tasks
            .as_array()
            .unwrap()
            .iter()
            .map(|task| task["Status"]["State"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(states(&mut swarm, 5), [""; 0]);
    assert_eq!(states(&mut swarm, 20), ["running"]);
    let version = ask(&mut swarm, 20, "GET", "/services/a", &Value::Null).1["Version"]["Index"].clone();
    ask(&mut swarm, 20, "POST", &format!("/services/a/update?version={version}"), &spec(1, 1));
    assert_eq!(states(&mut swarm, 25), ["running"]);
    assert_eq!(states(&mut swarm, 40), ["shutdown", "running"]);
}
