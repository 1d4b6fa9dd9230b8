//! Tests that the scripted Heat reproduces the pitfalls of the real one.

use serde_json::{Value, json};

use super::*;

const TEMPLATE: &str = "heat_template_version: 2018-08-31\nparameters:\n  number_of_masters:\n    type: \
                        number\n  number_of_minions:\n    type: number\n  minions_to_remove:\n    type: \
                        comma_delimited_list\n    default: []\nresources: {}\n";

struct Client {
    fake: Cloud,
    now: u64,
    token: String,
}

impl Client {
    fn new() -> Self {
        let mut cloud = Self { fake: Cloud::default(), now: 0, token: String::new() };
        let body = json!({"auth": {"identity": {"methods": ["application_credential"],
            "application_credential": {"id": "conductor-credential", "secret": SECRET}}}});
        assert_eq!(cloud.ask_at("POST", "/identity/v3/auth/tokens", &body).0, 201);
        cloud
    }

    fn ask(&mut self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        self.ask_at(method, &format!("/orchestration/v1/{PROJECT}/stacks{path}"), body)
    }

    fn ask_at(&mut self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        self.now += 1;
        self.fake.pass(Pace { now: self.now, takes: 10, fails: false });
        let request = hyper::Request::builder().method(method).uri(path).header("x-auth-token", &self.token);
        let ask = CloudRequest::read(&request.body(()).unwrap().into_parts().0, body.to_string().as_bytes())
            .unwrap();
        let (answer, _) = self.fake.execute(&ask, "tcp://docker");
        self.token = answer.token.unwrap_or_else(|| self.token.clone());
        (answer.status, answer.body)
    }

    fn create(&mut self, name: &str, cluster: &str) -> (u16, Value) {
        let body = json!({
            "stack_name": name,
            "template": TEMPLATE,
            "tags": format!("jeroboam.cluster={cluster}"),
            "parameters": {"number_of_masters": 1, "number_of_minions": 3},
        });
        self.ask("POST", "", &body)
    }

    fn wait(&mut self) {
        self.now += 100;
    }
}

#[test]
fn stack_names_are_unique_and_creation_takes_time() {
    let mut cloud = Client::new();
    let (status, made) = cloud.create("a", "1");
    assert_eq!(status, 201);
    assert_eq!(cloud.create("a", "2").0, 409);
    let full = format!("/a/{}", made["stack"]["id"].as_str().unwrap());
    assert_eq!(cloud.ask("GET", &full, &Value::Null).1["stack"]["stack_status"], "CREATE_IN_PROGRESS");
    assert_eq!(cloud.ask("GET", "/a", &Value::Null).0, 302);
    assert_eq!(cloud.ask("PATCH", &full, &json!({"parameters": {"number_of_minions": 2}})).0, 409);
    cloud.wait();
    let shown = cloud.ask("GET", &full, &Value::Null).1;
    assert_eq!(
        (&shown["stack"]["stack_status"], &shown["stack"]["parameters"]["number_of_minions"]),
        (&json!("CREATE_COMPLETE"), &json!("3"))
    );
    assert_eq!(
        cloud.ask("GET", "?tags=jeroboam.cluster%3D1", &Value::Null).1["stacks"].as_array().unwrap().len(),
        1
    );
    assert_eq!(cloud.ask("GET", "?tags=jeroboam.cluster%3D2", &Value::Null).1["stacks"], json!([]));
    assert_eq!(cloud.ask("DELETE", &full, &Value::Null).0, 204);
    assert_eq!(cloud.create("a", "1").0, 409, "as long as it is being deleted");
    assert_eq!(cloud.ask("PATCH", &full, &json!({})).0, 400);
    cloud.wait();
    assert_eq!(cloud.ask("GET", &full, &Value::Null).1["stack"]["stack_status"], "DELETE_COMPLETE");
    assert_eq!(cloud.create("a", "1").0, 201);
    assert_eq!(cloud.fake.ever("1"), 2);
}

#[test]
fn nodes_are_removed_by_id_and_indexes_are_not_reused() {
    let mut cloud = Client::new();
    let (_, made) = cloud.create("a", "1");
    let full = format!("/a/{}", made["stack"]["id"].as_str().unwrap());
    cloud.wait();
    let ids = |cloud: &mut Client| {
        cloud.ask("GET", &full, &Value::Null).1["stack"]["outputs"][2]["output_value"].clone()
    };
    let before = ids(&mut cloud);
    let body = json!({"parameters": {"number_of_minions": 3, "minions_to_remove": [before["1"]]}});
    assert_eq!(cloud.ask("PATCH", &full, &body).0, 202);
    cloud.wait();
    let after = ids(&mut cloud);
    assert_eq!((&after["0"], &after["1"], after["3"].is_string()), (&before["0"], &Value::Null, true));
    assert_eq!(cloud.ask("PATCH", &full, &json!({"parameters": {"number_of_minions": 4}})).0, 202);
    cloud.wait();
    let shown = cloud.ask("GET", &full, &Value::Null).1["stack"].clone();
    assert_eq!(
        shown["parameters"]["minions_to_remove"], before["1"],
        "what is not said again stays as it was"
    );
    assert_eq!(
        shown["outputs"][2]["output_value"].as_object().unwrap().len(),
        4,
        "and what is gone is not removed twice"
    );
    assert_eq!(
        cloud.ask("POST", "", &json!({"stack_name": "b", "template": TEMPLATE})).0,
        400,
        "a parameter is missing"
    );
}

#[test]
fn groups_come_and_go_with_the_template() {
    let mut cloud = Client::new();
    let (_, made) = cloud.create("a", "1");
    let full = format!("/a/{}", made["stack"]["id"].as_str().unwrap());
    cloud.wait();
    let shown = |cloud: &mut Client| cloud.ask("GET", &full, &Value::Null).1["stack"].clone();
    let more = json!({"number_of_minions_7": 2, "password": "x"});
    assert_eq!(cloud.ask("PATCH", &full, &json!({"parameters": more})).0, 202);
    cloud.wait();
    let same = shown(&mut cloud);
    assert_eq!(
        (&same["parameters"]["number_of_minions_7"], same["outputs"].as_array().unwrap().len()),
        (&Value::Null, 5),
        "it is passed over"
    );
    let asks = "  number_of_minions_7:\n    type: number\n  password:\n    type: string\n    hidden: \
                true\nresources:";
    let wider = TEMPLATE.replace("resources:", asks);
    assert_eq!(cloud.ask("PATCH", &full, &json!({"template": wider})).0, 400, "a parameter is missing");
    assert_eq!(cloud.ask("PATCH", &full, &json!({"template": wider, "parameters": more})).0, 202);
    cloud.wait();
    let wide = shown(&mut cloud);
    let ids = &wide["outputs"][3];
    let secret = &wide["parameters"]["password"];
    assert_eq!(
        (&ids["output_key"], ids["output_value"].as_object().unwrap().len(), secret),
        (&json!("minion_ids_7"), 2, &json!("******"))
    );
    assert_eq!(cloud.ask("PATCH", &full, &json!({"template": TEMPLATE})).0, 202);
    cloud.wait();
    assert_eq!(
        (shown(&mut cloud)["outputs"].clone(), cloud.fake.stacks()["1"][0].minions().count()),
        (same["outputs"].clone(), 3)
    );
}

#[test]
fn volume_attaches_to_one_node_and_is_deleted_only_when_free() {
    let mut cloud = Client::new();
    let (_, made) = cloud.create("a", "1");
    cloud.wait();
    cloud.ask("GET", "", &Value::Null);
    let server = cloud.fake.stacks()["1"][0].masters().next().unwrap().id.clone();
    let volumes = format!("/block-storage/v3/{PROJECT}/volumes");
    let attachments = format!("/compute/v2.1/servers/{server}/os-volume_attachments");
    let wish = |size: u64, kind: Option<&str>| {
        json!({
            "volume": {"name": "v", "size": size, "volume_type": kind, "metadata": {"k": "v"}},
        })
    };
    assert_eq!(
        [(2000, None), (1, Some("slow"))]
            .map(|(size, kind)| cloud.ask_at("POST", &volumes, &wish(size, kind)).0),
        [413, 404]
    );
    let (status, volume) = cloud.ask_at("POST", &volumes, &wish(1, Some("fast")));
    let id = volume["volume"]["id"].as_str().unwrap().to_owned();
    let one = format!("{volumes}/{id}");
    let attach = json!({"volumeAttachment": {"volumeId": id}});
    assert_eq!((status, cloud.ask_at("POST", &attachments, &attach).0), (202, 400), "it is not there yet");
    cloud.wait();
    assert_eq!(cloud.ask_at("POST", &attachments, &attach).0, 200);
    cloud.wait();
    assert_eq!(cloud.ask_at("DELETE", &one, &Value::Null).0, 400);
    let shown = cloud.ask_at("GET", &one, &Value::Null).1["volume"].clone();
    assert_eq!((&shown["status"], &shown["attachments"][0]["server_id"]), (&json!("in-use"), &json!(server)));
    cloud.ask("DELETE", &format!("/a/{}", made["stack"]["id"].as_str().unwrap()), &Value::Null);
    cloud.wait();
    assert_eq!(cloud.ask_at("DELETE", &one, &Value::Null).0, 202, "a machine that is gone has let go of it");
    cloud.wait();
    assert_eq!(
        cloud.ask_at("GET", &format!("{volumes}/detail?metadata=%7B%22k%22%3A%22v%22%7D"), &Value::Null).1["volumes"],
        json!([])
    );
}

#[test]
fn unauthenticated_requests_are_refused() {
    let mut cloud = Client::new();
    cloud.fake.identity.revoke();
    assert_eq!(cloud.ask("GET", "", &Value::Null).0, 401);
    let wrong = json!({"auth": {"identity": {"methods": ["password"]}}});
    assert_eq!(cloud.ask_at("POST", "/identity/v3/auth/tokens", &wrong).0, 401);
}
