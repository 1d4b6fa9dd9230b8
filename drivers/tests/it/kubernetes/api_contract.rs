//! The behaviour of the Kubernetes API that the product relies on, checked on the fake and on a real server
//! without the product.

use futures::{StreamExt, TryStreamExt};
use http::Method;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio_util::{
    codec::{FramedRead, LinesCodec},
    io::StreamReader,
};

use super::server::{Http, IMAGE, JSON, MERGE, Server, skipped};
use crate::contract_kit::{LIMIT, eventually, on_both_servers};

on_both_servers![
    errors_have_a_status_body,
    a_merge_patch_checks_and_advances_the_version,
    an_apply_removes_only_fields_that_its_manager_applied,
    an_apply_creates_unless_it_names_a_uid,
    a_delete_checks_its_preconditions,
    lists_are_selected_and_paginated,
    a_watch_resumes_follows_its_selector_and_ends,
    an_eviction_respects_budgets_and_preconditions,
    a_namespace_is_deleted_with_its_contents,
];

/// A namespace for one test. Paths are relative to it.
struct Namespace {
    http: Http,
    name: String,
    path: String,
}

impl Namespace {
    async fn create(server: &Server) -> Self {
        let name = format!("contract-{}", server.cluster);
        let created = server
            .http
            .call(Method::POST, "/api/v1/namespaces", JSON, &json!({"metadata": {"name": name}}))
            .await;
        assert_eq!(created.0, 201, "{created:?}");
        Self { http: server.http.clone(), path: format!("/api/v1/namespaces/{name}"), name }
    }

    async fn call(&self, method: Method, path: &str, content_type: &str, body: Value) -> (u16, Value) {
        self.http.call(method, &format!("{}{path}", self.path), content_type, &body).await
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        self.call(Method::GET, path, JSON, Value::Null).await
    }

    async fn post(&self, path: &str, body: Value) -> (u16, Value) {
        self.call(Method::POST, path, JSON, body).await
    }

    async fn merge(&self, path: &str, body: Value) -> (u16, Value) {
        self.call(Method::PATCH, path, MERGE, body).await
    }

    async fn delete(&self, path: &str, preconditions: Value) -> (u16, Value) {
        self.call(
            Method::DELETE,
            path,
            JSON,
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions}),
        )
        .await
    }

    /// Creates a ConfigMap as the manager `one`.
    async fn config_map(&self, name: &str, labels: Value) -> Value {
        let body = json!({"metadata": {"name": name, "labels": labels}, "data": {"created": "1"}});
        expect(201, self.post("/configmaps?fieldManager=one", body).await)
    }

    /// Applies the ConfigMap `a` as the manager `one`.
    async fn apply(&self, mut metadata: Value, data: Value) -> (u16, Value) {
        metadata["name"] = json!("a");
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
        self.call(
            Method::PATCH,
            "/configmaps/a?fieldManager=one&force=true",
            "application/apply-patch+yaml",
            body,
        )
        .await
    }

    async fn remove(&self) {
        expect(200, self.delete("", json!({})).await);
    }
}

#[track_caller]
fn expect(code: u16, (status, body): (u16, Value)) -> Value {
    assert_eq!(status, code, "{body}");
    body
}

/// Checks an error response, and returns its message.
#[track_caller]
fn failure(code: u16, reason: &str, response: (u16, Value)) -> String {
    let body = expect(code, response);
    assert_eq!(
        json!([body["kind"], body["status"], body["code"], body["reason"]]),
        json!(["Status", "Failure", code, reason]),
        "{body}"
    );
    body["message"].as_str().unwrap().to_owned()
}

fn version(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().unwrap()
}

fn names(list: &Value) -> Vec<String> {
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
        .collect()
}

async fn errors_have_a_status_body(server: &Server) {
    assert_eq!(server.http.get("/readyz").await, (200, json!("ok")));
    let space = Namespace::create(server).await;
    let named = json!({"metadata": {"name": "a"}});
    let service = json!({"metadata": {"name": "s"}, "spec": {"ports": [{"port": -1}]}});
    for missing in [
        space.get("/configmaps/a").await,
        space.merge("/configmaps/a", json!({})).await,
        space.delete("/configmaps/a", json!({})).await,
    ] {
        assert_eq!(failure(404, "NotFound", missing), r#"configmaps "a" not found"#);
    }
    let created = expect(201, space.post("/configmaps", named.clone()).await);
    assert_eq!(json!([created["kind"], created["metadata"]["namespace"]]), json!(["ConfigMap", space.name]));
    assert_eq!(
        failure(409, "AlreadyExists", space.post("/configmaps", named.clone()).await),
        r#"configmaps "a" already exists"#
    );
    let nowhere = server.http.call(Method::POST, "/api/v1/namespaces/nowhere/configmaps", JSON, &named).await;
    assert_eq!(failure(404, "NotFound", nowhere), r#"namespaces "nowhere" not found"#);
    assert!(
        failure(422, "Invalid", space.post("/configmaps", json!({})).await)
            .contains("metadata.name: Required value")
    );
    let invalid = failure(422, "Invalid", space.post("/services", service).await);
    assert!(
        invalid.contains("spec.ports[0].port: Invalid value: -1: must be between 1 and 65535"),
        "{invalid}"
    );
    failure(415, "UnsupportedMediaType", space.call(Method::PATCH, "/configmaps/a", JSON, json!({})).await);
    space.remove().await;
}

async fn a_merge_patch_checks_and_advances_the_version(server: &Server) {
    let space = Namespace::create(server).await;
    let created = space.config_map("a", json!({"kept": "1"})).await;
    let patch =
        json!({"metadata": {"resourceVersion": version(&created)}, "data": {"created": null, "added": "2"}});
    let patched = expect(200, space.merge("/configmaps/a", patch.clone()).await);
    assert_eq!(
        (&patched["data"], &patched["metadata"]["labels"]),
        (&json!({"added": "2"}), &json!({"kept": "1"}))
    );
    assert!(
        version(&patched) != version(&created) && patched["metadata"]["uid"] == created["metadata"]["uid"],
        "{patched}"
    );
    assert!(
        failure(409, "Conflict", space.merge("/configmaps/a", patch).await)
            .contains("the object has been modified")
    );
    space.remove().await;
}

async fn an_apply_removes_only_fields_that_its_manager_applied(server: &Server) {
    let space = Namespace::create(server).await;
    let created = space.config_map("a", json!({"a": "1"})).await;
    let entry = &created["metadata"]["managedFields"][0];
    assert_eq!(json!([entry["manager"], entry["operation"]]), json!(["one", "Update"]));
    expect(200, space.apply(json!({}), json!({"first": "1"})).await);
    expect(200, space.merge("/configmaps/a?fieldManager=other", json!({"data": {"foreign": "1"}})).await);
    let applied = expect(200, space.apply(json!({}), json!({"second": "1"})).await);
    assert_eq!(applied["data"], json!({"created": "1", "foreign": "1", "second": "1"}));
    failure(
        409,
        "Conflict",
        space.apply(json!({"resourceVersion": version(&created)}), json!({"stale": "1"})).await,
    );
    space.remove().await;
}

async fn an_apply_creates_unless_it_names_a_uid(server: &Server) {
    let space = Namespace::create(server).await;
    let created = expect(201, space.apply(json!({}), json!({"a": "1"})).await);
    let identity = json!({"uid": created["metadata"]["uid"], "resourceVersion": version(&created)});
    expect(200, space.apply(identity.clone(), json!({"a": "2"})).await);
    expect(200, space.delete("/configmaps/a", json!({})).await);
    failure(409, "Conflict", space.apply(identity.clone(), json!({"a": "3"})).await);
    space.config_map("a", Value::Null).await;
    failure(409, "Conflict", space.apply(identity, json!({"a": "3"})).await);
    space.remove().await;
}

async fn a_delete_checks_its_preconditions(server: &Server) {
    let space = Namespace::create(server).await;
    let first = space.config_map("a", Value::Null).await;
    let preconditions = json!({"uid": first["metadata"]["uid"], "resourceVersion": version(&first)});
    expect(200, space.delete("/configmaps/a", preconditions.clone()).await);
    expect(404, space.get("/configmaps/a").await);
    space.config_map("a", Value::Null).await;
    for field in ["uid", "resourceVersion"] {
        failure(409, "Conflict", space.delete("/configmaps/a", json!({field: preconditions[field]})).await);
    }
    expect(200, space.get("/configmaps/a").await);
    space.remove().await;
}

async fn lists_are_selected_and_paginated(server: &Server) {
    let space = Namespace::create(server).await;
    for (name, size) in [("d", Some("s")), ("c", None), ("b", Some("m")), ("a", Some("s"))] {
        let mut labels = json!({"test": space.name});
        if let Some(size) = size {
            labels["a.b/size"] = json!(size);
        }
        space.config_map(name, labels).await;
    }
    let ours = format!("/api/v1/configmaps?labelSelector=test%3D{}", space.name);
    let list = async |more: &str| expect(200, server.http.get(&format!("{ours}{more}")).await);
    let all = list("").await;
    assert_eq!(names(&all), ["a", "b", "c", "d"]);
    assert_eq!(
        json!([all["kind"], all["metadata"]["continue"], all["items"][0]["kind"]]),
        json!(["ConfigMapList", null, null])
    );
    assert_eq!(names(&list("%2Ca.b%2Fsize").await), ["a", "b", "d"]);
    assert_eq!(names(&list("%2Ca.b%2Fsize%3Ds").await), ["a", "d"]);
    assert_eq!(names(&expect(200, space.get("/configmaps?fieldSelector=metadata.name%3Db").await)), ["b"]);
    let mut pages = vec![list("&limit=1").await];
    while let Some(token) =
        pages.last().unwrap()["metadata"]["continue"].as_str().filter(|_| pages.len() < 10)
    {
        pages.push(list(&format!("&limit=1&continue={token}")).await);
    }
    // A real server may end with an empty page.
    assert_eq!(
        pages.iter().map(names).filter(|page| !page.is_empty()).collect::<Vec<_>>(),
        [["a"], ["b"], ["c"], ["d"]]
    );
    space.remove().await;
}

async fn a_watch_resumes_follows_its_selector_and_ends(server: &Server) {
    let space = Namespace::create(server).await;
    let watch = async |path: String| {
        let response = server.http.send(Method::GET, &path, JSON, Vec::new()).await;
        assert_eq!(response.status(), 200);
        let bytes = StreamReader::new(response.into_body().into_data_stream().map_err(std::io::Error::other));
        FramedRead::new(bytes, LinesCodec::new())
            .map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap())
    };
    let after = |object: &Value| {
        format!(
            "{}/configmaps?labelSelector=watched&watch=true&resourceVersion={}",
            space.path,
            version(object)
        )
    };
    space.config_map("listed", json!({"watched": "1"})).await;
    let list = expect(200, space.get("/configmaps").await);
    space.config_map("a", json!({"watched": "1"})).await;
    let events = watch(after(&list)).await;
    space.config_map("unwatched", Value::Null).await;
    for label in [json!("2"), Value::Null, json!("3")] {
        expect(200, space.merge("/configmaps/a", json!({"metadata": {"labels": {"watched": label}}})).await);
    }
    expect(200, space.delete("/configmaps/a", json!({})).await);
    let events: Vec<Value> = tokio::time::timeout(LIMIT, events.take(5).collect()).await.unwrap();
    assert_eq!(
        events.iter().map(|event| &event["type"]).collect::<Vec<_>>(),
        ["ADDED", "MODIFIED", "DELETED", "ADDED", "DELETED"]
    );
    assert!(events.iter().all(|event| event["object"]["metadata"]["name"] == "a"), "{events:?}");

    let until_end =
        async |path| tokio::time::timeout(LIMIT, watch(path).await.collect::<Vec<Value>>()).await.unwrap();
    assert_eq!(
        until_end(format!("{}&timeoutSeconds=1", after(&events[4]["object"]))).await,
        [Value::Null; 0]
    );
    let expired = until_end("/api/v1/pods?watch=true&resourceVersion=1".to_owned()).await;
    assert!(expired.len() == 1 && expired[0]["type"] == "ERROR", "{expired:?}");
    failure(410, "Expired", (410, expired[0]["object"].clone()));
    space.remove().await;
}

async fn an_eviction_respects_budgets_and_preconditions(server: &Server) {
    let space = Namespace::create(server).await;
    let budgets = format!("/apis/policy/v1/namespaces/{}/poddisruptionbudgets", space.name);
    if server.fake.is_none() && server.http.get(&budgets).await.0 == 404 {
        skipped("this version has no policy/v1, which evictions need");
        return space.remove().await;
    }
    let evict = async |uid: &Value| {
        let options = json!({"preconditions": {"uid": uid}});
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": "db"},
            "deleteOptions": options,
        });
        space.post("/pods/db/eviction", eviction).await
    };
    failure(404, "NotFound", evict(&json!("any")).await);
    // The container ignores SIGTERM, so the pod is seen terminating.
    let spec = json!({"terminationGracePeriodSeconds": 20, "containers": [{"name": "c", "image": IMAGE}]});
    let pod = json!({"metadata": {"name": "db", "labels": {"app": "db"}}, "spec": spec});
    eventually("the namespace has its service account", async || {
        (space.post("/pods", pod.clone()).await.0 == 201).then_some(())
    })
    .await;
    let is_ready = |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
    let ready = |pod: &Value| {
        pod["status"]["conditions"].as_array().is_some_and(|conditions| conditions.iter().any(is_ready))
    };
    let pod =
        eventually("the pod is ready", async || Some(space.get("/pods/db").await.1).filter(ready)).await;
    let uid = &pod["metadata"]["uid"];
    let node = pod["spec"]["nodeName"].as_str().unwrap();
    for (node, pods) in [(node, &["db"][..]), ("another", &[])] {
        assert_eq!(names(&space.get(&format!("/pods?fieldSelector=spec.nodeName%3D{node}")).await.1), pods);
    }

    let budget = json!({
        "metadata": {"name": "db-pdb"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}},
    });
    expect(201, server.http.call(Method::POST, &budgets, JSON, &budget).await);
    let cause = json!({
        "reason": "DisruptionBudget",
        "message": "The disruption budget db-pdb needs 1 healthy pods and has 1 currently",
    });
    let refused = async || {
        let response = evict(uid).await;
        let named = response.1["details"]["causes"][0] == cause;
        assert_eq!(
            failure(429, "TooManyRequests", response),
            "Cannot evict pod as it would violate the pod's disruption budget."
        );
        named.then_some(())
    };
    eventually("the controller has evaluated the budget", refused).await;
    expect(200, server.http.call(Method::DELETE, &format!("{budgets}/db-pdb"), JSON, &Value::Null).await);
    failure(409, "Conflict", evict(&json!("another")).await);
    assert_eq!(expect(201, evict(uid).await)["status"], "Success");
    assert!(expect(200, space.get("/pods/db").await)["metadata"]["deletionTimestamp"].is_string());
    space.remove().await;
}

async fn a_namespace_is_deleted_with_its_contents(server: &Server) {
    let space = Namespace::create(server).await;
    space.config_map("a", Value::Null).await;
    let policies = format!("/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies", space.name);
    expect(
        201,
        server
            .http
            .call(
                Method::POST,
                &policies,
                JSON,
                &json!({"metadata": {"name": "a"}, "spec": {"podSelector": {}}}),
            )
            .await,
    );
    failure(409, "Conflict", space.delete("", json!({"uid": "another"})).await);
    space.remove().await;
    eventually("the namespace is gone", async || (space.get("").await.0 == 404).then_some(())).await;
    assert_eq!(
        (space.get("/configmaps/a").await.0, server.http.get(&format!("{policies}/a")).await.0),
        (404, 404)
    );
}
