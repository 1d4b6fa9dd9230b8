//! Tests of Marathon-specific behaviour.

use serde_json::{Value, json};

use super::*;
use crate::backend::BackendRequest;

#[derive(Default)]
struct Rig {
    marathon: Marathon,
    now: u64,
}

impl Rig {
    fn ask(&mut self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        self.now += 1;
        self.marathon.pass(Pace { now: self.now, takes: 10, fails: false });
        let BackendRequest::Marathon(request) = BackendRequest::new(&format!("{method} {path}"), body) else {
            panic!("{path}")
        };
        let (answer, _) = self.marathon.execute(&request);
        (answer.status, answer.body)
    }

    fn make(&mut self, id: &str, args: &[&str]) -> u16 {
        let container = json!({"type": "DOCKER", "docker": {"image": "i"}});
        self.ask(
            "POST",
            "/v2/apps",
            &json!({"id": id, "instances": 0, "args": args, "container": container, "backoffSeconds": 3600}),
        )
        .0
    }

    fn show(&mut self, id: &str) -> Value {
        let embed = "embed=app.tasks&embed=app.deployments&embed=app.lastTaskFailure";
        self.ask("GET", &format!("/v2/apps{id}?{embed}"), &Value::Null).1["app"].clone()
    }

    fn wait(&mut self) {
        self.now += 100;
    }
}

#[test]
fn deployment_locks_its_app_until_done_or_cancelled() {
    let mut rig = Rig::default();
    assert_eq!(rig.make("/a", &["run"]), 201);
    let (status, body) = rig.ask("PUT", "/v2/apps/a", &json!({"instances": 1}));
    assert_eq!((status, body["deployments"].as_array().map(Vec::len)), (409, Some(1)));
    let (status, body) = rig.ask("POST", "/v2/apps", &json!({"id": "/a", "cmd": "x"}));
    assert_eq!((status, body.get("deployments")), (409, None), "an id that is taken is another 409");
    rig.wait();
    assert_eq!(rig.ask("PUT", "/v2/apps/a", &json!({"instances": 1})).0, 200);
    assert_eq!(
        (rig.show("/a")["tasksRunning"].clone(), rig.show("/a")["deployments"].as_array().map(Vec::len)),
        (json!(0), Some(1))
    );
    assert_eq!(rig.ask("PUT", "/v2/apps/a?force=true", &json!({"instances": 2})).0, 200);
    assert_eq!(rig.marathon.forced(), 1);
    rig.wait();
    assert_eq!((rig.show("/a")["tasksRunning"].clone(), rig.marathon.at_work()), (json!(2), 0));
}

#[test]
fn removed_app_is_hidden_during_its_deployment() {
    let mut rig = Rig::default();
    rig.make("/a", &["run"]);
    rig.wait();
    assert_eq!(rig.ask("DELETE", "/v2/apps/a", &Value::Null).0, 200);
    assert_eq!(rig.ask("GET", "/v2/apps/a", &Value::Null).0, 404);
    assert_eq!(rig.ask("GET", "/v2/deployments", &Value::Null).1[0]["affectedApps"], json!(["/a"]));
    let (status, body) = rig.ask("POST", "/v2/apps", &json!({"id": "/a", "cmd": "x"}));
    assert_eq!((status, body["deployments"].is_array()), (409, true));
    rig.wait();
    assert_eq!(rig.make("/a", &["run"]), 201);
    assert_eq!(rig.marathon.ever().get("/a"), Some(&2));
}

#[test]
fn only_scaling_keeps_existing_tasks() {
    let mut rig = Rig::default();
    rig.make("/a", &["run"]);
    rig.wait();
    let change = |rig: &mut Rig, body: Value| {
        assert_eq!(rig.ask("PUT", "/v2/apps/a", &body).0, 200);
        rig.wait();
        rig.show("/a")["tasks"].clone()
    };
    let first = change(&mut rig, json!({"instances": 1}));
    let more = change(&mut rig, json!({"instances": 2}));
    assert_eq!((&more[0]["id"], more.as_array().map(Vec::len)), (&first[0]["id"], Some(2)));
    let other = change(&mut rig, json!({"labels": {"a": "b"}}));
    assert!(other[0]["id"] != first[0]["id"] && other.as_array().map(Vec::len) == Some(2));
}

#[test]
fn exits_are_recorded_and_unstartable_apps_never_finish() {
    let mut rig = Rig::default();
    for (id, args) in [("/ends", ["sh", "-c", "exit 3"]), ("/never", ["/no/such", "x", "y"])] {
        rig.make(id, &args);
        rig.wait();
        rig.ask("PUT", &format!("/v2/apps{id}"), &json!({"instances": 1}));
        rig.now += 100_000_000;
        rig.show(id);
        rig.now += 100_000_000;
    }
    let ends = rig.show("/ends");
    let never = rig.show("/never");
    assert_eq!((&ends["tasksRunning"], &ends["deployments"]), (&json!(0), &json!([])));
    assert_eq!(ends["lastTaskFailure"]["message"], "Container exited with status 3");
    assert_eq!(never["deployments"].as_array().map(Vec::len), Some(1));
    assert_eq!(never["lastTaskFailure"]["message"], "Container exited with status 127");
}

#[test]
fn invalid_app_definitions_are_refused() {
    let mut rig = Rig::default();
    let whole = json!({"id": "/a", "cmd": "x"});
    for (key, value, path) in [
        ("replicas", json!(1), "/replicas"),
        ("instances", json!("1"), "/instances"),
        ("instances", json!(-1), "/instances"),
        ("instances", json!(1_u64 << 40), "/instances"),
        ("id", json!("/A_b"), "/id"),
        ("labels", json!({"a": 1}), "/labels/a"),
        ("cpus", json!(0), "/cpus"),
        ("args", json!(["x"]), "/"),
        (
            "upgradeStrategy",
            json!({"minimumHealthCapacity": 2, "maximumOverCapacity": 0}),
            "/upgradeStrategy/minimumHealthCapacity",
        ),
        ("container", json!({"type": "DOCKER", "docker": {}}), "/container/docker/image"),
        ("container", json!({"type": "LXC"}), "/container/type"),
    ] {
        let mut body = whole.clone();
        body[key] = value;
        let (status, body) = rig.ask("POST", "/v2/apps", &body);
        assert_eq!((status, body["details"][0]["path"].as_str()), (422, Some(path)), "{body}");
    }
    assert_eq!(rig.ask("POST", "/v2/apps", &json!({"id": "/a"})).0, 422, "nothing says what runs");
    rig.make("/a", &["run"]);
    rig.wait();
    let (status, body) = rig.ask("PUT", "/v2/apps/a", &json!({"version": "2026", "instances": 1}));
    assert!(status == 422 && body.to_string().contains("'version'"), "{body}");
}

#[test]
fn unauthenticated_requests_are_refused() {
    let mut rig = Rig::default();
    rig.marathon.authorization = Some("Basic x".to_owned());
    assert_eq!(rig.ask("GET", "/v2/info", &Value::Null).0, 401);
}
