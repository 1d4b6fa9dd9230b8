//! Pods, services and replication controllers, as three generations of clients request them.

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use crate::{clusters::settled, owner, server::Server};

const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\n  labels: {name: web}\nspec:\n  \
                   containers:\n  - {name: web, image: nginx}\n";

/// A manifest that is valid for all three kinds. The name appears in every field that allows it.
const WHATEVER: &str = "metadata: {name: NAME, labels: {app: NAME}}
spec:
  containers: [{image: NAME}]
  ports: [{port: 80}]
  selector: {app: NAME}
  template: {metadata: {labels: {app: NAME}}, spec: {containers: [{image: NAME}]}}
";

/// A manifest for whichever kind.
pub(crate) fn manifest(name: &str) -> String {
    WHATEVER.replace("NAME", name)
}

/// Creates one workload of each kind with this name, in the caller's bay `NAME-bay`. Returns their
/// collections and ids.
pub(crate) async fn plant(server: &Server, token: &str, name: &str) -> Vec<(&'static str, String)> {
    let bay = format!("{name}-bay");
    let template = json!({"name": bay, "coe": "kubernetes", "image_id": name, "driver": "racks"}).to_string();
    server.post("/v1/clustertemplates", &template).as_(token).send().await.is(201);
    server
        .post("/v1/bays", &json!({"name": bay, "baymodel_id": bay}).to_string())
        .as_(token)
        .send()
        .await
        .is(201);
    let mut planted = Vec::new();
    for collection in ["pods", "services", "rcs"] {
        let body = with_manifest(&bay, &manifest(name));
        let made = server.post(&format!("/v1/{collection}"), &body).as_(token).send().await.is(201).json();
        planted.push((collection, made["uuid"].as_str().unwrap().to_owned()));
    }
    planted
}

async fn with_bays(names: &[&str]) -> Server {
    let server =
        Server::start_with(|settings| settings.reach.allowed.push("127.0.0.1/32".parse().unwrap())).await;
    server
        .post("/v1/clustertemplates", r#"{"name":"k","coe":"kubernetes","image_id":"i","driver":"racks"}"#)
        .send()
        .await
        .is(201);
    server.post("/v1/clustertemplates", r#"{"name":"s","coe":"swarm","image_id":"i"}"#).send().await.is(201);
    owner::start(&server);
    for name in names {
        server.post("/v1/bays", &json!({"name": name, "baymodel_id": "k"}).to_string()).send().await.is(201);
        settled(&server, &format!("/v1/bays/{name}"), "CREATE_COMPLETE").await;
    }
    server
}

fn with_manifest(bay: &str, manifest: &str) -> String {
    json!({"bay_uuid": bay, "manifest": manifest, "manifest_url": null}).to_string()
}

#[tokio::test]
async fn a_pull_policy_that_mesos_cannot_keep_gets_a_warning() {
    let server = with_bays(&["kube"]).await;
    let template = r#"{"name":"m","coe":"mesos","image_id":"i","driver":"racks"}"#;
    server.post("/v1/clustertemplates", template).send().await.is(201);
    server.post("/v1/bays", r#"{"name":"apps","baymodel_id":"m"}"#).send().await.is(201);
    settled(&server, "/v1/bays/apps", "CREATE_COMPLETE").await;
    let pod = POD.replace("image: nginx", "image: nginx, imagePullPolicy: Never");
    for (bay, is_warned) in [("kube", false), ("apps", true)] {
        let created = server.post("/v1/pods", &with_manifest(bay, &pod)).send().await.is(201);
        assert_eq!(created.header("jeroboam-warning").is_some(), is_warned, "{bay}");
    }
}

/// One object of the name `web` for each collection.
fn manifests() -> [(&'static str, String); 3] {
    let service = json!({
        "metadata": {"name": "web"},
        "spec": {"ports": [{"port": 88, "targetPort": 6379}], "selector": {"name": "web"}},
    });
    let template =
        json!({"metadata": {"labels": {"name": "web"}}, "spec": {"containers": [{"image": "nginx"}]}});
    let rc = json!({
        "metadata": {"name": "web"},
        "spec": {"replicas": 20, "selector": {"name": "web"}, "template": template},
    });
    [("pods", POD.to_owned()), ("services", service.to_string()), ("rcs", rc.to_string())]
}

#[tokio::test]
async fn each_kind_is_created_shown_updated_and_deleted() {
    let server = with_bays(&["bay"]).await;
    for (collection, manifest) in manifests() {
        let path = format!("/v1/{collection}");
        let made = server.post(&path, &with_manifest("bay", &manifest)).send().await.is(201);
        let shown = made.json();
        let uuid = shown["uuid"].as_str().unwrap().to_owned();
        assert_eq!(made.header("location").unwrap(), format!("http://test:9511/v1/{collection}/{uuid}"));
        assert_eq!(
            (&shown["name"], &shown["manifest"], &shown["manifest_url"]),
            (&json!("web"), &json!(manifest), &Value::Null)
        );
        let again = server.post(&path, &with_manifest("bay", &manifest)).send().await.is(409);
        assert!(again.text.contains("already"), "{}", again.text);
        let rows = server.get(&path).send().await.is(200).json();
        assert_eq!(
            (rows[collection].as_array().unwrap().len(), rows[collection][0].get("manifest")),
            (1, None)
        );
        let rows = server
            .get(&format!("{path}/detail?bay_ident=bay&{}_uuid=", collection.trim_end_matches('s')))
            .send()
            .await
            .is(200)
            .json();
        assert_eq!(rows[collection][0]["manifest"], json!(manifest));
        for one in [
            format!("{path}/web"),
            format!("{path}/{uuid}/"),
            format!("{path}/web/bay"),
            format!("{path}/web/?bay_ident=bay"),
        ] {
            assert_eq!(server.get(&one).send().await.is(200).json()["uuid"], json!(uuid), "{one}");
        }
        let other = manifest.replace("nginx", "httpd").replace("6379", "6380");
        let patch = json!([{"op": "replace", "path": "/manifest", "value": other}]).to_string();
        let changed = server.patch(&format!("{path}/web/bay"), &patch).send().await.is(200).json();
        assert_eq!(changed["manifest"], json!(other));
        for bad in [
            "[]",
            r#"[{"op":"replace","path":"/name","value":"x"}]"#,
            r#"[{"op":"replace","path":"/manifest","value":"x"}]"#,
        ] {
            server.patch(&format!("{path}/web"), bad).send().await.is(400);
        }
        server.ask("DELETE", &format!("{path}/{uuid}/?bay_ident=bay")).send().await.is(204);
        server.get(&format!("{path}/web")).send().await.is(404);
        server.ask("DELETE", &format!("{path}/web")).send().await.is(404);
    }
}

#[tokio::test]
async fn each_kind_shows_the_fields_clients_expect() {
    let server = with_bays(&["bay"]).await;
    let mut shown = Vec::new();
    for (collection, manifest) in manifests() {
        let made = server
            .post(&format!("/v1/{collection}"), &with_manifest("bay", &manifest))
            .send()
            .await
            .is(201)
            .json();
        shown.push(made);
    }
    let [pod, service, rc] = shown.as_slice() else { panic!("three were made") };
    assert_eq!(
        (&pod["images"], &pod["labels"], &pod["desc"]),
        (&json!(["nginx"]), &json!({"name": "web"}), &Value::Null)
    );
    assert_eq!((&pod["status"], &pod["host"]), (&json!("Running"), &json!("n1")));
    assert_eq!((&service["ip"], &service["selector"]), (&json!("10.254.0.7"), &json!({"name": "web"})));
    assert_eq!(
        service["ports"],
        json!([{"port": 88, "targetPort": 6379, "name": "k8s-service", "protocol": "TCP"}])
    );
    assert_eq!(
        (&rc["replicas"], &rc["images"], &rc["labels"]),
        (&json!(20), &json!(["nginx"]), &json!({"name": "web"}))
    );
}

#[tokio::test]
async fn a_name_in_several_bays_needs_the_bay() {
    let server = with_bays(&["one", "two"]).await;
    for bay in ["one", "two"] {
        server.post("/v1/pods", &with_manifest(bay, POD)).send().await.is(201);
    }
    server.get("/v1/pods/web").send().await.is(409);
    server.get("/v1/pods/web/one").send().await.is(200);
    server.get("/v1/pods/web?bay_ident=two").send().await.is(200);
    server.get("/v1/pods/web/three").send().await.is(404);
    server.get("/v1/pods/web/one").as_("other").send().await.is(404);
    assert_eq!(
        server.get("/v1/pods?bay_ident=two").send().await.is(200).json()["pods"].as_array().unwrap().len(),
        1
    );
}

#[tokio::test]
async fn failed_create_is_a_client_or_engine_error() {
    let server = with_bays(&["bay"]).await;
    let made = |manifest: &str| server.post("/v1/pods", &with_manifest("bay", manifest));
    for bad in
        ["x", "a: [", "metadata: {name: a}", &POD.replace("Pod", "Service"), &POD.replace("nginx", "missing")]
    {
        made(bad).send().await.is(400);
    }
    made(&POD.replace("nginx", "away").replace("name: web", "name: other")).send().await.is(503);
    server.post("/v1/pods", r#"{"bay_uuid":"bay"}"#).send().await.is(400);
    server.post("/v1/pods", &with_manifest("none", POD)).send().await.is(400);
    server.post("/v1/bays", r#"{"name":"swarm","baymodel_id":"s"}"#).send().await.is(201);
    assert!(
        server
            .post("/v1/pods", &with_manifest("swarm", POD))
            .send()
            .await
            .is(400)
            .text
            .contains("kubernetes")
    );
    let failed = server.get("/v1/pods/other").send().await.is(200).json();
    assert_eq!(failed["status"], "Failed", "an engine that did not respond may have it");
    server.get("/v1/pods/web").send().await.is(404);
    made(POD).send().await.is(201);
}

#[tokio::test]
async fn repeated_failed_update_fails_again() {
    let server = with_bays(&["bay"]).await;
    server.post("/v1/pods", &with_manifest("bay", POD)).send().await.is(201);
    let patch =
        json!([{"op": "replace", "path": "/manifest", "value": POD.replace("nginx", "missing")}]).to_string();
    let change = || server.patch("/v1/pods/web", &patch).header("idempotency-key", "k").send();
    assert_eq!(change().await.is(400).header("jeroboam-replayed"), None);
    assert_eq!(change().await.is(400).header("jeroboam-replayed"), Some("true"));
}

/// Serves `text` over HTTP and returns the URL.
async fn serve(text: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            let answer = format!(
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{text}",
                text.len()
            );
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    format!("http://{address}/pod.yaml")
}

#[tokio::test]
async fn manifest_urls_are_fetched_only_from_allowed_addresses() {
    let server = with_bays(&["bay"]).await;
    let url = serve(POD.to_owned()).await;
    let made = server
        .post("/v1/pods", &json!({"bay_uuid": "bay", "manifest_url": url}).to_string())
        .send()
        .await
        .is(201)
        .json();
    assert_eq!((&made["manifest_url"], &made["manifest"]), (&json!(url), &json!(POD)));
    let patch = json!([
        {"op": "replace", "path": "/manifest_url", "value": serve(POD.replace("nginx", "httpd")).await},
    ])
    .to_string();
    assert_eq!(server.patch("/v1/pods/web", &patch).send().await.is(200).json()["images"], json!(["httpd"]));
    for url in [
        "http://169.254.169.254/latest/meta-data",
        "http://127.0.0.2/",
        "file:///etc/passwd",
        "http://[::1]/",
    ] {
        let refused = server
            .post("/v1/pods", &json!({"bay_uuid": "bay", "manifest_url": url}).to_string())
            .send()
            .await
            .is(400);
        assert!(refused.text.contains("manifest_url"), "{}", refused.text);
    }
}

#[tokio::test]
async fn pod_serves_logs_and_runs_commands_once() {
    let server = with_bays(&["bay"]).await;
    server.post("/v1/pods", &with_manifest("bay", POD)).send().await.is(201);
    for path in ["/v1/pods/web/logs", "/v1/pods/web/logs?container=web&bay_ident=bay"] {
        assert_eq!(server.get(path).send().await.is(200).json(), json!({"output": "line 1\nline 2\n"}));
    }
    let run = |query: &str| {
        server.ask("PUT", &format!("/v1/pods/web/execute{query}")).header("content-length", "0")
    };
    assert_eq!(
        run("?command=ls+%2F&container=web").send().await.is(200).json(),
        json!({"output": "ran ls /\n", "exit_code": 0})
    );
    run("").send().await.is(400);
    run("?command=fail").send().await.is(409);
    run("?command=once").header("idempotency-key", "x").send().await.is(200);
    assert_eq!(
        run("?command=once").header("idempotency-key", "x").send().await.is(409).header("jeroboam-replayed"),
        Some("true")
    );
    assert!(run("?command=delayed").header("idempotency-key", "y").send().await.text.contains("interrupted"));
    run("?command=delayed").header("idempotency-key", "y").send().await.is(200);
    run("?command=id").as_("reader").send().await.is(403);
    server.get("/v1/pods/web/logs").as_("other").send().await.is(404);
    let (_, service) = &manifests()[1];
    server.post("/v1/services", &with_manifest("bay", service)).send().await.is(201);
    server.get("/v1/services/web/logs").send().await.is(404);
}

#[tokio::test]
async fn a_session_in_a_pod_runs_once_and_is_audited() {
    let server = with_bays(&["bay"]).await;
    let created = server.post("/v1/pods", &with_manifest("bay", POD)).send().await.is(201).json();
    let path = format!("/v1/pods/{}/sessions", created["uuid"].as_str().unwrap());
    let open = || {
        server
            .post(&path, r#"{"command":"sh -c secret","container":"web"}"#)
            .header("idempotency-key", "once")
    };
    let events = open().send().await.is(200).text;
    assert!(events.ends_with("event: end\ndata: {\"exit_code\":3}\n\n"), "{events}");
    let input = format!("{path}/{}?bay_ident=bay", events.split('"').nth(3).unwrap());
    for (token, again, sent) in [("member", 409, 204), ("other", 404, 404), ("reader", 403, 403)] {
        open().as_(token).send().await.is(again);
        server.post(&input, r#"{"data":"aGk=","offset":0}"#).as_(token).send().await.is(sent);
    }
    server.post(&path, r#"{"command":"sh","replica":2}"#).send().await.is(400);
    let logged = server.get("/v1/clusters/bay/events?type=pod.session").send().await.is(200);
    assert!(
        logged.json()["events"].as_array().unwrap().len() == 1 && !logged.text.contains("secret"),
        "{}",
        logged.text
    );
}
